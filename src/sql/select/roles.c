/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out what the names in an expression stand for: tables that the job changes, views, and
 * functions whose value may change. In a part that the reader does not understand, any word may be
 * any of these. Planning thread. */
#include "sql/select/roles.h"

#include "sql/parse/facts.h"
#include "sql/text/functions.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>
#include <text/sql/select/mariadb_doubts.sql.h>
#include <text/sql/select/mariadb_view.sql.h>
#include <text/sql/select/mysql_view.sql.h>
#include <text/sql/select/postgres_doubts.sql.h>
#include <text/sql/select/sqlite_doubts.sql.h>

constexpr int VIEWS_MAX = 16;

static const char steady_functions[] = DR_SQL_PURE_FUNCTIONS
    /* Windows are judged by themselves, and only a view can still read the clock. */
    " row_number rank dense_rank lag lead first_value last_value " DR_SQL_CLOCKS;

static bool is_at(const struct selection_text *t, long i, const char *words)
{
    return dr_syntax_is(&t->syntax, i, words);
}

static bool is_name(const struct selection_text *t, long i)
{
    const char first = *t->syntax.token[i].at;
    return dr_sql_is_name_byte(first) || first == '"' ||
           (first == '\'' && t->syntax.dialect == DR_SQL_SQLITE && t->named[i] != nullptr);
}

static bool is_listed(const struct selection_text *t, const json_t *names, long i)
{
    DR_JSON_EACH (name, names) {
        if (dr_syntax_is_named(&t->syntax, i, json_string_value(name))) {
            return true;
        }
    }
    return false;
}

static bool is_doubted(const struct selection_text *t, const char *what, long i)
{
    return is_listed(t, json_object_get(t->doubts, what), i);
}

static bool is_unknown(const struct selection_text *t, long i)
{
    return t->named[i] != nullptr && t->named[i]->kind == DR_NODE_UNKNOWN;
}

/* ---- functions and columns ---- */

static bool may_be_call(const struct selection_text *t, long i)
{
    if (is_unknown(t, i)) {
        return is_name(t, i) && is_at(t, i + 1, "(") &&
               !is_at(t, i, "and or not in exists on using from join where select when then else");
    }
    return t->named[i] != nullptr && t->named[i]->kind == DR_NODE_CALL;
}

bool selection_is_unsteady_call(const struct selection_text *t, long i)
{
    const bool is_qualified = is_at(t, i - 1, ".");
    switch (t->table->dialect) {
    case DR_SQL_POSTGRES: /* t.f is f(t) */
        return (may_be_call(t, i) || is_qualified) && is_doubted(t, "function", i);
    case DR_SQL_SQLITE:
        return may_be_call(t, i) &&
               (dr_syntax_is_named(&t->syntax, i, "random") ||
                is_at(t, i, "randomblob changes total_changes last_insert_rowid"));
    case DR_SQL_MARIADB:
        break;
    }
    const bool draws_number =
        dr_sql_token_is(t->syntax.token[i], "value nextval") && is_at(t, i - 1, "next previous .");
    return is_at(t, i - 1, "@") || draws_number ||
           (may_be_call(t, i) && (is_qualified || !is_at(t, i, steady_functions)));
}

static bool has_unsteady_operator(const struct selection_text *t, long i)
{
    DR_JSON_EACH (name, json_object_get(t->doubts, "operator")) {
        if (strncmp(t->syntax.token[i].at, json_string_value(name), json_string_length(name)) ==
            0) {
            return true;
        }
    }
    return false;
}

bool selection_is_unsteady(const struct selection_text *t, long i)
{
    return selection_is_unsteady_call(t, i) || has_unsteady_operator(t, i) ||
           (t->table->dialect == DR_SQL_POSTGRES && dr_syntax_is_named(&t->syntax, i, "ctid"));
}

static bool mentions(const struct selection_text *t, const char *table)
{
    return dr_sql_has_name(t->syntax.text, table);
}

/* A proof looks after a child's only link itself. */
static bool is_reset(const struct selection_text *t, long i, bool is_query, bool is_proof)
{
    DR_JSON_EACH (pair, t->named[i] == nullptr ? nullptr : t->selection->reset_columns) {
        const char *table = json_string_value(json_array_get(pair, 0));
        if (!dr_syntax_is_named(&t->syntax, i, json_string_value(json_array_get(pair, 1)))) {
            continue;
        }
        const json_t *link = selection_only_link(t->selection->links, table, &t->syntax);
        const bool is_tied = is_proof && link != nullptr && !dr_json_get_flag(link, "deletes");
        if (strcasecmp(table, t->table->name) == 0 ||
            (is_query && !is_tied && mentions(t, table))) {
            return true;
        }
    }
    return false;
}

bool selection_is_reset(const struct selection_text *t, long i, bool is_query)
{
    return is_reset(t, i, is_query, false);
}

