/* SPDX-License-Identifier: Apache-2.0 */
/* Instants as people write them in a filter. Pure. */
#pragma once

#include "base/clock.h"

/* Reads "2019-01-31" and then optionally a time and an offset, as dr_parse_date does. Unlike it,
 * this keeps milliseconds and takes years before 1970. */
bool dr_parse_instant(const char *text, dr_wall_ms *out);
