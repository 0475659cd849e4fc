/* SPDX-License-Identifier: Apache-2.0 */
/* What MariaDB and MySQL hide from a login with few privileges: foreign keys and triggers. A table
 * passes only if there is proof that nothing of it is hidden.
 *
 * For a DELETE, MariaDB opens each table that a cascade or a trigger may change, once. If those are
 * no more than the visible foreign keys reach, no cascade is hidden. Triggers leave no such trace,
 * so they need the privilege. On the thread of the connection. */
#include "sql/table/hidden.h"

#include <fnmatch.h>
#include <string.h>
#include <text/sql/table/catalog/mariadb_sees_all.sql.h>
#include <text/sql/table/catalog/mariadb_visible_keys.sql.h>

#include "base/set.h"
#include "base/words.h"
#include "sql/table/table_private.h"

static const char login_sql[] = "SELECT CONCAT('''', REPLACE(CURRENT_USER(), '@', '''@'''), '''')";

/* ---- cascades ---- */

/* How many tables MariaDB opens for the statement. Now and then it also opens its statistics, so
 * the lesser of two counts is taken. */
static int64_t count_opened(struct dr_sql_script *x, const char *verb, const char *quoted)
{
    int64_t total[3];
    for (int i = 0; i < 3; i++) {
        if (i > 0) {
            (void)dr_sql_query(x, "%s %s WHERE FALSE", verb, quoted);
        }
        total[i] = dr_sql_number(x, "SELECT CAST(SUM(variable_value) AS SIGNED) FROM "
                                    "information_schema.session_status WHERE variable_name IN "
                                    "('TABLE_OPEN_CACHE_HITS', 'TABLE_OPEN_CACHE_MISSES')");
    }
    return total[1] - total[0] < total[2] - total[1] ? total[1] - total[0] : total[2] - total[1];
}

/* The catalog hides the rule from a login that only reads, but the definition shows it. */
enum dr_sql_action dr_sql_table_hidden_rule(struct dr_sql_script *x, const char *quoted_child,
                                            const char *key_name)
{
    const struct dr_sql_rows rows = dr_sql_query(x, "SHOW CREATE TABLE %s", quoted_child);
    const char *at =
        strstr(dr_sql_cell(&rows, 0, 1),
               dr_sql_format(x, "  CONSTRAINT %s FOREIGN KEY", dr_sql_name(x, key_name)));
    if (at == nullptr) {
        return DR_SQL_UNKNOWN_ACTION;
    }
    const char *line = dr_sql_format(x, "%.*s", (int)strcspn(at, "\n"), at);
    if (strstr(line, ") ON DELETE CASCADE") != nullptr) {
        return DR_SQL_CASCADE;
    }
    return strstr(line, ") ON DELETE SET NULL") != nullptr ? DR_SQL_SET_NULL : DR_SQL_RESTRICT;
}

/* The columns of mariadb_visible_keys.sql. */
enum { CHILD_SCHEMA, CHILD_TABLE, PARENT_SCHEMA, PARENT_TABLE, KEY_NAME, DELETE_RULE };

/* False if that is not known. */
static bool changes_child(struct dr_sql_script *x, const struct dr_sql_cell *key, const char *child)
{
    if (key[DELETE_RULE].text != nullptr) {
        return dr_starts_with(key[DELETE_RULE].text, "CASCADE") ||
               dr_starts_with(key[DELETE_RULE].text, "SET NULL");
    }
    const enum dr_sql_action rule = dr_sql_table_hidden_rule(x, child, key[KEY_NAME].text);
    (void)dr_sql_ignore_error(x, DR_DENIED);
    return rule == DR_SQL_CASCADE || rule == DR_SQL_SET_NULL;
}

