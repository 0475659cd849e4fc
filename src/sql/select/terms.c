/* SPDX-License-Identifier: Apache-2.0 */
/* Splits an expression at its outer ANDs, and judges each term: can the purge itself, or chance,
 * change its value? What is not known to be steady is taken to be unsteady. Planning thread. */
#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "base/array.h"
#include "base/date.h"
#include "sql/parse/facts.h"
#include "sql/select/roles.h"
#include "sql/select/select_private.h"
#include "store/mask.h"

static bool is_at(const struct selection_text *t, long i, const char *words)
{
    return dr_syntax_is(&t->syntax, i, words);
}

static struct selection_proof prove(const struct selection_text *t, const struct dr_node *term,
                                    bool *is_grouped)
{
    struct selection_proof p = {.table = t->table,
                                .links = t->selection->links,
                                .syntax = &t->syntax,
                                .role = t->role,
                                .is_grouped = is_grouped};
    selection_prove(&p, term);
    return p;
}

static bool *alloc_column_flags(const struct selection_text *t)
{
    const size_t bytes = t->table->column_count + 1;
    return memset(dr_arena_alloc(t->arena, bytes), 0, bytes);
}

/* ---- terms that the purge cannot make false ---- */

/* Whether the query can only lose rows when its tables do. */
static bool only_filters(const struct selection_text *t, const struct dr_node *query)
{
    const struct dr_node *select = query->first;
    if (select->kind != DR_NODE_SELECT) {
        return false;
    }
    const struct dr_node *items = dr_node_child(select, DR_NODE_ITEMS);
    bool filters = dr_node_find(items, DR_NODE_CALL) == nullptr;
    DR_NODE_ALL (n, query) {
        const bool is_outer_join = n->join != DR_JOIN_COMMA && n->join != DR_JOIN_INNER;
        const bool is_other_query = (n->kind == DR_NODE_QUERY && n != query) ||
                                    (n->kind == DR_NODE_SELECT && n != select) ||
                                    n->kind == DR_NODE_VALUES;
        filters &= !is_outer_join && !is_other_query && n->kind != DR_NODE_GROUP &&
                   n->kind != DR_NODE_HAVING && n->kind != DR_NODE_UNKNOWN;
    }
    return filters;
}

/* NOT EXISTS (SELECT ...) or a NOT IN (SELECT b ...), with a subquery that only filters. */
static bool stays_true(const struct selection_text *t, const struct dr_node *term)
{
    const struct dr_node *query = term->last;
    if (term->kind != DR_NODE_TERM || query == nullptr || query->kind != DR_NODE_QUERY ||
        query->upto + 1 != term->upto || !only_filters(t, query)) {
        return false;
    }
    const long word = query->from - 2;
    if (!is_at(t, word - 1, "not")) {
        return false;
    }
    if (is_at(t, word, "exists")) {
        return word - 1 == term->from;
    }
    const struct dr_node *left = term->first;
    const bool is_column =
        left->kind == DR_NODE_COLUMN && left->from == term->from && left->upto == word - 1;
    return is_at(t, word, "in") && (is_column || word - 2 == term->from);
}

/* ---- terms ---- */

void selection_note_asked(struct selection_verdict *v, const struct dr_node *term)
{
    dr_str_addf(&v->asked_again, "%s(%s)", v->asked_again.len > 0 ? " AND " : "",
                dr_syntax_text(&v->syntax, term->from, term->upto));
}

/* Chance, variables and the row's own columns do not depend on what others write elsewhere. */
static bool may_read_rows(const struct selection_text *t, const struct dr_node *term)
{
    bool may_read = dr_node_has_subquery(&t->syntax, term);
    for (long i = term->from; i < term->upto; i++) {
        may_read |= selection_is_unsteady(t, i) && !is_at(t, i - 1, "@") &&
                    !is_at(t, i, "ctid rand random randomblob sleep pg_sleep uuid gen_random_uuid");
    }
    return may_read;
}

/* For a term that the purge or chance seems able to change. True if it is simply asked again.
 * Otherwise it may add the term to v->costly, and set v->unchecked. The proof may add to
 * v->is_grouped. */
