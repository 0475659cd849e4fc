/* SPDX-License-Identifier: Apache-2.0 */
/* The two kinds of front. */
#pragma once

#include "base/url.h"
#include "shard_admin/privileges.h"
#include "sql/db/sqldb_url.h"
#include "sql/text/sqltext.h"

#define ADMIN_PARTITION "drover_part_" /* and the shard's name: a partition on PostgreSQL */

constexpr int ADMIN_UPDATE_WAIT_S = 20; /* for the lock of a front that is brought up to date */

struct admin_layout {
    const json_t *tables, *servers; /* the names for each shard */
};

/* What differs between the fronts of two engines. */
struct admin_front {
    const char *list_servers; /* a query for the names of all servers */
    const char *drop;         /* drops the front {shard} */
    void (*prepare)(struct admin_script *x);
    /* `url` has only the first of the node's `hosts`. */
    void (*add_server)(struct admin_script *x, const char *name, const struct dr_sqldb_url *url,
                       struct dr_url_part hosts);
    /* Gives the servers with this prefix the options of this version. May be NULL. */
    void (*tune_servers)(struct admin_script *x, const char *prefix);
    void (*set_password)(struct admin_script *x, const char *server, const char *password);
    void (*ask_server)(struct admin_script *x,
                       const char *server); /* fails if it does not answer */
    void (*drop_server)(struct admin_script *x, const char *server);
    void (*make)(struct admin_script *x, struct admin_script *model, struct admin_layout layout);
    /* Adds what a front of an earlier release lacks, unless `point` does. */
    void (*update)(struct admin_script *x, struct admin_script *model);
    /* Runs before each `update`, and makes a stale front the live one. */
    void (*claim)(struct admin_script *x, struct admin_script *model, struct admin_layout layout);
    /* As dr_front_is_stale, for a front that exists. */
    bool (*is_stale)(struct admin_script *x);
    /* The server ends the lock if it hears nothing from drover for `silence_ms`. */
    void (*lock)(struct admin_script *x, uint32_t wait_ms, uint32_t silence_ms);
    void (*unlock)(struct admin_script *x);
    void (*point)(struct admin_script *x, struct admin_layout layout);
};
extern const struct admin_front admin_front_postgres, admin_front_spider;

/* The statements that give another table of this name the grants that x->id->name has. */
const json_t *admin_grants(struct admin_script *x);
/* As admin_fill, and puts postgres_settings.sql in place of {settings}. */
const char *admin_with_settings(struct admin_script *x, const char *query);
/* The URL with only this host, and with `option` unless that is "". Release it with dr_free. */
char *admin_url_at(const char *url, struct dr_url_part host, const char *option);

/* front_postgres.c: runs a user's statement in the open transaction. */
void admin_change_postgres_front(struct admin_script *x, const char *statement);
/* front_postgres.c: adds the trigger that checks new rows against the policies, or removes it if
 * the front has no row security. */
void admin_enforce_policies(struct admin_script *x, const char *front);
/* front_spider.c: makes the front's generated columns ordinary ones, which the shards fill, and
 * its plain indexes hash indexes. */
void admin_adapt_spider_front(struct admin_script *x, uint32_t wait_s);
/* front_limits.c: "a = 1, b = 2" for the rows of mariadb_settings.sql that meet the condition. */
const char *admin_spider_settings(struct admin_script *x, const char *condition);
/* change.c: a user's statement as MariaDB is to run it. */
const char *admin_in_strict_mode(struct admin_script *x, const char *statement, uint32_t wait_s);
/* front_check.c: as dr_front_describe. */
const json_t *admin_facts(struct admin_script *x, const char *table);
/* Fails the script if the shard key is hashed differently than these facts say. */
void admin_need_same_hash(struct admin_script *x, const json_t *before);

/* --- statement.c --- */

/* The table's name in ALTER TABLE, CREATE INDEX or DROP INDEX; of length 0 in anything else. */
struct dr_sql_token admin_altered_table(const struct admin_script *x, const char *statement,
                                        const char *table);
/* Whether one of them stands outside of quotes and comments. */
bool admin_has_word(const struct admin_script *x, const char *statement, const char *words);
/* Whether ALTER TABLE renames the table, or changes the engine or partitions of a Spider table. */
bool admin_replaces_table(const struct admin_script *x, const char *statement, bool is_spider);
/* Whether the statement inserts rows, or computes new values of their key. */
bool admin_writes_key(const struct admin_script *x, const char *statement, const char *table,
                      const char *key);
const char *admin_own_names(struct admin_script *x, const char *columns); /* dr_shard_own_columns */

/* plain.c: removes the obstacles in the open transaction, and returns the statements that attach
 * the carried ones again. */
const json_t *admin_detach_all(struct admin_script *x);
/* marker.c: what the names of the front's servers begin with. */
const char *admin_server_prefix(struct admin_script *x);
/* front_name.c: the same for every password. */
unsigned long long admin_hash_of_url(const char *url);
