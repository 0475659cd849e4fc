/* SPDX-License-Identifier: Apache-2.0 */
/* Sorts more texts than fit into memory, in the order of strcmp, and drops repetitions. The texts
 * lie in a spool. One thread at a time. */
#pragma once

#include <stddef.h>

#include "base/err.h"

struct dr_sorter;

/* It keeps about `run_bytes` of texts in memory. */
struct dr_sorter *dr_sorter_create(size_t run_bytes);
void dr_sorter_destroy(struct dr_sorter *s); /* accepts NULL */
/* The text must not be empty. Add all texts before reading the first. */
DR_MUST enum dr_code dr_sorter_add(struct dr_sorter *s, const char *text, struct dr_err *err);
/* *out is NULL after the last text, and valid until the next call. */
DR_MUST enum dr_code dr_sorter_next(struct dr_sorter *s, const char **out, struct dr_err *err);