static bool judge_doubted(const struct selection_text *t, struct selection_verdict *v,
                          const struct dr_node *term, bool may_stay_true, const char *doubt)
{
    /* Without a key MySQL would have to read the table in its own DELETE, which it refuses. */
    const bool may_ask = t->table->key.count > 0 || t->table->dialect != DR_SQL_MARIADB;
    if (may_ask && may_stay_true && stays_true(t, term)) {
        return true;
    }
    const struct selection_proof p = prove(t, term, v->is_grouped);
    bool is_proven = may_ask && !p.is_unknown && !p.reads_others;
    if (is_proven && !p.may_be_slow) {
        return true;
    }
    if (!is_proven && selection_only_limits(t, term)) {
        return false; /* the row's own columns are watched */
    }
    is_proven |= t->selection->mask == nullptr && selection_ranks_rows(t, term);
    const bool is_tried = t->table->key.count > 0 || t->table->dialect == DR_SQL_SQLITE;
    if (is_tried) {
        DR_ARRAY_GROW_IN(t->arena, v->costly, v->costly_count, v->costly_room);
        v->costly[v->costly_count++] = (struct selection_costly){term, !p.is_unknown, is_proven};
    }
    if (v->unchecked == nullptr && !(is_proven && is_tried)) {
        v->unchecked = doubt;
    }
    return false;
}

/* In a subquery: a word that chooses some of the rows. */
static bool chooses_rows(const struct selection_text *t, long i)
{
    return is_at(t, i, "limit offset fetch tablesample over") ||
           (is_at(t, i, "distinct") && is_at(t, i + 1, "on"));
}

/* The first token whose value may change in any direction, or DR_NO_TOKEN. */
static long find_unsteady(const struct selection_text *t, const struct dr_node *term, bool is_query)
{
    for (long i = term->from; i < term->upto; i++) {
        if (selection_is_unsteady(t, i) || selection_is_reset(t, i, is_query) ||
            (is_query && (t->role[i].is_opaque || chooses_rows(t, i)))) {
            return i;
        }
    }
    return DR_NO_TOKEN;
}

static bool finds_partner(const struct selection_text *t, const struct dr_node *term)
{
    return t->selection->mask != nullptr && is_at(t, term->from + 3, DR_SQL_PARTNER);
}

/* Whether the term may be asked again as it stands when its row is deleted. Sets v->why if the
 * term's value may change, and may call judge_doubted. */
static bool may_ask_again(const struct selection_text *t, struct selection_verdict *v,
                          const struct dr_node *term)
{
    const bool is_query = dr_node_has_subquery(&t->syntax, term);
    const long used = find_unsteady(t, term, is_query);
    long read = DR_NO_TOKEN;
    bool only_shrinks = used == DR_NO_TOKEN;
    for (long i = term->from; is_query && i < term->upto; i++) {
        const bool is_updated = t->selection->mask != nullptr && t->role[i].changes;
        only_shrinks &= !is_updated;
        if (read == DR_NO_TOKEN && (is_updated || selection_may_shrink(t, i))) {
            read = i;
        }
    }
    if (used == DR_NO_TOKEN && read == DR_NO_TOKEN) {
        return true;
    }
    const long word = used != DR_NO_TOKEN ? used : read;
    const char *doubt = dr_arena_printf(t->arena, "%s %s", word == used ? "uses" : "reads",
                                        dr_syntax_text(&t->syntax, word, word + 1));
    if (v->why == nullptr) {
        v->why = dr_arena_printf(t->arena, "the expression %s", doubt);
    }
    return finds_partner(t, term) ||
           (may_read_rows(t, term) && judge_doubted(t, v, term, only_shrinks, doubt));
}

static bool names_column(const struct selection_text *t, long i, uint32_t column)
{
    const struct dr_node *n = t->named[i];
    return n != nullptr && (n->kind == DR_NODE_COLUMN || n->kind == DR_NODE_UNKNOWN) &&
           dr_syntax_is_named(&t->syntax, i, t->table->column[column].name);
}

/* As in "code = 0" and "code IN (0, 1)". */
static bool is_compared_number(const struct selection_text *t, long i)
{
    return isdigit((unsigned char)*t->syntax.token[i].at) != 0 &&
           (is_at(t, i - 1, "= < > between") || is_at(t, i - 2, "in"));
}

/* The functions that are named give the same for a zero date in every mode. */
static bool is_strict_argument(const struct selection_text *t, const struct dr_node *n)
{
    for (n = dr_node_above(n, DR_NODE_CALL); n != nullptr; n = dr_node_above(n, DR_NODE_CALL)) {
        if (!is_at(t, n->name,
                   "year month day date_format to_days unix_timestamp coalesce ifnull")) {
            return true;
        }
    }
    return false;
}

static bool passes_date_to_function(const struct selection_text *t)
{
    for (long i = 0; i < t->syntax.count; i++) {
        for (uint32_t k = 0; is_strict_argument(t, t->named[i]) && k < t->table->column_count;
             k++) {
            const enum dr_logical_type type = t->table->column[k].logical;
            const bool is_date = type == DR_LOGICAL_DATE || type == DR_LOGICAL_TIMESTAMP ||
                                 type == DR_LOGICAL_TIMESTAMPTZ;
            if (is_date && names_column(t, i, k)) {
                return true;
            }
        }
    }
    return false;
}

