/* SPDX-License-Identifier: Apache-2.0 */
/* The adapter's tables of functions, opening and closing, drover's own options of the URL, epoch.
 * Surveys are in survey*.c, reading in walk.c, changing in erase.c and restore.c. */
#include "adapters/postgres_mysql/sql_store.h"

#include <stdio.h>
#include <string.h>

#include "adapters/postgres_mysql/shard/shard_private.h"
#include "base/url.h"
#include "base/words.h"
#include "sql/db/identity.h"
#include "sql/db/sqldb_guards.h"
#include "sql/select/select.h"
#include "store/relational.h"

static void close_store(void *impl)
{
    DR_AUTO(free) struct sql_store *s = impl;
    if (s == nullptr) {
        return;
    }
    for (uint32_t i = 0; i < SQL_STORE_TABLES_MAX; i++) {
        sql_store_table_destroy(s->table[i]);
    }
    for (uint32_t i = 0; i < s->replica_count; i++) {
        dr_sqldb_close(s->replica[i].db);
        if (s->replica[i].url != nullptr) {
            explicit_bzero(s->replica[i].url, strlen(s->replica[i].url));
        }
        dr_free(s->replica[i].url);
    }
    for (uint32_t i = 0; i < s->ignored_count; i++) {
        dr_free(s->ignored_standby[i]);
    }
    dr_sql_loader_destroy(s->loader);
    sql_store_forget_lists(s);
    dr_sqldb_close(s->db);
    dr_free(s->last_table);
}

/* One "name=value" of the URL's query. */
static enum dr_code read_option(struct sql_store *s, struct dr_url_part option, struct dr_err *err)
{
    struct {
        const char *name;
        uint64_t *to;
    } numbers[] = {
        {"drover.maxLag", &s->lag_s_max},
        {"drover.maxHistory", &s->history_max},
        {"drover.maxFlowControl", &s->flow_percent_max},
        {"drover.maxSlotLag", &s->slot_bytes_max},
        {"drover.maxHorizonAge", &s->horizon_age_max},
        {"drover.holdBack", &s->may_yield},
    };
    const struct dr_url_part name = dr_url_next(&option, '=');
    if (!dr_starts_with(name.at, "drover.")) {
        return DR_OK;
    }
    if (option.at == nullptr) {
        return dr_fail(err, DR_INPUT, "URL option %.*s needs a value", (int)name.len, name.at);
    }
    if (dr_url_part_is(name, "drover.replica")) {
        return s->replica_count == SQL_STORE_REPLICAS_MAX
                   ? dr_fail(err, DR_INPUT, "drover.replica: more than %d replicas",
                             SQL_STORE_REPLICAS_MAX)
                   : dr_url_decode(option, &s->replica[s->replica_count++].url, err);
    }
    if (dr_url_part_is(name, "drover.searchPath") || dr_url_part_is(name, "drover.sqlMode") ||
        dr_url_part_is(name, "drover.collation")) {
        return DR_OK; /* sqldb_url.c reads them */
    }
    if (dr_url_part_is(name, "drover.ignoreStandby")) {
        return s->ignored_count == SQL_STORE_REPLICAS_MAX
                   ? dr_fail(err, DR_INPUT, "drover.ignoreStandby: more than %d names",
                             SQL_STORE_REPLICAS_MAX)
                   : dr_url_decode(option, &s->ignored_standby[s->ignored_count++], err);
    }
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        if (dr_url_part_is(name, numbers[i].name)) {
            DR_AUTO(free) char *text = nullptr;
            DR_TRY(dr_url_decode(option, &text, err));
            if (!dr_parse_u64(text, numbers[i].to) || *numbers[i].to > INT64_MAX) {
                return dr_fail(err, DR_INPUT, "URL option %s: a number is needed", numbers[i].name);
            }
            return DR_OK;
        }
    }
    return dr_fail(err, DR_INPUT,
                   "URL option %.*s is unknown; drover knows drover.replica, drover.maxLag, "
                   "drover.maxHistory, drover.maxFlowControl, drover.maxSlotLag, "
                   "drover.maxHorizonAge, drover.holdBack and drover.ignoreStandby",
                   (int)name.len, name.at);
}

static enum dr_code read_options(struct sql_store *s, const char *url, struct dr_err *err)
{
    struct dr_url_part rest = dr_url_split(url, true).options;
    s->may_yield = 1;
    s->lag_s_max = 10;
    s->history_max = 1000000;
    s->flow_percent_max = 10;
    s->slot_bytes_max = UINT64_C(10) << 30;
    s->horizon_age_max = 10000000;
    while (rest.len > 0) {
        DR_TRY(read_option(s, dr_url_next(&rest, '&'), err));
    }
    return DR_OK;
}

enum { OLDEST_POSTGRES = 120000, OLDEST_MARIADB = 100200, OLDEST_MYSQL = 50700 };

