/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by the files of the PostgreSQL driver. */
#pragma once

#include <libpq-fe.h>
#include <stdint.h>

#include "base/clock.h"
#include "base/err.h"
#include "sql/db/sqldb_url.h"

constexpr size_t POSTGRES_SHOWN_BYTES = 256;

struct pg_conn {
    PGconn *pq;
    bool is_lost;
    int64_t read_ms; /* longest silence of the server within a call */
    char shown[POSTGRES_SHOWN_BYTES];
    char *database;
    char *schema;
    struct dr_sqldb_refusal refusal;
    bool needs_no_transaction; /* why the last statement failed */
    bool limits_idling;        /* the login's limit on idle transactions is shorter than read_ms */
    char *search_path;         /* of the URL, or NULL */
    unsigned lock_s;
    bool is_read_only, is_pooled, checks_client;
    bool has_temporary; /* pooled: this transaction has made a temporary table */
    /* Pooled: SET LOCAL statements, each ended by a NUL, and what a rollback returns to. */
    struct dr_str settings, settings_at_begin, settings_at_savepoint;
};

/* connect.c */
DR_MUST enum dr_code postgres_connect(struct pg_conn *c, const struct dr_sqldb_url *u,
                                      struct dr_err *err);
void postgres_export_login(void *impl, struct dr_str *out);
DR_MUST enum dr_code postgres_complete(const char *url, struct dr_str *options, struct dr_err *err);

/* login_guard.c: PQconnectPoll, which fails for lack of a password if the server wants it in clear
 * text. *has_read is its state, and begins as false. */
PostgresPollingStatusType postgres_poll_guarded(PGconn *pq, bool *has_read);

/* session.c: the statements that are sent, in one round trip, for one of the caller's. */
struct postgres_batch {
    struct dr_str list; /* each ended by a NUL; the caller frees it, also after a failure */
    size_t own_at;      /* where the one with the parameters and rows begins */
    bool is_wrapped;    /* in a transaction of its own */
    PGTransactionStatusType status; /* before it */
};
DR_MUST enum dr_code postgres_session_batch(struct pg_conn *c, const char *sql,
                                            struct postgres_batch *out, struct dr_err *err);
void postgres_session_note(struct pg_conn *c, const char *sql, const struct postgres_batch *b,
                           bool is_done);

/* error.c: what an SQLSTATE means; notes a lost connection in `c`. */
enum dr_code postgres_fail_result(struct pg_conn *c, const PGresult *result, struct dr_err *err);
enum dr_code postgres_fail_conn(struct pg_conn *c, struct dr_err *err);
enum dr_code postgres_fail_connect(struct pg_conn *c, struct dr_err *err);

/* rewrite.c: ? becomes $1, $2, ... outside of quotes, dollar quotes and comments; ?? becomes ?. */
void postgres_rewrite(const char *sql, struct dr_str *out, uint32_t *count_out);

/* run.c */
DR_MUST enum dr_code postgres_run(void *impl, const char *sql, const struct dr_value *param,
                                  uint32_t param_count, uint64_t *affected, dr_sqldb_row_fn row,
                                  void *arg, struct dr_err *err);
DR_MUST enum dr_code postgres_send(void *impl, struct dr_sqldb_call *call, size_t count,
                                   struct dr_err *err);
/* Flushes the output. A broken connection is DR_OK here, and is reported by the next result. */
DR_MUST enum dr_code postgres_flush_sent(struct pg_conn *c, struct dr_err *err);
/* The next result, NULL in *out at the end of the statement. */
DR_MUST enum dr_code postgres_next_result(struct pg_conn *c, PGresult **out, struct dr_err *err);
void postgres_stop_server(struct pg_conn *c); /* ask it to end its statement */
/* Wait until the socket is readable (or writable); false: the time is over or it is broken. */
bool postgres_wait(PGconn *pq, bool for_write, dr_mono_ms until);

/* pipe.c */
DR_MUST enum dr_code postgres_pipe(void *source, void *const *target, const char *const *into,
                                   uint32_t target_count, const struct dr_sqldb_pipe *pipe,
                                   struct dr_sqldb_piped *out, struct dr_err *err);
DR_MUST enum dr_code postgres_feed(void *impl, const char *sql, const struct dr_sqldb_input *input,
                                   uint64_t *affected, struct dr_err *err);
