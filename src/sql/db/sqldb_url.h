/* SPDX-License-Identifier: Apache-2.0 */
/* The parsed URL of an SQL server, for both drivers. docs/operating/connecting.md describes its
 * forms. */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "sql/db/sqldb.h"

enum dr_sql_tls {
    DR_SQL_TLS_OFF,
    DR_SQL_TLS_PREFER,  /* the default: encrypted where the server can */
    DR_SQL_TLS_REQUIRE, /* encrypted, without verifying the certificate */
    DR_SQL_TLS_VERIFY_CA,
    DR_SQL_TLS_VERIFY_FULL,
};

/* A text is NULL if the URL leaves it to the driver's variables, files and defaults. */
struct dr_sqldb_url {
    enum dr_dialect dialect;
    char *user, *password, *password_env;
    char *host; /* the first, if PostgreSQL's URL has several */
    char *database;
    char *socket;      /* MariaDB: the file; PostgreSQL: the option host=, usually a folder */
    char *schema;      /* PostgreSQL: the first one that the URL names */
    char *search_path; /* for SET, with quoted names */
    char *sql_mode, *collation; /* MariaDB: in the place of the login's; safe between quotes */
    char *tls_ca, *tls_cert, *tls_key;
    char *client_file, *client_group; /* MariaDB: an option file; PostgreSQL: only the service */
    struct dr_str libpq;              /* other options: a name, a NUL, its value, a NUL */
    uint32_t port;                    /* 0: left to the driver */
    enum dr_sql_tls tls;
    bool is_tls_exact;     /* otherwise variables and files may ask for more */
    bool allows_cleartext; /* the password may go to a server that is not verified */
    bool has_port, has_connect_limit, is_pooled, is_login_temporary;
    uint32_t connect_s; /* time limits in seconds, at least 1 */
    uint32_t read_s;
};

/* Pure. Messages never hold user or password. The caller frees with fini, also after a failure. */
DR_MUST enum dr_code dr_sqldb_url_read(const char *text, struct dr_sqldb_url *out,
                                       struct dr_err *err);
/* The same, and fetches today's password. Takes named stores too. */
DR_MUST enum dr_code dr_sqldb_url_parse(const char *text, struct dr_sqldb_url *out,
                                        struct dr_err *err);
void dr_sqldb_url_fini(struct dr_sqldb_url *u); /* wipes the password */
#define dr_auto_sqldb_url dr_sqldb_url_fini

/* "host:port/database" for messages, into buf; returns buf. */
char *dr_sqldb_url_show(const struct dr_sqldb_url *u, char *buf, size_t buf_bytes);
/* How long to wait for a lock: less than the read limit, or the connection would be given up while
 * the server still waits. */
uint32_t dr_sqldb_url_lock_s(const struct dr_sqldb_url *u);
/* Reads a mode as PostgreSQL or MySQL names it. */
DR_MUST bool dr_sql_tls_parse(const char *name, enum dr_sql_tls *out);
const char *dr_sql_tls_name(enum dr_sql_tls tls); /* PostgreSQL's */
/* Whether each of a comma-separated list is a loopback address or a socket. NULL and "" are. */
bool dr_sqldb_hosts_are_local(const char *hosts);
/* DR_DENIED, for a login that was ended because the server wanted the password itself. */
enum dr_code dr_sqldb_fail_cleartext(const char *shown, struct dr_err *err);
/* Appends "&name=value", percent-encoded. */
void dr_sqldb_url_add(struct dr_str *options, const char *name, const char *value);

bool dr_sqldb_url_is_keywords(const char *text); /* libpq's "host=db dbname=shop" */
/* Whether `text` is an SQL server's URL that leaves its host or database to the environment. */
bool dr_sqldb_url_is_open_ended(const char *text);
/* Whether `text` is the URL of an SQL server in which the option `name` has no effect. */
bool dr_sqldb_url_ignores(const char *text, const char *name);
/* A daemon connects wherever its clients ask, so it reads ~/.my.cnf and the like only for a URL
 * that names the file. Call this before starting threads. */
void dr_sqldb_skip_default_files(void);
bool dr_sqldb_reads_default_files(void);

/* dr_sqldb_open for a server that is only asked how far it is behind. Its URL needs no database. */
DR_MUST enum dr_code dr_sqldb_open_replica(const struct dr_sqldb *primary, const char *url,
                                           struct dr_sqldb **out, struct dr_err *err);
/* `options` begins with &. The caller frees the result. */
char *dr_sqldb_url_join(const char *url, const struct dr_str *options);
/* The file of an SQLite URL as SQLAlchemy or JDBC write it, or NULL for any other URL. It points
 * into `url`. May look whether the file exists. */
const char *dr_sqldb_url_foreign_file(const char *url);
