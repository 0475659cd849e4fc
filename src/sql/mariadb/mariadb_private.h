/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by the files of the MariaDB driver. */
#pragma once

#include <mysql.h>
#include <stdint.h>

#include "base/err.h"
#include "sql/db/sqldb_url.h"

constexpr int MARIADB_LINK_STATEMENTS_MAX = 16; /* kept prepared per connection */
constexpr size_t MARIADB_LINK_SHOWN_BYTES = 256;

struct mariadb_link_statement {
    char *sql;
    MYSQL_STMT *stmt;
    uint64_t used_at; /* of mariadb_link_conn.tick */
};

struct mariadb_link_conn {
    MYSQL *mysql;
    bool is_lost;
    bool is_local_off;                    /* the server takes no LOAD DATA LOCAL */
    char shown[MARIADB_LINK_SHOWN_BYTES]; /* where it is connected to, for messages */
    char *database;
    struct dr_sqldb_refusal refusal;
    uint64_t tick;
    unsigned last_trips;   /* of the last statement: two if it had to be prepared */
    uint64_t packet_bytes; /* max_allowed_packet; 0 until it is known */
    struct mariadb_link_statement statement[MARIADB_LINK_STATEMENTS_MAX];
};

enum dr_code mariadb_link_fail_conn(struct mariadb_link_conn *c, struct dr_err *err);
enum dr_code mariadb_link_fail_stmt(struct mariadb_link_conn *c, MYSQL_STMT *stmt,
                                    struct dr_err *err);

struct mariadb_link_guard {
    bool needs_tls, verifies_tls, may_send_password;
    bool lacks_tls, has_kept_password; /* why the guard has ended the login */
};
/* login_guard.c: mysql_real_connect, which sends nothing that the URL does not allow. */
DR_MUST bool mariadb_link_connect_guarded(MYSQL *mysql, const struct dr_sqldb_url *u,
                                          struct mariadb_link_guard *out);

/* client_file.c: fills in `u`, and appends to `options` (or NULL) what a stored URL must repeat. */
DR_MUST enum dr_code mariadb_link_fill_url(struct dr_sqldb_url *u, struct dr_str *options,
                                           struct dr_err *err);
DR_MUST enum dr_code mariadb_link_complete(const char *url, struct dr_str *options,
                                           struct dr_err *err);

/* session.c: notes the login's settings in `info`, and makes drover's own. */
DR_MUST enum dr_code mariadb_link_set_session(struct mariadb_link_conn *c,
                                              const struct dr_sqldb_url *u,
                                              struct dr_sqldb_info *info, struct dr_err *err);

/* run.c */
DR_MUST enum dr_code mariadb_link_run(void *impl, const char *sql, const struct dr_value *param,
                                      uint32_t param_count, uint64_t *affected, dr_sqldb_row_fn row,
                                      void *arg, struct dr_err *err);
/* A statement without parameters in the text protocol. */
DR_MUST enum dr_code mariadb_link_run_text(struct mariadb_link_conn *c, const char *sql,
                                           uint64_t *affected, dr_sqldb_row_fn row, void *arg,
                                           struct dr_err *err);
void mariadb_link_statements_close(struct mariadb_link_conn *c);

/* rows.c: hand over the rows of an executed statement. Whatever is left is read and dropped. */
DR_MUST enum dr_code mariadb_link_read_rows(struct mariadb_link_conn *c, MYSQL_STMT *stmt,
                                            dr_sqldb_row_fn row, void *arg, struct dr_err *err);
bool mariadb_link_is_binary(const MYSQL_FIELD *f); /* its values are DR_V_BLOB */

/* pipe.c */
DR_MUST enum dr_code mariadb_link_pipe(void *source, void *const *target, const char *const *into,
                                       uint32_t target_count, const struct dr_sqldb_pipe *pipe,
                                       struct dr_sqldb_piped *out, struct dr_err *err);
DR_MUST enum dr_code mariadb_link_feed(void *impl, const char *sql,
                                       const struct dr_sqldb_input *input, uint64_t *affected,
                                       struct dr_err *err);
void mariadb_link_refuse_local(MYSQL *mysql); /* refuses a server's requests for files */
