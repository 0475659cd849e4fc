/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a user's throttle query. On the connection's thread. */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "sql/db/script.h"
#include "sql/select/select.h"
#include "sql/text/sqlscan.h"

static enum dr_code keep_max(void *max, const struct dr_value *v, uint32_t n, struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(256);
    const char *text = n != 1 ? "" : v->type == DR_V_NULL ? "0" : dr_sql_text(arena, v);
    char *end = nullptr;
    const double number = strtod(text, &end);
    *(double *)max = fmax(*(double *)max, number);
    const bool is_number = end != text && *end == '\0' && !isnan(number);
    return is_number ? DR_OK : dr_fail(err, DR_INPUT, "each row must be one number or boolean");
}

/* Not for PostgreSQL. */
static struct dr_sqldb_setting setting_of(struct dr_sql_script *x)
{
    if (x->dialect == DR_SQL_SQLITE) {
        return (struct dr_sqldb_setting){"PRAGMA query_only = 1", "PRAGMA query_only = 0"};
    }
    const char *limit = x->info->is_mysql ? "max_execution_time" : "max_statement_time";
    const int two_seconds = x->info->is_mysql ? 2000 : 2;
    return (struct dr_sqldb_setting){
        dr_sql_format(x,
                      "SET @drover_mode = @@sql_mode, sql_mode = '%s', time_zone = '%s', %s = %d",
                      x->info->sql_mode, dr_sql_login_zone(x), limit, two_seconds),
        dr_sql_format(x, "SET sql_mode = @drover_mode, time_zone = '+00:00', %s = 0", limit)};
}

enum dr_code dr_sql_gauge(struct dr_sqldb *db, const char *query, double *out, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, err);
    const struct dr_sql_token start = {query, 0},
                              end = {dr_sql_scan_find(x.dialect, query, "; into"), 1};
    /* MariaDB may read quotes otherwise, and writes files even in a read-only transaction. */
    if (!dr_sql_token_is(dr_sql_scan_after(x.dialect, start), "select with values (") ||
        strcasestr(query, "outfile") != nullptr || strcasestr(query, "dumpfile") != nullptr ||
        (end.at != nullptr && dr_sql_scan_after(x.dialect, end).len > 0)) {
        return dr_fail(err, DR_INPUT, "it must be one SELECT statement, without INTO");
    }
    DR_TRY(x.dialect == DR_SQL_SQLITE ? DR_OK : dr_sql_begin(&x));
    if (x.is_pg) {
        dr_sql_exec(&x, "SELECT set_config('transaction_read_only', 'on', true), set_config("
                        "'statement_timeout', '2s', true), set_config('TimeZone', NULL, true)");
    } else {
        dr_sql_command(&x, x.dialect == DR_SQL_SQLITE ? nullptr : "START TRANSACTION READ ONLY");
        x.setting = setting_of(&x);
    }
    x.is_verbatim = true;
    dr_sql_each(&x, keep_max, out, "%s", query);
    dr_sql_rollback(&x);
    return x.rc;
}
