/* SPDX-License-Identifier: Apache-2.0 */
/* Which rows a purge means: its expression as the database's own client reads it, a list of keys,
 * and the fixing of both into slices. For PostgreSQL, MariaDB, MySQL and SQLite. */
#pragma once

#include "base/spool.h"
#include "data/age.h"
#include "sql/db/sqldb.h"
#include "sql/text/stored_moment.h"
#include "store/store.h"

/* ---- the client's form ---- */

/* How a client's session reads an expression. With only the dialect set, it has the defaults. */
struct dr_sql_reading {
    enum dr_dialect dialect;
    bool is_mysql;
    uint32_t version;
    const char *sql_mode;      /* MariaDB and MySQL; may be NULL */
    bool has_escapes;          /* PostgreSQL: standard_conforming_strings is off */
    bool quotes_enclose_names; /* MariaDB and MySQL: as with ANSI_QUOTES */
};

/* Rewrites an expression so that it means the same in a session of sqldb.h. *out lives in the arena
 * and has passed dr_sql_check_where. DR_INPUT otherwise. `name` is shown in messages. Pure. */
DR_MUST enum dr_code dr_sql_translate(const struct dr_sql_reading *reading, const char *name,
                                      const char *text, struct dr_arena *a, const char **out,
                                      struct dr_err *err);
/* The same before the server's settings are known: by the first usual ones that make it valid. */
DR_MUST enum dr_code dr_sql_translate_loosely(enum dr_dialect dialect, const char *name,
                                              const char *text, struct dr_arena *a,
                                              const char **out, struct dr_err *err);
bool dr_sql_has_mode(const struct dr_sql_reading *reading, const char *mode);

/* EXISTS (SELECT 'partner' ...) finds an update's new values, so every batch asks it again. */
#define DR_SQL_PARTNER "'partner'"

/* ---- one moment, and any session ---- */

struct dr_sql_column;
struct dr_sql_table;

/* Set the fields before `clock`. */
struct dr_sql_moment {
    struct dr_sqldb *db;              /* may be NULL for SQLite */
    const char *from;                 /* the table, as SQL */
    const struct dr_sql_table *table; /* its description; may be NULL for SQLite */
    const char *written;
    const char *named_zone;       /* NULL: that of a new session */
    struct dr_warnings *warnings; /* may be NULL */
    int64_t at_us;                /* since 1970 UTC; 0: now */
    struct dr_sql_clock clock;
    const char *translated;
    const char *fixed; /* the same with constants in place of the clock */
};
/* Reads an expression as the database's own client would now. Texts live in the arena. Blocks. Sets
 * m->clock, m->translated and m->fixed, and may warn. DR_INPUT for a wrong expression or zone. */
DR_MUST enum dr_code dr_sql_moment_fix(struct dr_sql_moment *m, struct dr_arena *a,
                                       struct dr_err *err);
/* Sets only m->clock, and needs no expression. Blocks. */
DR_MUST enum dr_code dr_sql_moment_read_clock(struct dr_sql_moment *m, struct dr_arena *a,
                                              struct dr_err *err);
/* Replaces *text, which is m->translated or m->fixed, so that its names need no search path or
 * default database, and its times in quotes no zone. What it computes from times still depends on
 * the zone. Blocks. */
DR_MUST enum dr_code dr_sql_qualify(const struct dr_sql_moment *m, const struct dr_sql_table *t,
                                    const char **text, struct dr_arena *a, struct dr_err *err);
/* A condition for a session in any zone: `text` is true or NULL when evaluated in `zone`. It is
 * never NULL. Pure. */
const char *dr_sql_in_any_zone(const struct dr_sql_table *t, const char *text, const char *zone,
                               struct dr_arena *a);
/* A query in a zone, and with a search path of PostgreSQL. `path` may be NULL, or both may. */
DR_MUST enum dr_code dr_sql_query_in(struct dr_sqldb *db, const char *zone, const char *path,
                                     const char *sql, dr_sqldb_row_fn row, void *arg,
                                     struct dr_err *err);
/* The session's search path in that form. */
DR_MUST enum dr_code dr_sql_read_path(struct dr_sqldb *db, struct dr_arena *a, const char **out,
                                      struct dr_err *err);
/* Raises *out to the largest number that a user's query returns. It runs read-only with a new
 * session's zone and quotes, and on a server for at most 2 s. Call it outside a transaction. */
DR_MUST enum dr_code dr_sql_gauge(struct dr_sqldb *db, const char *query, double *out,
                                  struct dr_err *err);

/* ---- fixed keys ---- */

constexpr int DR_SQL_LISTED_KEYS_MAX = 10000000;

