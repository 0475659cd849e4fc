/* SPDX-License-Identifier: Apache-2.0 */
/* The kinds of operation in this folder. */
#pragma once

#include "engine/kind.h"

/* For dr_kinds_register. */
extern const struct dr_kind *const dr_jobs_kinds[];
