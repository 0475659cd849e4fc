/* SPDX-License-Identifier: Apache-2.0 */
/* The two kinds of front. */
#ifndef DR_STORE_SHARD_ADMIN_FRONT_PRIVATE_H
#define DR_STORE_SHARD_ADMIN_FRONT_PRIVATE_H

#include "base/url.h"
#include "store/connection/sqldb_url.h"
#include "store/shard_script.h"
#include "store/sql_text/sqltext.h"

#define ADM_PARTITION "drover_part_" /* and the shard's name: a partition on PostgreSQL */

enum { ADM_UPDATE_WAIT_S = 20 }; /* for the lock of a front that is brought up to date */

struct adm_layout {
    const json_t *tables, *servers; /* the names for each shard */
};

/* What differs between the fronts of two engines. */
struct adm_front {
    const char *list_servers; /* a query for the names of all servers */
    const char *drop;         /* drops the front {shard} */
    void (*prepare)(struct adm_script *x);
    /* `url` has only the first of the node's `hosts`. */
    void (*add_server)(struct adm_script *x, const char *name, const struct dr_sqldb_url *url,
                       struct dr_url_part hosts);
    /* Gives the servers with this prefix the options of this version. May be NULL. */
    void (*tune_servers)(struct adm_script *x, const char *prefix);
    void (*set_password)(struct adm_script *x, const char *server, const char *password);
    void (*ask_server)(struct adm_script *x, const char *server); /* fails if it does not answer */
    void (*drop_server)(struct adm_script *x, const char *server);
    void (*make)(struct adm_script *x, struct adm_script *model, struct adm_layout layout);
    /* Adds what a front of an earlier release lacks, unless `point` does. */
    void (*update)(struct adm_script *x, struct adm_script *model);
    /* The server ends the lock if it hears nothing from drover for `silence_ms`. */
    void (*lock)(struct adm_script *x, uint32_t wait_ms, uint32_t silence_ms);
    void (*unlock)(struct adm_script *x);
    void (*point)(struct adm_script *x, struct adm_layout layout);
};
extern const struct adm_front adm_front_postgres, adm_front_spider;

/* The statements that give another table of this name the grants that x->id->name has. */
const json_t *adm_grants(struct adm_script *x);
/* The URL with only this host, and with `option` unless that is "". Release it with dr_free. */
char *adm_url_at(const char *url, struct dr_url_part host, const char *option);

/* front_postgres.c: runs a user's statement in the open transaction. */
void adm_change_postgres_front(struct adm_script *x, const char *statement);
/* front_spider.c: makes the front's generated columns ordinary ones, which the shards fill. */
void adm_plain_spider_columns(struct adm_script *x, uint32_t wait_s);
/* change.c: a user's statement as MariaDB is to run it. */
const char *adm_in_strict_mode(struct adm_script *x, const char *statement, uint32_t wait_s);
/* front_check.c: as dr_front_describe. */
const json_t *adm_facts(struct adm_script *x, const char *table);
/* Fails the script if the shard key is hashed differently than these facts say. */
void adm_need_same_hash(struct adm_script *x, const json_t *before);

/* --- statement.c --- */

/* The table's name in ALTER TABLE, CREATE INDEX or DROP INDEX; of length 0 in anything else. */
struct dr_sql_token adm_altered_table(const char *statement, const char *table);
bool adm_has_word(const char *statement, const char *words); /* one of them, outside of quotes */
/* Whether ALTER TABLE renames the table, or changes the engine or partitions of a Spider table. */
bool adm_replaces_table(const char *statement, bool is_spider);
/* Whether the statement inserts rows, or computes new values of their key. */
bool adm_writes_key(const char *statement, const char *table, const char *key);
const char *adm_own_names(struct adm_script *x, const char *columns); /* dr_shard_own_columns */

/* front_name.c: the same for every password. */
unsigned long long adm_hash_of_url(const char *url);

#endif
