/* SPDX-License-Identifier: Apache-2.0 */
/* The kinds of operation in this folder. */
#ifndef DR_JOBS_JOBS_H
#define DR_JOBS_JOBS_H

#include "engine/kind.h"

/* For dr_kinds_register. */
extern const struct dr_kind *const dr_jobs_kinds[];

#endif
