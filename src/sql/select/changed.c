/* SPDX-License-Identifier: Apache-2.0 */
/* Finds where a text reads what a mask or an update changes: a changed column of the job's own
 * table, or a table that its triggers write. Planning thread. */
#include <string.h>
#include <text/sql/select/mariadb_routines.sql.h>
#include <text/sql/select/postgres_relatives.sql.h>
#include <text/sql/select/postgres_routines.sql.h>

#include "base/words.h"
#include "sql/select/roles.h"

enum dr_code selection_read_changes(struct dr_sqldb *db, struct selection_text *t,
                                    struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, t->arena, err);
    if (x.is_pg && json_object_size(t->doubts) > 0) {
        dr_sql_bind_text(&x, t->table->quoted);
        t->relatives = dr_sql_string(&x, "%s", postgres_relatives_sql);
    }
    DR_TRY(x.rc);
    return dr_sql_find_changes(db, t->table, t->selection->mask, t->arena, &t->changes, err);
}

/* ---- tables in a tree ---- */

static bool is_among(const struct dr_syntax *s, long i, const char *names)
{
    const char *name = dr_syntax_name(s, i);
    const bool is_quoted = strchr("\"'", *dr_syntax_token(s, i).at) != nullptr;
    return *name != '\0' && (is_quoted || dr_sql_is_name_byte(*name)) &&
           dr_sql_has_name(dr_or_empty(names), name);
}

bool selection_is_own_table(const struct selection_text *t, const struct dr_syntax *s, long i)
{
    const long schema = dr_syntax_qualifier(s, i);
    if (!dr_syntax_is_named(s, i, t->table->name)) {
        return is_among(s, i, t->relatives);
    }
    return schema == DR_NO_TOKEN || dr_syntax_is_named(s, schema, t->table->schema) ||
           is_among(s, i, t->relatives);
}

static bool is_written(const struct selection_text *t, const struct dr_syntax *s, long i)
{
    return t->changes.tables == nullptr || is_among(s, i, t->changes.tables);
}

/* Whether a * gives the table's columns to anyone. */
static bool selects_all_columns(const struct dr_syntax *s, const struct dr_node *star,
                                const struct dr_node *select)
{
    const bool is_item =
        star->parent->parent != nullptr && star->parent->parent->kind == DR_NODE_ITEM;
    return is_item && dr_node_above(star, DR_NODE_SELECT) == select &&
           !dr_syntax_is(s, select->from - 2, "exists");
}

static bool is_changed_column(const struct selection_text *t, const struct dr_syntax *s,
                              const struct dr_node *column, const struct dr_node *table)
{
    const bool is_star = dr_syntax_is(s, column->name, "*");
    const bool is_changed = is_among(s, column->name, t->changes.columns);
    if (dr_syntax_qualifier(s, column->name) != DR_NO_TOKEN) {
        /* In PostgreSQL, t.f may be f(t). */
        const bool is_call =
            s->dialect == DR_SQL_POSTGRES &&
            dr_sql_table_column(t->table, dr_syntax_name(s, column->name)) == nullptr;
        return dr_node_table_of(s, column) == table && (is_star || is_changed || is_call);
    }
    if (is_star) {
        return selects_all_columns(s, column, dr_node_above(table, DR_NODE_SELECT));
    }
    const char *label = dr_syntax_name(s, dr_node_label(table));
    return is_changed || dr_syntax_is_named(s, column->name, label);
}

/* Whether its columns may be read under other names. */
static bool is_renamed(const struct dr_node *table)
{
    bool is_found = table->columns != DR_NO_TOKEN;
    for (const struct dr_node *n = table->parent->parent; n->kind == DR_NODE_TABLE;
         n = n->parent->parent) {
        is_found |= n->alias != DR_NO_TOKEN;
    }
    return is_found;
}

