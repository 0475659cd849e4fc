/* SPDX-License-Identifier: Apache-2.0 */
/* Judges a statement by its keywords; see harmless.h. */
#include "sql/text/harmless.h"

#include "sql/text/sqlscan.h"

#define HARMLESS_VERBS "ALTER CREATE DROP GRANT REVOKE COMMENT ANALYZE OPTIMIZE VACUUM REINDEX"
#define WITHOUT_VALUES                                                                             \
    "INDEX KEY CONSTRAINT CHECK DEFAULT NOT FOREIGN PRIMARY TRIGGER POLICY IDENTITY EXPRESSION "   \
    "VIEW STATISTICS"
#define ALTERS_VALUES "MODIFY CHANGE CONVERT IGNORE TRUNCATE DETACH DISCARD EXCHANGE ENGINE"

/* `before` has the two tokens before `t`, the nearer one first. */
static bool loses_values(bool is_alter, const struct dr_sql_token before[2], struct dr_sql_token t)
{
    if (dr_sql_token_is(before[0], "DROP")) {
        return !dr_sql_token_is(t, WITHOUT_VALUES);
    }
    if (dr_sql_token_is(before[0], "REPLACE") && dr_sql_token_is(t, "TABLE")) {
        return true;
    }
    const bool is_new_name =
        dr_sql_token_is(before[0], "ADD COLUMN EXISTS RENAME TO") || *before[0].at == '(';
    const bool is_new_type = dr_sql_token_is(t, "TYPE") &&
                             dr_sql_token_is(before[1], "ALTER COLUMN SET") && *before[0].at != ',';
    return is_alter && !is_new_name && (is_new_type || dr_sql_token_is(t, ALTERS_VALUES));
}

static bool keeps_values_in(enum dr_dialect dialect, const char *statement)
{
    const struct dr_sql_token start = {statement, 0};
    struct dr_sql_token before[2] = {start, start};
    bool is_alter = false;
    for (struct dr_sql_token t = dr_sql_scan_after(dialect, start); t.len > 0;
         t = dr_sql_scan_after(dialect, t)) {
        const bool is_verb = before[0].len == 0 || *before[0].at == ';';
        if (is_verb ? !dr_sql_token_is(t, HARMLESS_VERBS) : loses_values(is_alter, before, t)) {
            return false;
        }
        is_alter = is_verb ? dr_sql_token_is(t, "ALTER") : is_alter;
        before[1] = before[0];
        before[0] = t;
    }
    return true;
}

/* The engine is not always known, and each has its own quotes and comments. */
bool dr_sql_keeps_values(const char *statement)
{
    bool keeps = true;
    for (enum dr_dialect d = DR_SQL_MARIADB; keeps && d <= DR_SQL_SQLITE; d++) {
        keeps = keeps_values_in(d, statement);
    }
    return keeps;
}
