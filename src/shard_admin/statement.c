/* SPDX-License-Identifier: Apache-2.0 */
/* Reads as much of a user's SQL as the checks and the names of constraints need. Pure. */
#include <string.h>
#include <strings.h>

#include "shard_admin/front_private.h"
#include "sql/text/sqlscan.h"

static struct dr_sql_token after(const struct admin_script *x, struct dr_sql_token t)
{
    return dr_sql_scan_after(x->sql.dialect, t);
}

static struct dr_sql_token first(const struct admin_script *x, const char *text)
{
    return after(x, (struct dr_sql_token){text, 0});
}

static struct dr_sql_token skip(const struct admin_script *x, struct dr_sql_token t,
                                const char *words)
{
    while (dr_sql_token_is(t, words)) {
        t = after(x, t);
    }
    return t;
}

static bool is_name(struct dr_sql_token t, const char *name)
{
    const size_t quotes = *t.at == '"' || *t.at == '`' || *t.at == '[';
    return t.len == strlen(name) + 2 * quotes &&
           strncasecmp(t.at + quotes, name, strlen(name)) == 0;
}

/* The last part of a name that may be qualified. */
static struct dr_sql_token unqualified(const struct admin_script *x, struct dr_sql_token t)
{
    while (dr_sql_token_is(after(x, t), ".")) {
        t = after(x, after(x, t));
    }
    return t;
}

struct dr_sql_token admin_altered_table(const struct admin_script *x, const char *statement,
                                        const char *table)
{
    struct dr_sql_token t = first(x, statement);
    const bool is_alter = dr_sql_token_is(t, "ALTER");
    t = skip(x, t, "ALTER ONLINE IGNORE CREATE OR REPLACE UNIQUE FULLTEXT SPATIAL DROP");
    if (!dr_sql_token_is(t, is_alter ? "TABLE" : "INDEX")) {
        return (struct dr_sql_token){statement, 0};
    }
    while (t.len > 0 && !dr_sql_token_is(t, "TABLE ON")) {
        t = after(x, t);
    }
    t = unqualified(x, skip(x, after(x, t), "IF EXISTS ONLY"));
    return is_name(t, table) ? t : (struct dr_sql_token){statement, 0};
}

bool admin_has_word(const struct admin_script *x, const char *statement, const char *words)
{
    return dr_sql_scan_find(x->sql.dialect, statement, words) != nullptr;
}

bool admin_replaces_table(const struct admin_script *x, const char *statement, bool is_spider)
{
    for (struct dr_sql_token t = first(x, statement); t.len > 0; t = after(x, t)) {
        const struct dr_sql_token next = after(x, t);
        if (dr_sql_token_is(t, "RENAME") && !dr_sql_token_is(next, "COLUMN INDEX KEY CONSTRAINT") &&
            !dr_sql_token_is(after(x, next), "TO")) {
            return true;
        }
        if (is_spider && (dr_sql_token_is(t, "PARTITION PARTITIONING") ||
                          (dr_sql_token_is(t, "ENGINE") &&
                           dr_sql_token_is(skip(x, next, "="), "InnoDB MyISAM Aria RocksDB")))) {
            return true;
        }
    }
    return false;
}

/* Whether the list after SET assigns to the column, alone or as one of "(a, b) = ...". */
static bool assigns(const struct admin_script *x, struct dr_sql_token t, const char *column)
{
    int depth = 0;
    bool is_target = true;
    for (; t.len > 0 && !(depth == 0 && dr_sql_token_is(t, "WHERE FROM ORDER")); t = after(x, t)) {
        depth += dr_sql_token_is(t, "( [") - dr_sql_token_is(t, ") ]");
        if (is_target && is_name(t, column)) {
            return true;
        }
        if (depth == 0 && dr_sql_token_is(t, "= ,")) {
            is_target = *t.at == ',';
        }
    }
    return false;
}

bool admin_writes_key(const struct admin_script *x, const char *statement, const char *table,
                      const char *key)
{
    const bool is_update = admin_has_word(x, statement, "UPDATE");
    for (struct dr_sql_token t = first(x, statement); t.len > 0; t = after(x, t)) {
        const struct dr_sql_token object =
            unqualified(x, skip(x, after(x, t), "LOW_PRIORITY IGNORE INTO COLUMN"));
        if ((dr_sql_token_is(t, "INSERT REPLACE MERGE") && is_name(object, table)) ||
            (is_update && dr_sql_token_is(t, "SET") && assigns(x, after(x, t), key)) ||
            (dr_sql_token_is(t, "ALTER") && is_name(object, key) &&
             dr_sql_token_is(skip(x, after(x, object), "SET DATA"), "TYPE") &&
             admin_has_word(x, object.at, "USING"))) {
            return true;
        }
    }
    return false;
}

const char *admin_own_names(struct admin_script *x, const char *columns)
{
    const char *rest = admin_fill(x, columns);
    struct dr_str out = {};
    for (struct dr_sql_token t = first(x, rest); x->sql.is_pg && t.len > 0; t = after(x, t)) {
        const struct dr_sql_token name = after(x, t);
        if (dr_sql_token_is(t, "CONSTRAINT") &&
            dr_sql_token_is(after(x, name), "PRIMARY UNIQUE EXCLUDE") &&
            memmem(name.at, name.len, x->id->name, strlen(x->id->name)) == nullptr) {
            const char *begin = name.at + (*name.at == '"');
            dr_str_addf(&out, "%.*s%s_", (int)(begin - rest), rest, x->id->name);
            rest = begin;
        }
    }
    dr_str_add(&out, rest);
    return dr_sql_keep(&x->sql, &out);
}
