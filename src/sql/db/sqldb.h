/* SPDX-License-Identifier: Apache-2.0 */
/* One connection to MariaDB, MySQL, PostgreSQL or an SQLite file: statements with parameters, rows
 * as typed values, transactions.
 *
 * The session is set up so that what is read can be written back exactly: UTC, ISO dates, full
 * precision of floats, hex bytea, READ COMMITTED, double quotes around names in both dialects
 * (ANSI_QUOTES), zero as an identity value and zero dates allowed. A user's expression gets its own
 * zone and styles (script.h). One thread at a time. Calls block for at most the timeouts of the URL
 * (defaults: connect 5 s, read and write 60 s). */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "base/mem.h"
#include "base/str.h"
#include "data/value.h"
#include "sql/db/styles.h"
#include "sql/text/dialect.h"

struct dr_sqldb; /* opaque */
constexpr size_t DR_SQLDB_ZONE_BYTES = 72;
constexpr size_t DR_SQLDB_MODE_BYTES = 640;
constexpr size_t DR_SQLDB_COLLATION_BYTES = 72;
#define DR_SQLDB_IDLE_S "28800" /* MariaDB: the wait_timeout of a session */

/* What a session knows of its server. */
struct dr_sqldb_info {
    enum dr_dialect dialect;
    bool is_mysql;        /* Oracle's, not MariaDB: no DELETE ... RETURNING */
    uint32_t version;     /* 101119 for 10.11.19, 150020 for 15.20 */
    const char *database; /* of the connection */
    const char *schema;   /* MariaDB: the database; PostgreSQL: current_schema() */
    bool is_read_only;    /* a replica, or in recovery */
    /* PostgreSQL through PgBouncer or the like. SET and RESET work as usual; other state of a
     * session (temporary tables, locks) must end with its transaction. */
    bool is_pooled;
    char zone[DR_SQLDB_ZONE_BYTES];   /* in which this login's sessions begin; "" for UTC */
    char styles[DR_SQL_STYLES_BYTES]; /* with which they begin, as dr_sql_styles_choose has them */
    char sql_mode[DR_SQLDB_MODE_BYTES];       /* MariaDB: with which they begin */
    char collation[DR_SQLDB_COLLATION_BYTES]; /* MariaDB: theirs, and also this session's */
    bool is_collation_chosen;                 /* by the URL, so that the login's may be another */
    int64_t lower_case_table_names;           /* MariaDB: that variable of the server */
    uint64_t packet_bytes; /* MariaDB: the session's max_allowed_packet; else 0 */
};

/* Takes the URLs of docs/operating/connecting.md, and skips their drover.* options. DR_INPUT for a
 * bad URL, DR_DENIED, DR_UNREACHABLE. */
DR_MUST enum dr_code dr_sqldb_open(const char *url, struct dr_sqldb **out, struct dr_err *err);
/* An existing SQLite file, set up like the store's: foreign keys are not enforced, and expressions
 * fixed by sqlclock.h work. Its schema is "main", and dr_sqldb_begin() takes the write lock. */
DR_MUST enum dr_code dr_sqldb_open_file(const char *path, struct dr_sqldb **out,
                                        struct dr_err *err);
/* One of the two, by the scheme of the URL. */
DR_MUST enum dr_code dr_sqldb_open_any(const char *url, struct dr_sqldb **out, struct dr_err *err);
/* Writes into `url` what this process's variables and client files say about where it leads and as
 * whom, so that it means the same in another process. Adds no password, and does not connect.
 * *out (dr_free) is NULL if there is nothing to add, or if `url` is not an SQL server's. */
