/* SPDX-License-Identifier: Apache-2.0 */
/* The member "moment" of an SQL job: the time at which its plan read the expression, and what else
 * the plan has settled that every step must use again. A survey returns it in dr_survey.extra, the
 * kind copies it into the job, and the job is stored with it.
 *
 * Only this file knows the members of that object. Each has the name of its field below. The object
 * as a whole may hold values of rows, so engine/encryption seals it. Pure. */
#pragma once

#include "sql/text/sqlclock.h"

/* For code that copies, removes or accepts the object as a whole. */
#define DR_STORED_MOMENT_KEY "moment"

/* The "where" of a job that has only ages. */
#define DR_SQL_EVERY_ROW "1 = 1"

/* Every pointer is borrowed, and is NULL if the member is missing. */
struct dr_stored_moment {
    /* False for a job without an expression, and for one of a release that stored no moment. */
    bool is_present;

    /* The clock. */
    int64_t at_us;           /* since 1970 UTC */
    const char *local;       /* the same in `timezone`: "2027-01-04 13:00:00 +01:00" */
    const char *timezone;    /* as the database names it */
    const char *styled_zone; /* the zone with the plan's styles, if it has any (sql/db/styles.h) */

    /* The condition, with constants in place of the clock. */
    const char *where;         /* with the job's ages; "1 = 0" if the plan has fixed the keys */
    const char *written_where; /* of a job with ages: the condition without them */
    const char *fixed_where;   /* what has selected the fixed keys; NULL if a list alone has */
    json_t *warnings;          /* about the condition, as dr_warnings_to_json writes them */

    /* How the steps find the rows. struct dr_purge_spec explains these. */
    json_t *last_row; /* an array of values */
    const char *finding_index;
    const char *listed_index; /* "": the server chooses */
    bool must_not_sort;

    /* What a run compares, to notice a change since the plan. */
    const char *sight;         /* the table's row security (sql/walk/sight.h) */
    const char *dest_identity; /* the database of a move's history table */

    /* A file of statements has only `at_us` and this: the values that its plan has computed. */
    json_t *values;
};

/* The moment of `holder`, which is a job or a survey's extra, and may be NULL. Checks nothing: a
 * member of the wrong type counts as missing. A sealed moment is present, but empty. */
struct dr_stored_moment dr_stored_moment_of(const json_t *holder);
/* The same from the member itself, which may be NULL. */
struct dr_stored_moment dr_stored_moment_from_json(const json_t *object);

/* Replaces the moment of `holder`, or removes it if `m` is not present. That releases the former
 * one: do not use what was read from `holder` before, not even `m`. Fails if a text is not UTF-8.
 */
DR_MUST enum dr_code dr_stored_moment_put(json_t *holder, const struct dr_stored_moment *m,
                                          struct dr_err *err);

/* A new moment for `where`, which has been fixed at `clock`. Its texts live in the arena. */
struct dr_stored_moment dr_stored_moment_at(const struct dr_sql_clock *clock, const char *where,
                                            struct dr_arena *a);
/* Adds the condition of a job's ages to m->where, and keeps the former as m->written_where. Does
 * nothing if `age_where` is NULL. Fails if it does not pass dr_sql_check_where. */
DR_MUST enum dr_code dr_stored_moment_add_ages(struct dr_stored_moment *m, const char *age_where,
                                               bool is_postgres, struct dr_arena *a,
                                               struct dr_err *err);
