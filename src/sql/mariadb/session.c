/* SPDX-License-Identifier: Apache-2.0 */
/* Sets up a session of MariaDB or MySQL. The manual's page "Session settings" has the reason for
 * each setting, and a test compares that page with the server. One thread per connection. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/words.h"
#include "sql/mariadb/mariadb_private.h"

enum { MARIADB_RENAMES_ISOLATION = 110101, MYSQL_RENAMES_ISOLATION = 50720 };

/* ---- what the login begins with ---- */

/* The session's values, because init_connect may have changed them. */
static const char login_sql[] =
    "SELECT @@log_bin AND @@binlog_format = 'STATEMENT', @@global.read_only OR @@innodb_read_only, "
    "@@lower_case_table_names, @@max_allowed_packet, @@sql_mode, "
    "CASE WHEN @@time_zone = 'SYSTEM' AND @@system_time_zone = 'UTC' THEN '+00:00' "
    "ELSE @@time_zone END, @@collation_connection, "
    "LOCATE('utf8mb4_general_ci', LOWER(@@init_connect)) > 0, @@global.collation_server FROM DUAL "
    "LIMIT 1";

struct login {
    struct dr_sqldb_info *info;
    bool logs_statements;
    bool names_general_collation; /* init_connect does */
    char server_collation[DR_SQLDB_COLLATION_BYTES];
};

static void copy_value(char *out, size_t bytes, const struct dr_value *v)
{
    (void)snprintf(out, bytes, "%.*s", (int)v->len, v->len == 0 ? "" : (const char *)v->data);
}

static enum dr_code note_login(void *arg, const struct dr_value *value, uint32_t count,
                               struct dr_err *err)
{
    struct login *login = arg;
    struct dr_sqldb_info *info = login->info;
    assert(count == 9);
    login->logs_statements = value[0].type == DR_V_INT && value[0].i != 0;
    info->is_read_only = value[1].type == DR_V_INT && value[1].i != 0;
    info->lower_case_table_names = value[2].i;
    info->packet_bytes = (uint64_t)value[3].i;
    copy_value(info->sql_mode, sizeof info->sql_mode, &value[4]);
    copy_value(info->zone, sizeof info->zone, &value[5]);
    copy_value(info->collation, sizeof info->collation, &value[6]);
    copy_value(login->server_collation, sizeof login->server_collation, &value[8]);
    login->names_general_collation = value[7].type == DR_V_INT && value[7].i != 0;
    return DR_OK;
}

static enum dr_code take_collation(void *info, const struct dr_value *value, uint32_t count,
                                   struct dr_err *err)
{
    copy_value(((struct dr_sqldb_info *)info)->collation, DR_SQLDB_COLLATION_BYTES, value);
    return DR_OK;
}

/* libmariadb asks for utf8mb4_general_ci. MySQL's own client asks for the default that it was built
 * with, which some distributions change for the server and the client alike. */
static void choose_collation(struct mariadb_link_conn *c, const struct login *login)
{
    static const char usual[] = "utf8mb4_0900_ai_ci";
    constexpr uint32_t HAS_USUAL = 80000;
    struct dr_sqldb_info *info = login->info;
    uint64_t affected = 0;
    if (!info->is_mysql || info->version < HAS_USUAL || login->names_general_collation ||
        strcmp(info->collation, "utf8mb4_general_ci") != 0) {
        return;
    }
    dr_copy_text(info->collation, sizeof info->collation, usual);
    if (dr_starts_with(login->server_collation, "utf8mb4_") &&
        strcmp(login->server_collation, usual) != 0) {
        const enum dr_code ignored = mariadb_link_run_text(
            c,
            "SELECT @@global.collation_server FROM performance_schema.variables_info "
            "WHERE variable_name = 'collation_server' AND variable_source = 'COMPILED' LIMIT 1",
            &affected, take_collation, info, nullptr);
        (void)ignored; /* a hosted server may deny it */
    }
}

/* Fills in `login`. What the URL says of the mode and the collation replaces the login's own. */
static enum dr_code read_login(struct mariadb_link_conn *c, const struct dr_sqldb_url *u,
                               struct login *login, struct dr_err *err)
{
    struct dr_sqldb_info *info = login->info;
    uint64_t affected = 0;
    DR_TRY(mariadb_link_run_text(c, login_sql, &affected, note_login, login, err));
    choose_collation(c, login);
    if (u->sql_mode != nullptr) {
        dr_copy_text(info->sql_mode, sizeof info->sql_mode, u->sql_mode);
    }
    if (u->collation != nullptr) {
        dr_copy_text(info->collation, sizeof info->collation, u->collation);
        info->is_collation_chosen = true;
    }
    dr_sqldb_widen_collation(info->collation);
    c->packet_bytes = info->packet_bytes;
    return DR_OK;
}

/* ---- drover's own settings ---- */

/* MySQL's LEAST and GREATEST return a decimal here, which the variables reject. */
static void add_bound(struct dr_str *sql, const char *name, const char *function, uint32_t seconds)
{
    dr_str_addf(sql, ", %s = CAST(%s(@@%s, %u) AS UNSIGNED)", name, function, name, seconds);
}