/* As '2026-02-30', which MySQL's usual mode rejects. */
static bool names_impossible_day(const struct selection_text *t)
{
    for (long i = 0; i < t->syntax.count; i++) {
        const struct dr_sql_token token = t->syntax.token[i];
        char day[sizeof "2026-02-30"];
        struct dr_date date;
        (void)snprintf(day, sizeof day, "%.*s", (int)token.len - 1, token.at + 1);
        if (*token.at == '\'' &&
            fnmatch("[1-9][0-9][0-9][0-9]-[01][0-9]-[0-3][0-9]", day, 0) == 0 &&
            !dr_parse_date(day, &date)) {
            return true;
        }
    }
    return false;
}

static bool needs_login_mode(const struct selection_text *t, const struct dr_sqldb_info *info)
{
    if (info->is_mysql) {
        return names_impossible_day(t);
    }
    return strstr(info->sql_mode, "NO_ZERO_") != nullptr && passes_date_to_function(t);
}

/* Whether MariaDB may have to read a text column as a number or a date. The types of another
 * table's columns are not known. */
static bool may_convert(const struct selection_text *t, const struct dr_node *term)
{
    const bool is_query = dr_node_has_subquery(&t->syntax, term);
    bool has_text = false;
    bool has_other =
        is_query || dr_node_find(term, DR_NODE_CALL) != nullptr || term->upto - term->from <= 2;
    for (long i = term->from; i < term->upto; i++) {
        has_other |= isdigit((unsigned char)*t->syntax.token[i].at) != 0;
        has_text |= is_query && is_compared_number(t, i);
        for (uint32_t k = 0; t->named[i] != nullptr && k < t->table->column_count; k++) {
            const bool is_text = t->table->column[k].logical == DR_LOGICAL_TEXT ||
                                 t->table->column[k].logical == DR_LOGICAL_BINARY;
            has_text |= is_text && names_column(t, i, k);
            has_other |= !is_text && names_column(t, i, k);
        }
    }
    return has_text && has_other;
}

/* A pattern, or an equality without a number, as in a join. */
static bool is_likely_of_one_type(const struct selection_text *t, const struct dr_node *term)
{
    const long sign = dr_syntax_find(&t->syntax, term->from, term->upto, "like regexp = < >");
    if (term->kind != DR_NODE_TERM || sign + 1 >= term->upto || is_at(t, sign, "< >")) {
        return false;
    }
    return !is_compared_number(t, sign + 1);
}

/* A WHERE that tests its other terms only on the rows that the likely ones leave. Those stand
 * outside the CASE too, so that an index can still serve them. */
static const char *defer_in_clause(const struct selection_text *t, const struct dr_node *where)
{
    struct dr_nodes terms = {};
    const char *first = "TRUE";
    dr_nodes_add_terms(&t->syntax, &terms, where->first);
    for (size_t i = 0; i < terms.count; i++) {
        if (is_likely_of_one_type(t, terms.at[i])) {
            const char *text = dr_syntax_text(&t->syntax, terms.at[i]->from, terms.at[i]->upto);
            first = dr_arena_printf(t->arena, "%s AND (%s)", first, text);
        }
    }
    return dr_arena_printf(t->arena, " %s AND CASE WHEN %s THEN (%s) END ", first, first,
                           dr_syntax_text(&t->syntax, where->from, where->upto));
}

/* The term with that form of each innermost WHERE. */
static const char *defer_conversions(const struct selection_text *t, const struct dr_node *term)
{
    const char *text = "";
    long from = term->from;
    DR_NODE_ALL (n, term) {
        if (n->kind == DR_NODE_WHERE && !dr_node_has_subquery(&t->syntax, n)) {
            text =
                dr_arena_printf(t->arena, "%s%s%s", text, dr_syntax_text(&t->syntax, from, n->from),
                                defer_in_clause(t, n));
            from = n->upto;
        }
    }
    return dr_arena_printf(t->arena, "%s%s", text, dr_syntax_text(&t->syntax, from, term->upto));
}

static void add_term(const struct selection_text *t, const char **terms, const char *text)
{
    *terms = dr_arena_printf(t->arena, "%s AND (%s)", *terms != nullptr ? *terms : "TRUE", text);
}

static void note_conversion(const struct selection_text *t, struct selection_verdict *v,
                            const struct dr_node *term)
{
    if (t->table->dialect != DR_SQL_MARIADB) {
        return;
    }
    if (may_convert(t, term)) {
        add_term(t, &v->converting, defer_conversions(t, term));
    } else {
        add_term(t, &v->without_conversion, dr_syntax_text(&t->syntax, term->from, term->upto));
    }
}