/* ---- tables ---- */

bool selection_may_be_table(const struct selection_text *t, long i)
{
    const struct dr_node *n = t->named[i];
    if (n == nullptr || n->kind == DR_NODE_UNKNOWN) {
        return n != nullptr && is_name(t, i) && !is_at(t, i + 1, ".");
    }
    return n->kind == DR_NODE_TABLE ||
           (n->kind == DR_NODE_CALL && n->parent->kind == DR_NODE_TABLE);
}

bool selection_is_view(const struct selection_text *t, long i)
{
    return selection_may_be_table(t, i) && is_doubted(t, "view", i);
}

/* A table that can change in any direction. */
static bool is_opaque(const struct selection_text *t, long i)
{
    const long schema = dr_syntax_qualifier(&t->syntax, i);
    return selection_may_be_table(t, i) &&
           (is_doubted(t, "view", i) ||
            dr_syntax_is_named(&t->syntax, i, t->selection->history_table) ||
            is_at(t, schema, "information_schema performance_schema mysql sys"));
}

bool selection_may_shrink(const struct selection_text *t, long i)
{
    if (!selection_may_be_table(t, i)) {
        return false;
    }
    const struct dr_sql_selection *s = t->selection;
    const json_t *parts = json_object_get(t->doubts, "part");
    const bool runs_triggers =
        s->allows_triggers && s->mask == nullptr &&
        (s->other_tables != nullptr || dr_sql_table_fires(t->table, DR_SQL_ON_DELETE));
    const bool is_part_purged = s->other_tables != nullptr || dr_json_lists(parts, t->table->name);
    return runs_triggers || dr_syntax_is_named(&t->syntax, i, t->table->name) ||
           is_listed(t, s->other_tables, i) || (is_part_purged && is_doubted(t, "part", i));
}

/* ---- the catalog ---- */

static enum dr_code take_doubt(void *arg, const struct dr_value *v, uint32_t count,
                               struct dr_err *err)
{
    char what[sizeof "function"] = "";
    memcpy(what, v[0].data, v[0].len < sizeof what ? v[0].len : 0);
    if (json_object_get(arg, what) == nullptr) {
        (void)json_object_set_new(arg, what, json_array());
    }
    return dr_json_add(json_object_get(arg, what), json_stringn_nocheck(v[1].data, v[1].len), err);
}

static enum dr_code read_doubts(struct dr_sqldb *db, struct selection_text *t, struct dr_err *err)
{
    const enum dr_dialect dialect = t->table->dialect;
    DR_AUTO(str) struct dr_str words = {};
    (void)json_object_clear(t->doubts);
    if (dialect != DR_SQL_POSTGRES && !dr_node_has_subquery(&t->syntax, t->syntax.root)) {
        return DR_OK;
    }
    dr_str_add(&words, t->table->name);
    for (long i = 0; i < t->syntax.count; i++) {
        const struct dr_sql_token token = t->syntax.token[i];
        if (is_name(t, i) && strspn(token.at, "0123456789") < token.len) {
            dr_str_add(&words, dr_syntax_name(&t->syntax, i));
        } else if (ispunct((unsigned char)*token.at) && strchr("',", *token.at) == nullptr) {
            dr_str_addc(&words, *token.at);
        }
    }
    const struct dr_value param = {.type = DR_V_TEXT, .data = words.data, .len = words.len};
    const char *const queries[] = {[DR_SQL_POSTGRES] = postgres_doubts_sql,
                                   [DR_SQL_MARIADB] = mariadb_doubts_sql,
                                   [DR_SQL_SQLITE] = sqlite_doubts_sql};
    return dr_sqldb_query(db, queries[dialect], &param, 1, take_doubt, t->doubts, err);
}

/* A text that ends with "[(COLUMNS)] AS QUERY"; NULL if the login cannot see the view. */
static const char *ask_for_view(struct dr_sql_script *x, const struct dr_syntax *s, long name)
{
    const long schema = dr_syntax_qualifier(s, name);
    if (x->is_pg) {
        dr_sql_bind_text(x, dr_syntax_text(s, schema == DR_NO_TOKEN ? name : schema, name + 1));
        return dr_sql_string(x, "SELECT 'AS ' || pg_get_viewdef(to_regclass(?::text), true)");
    }
    dr_sql_bind_text(x, dr_syntax_name(s, name));
    if (x->dialect == DR_SQL_SQLITE) {
        return dr_sql_string(
            x, "SELECT sql FROM sqlite_master WHERE type = 'view' AND name = ? COLLATE NOCASE");
    }
    dr_sql_bind_text(x, dr_syntax_name(s, schema));
    return dr_sql_string(x, "%s",
                         dr_sqldb_info(x->db)->is_mysql ? mysql_view_sql : mariadb_view_sql);
}

