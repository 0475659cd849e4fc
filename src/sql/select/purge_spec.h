/* SPDX-License-Identifier: Apache-2.0 */
/* Rows selected by an SQL expression: the `spec` of a range, as all SQL adapters read it. */
#pragma once

#include "base/json.h"
#include "sql/db/sqldb.h"
#include "sql/text/stored_moment.h"

constexpr int DR_PURGE_SLICE_KEYS_MAX = 2500; /* each batch sends its whole slice */

/* A slice with kept values (kept.h) has three parts: its condition, `unchanged` and `assignments`.
 * No checked text has this outside of quotes. */
#define DR_PURGE_SLICE_SEPARATOR ";"

struct dr_purge_spec {
    const char *table;      /* as the job names it, or NULL */
    const char *collection; /* schema.table, NULL when the spec names none */
    const char *written;  /* the expression as the job has it, unchecked; NULL also with a slice */
    const char *where;    /* the same at the moment of the plan, or a slice; NULL: everything */
    const char *unmasked; /* of a job that masks: a part of `where`. Otherwise NULL */
    const char *assignments;  /* of an update: the checked text after SET. Otherwise NULL */
    const char *unchanged;    /* holds for the rows whose kept values are still right, or is NULL */
    const char *set_earlier;  /* the columns that earlier statements of its file set, or NULL */
    const char *named_zone;   /* what the job asks for; NULL: the server's */
    int64_t clock_us;         /* the moment of its file of statements, or 0 */
    const char *zone;         /* of `where`; NULL: UTC, also for a request without a moment */
    struct dr_bound last_row; /* the greatest identity at that moment, if another index is walked */
    uint32_t key_count;
    const char *key[DR_KEY_PARTS_MAX];
    struct dr_bound last;      /* inclusive; parts 0: no bound */
    const char *finding_index; /* finds the rows faster than the key that is walked, or NULL */
    const char *listed_index;  /* finds the rows, but not in the key's order (key_list.h) */
    bool keeps_rows;           /* it masks or updates */
    bool allow_no_key;
    bool is_slice;         /* `where` lists fixed keys, so it is costly to send */
    bool is_fixed;         /* such a slice, which selects the same rows in whatever order they go */
    bool reads_other_rows; /* a row can stop matching although it is unchanged */
    bool drops_partitions, drops_table;
    bool must_not_sort; /* left to itself, PostgreSQL would sort the table for every batch */
};

/* Reads the JSON text into the arena; NULL gives an empty spec. `schema` applies if the text names
 * none. Expressions and zones are checked here because they go into statements. */
DR_MUST enum dr_code dr_purge_spec_parse(const char *text, const char *schema,
                                         enum dr_dialect dialect, struct dr_arena *a,
                                         struct dr_purge_spec *out, struct dr_err *err);
/* Adds `unmasked` to a `where` that the caller has replaced. */
void dr_purge_spec_narrow(struct dr_purge_spec *spec, struct dr_arena *a);
/* The form of dr_purge_spec.zone: NULL for any name of UTC. */
const char *dr_purge_zone(const char *zone);
/* The same for the expression of a moment, with the styles of its plan (sql/db/styles.h). Borrowed
 * from `moment`. A moment that is not present means UTC. */
const char *dr_purge_zone_of(const struct dr_stored_moment *moment);

/* What a request with slices selects without one. */
#define DR_PURGE_NO_ROW "1 = 0"
