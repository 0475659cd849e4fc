/* SPDX-License-Identifier: Apache-2.0 */
/* What the files partition_*.c share. */
#pragma once

#include "adapters/postgres_mysql/sql_private.h"
#include "store/partition.h"

struct partition_twin {
    uint64_t hash;
    uint64_t count, in_batch;
};

/* A table, and for a step one of its partitions. */
struct dr_partition {
    struct sql_store *store;
    const struct partition_dialect *dialect;
    struct dr_sql_script x; /* its `err` is that of the call that is running */
    const char *collection;
    struct sql_store_table *walked; /* the survey's, which a new look-up could destroy; or NULL */
    struct dr_sql_table *table;     /* NULL until partition_load_table */
    struct dr_purge_spec spec;
    const char *restorable; /* a condition, or NULL */

    json_t *planned;          /* {"name", "definition", "recheck"} */
    const json_t *definition; /* the dialect's own */
    const char *siblings;     /* of the survey's entry; NULL in a step */
    bool is_emptied;          /* its rows go, and an empty partition takes its place */
    const char *successor;    /* the quoted name of a renamed table, or NULL */
    const char *staging;      /* the name of the table for the detached rows */
    enum dr_partition_state state;
    const char *schema_text;
    struct partition_twin *twin; /* the rows that a table without a key has more than once */
    size_t twin_count;
    bool has_twins_counted;
};

/* A partition as the survey sees it. */
struct partition_entry {
    const char *name;
    const char *id;       /* how the dialect finds it */
    const char *rows;     /* for FROM */
    const char *bound;    /* as in its definition: "FOR VALUES FROM (1) TO (9)", "VALUES IN (1)" */
    const char *below;    /* MariaDB: the bound of the partition before it, or NULL */
    const char *siblings; /* PostgreSQL: what they have in common, as JSON */
    bool has_partitions;
};

/* The partitions of a table, or of one of its partitions. */
struct partition_level {
    const char *key; /* the column or expression; of several columns the first. NULL: unusable */
    struct partition_entry *entry;
    size_t count;
};

struct partition_dialect {
    /* `id` NULL: of the table itself. */
    void (*list)(struct dr_partition *p, const char *id, struct partition_level *out);
    /* The partition's definition, or NULL if it is missing. Sets *obstacle_out if it cannot be
     * dropped, or with `is_emptied` replaced. */
    json_t *(*define)(struct dr_partition *p, const char *id, const char **obstacle_out);
    /* For FROM: piece `i` of the rows, where `state` has them. NULL after the last. */
    const char *(*source)(struct dr_partition *p, size_t i);
    void (*find)(struct dr_partition *p); /* sets `state` */
    void (*detach)(struct dr_partition *p);
    void (*drop)(struct dr_partition *p);
    void (*remake)(struct dr_partition *p, struct dr_err *difference);
};
extern const struct partition_dialect partition_postgres, partition_mariadb;

/* ---- partition_session.c ---- */
/* Call partition_fini also after a failure. */
void partition_init(struct dr_partition *p, struct sql_store *s, const char *collection,
                    struct dr_err *err);
void partition_fini(struct dr_partition *p);
void partition_load_table(struct dr_partition *p);
/* The result of a query, with up to two text parameters. */
struct dr_sql_rows partition_ask(struct dr_partition *p, const char *sql, const char *a,
                                 const char *b);
uint64_t partition_number(const struct dr_sql_rows *rows, size_t column); /* of the first row */
/* Whether the last failure is one that waiting will not cure. It is then taken back, and moved to
 * `why` (may be NULL) unless that has one already. */
bool partition_ignore_error(struct dr_partition *p, struct dr_err *why);
/* Fails with DR_REFUSED unless the attached partition is as planned, and free of obstacles. */
void partition_check_definition(struct dr_partition *p);
bool partition_has_unselected(struct dr_partition *p, const char *from);
/* The last search, while writers are kept out. Fails with DR_REFUSED if it finds a row that must
 * not be deleted, or would make them wait too long. */
void partition_check_locked_rows(struct dr_partition *p, const char *from);
/* Counts the rows of all sources, and with `unexpected_rows_out` those that must not be deleted. */
uint64_t partition_count(struct dr_partition *p, uint64_t *unexpected_rows_out);

/* ---- partition_bounds.c ---- */
/* The items between the parenthesis at `at` and its partner, up to a NULL. */
const char **partition_split(struct dr_partition *p, const char *at);

/* ---- partition_read.c ---- */
void partition_read(struct dr_partition *p, const struct dr_budget *budget,
                    const struct dr_cursor *from, struct dr_batch *batch);
bool partition_is_same(struct dr_partition *p, const struct dr_cursor *cursor, uint64_t rows);
const char *partition_find_read_obstacle(struct dr_partition *p, uint64_t rows);
