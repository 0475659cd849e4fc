/* SPDX-License-Identifier: Apache-2.0 */
/* The dialect table, and quoting. Pure. */
#include "sql/text/dialect.h"

#include <string.h>

static const struct dr_sql_syntax mariadb = {
    .only = "",
    .force_primary = " FORCE INDEX (PRIMARY)",
    .same = "<=>",
    .update = "UPDATE",
    .insert = "INSERT INTO %s (%s) VALUES ",
    .tuples_open = "(",
    .tuples_close = ")",
    .delete_lock = " FOR UPDATE",
    .update_lock = " FOR UPDATE",
    .share_lock = " LOCK IN SHARE MODE",
    .table_lock = "SELECT 1 FROM %s LIMIT 0",
    .set_zone = "SET time_zone",
    .utc = "+00:00",
    .brief_wait = "SET innodb_lock_wait_timeout = IF(@@version LIKE '%Maria%', 0, 1)",
    .long_wait = "SET innodb_lock_wait_timeout = 1",
    .checks_off = "SET foreign_key_checks = 0",
    .checks_on = "SET foreign_key_checks = 1",
    .create_scratch = "CREATE TEMPORARY TABLE drover_converted (drover_n INT PRIMARY KEY) "
                      "SELECT 0 AS drover_n, %s FROM %s LIMIT 0",
    .drop_scratch = "DROP TEMPORARY TABLE IF EXISTS drover_converted",
};

static const struct dr_sql_syntax postgres = {
    .temp_schema = "pg_temp",
    .only = "ONLY ",
    .force_primary = "",
    .same = "IS NOT DISTINCT FROM",
    .update = "UPDATE",
    .insert = "INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE VALUES ",
    .tuples_open = "(VALUES ",
    .tuples_close = ")",
    .delete_lock = " FOR UPDATE",
    .update_lock = " FOR NO KEY UPDATE",
    .share_lock = " FOR KEY SHARE",
    .table_lock = "LOCK TABLE %s IN ROW EXCLUSIVE MODE",
    .set_zone = "SET TimeZone",
    .utc = "UTC",
    /* Both are below the default deadlock_timeout, so that the purge gives way first. */
    .brief_wait = "SET lock_timeout = 50",
    .long_wait = "SET lock_timeout = 500",
    .use_indexes = "SET LOCAL enable_seqscan = off",
};

static const struct dr_sql_syntax sqlite = {
    .temp_schema = "temp",
    .only = "",
    .force_primary = "",
    .same = "IS",
    /* OR ABORT overrides a table's ON CONFLICT REPLACE. */
    .update = "UPDATE OR ABORT",
    .insert = "INSERT OR ABORT INTO %s (%s) VALUES ",
    .tuples_open = "(SELECT * FROM (VALUES ",
    .tuples_close = "))",
    .delete_lock = "",
    .update_lock = "",
    .create_scratch =
        "CREATE TEMP TABLE drover_converted AS SELECT 0 AS drover_n, %s FROM %s LIMIT 0",
    .drop_scratch = "DROP TABLE IF EXISTS temp.drover_converted",
};

const struct dr_sql_syntax *dr_sql_syntax(enum dr_dialect dialect)
{
    static const struct dr_sql_syntax *const all[] = {
        [DR_SQL_MARIADB] = &mariadb, [DR_SQL_POSTGRES] = &postgres, [DR_SQL_SQLITE] = &sqlite};
    return all[dialect];
}

const char *dr_sql_dialect_name(enum dr_dialect dialect)
{
    static const char *const names[] = {
        [DR_SQL_MARIADB] = "mariadb", [DR_SQL_POSTGRES] = "postgresql", [DR_SQL_SQLITE] = "sqlite"};
    return names[dialect];
}

bool dr_sql_find_dialect(const char *engine, enum dr_dialect *out)
{
    for (int d = 0; engine != nullptr && d < DR_SQL_DIALECTS; d++) {
        if (strcmp(engine, dr_sql_dialect_name((enum dr_dialect)d)) == 0 ||
            (d == DR_SQL_MARIADB && strcmp(engine, "mysql") == 0)) {
            *out = (enum dr_dialect)d;
            return true;
        }
    }
    return false;
}

static void add_quoted(struct dr_str *out, char quote, bool has_escapes, const char *text)
{
    dr_str_addc(out, quote);
    for (; *text != '\0'; text++) {
        if (*text == quote || (*text == '\\' && has_escapes)) {
            dr_str_addc(out, *text);
        }
        dr_str_addc(out, *text);
    }
    dr_str_addc(out, quote);
}

void dr_sql_quote_name(struct dr_str *out, const char *name)
{
    add_quoted(out, '"', false, name);
}

void dr_sql_quote_table(struct dr_str *out, const char *schema, const char *name)
{
    if (schema != nullptr) {
        dr_sql_quote_name(out, schema);
        dr_str_addc(out, '.');
    }
    dr_sql_quote_name(out, name);
}

void dr_sql_quote_text(struct dr_str *out, enum dr_dialect dialect, const char *text)
{
    add_quoted(out, '\'', dialect == DR_SQL_MARIADB, text);
}