static enum dr_code check_version(const struct dr_sqldb_info *info, struct dr_err *err)
{
    uint32_t oldest = info->dialect == DR_SQL_POSTGRES ? OLDEST_POSTGRES
                      : info->is_mysql                 ? OLDEST_MYSQL
                                                       : OLDEST_MARIADB;
    return info->version >= oldest
               ? DR_OK
               : dr_fail(err, DR_UNSUPPORTED,
                         "the server has version %u; at least %u is needed (PostgreSQL 12, MariaDB "
                         "10.2, MySQL 5.7)",
                         info->version, oldest);
}

static enum dr_code connect_store(struct sql_store *s, const char *url, struct dr_err *err)
{
    DR_TRY(read_options(s, url, err));
    DR_TRY(dr_sqldb_open(url, &s->db, err));
    s->info = dr_sqldb_info(s->db);
    s->is_pg = s->info->dialect == DR_SQL_POSTGRES;
    return check_version(s->info, err);
}

static enum dr_code open_store(const char *url, void **impl_out, struct dr_err *err)
{
    struct sql_store *s = dr_calloc(1, sizeof *s);
    *impl_out = nullptr;
    const enum dr_code rc = connect_store(s, url, err);
    if (rc != DR_OK) {
        close_store(s);
        return rc;
    }
    *impl_out = s;
    return DR_OK;
}

static enum dr_code guard(void *impl, const struct dr_sqldb_guards *guards, struct dr_err *err)
{
    return dr_sqldb_guard(((struct sql_store *)impl)->db, guards, err);
}

static struct dr_sqldb *connection(void *impl)
{
    return ((struct sql_store *)impl)->db;
}

static void name_server(const struct dr_sqldb_info *info, struct dr_store_identity *out)
{
    const unsigned v = info->version;
    if (info->dialect == DR_SQL_POSTGRES) {
        dr_copy_text(out->product, sizeof out->product, "PostgreSQL");
        (void)snprintf(out->version, sizeof out->version, "%u.%u", v / 10000, v % 10000);
        return;
    }
    dr_copy_text(out->product, sizeof out->product, info->is_mysql ? "MySQL" : "MariaDB");
    (void)snprintf(out->version, sizeof out->version, "%u.%u.%u", v / 10000, v / 100 % 100,
                   v % 100);
}

static enum dr_code identify(void *impl, const char *node, struct dr_store_identity *out,
                             struct dr_err *err)
{
    struct sql_store *s = impl;
    DR_TRY(node == nullptr ? DR_OK : sql_store_find_node(node, err));
    DR_TRY(dr_identity_read_sql(s->db, out, err));
    name_server(s->info, out);
    return DR_OK;
}

static enum dr_code measure(void *impl, struct dr_table_size *size, struct dr_err *err)
{
    return dr_sql_table_measure(((struct sql_store *)impl)->db, size, err);
}

static enum dr_code gauge(void *impl, const char *collection, const char *query, double *out,
                          struct dr_err *err)
{
    return dr_sql_gauge(((struct sql_store *)impl)->db, query, out, err);
}

#define OPS(shard_ops)                                                                             \
    {                                                                                              \
        .can = DR_CAN_INDEX | DR_CAN_SCAN | DR_CAN_TEMP_INDEX | DR_CAN_COMMAND | DR_CAN_RESTORE |  \
               DR_CAN_WITNESS | DR_CAN_COUNT,                                                      \
        .open = open_store,                                                                        \
        .close = close_store,                                                                      \
        .survey = sql_store_survey,                                                                \
        .epoch = sql_store_epoch_now,                                                              \
        .health = sql_store_health,                                                                \
        .count = sql_store_count,                                                                  \
        .scan = sql_store_scan,                                                                    \
        .erase = sql_store_erase,                                                                  \
        .take = sql_store_take,                                                                    \
        .probe = sql_store_probe,                                                                  \
        .restore = sql_store_restore,                                                              \
        .run = sql_store_command,                                                                  \
        .survey_spec = sql_store_survey_spec,                                                      \
        .shard = (shard_ops),                                                                      \
        .identify = identify,                                                                      \
        .measure = measure,                                                                        \
        .check_undo = sql_store_check_undo,                                                        \
        .legal = &sql_store_legal_ops,                                                             \
        .partition = &sql_store_partition_ops,                                                     \
        .gauge = gauge,                                                                            \
        .ping = sql_store_ping,                                                                    \
        .guard = guard,                                                                            \
        .connection = connection,                                                                  \
    }

const struct dr_store_ops *dr_store_mysql_ops(void)
{
    static const struct dr_store_ops ops = OPS(&sql_shard_ops_mariadb);
    return &ops;
}

const struct dr_store_ops *dr_store_postgres_ops(void)
{
    static const struct dr_store_ops ops = OPS(&sql_shard_ops_postgres);
    return &ops;
}