DR_MUST enum dr_code dr_sqldb_complete_url(const char *url, char **out, struct dr_err *err);
void dr_sqldb_close(struct dr_sqldb *db); /* accepts NULL */
const struct dr_sqldb_info *dr_sqldb_info(const struct dr_sqldb *db);
/* The server's product as archives name it: the dialect's name, or "mysql" for Oracle's. */
const char *dr_sqldb_engine(const struct dr_sqldb *db);
bool dr_sqldb_is_utc(const char *zone);
const char *dr_sqldb_own_mode(const struct dr_sqldb_info *info); /* MariaDB: this session's */
/* MariaDB: replaces a collation by the one of utf8mb4 that compares most like it. */
void dr_sqldb_widen_collation(char name[DR_SQLDB_COLLATION_BYTES]);

/* Parameters are ? in both dialects (outside of quotes and comments). Values: NULL, INT, REAL,
 * TEXT, BLOB. A column type may decide how PostgreSQL reads a TEXT parameter: write ?::bigint
 * there. affected_out may be NULL. A lost connection is DR_UNKNOWN for exec (the statement may have
 * been done) unless a transaction was open: then DR_UNREACHABLE, because the server rolls it back;
 * a lost commit is DR_UNKNOWN. A deadlock or serialization failure is DR_BUSY with the transaction
 * gone. Permission: DR_DENIED; missing table or column: DR_NOT_FOUND; duplicate key: DR_EXISTS;
 * foreign key or check: DR_CONFLICT; syntax: DR_INPUT; read-only server: DR_READONLY; full disk:
 * DR_FULL. */
DR_MUST enum dr_code dr_sqldb_exec(struct dr_sqldb *db, const char *sql,
                                   const struct dr_value *param, uint32_t param_count,
                                   uint64_t *affected_out, struct dr_err *err);
/* Rows one after another; values borrow until `row` returns. `row` may return an error to stop; it
 * must not use `db`. MariaDB: integers INT (unsigned ones over INT64_MAX as TEXT), FLOAT and DOUBLE
 * REAL, binary strings, BIT and geometry BLOB, all else TEXT. PostgreSQL: int2/int4/int8 INT, bool
 * INT, bytea BLOB, all else TEXT as the type's output function writes it. A lost connection is
 * DR_UNREACHABLE. */
typedef enum dr_code (*dr_sqldb_row_fn)(void *arg, const struct dr_value *value, uint32_t count,
                                        struct dr_err *err);
DR_MUST enum dr_code dr_sqldb_query(struct dr_sqldb *db, const char *sql,
                                    const struct dr_value *param, uint32_t param_count,
                                    dr_sqldb_row_fn row, void *arg, struct dr_err *err);
/* Statements that change a setting of the session, and change it back. PostgreSQL: SET or RESET,
 * or several of them joined by ";\n". */
struct dr_sqldb_setting {
    const char *enter;
    const char *leave;
};
/* A query, or an exec if `row` is NULL, under a setting. All three statements run on one
 * connection, which is closed if the setting cannot be taken back. */
DR_MUST enum dr_code dr_sqldb_run_with(struct dr_sqldb *db, const struct dr_sqldb_setting *setting,
                                       const char *sql, const struct dr_value *param,
                                       uint32_t param_count, uint64_t *affected_out,
                                       dr_sqldb_row_fn row, void *arg, struct dr_err *err);
/* First column of the first row as INT or TEXT in the arena; *found_out false without a row. */
DR_MUST enum dr_code dr_sqldb_value(struct dr_sqldb *db, const char *sql,
                                    const struct dr_value *param, uint32_t param_count,
                                    struct dr_arena *a, struct dr_value *out, bool *found_out,
                                    struct dr_err *err);
DR_MUST enum dr_code dr_sqldb_begin(struct dr_sqldb *db, struct dr_err *err);
DR_MUST enum dr_code dr_sqldb_commit(struct dr_sqldb *db, struct dr_err *err);
void dr_sqldb_rollback(struct dr_sqldb *db); /* harmless without a transaction */
bool dr_sqldb_in_transaction(const struct dr_sqldb *db);
/* Keeps temporary tables alive until dr_sqldb_unpin or the close, also through a pooler. There that
 * takes one long transaction, so write only to temporary tables meanwhile, and commit nothing. Call
 * both outside a transaction. */
