/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the replication that a front or new tables would break. Runs on the thread that owns the
 * store. */
#include "shard_admin/plain.h"
#include "shard_admin/script.h"

#include <text/sql/dest/subscribed.sql.h>

static bool has_rows(struct admin_script *x, const char *query)
{
    return json_array_size(admin_query(x, query)) > 0;
}

static bool has_counted(struct admin_script *x, const char *counters)
{
    return has_rows(x, dr_sql_format(&x->sql,
                                     "SELECT 1 FROM information_schema.GLOBAL_STATUS WHERE "
                                     "VARIABLE_NAME IN (%s) AND VARIABLE_VALUE <> '0'",
                                     counters));
}

/* Only an account with SLAVE MONITOR sees a replication that is stopped. */
static bool is_replica(struct admin_script *x)
{
    struct admin_script attempt = admin_begin(x->store, nullptr, nullptr);
    const bool is_set_up = has_rows(&attempt, "SHOW ALL SLAVES STATUS");
    (void)admin_end(&attempt);
    return is_set_up || has_counted(x, "'SLAVES_RUNNING'");
}

/* The counter includes replicas that are away at the moment. */
static struct dr_replication_risk spider_risk(struct admin_script *x, bool has_table)
{
    const bool is_logged = has_rows(x, "SELECT 1 FROM DUAL WHERE @@log_bin");
    if (has_counted(x, "'WSREP_CLUSTER_SIZE'") ||
        (is_logged && has_counted(x, "'SLAVES_CONNECTED', 'SLAVE_CONNECTIONS'"))) {
        return (struct dr_replication_risk){
            true, "a router would stop this server's replicas, or make them repeat its writes on "
                  "the shards; have them ignore the table (docs/guides/sharding.md)"};
    }
    if (has_table && is_replica(x)) {
        return (struct dr_replication_risk){
            true, "this server is a replica, and replicated writes to the table would be lost; "
                  "make sure that its source sends none"};
    }
    return (struct dr_replication_risk){
        .effect = is_logged ? "a replica of this server must ignore the table, or it will stop "
                              "(docs/guides/sharding.md)"
                            : nullptr};
}

enum dr_code dr_front_replication_risk(struct dr_store *s, bool is_new_front, bool has_table,
                                       struct dr_replication_risk *out, struct dr_err *err)
{
    struct admin_script x = admin_begin(s, nullptr, err);
    *out = (struct dr_replication_risk){};
    if (x.sql.dialect == DR_SQL_MARIADB && is_new_front) {
        *out = spider_risk(&x, has_table);
    } else if (x.sql.is_pg &&
               has_rows(&x,
                        dr_sql_format(
                            &x.sql, "SELECT 1 FROM (%s) s(is_subscribed) WHERE is_subscribed",
                            admin_replace(&x, subscribed_sql, "?::text", "current_schema()")))) {
        *out = (struct dr_replication_risk){
            true, "drover's tables would be published, and would stop a subscription that lacks "
                  "them; publish tables by name instead"};
    }
    return admin_end(&x);
}