/* A limit on statements would end the same one on every try, so only the URL's applies. A limit
 * on silent clients stays, but is never shorter than that. */
static void add_time_limits(struct dr_str *sql, const struct dr_sqldb_url *u, bool is_mysql)
{
    add_bound(sql, "innodb_lock_wait_timeout", "LEAST", dr_sqldb_url_lock_s(u));
    add_bound(sql, "lock_wait_timeout", "LEAST", dr_sqldb_url_lock_s(u));
    add_bound(sql, "net_read_timeout", "GREATEST", u->read_s);
    add_bound(sql, "net_write_timeout", "GREATEST", u->read_s);
    dr_str_add(sql, ", wait_timeout = " DR_SQLDB_IDLE_S);
    if (is_mysql) {
        dr_str_add(sql, " /*!50708 , max_execution_time = 0 */");
        return;
    }
    const char *longest = "GREATEST(@@idle_transaction_timeout, @@idle_write_transaction_timeout, "
                          "@@idle_readonly_transaction_timeout)";
    dr_str_addf(sql,
                ", max_statement_time = 0 /*M!100300 , idle_transaction_timeout = CASE %s WHEN 0 "
                "THEN 0 ELSE GREATEST(%s, %u) END, idle_write_transaction_timeout = 0, "
                "idle_readonly_transaction_timeout = 0 */",
                longest, longest, u->read_s);
}

static enum dr_code make_settings(struct mariadb_link_conn *c, const struct dr_sqldb_url *u,
                                  const struct dr_sqldb_info *info, const char *isolation,
                                  struct dr_err *err)
{
    DR_AUTO(str) struct dr_str sql = {};
    uint64_t affected = 0;
    dr_str_addf(&sql,
                "SET NAMES utf8mb4 COLLATE %s, sql_mode = '%s', time_zone = '+00:00', "
                "autocommit = 1, "
                "sql_safe_updates = 0, unique_checks = 1, foreign_key_checks = 1, "
                "sql_big_selects = 1, sql_select_limit = 18446744073709551615, "
                "sql_auto_is_null = 0, completion_type = 0, %s = 'READ-COMMITTED'",
                info->collation, dr_sqldb_own_mode(info), isolation);
    add_time_limits(&sql, u, info->is_mysql);
    if (info->is_mysql) {
        dr_str_add(&sql, " /*!80003 , information_schema_stats_expiry = 0 */"
                         " /*!80030 , show_gipk_in_create_table_and_information_schema = 1 */"
                         " /*!80032 , explain_format = TRADITIONAL */");
    } else {
        dr_str_add(&sql, " /*M!100318 , in_predicate_conversion_threshold = 0 */");
    }
    return mariadb_link_run_text(c, sql.data, &affected, nullptr, nullptr, err);
}

/* A proxy may announce any version, so the other name of the isolation level is tried too. An
 * unknown variable gives DR_IO. */
static enum dr_code make_settings_by_either_name(struct mariadb_link_conn *c,
                                                 const struct dr_sqldb_url *u,
                                                 const struct dr_sqldb_info *info,
                                                 struct dr_err *err)
{
    static const char *const names[] = {"tx_isolation", "transaction_isolation"};
    const bool is_renamed =
        info->version >= (info->is_mysql ? MYSQL_RENAMES_ISOLATION : MARIADB_RENAMES_ISOLATION);
    const enum dr_code rc = make_settings(c, u, info, names[is_renamed], err);
    if (rc != DR_IO || make_settings(c, u, info, names[!is_renamed], nullptr) != DR_OK) {
        return rc;
    }
    dr_err_clear(err);
    return DR_OK;
}

/* InnoDB cannot log statements at READ COMMITTED. If this user may not choose ROW, reading still
 * works, and plans are refused with the reason. */
static enum dr_code log_rows(struct mariadb_link_conn *c, struct dr_err *err)
{
    uint64_t affected = 0;
    const enum dr_code rc = mariadb_link_run_text(c, "SET SESSION binlog_format = 'ROW'", &affected,
                                                  nullptr, nullptr, err);
    if (rc == DR_DENIED) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

static enum dr_code set_session(struct mariadb_link_conn *c, const struct dr_sqldb_url *u,
                                struct dr_sqldb_info *info, struct dr_err *err)
{
    struct login login = {.info = info};
    DR_TRY(read_login(c, u, &login, err));
    DR_TRY(make_settings_by_either_name(c, u, info, err));
    return login.logs_statements ? log_rows(c, err) : DR_OK;
}

enum dr_code mariadb_link_set_session(struct mariadb_link_conn *c, const struct dr_sqldb_url *u,
                                      struct dr_sqldb_info *info, struct dr_err *err)
{
    const enum dr_code rc = set_session(c, u, info, err);
    if (rc != DR_OK) {
        dr_wrap(err, "prepare the session");
    }
    return rc;
}