/* The tables that visible foreign keys would change, on any level. The table itself may be one. */
static int64_t count_reached(struct dr_sql_script *x, const struct dr_sql_table *t)
{
    const struct dr_sql_rows keys = dr_sql_query(x, "%s", mariadb_visible_keys_sql);
    const struct dr_sql_cell start[] = {{.text = t->schema}, {.text = t->listed_name}};
    const struct dr_sql_cell **reached = dr_arena_array(x->arena, keys.count + 1, sizeof *reached);
    DR_AUTO(set) struct dr_set seen = {};
    size_t count = 0;
    reached[0] = start;
    for (size_t n = 0; n <= count; n++) {
        for (size_t i = 0; i < keys.count; i++) {
            const struct dr_sql_cell *key = keys.at[i];
            if (strcmp(key[PARENT_SCHEMA].text, reached[n][CHILD_SCHEMA].text) != 0 ||
                strcmp(key[PARENT_TABLE].text, reached[n][CHILD_TABLE].text) != 0) {
                continue;
            }
            const char *child = dr_sql_table_name(x, key[CHILD_SCHEMA].text, key[CHILD_TABLE].text);
            if (!dr_set_has_text(&seen, child) && changes_child(x, key, child)) {
                (void)dr_set_add_text(&seen, child);
                reached[++count] = key;
            }
        }
    }
    return (int64_t)count;
}

static bool may_hide_cascade(struct dr_sql_script *x, const struct dr_sql_table *t)
{
    const int64_t for_delete = count_opened(x, "EXPLAIN DELETE FROM", t->quoted);
    if (dr_sql_ignore_error(x, DR_DENIED) || dr_sql_ignore_error(x, DR_READONLY)) {
        return false; /* this session cannot delete at all */
    }
    const int64_t for_select = count_opened(x, "EXPLAIN SELECT 1 FROM", t->quoted);
    const int64_t others = for_delete - for_select;
    const bool has_counted = for_select > 0 && others >= 0;
    if (has_counted && (others == 0 || (t->child_count > 0 && others <= count_reached(x, t)))) {
        return false;
    }
    return dr_sql_number(x, "%s", mariadb_sees_all_sql) == 0;
}

void sql_table_look_for_hidden_cascade(struct sql_reading *r)
{
    struct dr_sql_table *t = r->table;
    if (r->x.rc != DR_OK || !t->may_miss_children || t->index_count == 0) {
        return; /* a foreign key needs an index in its parent */
    }
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(r->x.db, nullptr, r->x.err);
    t->has_hidden_cascade = may_hide_cascade(&x, t);
    t->has_hidden_cascade |= dr_sql_ignore_error(&x, DR_DENIED);
    t->has_hidden_cascade |= dr_sql_ignore_error(&x, DR_NOT_FOUND);
    r->x.rc = x.rc;
    if (t->has_hidden_cascade) {
        t->login = dr_sql_string(&r->x, "%s", login_sql);
    }
}

/* ---- triggers ---- */

/* Reads a quoted name, or * as "", and the dot after it. NULL if there is neither. */
static const char *read_name(struct dr_sql_script *x, const char **at)
{
    const char quote = **at;
    struct dr_str name = {};
    if (quote != '*' && quote != '"' && quote != '`') {
        return nullptr;
    }
    for (++*at; quote != '*' && **at != '\0'; ++*at) {
        if (**at == quote && *++*at != quote) {
            break;
        }
        dr_str_addc(&name, **at);
    }
    *at += **at == '.';
    return dr_sql_keep(x, &name);
}

/* A grant on a whole database names it as LIKE does. */
static bool matches_database(struct dr_sql_script *x, const char *pattern, const char *name)
{
    struct dr_str glob = {};
    for (const char *at = pattern; *at != '\0'; at++) {
        if (*at == '%' || *at == '_') {
            dr_str_addc(&glob, *at == '%' ? '*' : '?');
        } else {
            at += at[0] == '\\' && at[1] != '\0';
            dr_str_addf(&glob, "\\%c", *at);
        }
    }
    return fnmatch(dr_sql_keep(x, &glob), name, 0) == 0;
}

