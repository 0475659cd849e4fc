/* SPDX-License-Identifier: Apache-2.0 */
/* The one way to run SQL. A script is a series of statements on one connection:
 *
 *     DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, NULL, err);
 *     dr_sql_bind_text(&x, owner);
 *     *count_out = dr_sql_number(&x, "SELECT count(*) FROM %s WHERE owner = ?", table);
 *     return x.rc;
 *
 * Its first failure sticks. Later statements do nothing and have empty results, so check `rc`
 * before anything outside the script relies on a result. On the thread of the connection. */
#pragma once

#include "sql/db/sqldb.h"

struct dr_sql_script {
    struct dr_sqldb *db;
    const struct dr_sqldb_info *info;
    const struct dr_sql_syntax *syntax;
    enum dr_dialect dialect;
    bool is_pg;
    enum dr_code rc;
    struct dr_err *err;     /* may be NULL */
    struct dr_arena *arena; /* of texts and rows */
    bool owns_arena, is_sending;
    uint64_t count;                  /* of the rows that the last statement has read or changed */
    struct dr_sqldb_refusal refusal; /* the constraint that it violated */

    /* These apply to all later statements. */
    const char *zone;         /* NULL: UTC. It may have styles (styles.h) */
    const char *entered_zone; /* set by dr_sql_enter_zone, if it has styles */
    bool must_not_sort;       /* PostgreSQL is forced to follow an index */
    bool is_verbatim;         /* they have no parameters, and a question mark is the user's */
    bool is_remembered;       /* they are queries of sqldb_catalog.h */
    bool is_repeated;         /* they are fixed reads, whose plans PostgreSQL should keep */
    /* Called before the next statement is sent. May fail the script, and may be NULL. */
    void (*prepare)(struct dr_sql_script *x, bool has_rows);

    /* The next statement. Sending it resets these. */
    struct dr_str text;
    struct dr_value *param; /* their bytes are borrowed */
    size_t param_count, param_room;
    struct dr_sqldb_setting setting; /* for a script without a zone; `enter` may be NULL */
    bool returns_columns;            /* of a table, which must come back as the archive has them */
};

/* Without an arena, texts and rows last until dr_sql_script_fini. `db` may be NULL if the caller
 * fails the script at once. */
struct dr_sql_script dr_sql_script(struct dr_sqldb *db, struct dr_arena *arena, struct dr_err *err);
void dr_sql_script_fini(struct dr_sql_script *x); /* releases only memory; accepts a zeroed one */
#define dr_auto_script dr_sql_script_fini

/* ---- failures ---- */

static inline bool dr_sql_ok(const struct dr_sql_script *x)
{
    return x->rc == DR_OK;
}

/* Does nothing if the script has failed already. Returns x->rc. */
enum dr_code dr_sql_fail(struct dr_sql_script *x, enum dr_code code, const char *fmt, ...)
    DR_PRINTF(3, 4);
/* Clears the failure if it has this code, and returns whether it did. */
bool dr_sql_ignore_error(struct dr_sql_script *x, enum dr_code code);

/* ---- texts, in the script's arena; never NULL ---- */

const char *dr_sql_format(struct dr_sql_script *x, const char *fmt, ...) DR_PRINTF(2, 3);
const char *dr_sql_keep(struct dr_sql_script *x, struct dr_str *text); /* releases `text` */
const char *dr_sql_name(struct dr_sql_script *x, const char *name);
const char *dr_sql_table_name(struct dr_sql_script *x, const char *schema, const char *name);
const char *dr_sql_literal(struct dr_sql_script *x, const char *text);

/* ---- statements ---- */

/* These add a parameter, and no text. */
void dr_sql_bind(struct dr_sql_script *x, const struct dr_value *value);
void dr_sql_bind_text(struct dr_sql_script *x, const char *text);
void dr_sql_bind_int(struct dr_sql_script *x, int64_t number);
void dr_sql_discard(struct dr_sql_script *x); /* the next statement */

struct dr_sql_cell {
    const char *text; /* also of a number; NULL for NULL */
    int64_t number;   /* as dr_sql_int */
    struct dr_value value;
};