/* Why a cell of a list cannot be a value of the column, or NULL. Pure. */
const char *dr_sql_key_doubt(const struct dr_sql_table *t, const struct dr_sql_column *c,
                             const char *cell);
/* Appends the literal for a cell without a doubt. Pure. */
void dr_sql_key_add_literal(const struct dr_sql_table *t, const struct dr_sql_column *c,
                            const char *cell, struct dr_str *sql);

struct dr_sql_selection {
    struct dr_warnings *warnings; /* may be NULL */
    const char *schema, *table;
    const char *where;    /* translated, and fixed at its moment; NULL: only the list selects */
    const char *unmasked; /* a checked condition that the rows must meet too, or NULL */
    const char *zone;     /* of `where`; NULL: UTC */
    /* NULL, or the text of a CSV file, or an array of values or of arrays of values. */
    const json_t *list;
    const json_t *list_columns; /* "COLUMN", "COLUMN=HEADING" or "COLUMN=NUMBER"; NULL: the key */
    bool allows_scan;           /* the list may be compared with columns that have no index */
    /* NULL, or the rows to keep of those that `among` selects. It needs `where`, and no list. */
    const struct dr_newest *newest;
    const char *among;
    bool is_few; /* `where` adds an age to `among`, and selects a small share of the table */
    /* What else the purge changes. Names are bare, and each may be NULL. */
    const json_t *other_tables;
    const json_t *reset_columns; /* [TABLE, COLUMN] for each ON DELETE SET NULL or SET DEFAULT */
    /* The links along which rows are deleted or reset, or NULL: [{"child", "parent", "from":
     * [COLUMN], "to": [COLUMN], "deletes", "is_unique": a child has one parent by it, "derives": a
     * reset may change other columns too, "quoted": the
     * child as SQL, "serial": its key as SQL if that is one integer}]. */
    const json_t *links;
    const char *mask;          /* names the columns that change, if no row is deleted; or NULL */
    const char *history_table; /* or NULL */
    bool allows_triggers;
    /* Subqueries must see all rows, in `where`, `kept` and these assignments, which may be NULL. */
    bool needs_sight;
    const json_t *assignments;
    bool fixes_negated; /* the keys are fixed if a negated subquery selects them */
    bool tells_nulls;   /* warn if the masks leave NULL in selected rows */
    bool may_move;      /* the walk could meet a row twice, which an update must not */
    bool asks_extent;   /* the table could not be counted */
    const struct dr_stored_moment *moment; /* of the survey */
    /* What the plan computes once (kept.h). Each is NULL unless something is. */
    const json_t *kept;                 /* the job's */
    const json_t *set;                  /* the assignments of an update, as a list */
    const struct dr_spool *made_slices; /* by an earlier call for the same selection, or NULL */
    uint64_t made_rows;
    /* Above 0, the first so many keys are fixed in any case, and the slices ask nothing else. */
    uint64_t pinned_max;
    bool pins_values; /* such a slice names a row only while it is unchanged */
};

/* All texts live in the arena. */
struct dr_sql_fixed {
    const char *why;          /* the keys were fixed; NULL: they need not be, and nothing was */
    uint64_t rows;            /* that the slices select */
    enum dr_extent extent;    /* of those rows in the table, if it was asked for */
    uint64_t listed;          /* different keys in the list */
    uint64_t found;           /* those of them with a row, if only the list selects */
    uint64_t list_hash;       /* of those keys */
    const char *list_columns; /* that they are compared with: "a, b" */
    const char *asked_again;  /* the part of the expression that each slice repeats, or NULL */
    const char *watched;      /* columns whose change spares a row, or NULL */
    bool has_values;          /* the slices have kept values (purge_spec.h) */
    bool has_key;             /* the slices name rows by a key, or by SQLite's rowid */
    const char *key[DR_KEY_PARTS_MAX + 1]; /* the key's columns; ends with NULL */
};

/* Fixes the keys if there is a list, or if the expression could select other rows while the purge
 * runs. Appends the slices to `slices`, and may warn. Each slice is an expression that has passed
 * dr_sql_check_where, to be evaluated in the same zone. No row is in two slices. Changes no table,
 * but SQLite may make a temporary copy of one. Blocks, and rolls back any open transaction. `db`
 * should be closed afterwards, because its time zone, sql_mode and user variables may have
 * changed. */
DR_MUST enum dr_code dr_sql_selection_fix(struct dr_sqldb *db, const struct dr_sql_selection *s,
                                          struct dr_spool *slices, struct dr_arena *a,
                                          struct dr_sql_fixed *out, struct dr_err *err);