/* `object` follows ON in a line of SHOW GRANTS. */
static bool covers_table(struct dr_sql_script *x, const char *object, const struct dr_sql_table *t)
{
    const char *database = read_name(x, &object);
    const char *table = read_name(x, &object);
    if (database == nullptr || table == nullptr) {
        return false;
    }
    if (table[0] == '\0') {
        return database[0] == '\0' || matches_database(x, database, t->schema);
    }
    return strcmp(database, t->schema) == 0 && strcmp(table, t->listed_name) == 0;
}

struct grants {
    bool has_trigger; /* on the table */
    bool may_change;  /* rows of any table */
};

/* Unlike the catalog, SHOW GRANTS includes the privileges of the session's roles. */
static struct grants read_grants(struct sql_reading *r)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(r->x.db, nullptr, r->x.err);
    const struct dr_sql_rows lines = dr_sql_query(&x, "SHOW GRANTS");
    struct grants found = {.may_change = lines.count == 0};
    bool is_revoked = false;
    for (size_t i = 0; i < lines.count; i++) {
        const char *line = dr_sql_cell(&lines, i, 0);
        const char *on = strstr(line, " ON ");
        if (on == nullptr) {
            continue;
        }
        const char *list = dr_sql_format(&x, "%.*s,", (int)(on - line), line);
        const bool is_all = strstr(list, " ALL PRIVILEGES,") != nullptr;
        found.may_change |=
            is_all || strstr(list, " DELETE") != nullptr || strstr(list, " UPDATE") != nullptr;
        if ((is_all || strstr(list, " TRIGGER,") != nullptr) &&
            covers_table(&x, on + strlen(" ON "), r->table)) {
            found.has_trigger = true;
            is_revoked |= dr_starts_with(line, "REVOKE");
        }
    }
    found.has_trigger = found.has_trigger && !is_revoked;
    (void)dr_sql_ignore_error(&x, DR_DENIED);
    r->x.rc = x.rc;
    return found;
}

bool sql_table_lacks_trigger_role(struct sql_reading *r)
{
    return r->x.rc == DR_OK && r->table->trigger_count == 0 && !read_grants(r).has_trigger;
}

static void take_trigger_privilege(struct sql_reading *r, const struct dr_value *v)
{
    r->table->login = sql_table_text(r, &v[0]);
    r->table->has_hidden_triggers = sql_table_is_true(&v[1]);
}

void sql_table_look_for_hidden_triggers(struct sql_reading *r)
{
    struct dr_sql_table *t = r->table;
    if (t->dialect != DR_SQL_MARIADB || t->trigger_count > 0 ||
        dr_sql_table_shows_triggers(r->x.db)) {
        return;
    }
    sql_table_ask(r, r->sql->privileges, take_trigger_privilege);
    if (t->has_hidden_triggers && r->x.rc == DR_OK) {
        const struct grants grants = read_grants(r);
        t->has_hidden_triggers = !grants.has_trigger && grants.may_change;
    }
}

/* ---- tables ---- */

enum dr_code dr_sql_table_sees_all(struct dr_sqldb *db, const char *database, bool *sees_out,
                                   struct dr_err *err)
{
    *sees_out = dr_sqldb_info(db)->dialect != DR_SQL_MARIADB;
    if (*sees_out) {
        return DR_OK;
    }
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, err);
    const struct dr_sql_rows lines = dr_sql_query(&x, "SHOW GRANTS");
    const struct dr_sql_table any = {.schema = database, .listed_name = ""};
    bool is_granted = false, is_revoked = false;
    for (size_t i = 0; i < lines.count; i++) {
        const char *line = dr_sql_cell(&lines, i, 0);
        const char *on = strstr(line, " ON ");
        if (on == nullptr || !covers_table(&x, on + strlen(" ON "), &any)) {
            continue;
        }
        const char *list = dr_sql_format(&x, "%.*s,", (int)(on - line), line);
        if (strstr(list, " ALL PRIVILEGES,") != nullptr || strstr(list, " SELECT,") != nullptr) {
            is_granted = true;
            is_revoked |= dr_starts_with(line, "REVOKE");
        }
    }
    *sees_out = is_granted && !is_revoked;
    return x.rc;
}
