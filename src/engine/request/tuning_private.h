/* SPDX-License-Identifier: Apache-2.0 */
/* The text form of quiet windows, between tuning.c (JSON) and quiet.c (time). */
#pragma once

#include "base/str.h"
#include "engine/request/tuning.h"

/* "[days ]HH:MM-HH:MM", the whole text. */
bool dr_tuning_read_quiet(const char *text, struct dr_quiet *out);
void dr_tuning_print_quiet(const struct dr_quiet *q, struct dr_str *out);
