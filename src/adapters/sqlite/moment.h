/* SPDX-License-Identifier: Apache-2.0 */
/* The moment and the time zone of an expression. Private to adapters/sqlite. */
#pragma once

#include "base/json.h"
#include "base/mem.h"
#include "base/sqlite.h"

/* Sets the job's "moment" to the present, if the job has an expression. */
enum dr_code sqlite_fix_moment(json_t *job, const char *age_where, struct dr_arena *a,
                               struct dr_err *err);
/* Gives a connection the functions that a fixed expression calls for 'localtime' and 'utc'. */
enum dr_code sqlite_add_zone_functions(struct dr_sqlite *sql, struct dr_err *err);