static void watch_columns(const struct selection_text *t, struct selection_verdict *v,
                          const struct dr_node *term)
{
    for (long i = term->from; i < term->upto; i++) {
        for (uint32_t k = 0; t->named[i] != nullptr && k < t->table->column_count; k++) {
            v->is_watched[k] |= names_column(t, i, k) && !selection_is_reset(t, i, false);
        }
    }
}

/* A row that was touched is not deleted or masked, because that is harder to take back. */
static bool asks_touched_rows(const struct selection_text *t)
{
    const uint32_t parts = t->table->key.count;
    return dr_mask_is_update(t->selection->mask) && parts > 0 && parts <= DR_KEY_PARTS_MAX;
}

enum dr_code selection_judge(struct dr_sqldb *db, const struct dr_sql_selection *s,
                             const struct dr_sql_table *table, struct dr_arena *a,
                             struct selection_verdict *out, struct dr_err *err)
{
    DR_AUTO(json) json_t *doubts = json_object();
    struct selection_text t = {s, table, a, .doubts = doubts};
    struct dr_nodes terms = {};
    DR_TRY(selection_read_text(db, s->where, &t, err));
    out->needs_login_mode = needs_login_mode(&t, dr_sqldb_info(db));
    out->syntax = t.syntax;
    out->role = t.role;
    out->has_views = t.has_views;
    out->is_grouped = alloc_column_flags(&t);
    out->is_tested = alloc_column_flags(&t);
    dr_nodes_add_terms(&t.syntax, &terms, t.own);
    for (size_t i = 0; i < terms.count; i++) {
        note_conversion(&t, out, terms.at[i]);
        if (may_ask_again(&t, out, terms.at[i])) {
            selection_note_asked(out, terms.at[i]);
        } else if (asks_touched_rows(&t)) {
            selection_ask_if_touched(db, &t, terms.at[i], out);
        } else {
            watch_columns(&t, out, terms.at[i]);
        }
    }
    if (out->costly_count > 0) {
        selection_mark_new_rows(db, s->links, table, a, out);
    }
    return DR_OK;
}

/* ---- the values of an update ---- */

/* Also in a part that is not understood. @@name is a setting. */
static long find_user_variable(const struct selection_text *t)
{
    for (long i = t->own->from; t->table->dialect == DR_SQL_MARIADB && i < t->own->upto; i++) {
        if (is_at(t, i - 1, "@") && !is_at(t, i, "@") && !is_at(t, i - 2, "@")) {
            return i;
        }
    }
    return DR_NO_TOKEN;
}

/* Why the token could make a value depend on the batches, after its name; or NULL. */
static const char *doubt_value(struct dr_sql_script *x, const struct selection_text *t,
                               const struct selection_proof *p, long i)
{
    if (t->role[i].changes && (p->is_unknown || p->reads_others)) {
        return "is read while the update changes it";
    }
    if (x->dialect == DR_SQL_MARIADB && selection_is_view(t, i) &&
        t->role[i].definition == nullptr) {
        return "is a view whose definition this login may not see";
    }
    if (selection_is_unsteady_call(t, i) &&
        selection_calls_reader(x, t, dr_syntax_name(&t->syntax, i))) {
        return "may read what the update changes, or has code that drover cannot read";
    }
    return nullptr;
}

enum dr_code selection_judge_values(const struct dr_sql_set *s, const char *text, const char *mask,
                                    const char **why_out, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->db, s->arena, err);
    const struct dr_sql_selection update = {.mask = mask};
    DR_AUTO(json) json_t *doubts = json_object();
    struct selection_text t = {&update, s->table, s->arena, .doubts = doubts};
    *why_out = nullptr;
    DR_TRY(selection_read_text(s->db, text, &t, err));
    const long variable = find_user_variable(&t);
    if (variable != DR_NO_TOKEN) {
        return dr_fail(err, DR_REFUSED,
                       "set: %s is a user variable, which has no value here; write its value, or "
                       "set it in a file for drover sql run",
                       dr_syntax_name(&t.syntax, variable));
    }
    for (long i = 0; i < t.syntax.count; i++) {
        t.role[i].is_unsteady = false; /* chance does not depend on the batches */
    }
    const struct selection_proof p = prove(&t, t.own, alloc_column_flags(&t));
    for (long i = 0; *why_out == nullptr && dr_sql_ok(&x) && i < t.syntax.count; i++) {
        const char *why = doubt_value(&x, &t, &p, i);
        if (why != nullptr) {
            *why_out = dr_sql_format(&x, "%s %s", dr_syntax_name(&t.syntax, i), why);
        }
    }
    if (*why_out == nullptr && p.depends_on_order) {
        *why_out = "a window or a limit spans several rows";
    }
    return x.rc;
}
