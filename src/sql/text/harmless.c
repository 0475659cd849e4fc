/* SPDX-License-Identifier: Apache-2.0 */
/* Judges a statement by its keywords; see harmless.h. */
#include "sql/text/harmless.h"

#include "sql/text/sqlscan.h"

#define ONLY_HARMLESS "GRANT REVOKE COMMENT ANALYZE OPTIMIZE VACUUM REINDEX"
#define WITHOUT_VALUES "INDEX TRIGGER POLICY VIEW STATISTICS"
#define PARTS_WITHOUT_VALUES "INDEX KEY CONSTRAINT CHECK NOT FOREIGN PRIMARY"
#define ALTERS_VALUES                                                                              \
    "MODIFY CHANGE CONVERT IGNORE TRUNCATE DETACH DISCARD EXCHANGE ENGINE EXPRESSION UNLOGGED"

static bool ends_statement(struct dr_sql_token t)
{
    return t.len == 0 || *t.at == ';';
}

/* `what` follows a DROP. Alone, even a word like "key" is the name of a column. */
static bool drops_values(enum dr_dialect dialect, struct dr_sql_token what)
{
    const struct dr_sql_token next = dr_sql_scan_after(dialect, what);
    const bool is_alone =
        ends_statement(next) || *next.at == ',' || dr_sql_token_is(next, "CASCADE RESTRICT WAIT");
    return !dr_sql_token_is(what, "DEFAULT") &&
           (is_alone || !dr_sql_token_is(what, PARTS_WITHOUT_VALUES));
}

static bool alter_keeps_values(enum dr_dialect dialect, struct dr_sql_token verb)
{
    struct dr_sql_token earlier = verb, last = verb;
    for (struct dr_sql_token t = dr_sql_scan_after(dialect, verb); !ends_statement(t);
         t = dr_sql_scan_after(dialect, t)) {
        const bool is_name =
            dr_sql_token_is(last, "ADD COLUMN EXISTS RENAME TO") || *last.at == '(';
        const bool is_new_type =
            dr_sql_token_is(t, "TYPE") && dr_sql_token_is(earlier, "ALTER COLUMN SET");
        if (dr_sql_token_is(last, "DROP")
                ? drops_values(dialect, t)
                : !is_name && (is_new_type || dr_sql_token_is(t, ALTERS_VALUES))) {
            return false;
        }
        earlier = last;
        last = t;
    }
    return true;
}

static bool statement_keeps_values(enum dr_dialect dialect, struct dr_sql_token verb)
{
    struct dr_sql_token object = dr_sql_scan_after(dialect, verb);
    while (dr_sql_token_is(object, "OR REPLACE UNIQUE FULLTEXT SPATIAL")) {
        object = dr_sql_scan_after(dialect, object);
    }
    if (dr_sql_token_is(verb, "CREATE DROP")) {
        return dr_sql_token_is(object, WITHOUT_VALUES);
    }
    return dr_sql_token_is(verb, "ALTER") ? alter_keeps_values(dialect, verb)
                                          : dr_sql_token_is(verb, ONLY_HARMLESS);
}

/* The engine is not always known, and each has its own quotes and comments. */
bool dr_sql_keeps_values(const char *statement)
{
    for (enum dr_dialect d = DR_SQL_MARIADB; d <= DR_SQL_SQLITE; d++) {
        struct dr_sql_token last = {statement, 0};
        for (struct dr_sql_token t = dr_sql_scan_after(d, last); t.len > 0;
             t = dr_sql_scan_after(d, t)) {
            if (ends_statement(last) && !statement_keeps_values(d, t)) {
                return false;
            }
            last = t;
        }
    }
    return true;
}

bool dr_sql_may_do_nothing(const char *statement)
{
    bool may = false;
    for (enum dr_dialect d = DR_SQL_MARIADB; !may && d <= DR_SQL_SQLITE; d++) {
        may = dr_sql_scan_find(d, statement, "EXISTS") != nullptr;
    }
    return may;
}