DR_MUST enum dr_code dr_sqldb_pin(struct dr_sqldb *db, struct dr_err *err);
void dr_sqldb_unpin(struct dr_sqldb *db);
/* Lets code that knows nothing of a table's lock work on the connection that holds it. While it is
 * on, transactions do not release the session's table locks, and a lost connection is not opened
 * again. On PostgreSQL they are savepoints in one transaction, which is open after the call that
 * ends this: commit it or roll it back. Not for SQLite. */
DR_MUST enum dr_code dr_sqldb_keep_locks(struct dr_sqldb *db, bool is_on, struct dr_err *err);
/* Is the connection still usable? After a lost one the next call connects again by itself, unless a
 * transaction was open. */
bool dr_sqldb_is_alive(const struct dr_sqldb *db);

/* The kind of constraint that the last statement violated. */
enum dr_refusal_kind {
    DR_REFUSAL_NONE, /* no row is to blame */
    DR_REFUSAL_UNIQUE,
    DR_REFUSAL_PARENT,
    DR_REFUSAL_CHECK,
    DR_REFUSAL_NULL,
    DR_REFUSAL_PARTITION,
    DR_REFUSAL_VALUE,
    DR_REFUSAL_SIZE,
    DR_REFUSAL_TRIGGER,
    DR_REFUSAL_POLICY,
};
struct dr_sqldb_refusal {
    enum dr_refusal_kind kind;
    char name[128]; /* of the constraint or column, or ""; never a value */
};
/* Ask right after the failure. */
struct dr_sqldb_refusal dr_sqldb_refusal(const struct dr_sqldb *db);
/* SQLite only: switches all triggers of this connection on or off. */
void dr_sqldb_set_triggers(struct dr_sqldb *db, bool is_on);
/* SQLite only: statements of this connection fail once so much time has passed. 0: no limit. */
void dr_sqldb_limit_time(struct dr_sqldb *db, int64_t ms);
/* PostgreSQL only: appends the variables with which another client reaches this very server as this
 * user, each as NAME=value and a NUL. They may hold a password. None if the connection is lost. */
void dr_sqldb_export_login(struct dr_sqldb *db, struct dr_str *out);
struct dr_sqldb_input {
    /* Appends the next piece, or nothing at the end. The server works on one piece while the next
     * is made. */
    void (*add_next)(void *arg, struct dr_str *out);
    void *arg;
    uint64_t warnings_max; /* MariaDB: the number of expected warnings */
};
/* Runs COPY ... FROM STDIN or LOAD DATA LOCAL on the input, inside a transaction.
 * MariaDB: DR_UNSUPPORTED if the server allows no LOCAL, and a warning is DR_CONFLICT with a
 * refusal, but leaves the other rows written. */
DR_MUST enum dr_code dr_sqldb_feed(struct dr_sqldb *db, const char *sql,
                                   const struct dr_sqldb_input *input, uint64_t *affected_out,
                                   struct dr_err *err);

/* Copies rows from one server to others of the same kind, byte for byte, without parsing them: COPY
 * to COPY, or the text protocol to LOAD DATA (to REPLACE where the server allows no LOCAL). Memory
 * holds some rows; with more than one target of MariaDB, all of them. */
struct dr_sqldb_pipe {
    const char *select;  /* read at the source; no parameters */
    const char *columns; /* of the targets, in that order: "a", "b" */
    bool is_binary;      /* PostgreSQL: every type's binary form means the same on both sides */
    bool has_generated;  /* the targets compute columns, perhaps with a warning */
    uint64_t bytes_max;  /* above this it sets is_over and stops; roll back then */
    /* Instead of targets: gets the rows as text for dr_sqldb_feed, a line each. */
    struct dr_str *lines;
};
struct dr_sqldb_piped {
    uint64_t rows, bytes;
    /* MariaDB: how many warnings to expect, from values that only a lax sql_mode allows. */
    uint64_t warnings_max;
    bool is_over;
};
constexpr int DR_SQLDB_PIPE_MAX = 16;
/* MariaDB: before a statement that may cause such warnings. */
#define DR_SQLDB_LAX                                                                               \
    "/*M! SET STATEMENT sql_mode = 'ANSI_QUOTES,NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES' FOR "   \
    "*/ "
