/* SPDX-License-Identifier: Apache-2.0 */
/* Fitting a filter to the values that a table holds. */
#pragma once

#include "adapters/sqlite/sqlite_private.h"

/* dr_filter_fit with the types that the table holds on the survey's nodes. */
enum dr_code sqlite_filter_fit(struct sqlite_store *s, const struct dr_survey *survey,
                               const char *table, const struct dr_filter *f,
                               struct dr_collection *c, struct dr_err *err);