/* at[row][column], in the script's arena. */
struct dr_sql_rows {
    const struct dr_sql_cell **at;
    size_t count;
    uint32_t columns;
};

/* These send x->text. Those with a format first append to it. Those with a code return x->rc. */

/* Passes the rows to `row`, which may fail the script but must not run statements. Without `row`,
 * the statement has no rows. */
enum dr_code dr_sql_send(struct dr_sql_script *x, dr_sqldb_row_fn row, void *arg);
enum dr_code dr_sql_exec(struct dr_sql_script *x, const char *fmt, ...) DR_PRINTF(2, 3);
/* The same as if `is_verbatim` were set, for a statement that holds a definition. */
enum dr_code dr_sql_run(struct dr_sql_script *x, const char *fmt, ...) DR_PRINTF(2, 3);
enum dr_code dr_sql_each(struct dr_sql_script *x, dr_sqldb_row_fn row, void *arg, const char *fmt,
                         ...) DR_PRINTF(4, 5);
/* All rows at once, so only for results of a bounded size. */
struct dr_sql_rows dr_sql_send_rows(struct dr_sql_script *x);
struct dr_sql_rows dr_sql_query(struct dr_sql_script *x, const char *fmt, ...) DR_PRINTF(2, 3);
/* The first value of the first row; 0 or NULL if there is none. */
int64_t dr_sql_send_number(struct dr_sql_script *x);
int64_t dr_sql_number(struct dr_sql_script *x, const char *fmt, ...) DR_PRINTF(2, 3);
uint64_t dr_sql_count(struct dr_sql_script *x, const char *fmt, ...) DR_PRINTF(2, 3); /* unsigned */
const char *dr_sql_string(struct dr_sql_script *x, const char *fmt, ...) DR_PRINTF(2, 3);
/* The text of a cell; "" if it is NULL or outside the result. */
const char *dr_sql_cell(const struct dr_sql_rows *rows, size_t row, size_t column);

/* Runs a fixed statement as it is, and leaves the next one alone. NULL does nothing. */
enum dr_code dr_sql_command(struct dr_sql_script *x, const char *statement);
/* The same, but it also runs after a failure, and keeps that first error. */
enum dr_code dr_sql_finally(struct dr_sql_script *x, const char *statement);
enum dr_code dr_sql_begin(struct dr_sql_script *x);
/* Commits, or after a failure rolls back. */
enum dr_code dr_sql_end(struct dr_sql_script *x);
void dr_sql_rollback(struct dr_sql_script *x);               /* also after a failure */
void dr_sql_keep_locks(struct dr_sql_script *x, bool is_on); /* see dr_sqldb_keep_locks */

/* ---- the zone of an expression ---- */

/* The statements that put a session into `zone`, and back. They live in the script's arena. Fails
 * the script if the session cannot take the zone's styles. Not for SQLite. */
struct dr_sqldb_setting dr_sql_zone_setting(struct dr_sql_script *x, const char *zone);
/* The whole session is in `zone` between these two, which saves round trips. They do nothing for
 * NULL or on SQLite. With `returns_columns`, values can always be read back. */
enum dr_code dr_sql_enter_zone(struct dr_sql_script *x, const char *zone);
enum dr_code dr_sql_leave_zone(struct dr_sql_script *x, const char *zone);

/* The zone in which the login's sessions begin, and the parts of MariaDB's sql_mode there that
 * decide which values are computed and stored, with ANSI_QUOTES. Both are safe between quotes. */
const char *dr_sql_login_zone(const struct dr_sql_script *x);
const char *dr_sql_login_mode(struct dr_sql_script *x);

/* ---- values of a row ---- */

/* Also reads the leading digits of a text, because counts may arrive as NUMERIC. */
int64_t dr_sql_int(const struct dr_value *v);
char *dr_sql_text(struct dr_arena *a, const struct dr_value *v); /* as dr_sql_cell.text */
bool dr_sql_is(const struct dr_value *v, const char *text);      /* ignores ASCII case */