/* A subquery whose only CTE is the view whose name is at `i`, or NULL. */
static const char *read_view(struct dr_sqldb *db, const struct selection_text *t, long i)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, t->arena, nullptr);
    const struct dr_sql_reading reading = {.dialect = x.dialect, .quotes_enclose_names = true};
    const char *sql = ask_for_view(&x, &t->syntax, i);
    struct dr_syntax view;
    if (sql == nullptr || dr_sql_translate(&reading, "", sql, t->arena, &sql, nullptr) != DR_OK ||
        dr_syntax_read_statement(x.dialect, sql, t->arena, &view, nullptr) != DR_OK) {
        return nullptr;
    }
    const long as = dr_syntax_find(&view, 0, view.count, "as");
    return dr_sql_format(&x, "(WITH drover_view %s AS (%s) SELECT 1)",
                         dr_syntax_text(&view, dr_syntax_find(&view, 0, as, "("), as),
                         dr_syntax_text(&view, as + 1, view.count));
}

/* ---- the text ---- */

static void *alloc_zeroed(struct dr_arena *a, size_t bytes)
{
    return memset(dr_arena_alloc(a, bytes), 0, bytes);
}

static void take_tree(struct selection_text *t, const struct dr_syntax *syntax)
{
    t->syntax = *syntax;
    t->named = alloc_zeroed(t->arena, ((size_t)syntax->count + 1) * sizeof(void *));
    DR_NODE_ALL (n, syntax->root) {
        for (long i = n->from; n->kind == DR_NODE_UNKNOWN && i < n->upto; i++) {
            t->named[i] = n;
        }
        if (n->name != DR_NO_TOKEN) {
            t->named[n->name] = n;
        }
    }
}

/* Makes the text "(OWN, 0), VIEW, VIEW...", in which each token keeps its position. Without the 0,
 * a subquery would take the parentheses for its own. `view_out` gets
 * the positions of the views' names. */
static enum dr_code add_views(struct dr_sqldb *db, const char *text, struct selection_text *t,
                              long *view_out, struct dr_err *err)
{
    size_t count = 0;
    for (long i = 0; i < t->syntax.count && count < VIEWS_MAX; i++) {
        const bool is_view = selection_is_view(t, i) && t->named[i]->kind == DR_NODE_TABLE;
        const char *view = is_view ? read_view(db, t, i) : nullptr;
        if (view == nullptr) {
            continue;
        }
        const char *longer = dr_arena_printf(t->arena, "%s, %s", text, view);
        const struct dr_syntax syntax = dr_syntax_of(t->table->dialect, longer, t->arena);
        if (syntax.root->kind != DR_NODE_UNKNOWN) {
            take_tree(t, &syntax);
            text = longer;
            view_out[count++] = i;
            DR_TRY(read_doubts(db, t, err));
        }
    }
    return DR_OK;
}

static void assign_roles(struct selection_text *t, const long *view)
{
    t->role = alloc_zeroed(t->arena, ((size_t)t->syntax.count + 1) * sizeof *t->role);
    for (long i = 0; i < t->syntax.count; i++) {
        struct selection_role *role = &t->role[i];
        role->is_unsteady = selection_is_unsteady(t, i) || is_reset(t, i, true, true);
        role->is_opaque = is_opaque(t, i);
        role->changes = t->selection->mask != nullptr ? selection_reads_changed(t, i)
                                                      : selection_may_shrink(t, i);
    }
    for (const struct dr_node *n = t->syntax.root->first; *view != 0; view++) {
        n = n->next;
        t->role[*view].definition = dr_node_find(n, DR_NODE_CTE);
        t->has_views = true;
    }
}

/* Several assignments are the whole list. */
static const struct dr_node *find_own(const struct dr_node *root)
{
    const struct dr_node *list = root->first;
    if (list == nullptr) {
        return root;
    }
    return list->first != list->last && list->first->next == list->last ? list->first : list;
}

enum dr_code selection_read_text(struct dr_sqldb *db, const char *text, struct selection_text *t,
                                 struct dr_err *err)
{
    long view[VIEWS_MAX + 1] = {};
    const char *enclosed = dr_arena_printf(t->arena, "(%s, 0)", text);
    struct dr_syntax syntax = dr_syntax_of(t->table->dialect, enclosed, t->arena);
    if (syntax.root->kind == DR_NODE_UNKNOWN) { /* nested too deeply, so all of it is one term */
        syntax = dr_syntax_of(t->table->dialect, dr_arena_printf(t->arena, "(%s)", text), t->arena);
    }
    take_tree(t, &syntax);
    DR_TRY(read_doubts(db, t, err));
    DR_TRY(add_views(db, enclosed, t, view, err));
    DR_TRY(t->selection->mask != nullptr ? selection_read_changes(db, t, err) : DR_OK);
    assign_roles(t, view);
    t->own = find_own(t->syntax.root);
    return DR_OK;
}
