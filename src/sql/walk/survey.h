/* SPDX-License-Identifier: Apache-2.0 */
/* What the survey of a purge by expression finds, for the SQL kinds: dr_survey.sql. All of it is in
 * the survey's arena. What the job stores ("key", "last_key" and "moment") is in dr_survey.extra.
 */
#pragma once

#include "store/store.h"

/* The rows that refer to the selected ones. */
struct dr_sql_references {
    const char *tables; /* the other tables that have such rows: "a, b", or "" */
    uint64_t rows;      /* selected rows that those tables refer to */
    bool is_tree;       /* the table refers to itself; the rest is about that */
    const char *column; /* may be NULL */
    bool is_counted;
    uint64_t chained, levels; /* rows that stay; passes that the others take */
};

/* A partition whose rows are all selected. */
struct dr_sql_whole_partition {
    const char *name;
    const char *why_kept; /* NULL: it can be dropped */
    const char *text;     /* for dr_range.partition */
    uint64_t rows;
    bool is_emptied; /* it may still get rows, so an empty one takes its place */
};

struct dr_sql_whole_partitions {
    struct dr_sql_whole_partition *at;
    size_t count, room;
    const char *why_none; /* may be NULL */
    const char *detached; /* a table that an unfinished operation has left, or NULL */
};

struct dr_sql_survey {
    const char *dialect; /* "sqlite", "postgres", "mysql" or "mariadb" */
    const char *key;     /* the columns of the walk: "a, b". NULL: no usable key */
    const char *first_column;
    const char *key_index; /* may be NULL */
    const char *plan;      /* the server's EXPLAIN, in short */
    const char *advice;    /* may be NULL */
    const char *new_index; /* the statement for an index that the expression lacks, or NULL */
    bool is_unique;        /* the walk is ordered by a unique key alone */
    bool is_by_key;        /* that key is the table's own, so no write moves a row in the walk */
    bool uses_index;
    bool needs_no_key;    /* to delete quickly: the time of a hypertable's row leads to it */
    bool serves;          /* an index narrows what the expression selects */
    const char *cascades; /* "a (on delete cascade), b (on delete set null)", or NULL */
    bool may_cascade;     /* a cascade cannot be ruled out, so `references` is empty */
    struct dr_sql_references references;
    struct dr_sql_whole_partitions partitions; /* only if they are to be dropped */
    struct {
        const char *url, *schema, *table;
    } model; /* of a sharded table: the shard on which the expression can be examined */
};

/* Appends to a list of the struct, which may be NULL. */
static inline void dr_sql_survey_list(const char **list, const char *item, struct dr_arena *a)
{
    *list = *list == nullptr ? dr_arena_strdup(a, item) : dr_arena_printf(a, "%s, %s", *list, item);
}