bool selection_reads_changed(const struct selection_text *t, long i)
{
    const struct dr_syntax *s = &t->syntax;
    const struct dr_node *n = t->named[i];
    if (!selection_may_be_table(t, i)) {
        return false;
    }
    if (is_written(t, s, i) || !selection_is_own_table(t, s, i)) {
        return is_written(t, s, i);
    }
    const struct dr_node *select = dr_node_above(n, DR_NODE_SELECT);
    if (n->kind != DR_NODE_TABLE || select == nullptr || is_renamed(n)) {
        return true;
    }
    DR_NODE_ALL (part, select->parent) {
        if (part->kind == DR_NODE_UNKNOWN || part->is_natural ||
            (part->kind == DR_NODE_COLUMN && is_changed_column(t, s, part, n))) {
            return true;
        }
    }
    return false;
}

/* ---- stored functions ---- */

/* The code is in any language, and the catalog has taken the quotes from its strings. So only the
 * words count, and nothing may hide those that follow. */
static struct dr_syntax read_words(const struct selection_text *t, const char *code)
{
    char *words = dr_arena_strdup(t->arena, code);
    for (char *at = words; *at != '\0'; at++) {
        const bool opens_comment = (at[0] == '-' && at[1] == '-') || (at[0] == '/' && at[1] == '*');
        if (opens_comment || strchr(";#$", *at) != nullptr) {
            *at = ' ';
        }
    }
    return dr_syntax_of(t->table->dialect, words, t->arena);
}

/* Whether the code may read a changed column, or a whole row, of the table at `table`. */
static bool names_changed_column(const struct selection_text *t, const struct dr_syntax *s,
                                 long table)
{
    long alias = table + 1;
    while (dr_syntax_is(s, alias, ") as")) {
        alias++;
    }
    const bool has_alias =
        dr_sql_is_name_byte(*dr_syntax_token(s, alias).at) || *dr_syntax_token(s, alias).at == '"';
    const bool is_clause = dr_syntax_is(s, alias, "where group order limit into loop for then end");
    const long label = has_alias && !is_clause ? alias : table;
    const char *label_name = dr_syntax_name(s, label);
    bool reads = dr_syntax_is(s, label + 1, "("); /* new names for the columns */
    for (long i = 0; !reads && i < s->count; i++) {
        const bool is_star = dr_syntax_is(s, i, "*") && dr_syntax_is(s, i + 1, "from into , )") &&
                             !dr_syntax_is(s, i - 1, "(");
        const bool is_row = i != label && dr_syntax_is_named(s, i, label_name) &&
                            !dr_syntax_is(s, i - 1, "from join") && !dr_syntax_is(s, i + 1, ". %");
        const bool is_column = is_among(s, i, t->changes.columns) &&
                               !dr_syntax_is(s, i - 1, "as") && !dr_syntax_is(s, i + 1, "( .");
        reads = is_star || is_row || is_column || dr_syntax_is(s, i, "natural table");
    }
    return reads;
}

static bool code_reads_changed(const struct selection_text *t, const char *code)
{
    const struct dr_syntax s = read_words(t, code);
    bool reads = dr_sql_has_name(code, "execute");
    for (long i = 0; !reads && i < s.count; i++) {
        if (!dr_syntax_is(&s, i - 1, "from join straight_join table only update using , ( .") ||
            dr_syntax_is(&s, i + 1, ". %")) {
            continue;
        }
        reads = t->changes.tables == nullptr ? dr_syntax_is(&s, i - 1, "from join")
                                             : is_written(t, &s, i);
        reads |= selection_is_own_table(t, &s, i) && names_changed_column(t, &s, i);
    }
    return reads;
}

bool selection_calls_reader(struct dr_sql_script *x, const struct selection_text *t,
                            const char *function)
{
    const char *code = function;
    for (const char *known = ""; x->dialect != DR_SQL_SQLITE && strlen(code) > strlen(known);) {
        known = code;
        code = function;
        dr_sql_bind_text(x, known);
        const struct dr_sql_rows rows =
            dr_sql_query(x, "%s", x->is_pg ? postgres_routines_sql : mariadb_routines_sql);
        for (size_t k = 0; k < rows.count; k++) {
            if (dr_sql_has_name(known, dr_sql_cell(&rows, k, 0))) {
                code = dr_sql_format(x, "%s %s", code, dr_sql_cell(&rows, k, 1));
            }
        }
    }
    return code_reads_changed(t, code + strlen(function));
}
