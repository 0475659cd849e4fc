/* SPDX-License-Identifier: Apache-2.0 */
/* Statements of the queue, written once for SQLite and PostgreSQL. README.md says how to write one.
 *
 * `sql` is a static text, found again by its address. `format` has a letter for each parameter:
 * i int64_t, s text or NULL, b data and size_t (NULL if empty). */
#pragma once

#include <pthread.h>

#include "base/set.h"
#include "base/sqlite.h"
#include "base/str.h"
#include "data/value.h"

constexpr int QUEUE_STATEMENT_SLOTS = 512;
constexpr int QUEUE_PARAMS_MAX = 32;

struct dr_queue;

struct queue_statement {
    struct queue_conn *conn;
    const char *source;
    char *text; /* in the connection's dialect */
    void *impl;
    struct dr_arena *opened; /* SQLite: the texts of the present row that had sealed passwords */
};

struct queue_conn {
    const struct queue_dialect *dialect;
    struct dr_queue *queue;
    pthread_mutex_t *mutex; /* NULL: it belongs to one thread */
    struct dr_sqlite file;
    struct queue_link *link;
    const char *schema;    /* PostgreSQL: quoted */
    struct dr_set sources; /* the addresses of the SQL texts, in the order of `cached` */
    struct queue_statement cached[QUEUE_STATEMENT_SLOTS];
};

/* ---- whole statements; they take the connection's mutex ---- */

/* PostgreSQL gets it with the next statement that has an answer, which then reports a failure. */
DR_MUST enum dr_code dr_q_run(struct queue_conn *c, struct dr_err *err, const char *sql,
                              const char *format, ...);
/* Adds the number of changed rows to *changed. */
DR_MUST enum dr_code dr_q_change(struct queue_conn *c, uint64_t *changed, struct dr_err *err,
                                 const char *sql, const char *format, ...);
/* The same for a text that is not static. `changed` may be NULL. */
DR_MUST enum dr_code dr_q_change_once(struct queue_conn *c, uint64_t *changed, const char *sql,
                                      struct dr_err *err);
/* Statements without parameters, separated by semicolons. */
DR_MUST enum dr_code dr_q_script(struct queue_conn *c, const char *sql, struct dr_err *err);
/* First column of the first row; `absent` without a row or with NULL. */
DR_MUST enum dr_code dr_q_int(struct queue_conn *c, int64_t *out, int64_t absent,
                              struct dr_err *err, const char *sql, const char *format, ...);
/* PostgreSQL, in a transaction: the number that a query gives, or 0 if the server refuses it. */
DR_MUST enum dr_code dr_q_probe(struct queue_conn *c, const char *sql, int64_t *out,
                                struct dr_err *err);
/* Calls `take` for each row. The statement must limit their number. */
DR_MUST enum dr_code dr_q_each(struct queue_conn *c,
                               void (*take)(struct queue_statement *st, void *arg), void *arg,
                               struct dr_err *err, const char *sql, const char *format, ...);

/* An array for at most `max` rows. */
struct queue_page {
    void (*fill)(struct queue_statement *st, void *row);
    void *rows;
    size_t row_bytes;
    uint32_t max;
    uint32_t *count_out;
};
DR_MUST enum dr_code dr_q_page(struct queue_conn *c, struct queue_page page, struct dr_err *err,
                               const char *sql, const char *format, ...);

/* ---- row by row; the caller holds the mutex, and may run other statements meanwhile ---- */

DR_MUST enum dr_code dr_q_bind(struct queue_conn *c, struct queue_statement **out,
                               struct dr_err *err, const char *sql, const char *format, ...);
DR_MUST enum dr_code dr_q_step(struct queue_statement *st, bool *has_row_out, struct dr_err *err);
void dr_q_reset(struct queue_statement *st); /* accepts NULL */

/* ---- columns of the present row; texts and blobs are borrowed until the next step ---- */

struct dr_value dr_q_column(struct queue_statement *st, int column);
bool dr_q_is_null(struct queue_statement *st, int column);
int64_t dr_q_number(struct queue_statement *st, int column); /* 0 for NULL, 1 for true */
double dr_q_real(struct queue_statement *st, int column);
const char *dr_q_text(struct queue_statement *st, int column); /* "" for NULL */

void dr_q_conn_close(struct queue_conn *c);

/* ---- what a dialect gives: sqlite.c, postgres.c ---- */

/* Whole words that the dialect spells differently. An @ in `to` stands for the schema. */
struct queue_word {
    const char *from, *to;
};

struct queue_dialect {
    const struct queue_word *words; /* up to a NULL */
    const char *version_sql;        /* for dr_queue_version */
    unsigned group_max;             /* jobs in one transaction */
    /* Opens both connections, and makes or migrates the schema. */
    enum dr_code (*open)(struct dr_queue *q, bool must_exist, struct dr_err *err);
    void (*close)(struct queue_conn *c);
    enum dr_code (*run)(struct queue_statement *st, const struct dr_value *value, unsigned count,
                        uint64_t *changed, struct dr_err *err);
    enum dr_code (*start)(struct queue_statement *st, const struct dr_value *value, unsigned count,
                          struct dr_err *err);
    enum dr_code (*step)(struct queue_statement *st, bool *has_row_out, struct dr_err *err);
    struct dr_value (*column)(struct queue_statement *st, int column);
    void (*reset)(struct queue_statement *st);
    void (*finalize)(struct queue_statement *st);
    /* The committer's. begin() takes the lock that makes this the only writer. */
    enum dr_code (*begin)(struct dr_queue *q, struct dr_err *err);
    enum dr_code (*commit)(struct dr_queue *q, bool is_quiet, struct dr_err *err);
    void (*rollback)(struct dr_queue *q);
    bool (*is_in_transaction)(const struct dr_queue *q);
};

extern const struct queue_dialect dr_q_sqlite, dr_q_postgres;

/* translate.c: appends the first statement of `sql` in the connection's dialect, and returns what
 * follows its semicolon. Pure. */
const char *dr_q_translate(const struct queue_conn *c, const char *sql, const char *format,
                           struct dr_str *out);