/* `into` are the quoted tables of the targets, each in a transaction of its own. MariaDB: rows
 * replace those that have one of their unique keys. After a failure roll all transactions back. */
DR_MUST enum dr_code dr_sqldb_pipe(struct dr_sqldb *source, struct dr_sqldb *const *target,
                                   const char *const *into, uint32_t target_count,
                                   const struct dr_sqldb_pipe *pipe, struct dr_sqldb_piped *out,
                                   struct dr_err *err);

/* PostgreSQL only: statements with parameters $1, $2, ..., sent together in one round trip. Those
 * after a failed one do not run. The caller sends BEGIN and COMMIT itself, and mixes in no other
 * calls. A lost connection stays lost, and through a pooler no session settings apply. */
struct dr_sqldb_call {
    const char *sql;
    const struct dr_value *param;
    uint32_t param_count;
    dr_sqldb_row_fn row; /* or NULL */
    void *arg;
    uint32_t silence_s; /* of the first call: all may be silent this long, if the URL allows less */
    uint64_t affected;  /* out */
};
DR_MUST enum dr_code dr_sqldb_send(struct dr_sqldb *db, struct dr_sqldb_call *call, size_t count,
                                   struct dr_err *err);

/* ---- what a driver gives: sql/mariadb/, sql/postgres/, adapters/sqlite/ ---- */
struct dr_sqldb_driver {
    enum dr_code (*open)(const char *url, void **impl, struct dr_sqldb_info *info,
                         struct dr_err *err);
    void (*close)(void *impl);
    /* row NULL: exec. Rewrites ? as it needs. */
    enum dr_code (*run)(void *impl, const char *sql, const struct dr_value *param,
                        uint32_t param_count, uint64_t *affected, dr_sqldb_row_fn row, void *arg,
                        struct dr_err *err);
    unsigned (*last_trips)(void *impl); /* the round trips of the last `run`; NULL: always one */
    bool (*is_alive)(void *impl);
    bool (*reset)(void *impl); /* whether the session is like a new one again; may be NULL */
    enum dr_code (*pipe)(void *source, void *const *target, const char *const *into,
                         uint32_t target_count, const struct dr_sqldb_pipe *pipe,
                         struct dr_sqldb_piped *out, struct dr_err *err);
    enum dr_code (*feed)(void *impl, const char *sql, const struct dr_sqldb_input *input,
                         uint64_t *affected, struct dr_err *err);
    struct dr_sqldb_refusal *(*refusal)(void *impl); /* set when a statement fails */
    void (*set_triggers)(void *impl, bool is_on);
    void (*limit_time)(void *impl, int64_t ms); /* `impl` is NULL without a connection */
    void (*export_login)(void *impl, struct dr_str *out);
    /* Appends "&name=value" for dr_sqldb_complete_url. May be NULL. */
    enum dr_code (*complete)(const char *url, struct dr_str *options, struct dr_err *err);
    enum dr_code (*send)(void *impl, struct dr_sqldb_call *call, size_t count, struct dr_err *err);
};
/* A connection on an `impl` that the caller has opened, and closes after this connection. */
void dr_sqldb_wrap(const struct dr_sqldb_driver *driver, void *impl,
                   const struct dr_sqldb_info *info, struct dr_sqldb **out);
const struct dr_sqldb_driver *dr_sqldb_sqlite(void);
const struct dr_sqldb_driver *dr_sqldb_mariadb(void);
const struct dr_sqldb_driver *dr_sqldb_postgres(void);

/* Call it before any thread starts. `driver` is called for each new connection. */
void dr_sqldb_register(enum dr_dialect dialect, const struct dr_sqldb_driver *(*driver)(void));
