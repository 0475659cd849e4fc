/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the statements of a query (rows.c): the columns that it reads, and the condition for its
 * tuples. It sends nothing. Runs on the thread of the search. */
#include <assert.h>
#include <ctype.h>
#include <string.h>

#include "base/array.h"
#include "base/words.h"
#include "jobs/subject_erase/walk/rows_private.h"
#include "sql/select/select.h"

constexpr int VALUES_PER_QUERY = 5000;
constexpr int TUPLES_PER_QUERY = 200;

/* ---- the columns ---- */

/* Adds a column to q->output, unless its name is there. With `wants_parts`, a column that has parts
 * is parsed. */
static void add_output(struct query *q, const struct dr_sql_column *c, const char *name,
                       bool wants_parts)
{
    for (size_t i = 0; i < q->output_count; i++) {
        if (strcmp(q->output[i].name, name) == 0) {
            return;
        }
    }
    const bool holds_elements =
        q->site != nullptr && dr_is_same_text(name, q->site->place->elements);
    const bool has_parts = c->logical == DR_LOGICAL_JSON || is_array(q->table, c) || holds_elements;
    DR_ARRAY_GROW(q->output, q->output_count, q->output_room);
    q->output[q->output_count++] =
        (struct output){.column = c, .name = name, .is_parsed = wants_parts && has_parts};
}

/* Adds the column that the path names, or begins with. Fails the search if there is none. */
static void add_path(struct query *q, const char *path, bool wants_parts)
{
    const struct dr_sql_column *c = subject_column_of(q->table, path);
    if (c == nullptr) {
        subject_fail(q->search, DR_DENIED,
                     "this login may not see the column %s of %s; grant SELECT", path,
                     q->table->name);
        return;
    }
    const size_t bytes = strlen(c->name);
    if (path[bytes] == '\0') {
        add_output(q, c, path, wants_parts);
        return;
    }
    const char *name = dr_arena_printf(q->search->arena, "%.*s", (int)bytes, path);
    add_output(q, c, name, true);
}

static void add_paths(struct query *q, const struct dr_set *paths, bool wants_parts)
{
    for (size_t i = 0; i < paths->count; i++) {
        add_path(q, dr_set_key(paths, i, nullptr), wants_parts);
    }
}

static void add_site_outputs(struct query *q, const struct subject_site *site)
{
    const struct dr_subject_place *p = site->place;
    for (uint32_t i = 0; site->root == site && i < p->lookup_count; i++) {
        for (uint32_t k = 0; k < p->lookup[i].term_count; k++) {
            add_path(q, p->lookup[i].term[k].field, p->elements != nullptr);
        }
    }
    add_paths(q, &site->wanted, true);
    add_paths(q, &site->traced, false);
    add_paths(q, &site->names, false);
    if (site->joined != nullptr) {
        add_path(q, site->joined, false);
    }
    for (uint32_t i = 0; i < site->table->unique_count; i++) {
        const char *unique = subject_review_unique_text(q->search, site, i);
        if (unique != nullptr) {
            add_path(q, unique, false);
        }
    }
}

/* Adds each column that may hold a text, but for generated ones, which change with the mask. */
static void add_all_texts(struct query *q)
{
    const struct dr_sql_table *t = q->table;
    if (t->has_unreadable_column) {
        return;
    }
    for (uint32_t i = 0; i < t->column_count; i++) {
        const struct dr_sql_column *c = &t->column[i];
        const bool may_hold_text =
            is_text(t, c) || c->logical == DR_LOGICAL_JSON || c->logical == DR_LOGICAL_OTHER;
        if (may_hold_text && !c->is_generated) {
            add_path(q, c->name, false);
        }
    }
}

void subject_query_choose_outputs(struct query *q)
{
    const struct subject_search *s = q->search;
    const struct dr_sql_table *t = q->table;
    for (uint32_t i = 0; i < t->key.count; i++) {
        add_path(q, t->column[t->key.at[i]].name, false);
    }
    for (size_t i = 0; i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        for (uint32_t n = 0; n < l->key->columns.count; n++) {
            if (l->parent->table == t) {
                add_path(q, l->key->parent_column[n], false);
            }
            if (l->table == t) {
                add_path(q, l->key->child_column[n], false);
            }
        }
        if (l->table == t) {
            add_paths(q, &l->personal, false);
        }
    }
    for (size_t i = 0; i < s->site_count; i++) {
        if (s->site[i]->table == t) {
            add_site_outputs(q, s->site[i]);
        }
    }
    add_paths(q, &s->table[subject_table_index(s, t)].needed, false);
    q->kept_count = q->output_count;
    for (uint32_t i = 0; q->masked != nullptr && i < t->column_count; i++) {
        add_path(q, t->column[i].name, false);
    }
    if (q->site != nullptr && subject_repeated_is_checked(s, q->site)) {
        add_all_texts(q);
    }
}

void subject_query_add_select(const struct query *q, struct dr_str *sql)
{
    dr_str_add(sql, "SELECT ");
    for (uint32_t i = 0; i < q->whole_count; i++) {
        dr_str_addf(sql, "%s, ", q->table->column[i].read);
    }
    for (size_t i = 0; i < q->output_count; i++) {
        const struct dr_sql_column *c = q->output[i].column;
        if (q->output[i].is_parsed && is_array(q->table, c)) {
            dr_str_addf(sql, "to_json(%s), ", c->quoted);
        } else {
            dr_str_addf(sql, "%s, ", c->read);
        }
    }
    dr_str_addf(sql, "1 FROM %s WHERE ", q->table->quoted);
}

/* ---- the condition; `i` is the position of a compared column ---- */

struct wrapping {
    const char *before, *after;
};

/* What puts both sides of a comparison into small letters, if that is wanted. Only SQLite lowers
 * bytes as they are. */
static struct wrapping wrapping_of(const struct query *q, uint32_t i)
{
    static const struct wrapping for_bytes[] = {
        [DR_SQL_MARIADB] = {"lower(CONVERT(", " USING latin1))"},
        [DR_SQL_POSTGRES] = {"lower(encode(", ", 'escape'))"},
        [DR_SQL_SQLITE] = {"lower(", ")"}};
    if (!q->is_lowered[i]) {
        return (struct wrapping){"", ""};
    }
    if (q->compared[i]->logical == DR_LOGICAL_BINARY) {
        return for_bytes[q->table->dialect];
    }
    return (struct wrapping){"lower(", ")"};
}

static void add_column(const struct query *q, uint32_t i, struct dr_str *sql)
{
    const struct wrapping w = wrapping_of(q, i);
    dr_str_addf(sql, "%s%s%s", w.before, q->compared[i]->quoted, w.after);
}

/* `tuple` is a list of texts, or the only text itself. */
static void add_literal(const struct query *q, uint32_t i, const json_t *tuple, struct dr_str *sql)
{
    const struct wrapping w = wrapping_of(q, i);
    const json_t *value = json_is_array(tuple) ? json_array_get(tuple, i) : tuple;
    dr_str_add(sql, w.before);
    dr_sql_key_add_literal(q->table, q->compared[i], json_string_value(value), sql);
    dr_str_add(sql, w.after);
}

/* Appends a condition for the rows whose column may contain `text`. JSON may escape any other
 * character, so the text's longest run of letters and digits must do. */
static void add_sieve(const struct query *q, uint32_t i, const char *text, struct dr_str *sql)
{
    static const char plain[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    const char *word = text;
    size_t bytes = 0;
    for (const char *at = text; *at != '\0'; at++) {
        const size_t run = strspn(at, plain);
        if (run > bytes) {
            word = at;
            bytes = run;
        }
    }
    dr_str_addf(sql, "lower(CAST(%s AS %s)) LIKE '%%", q->compared[i]->quoted,
                q->table->dialect == DR_SQL_MARIADB ? "CHAR" : "text");
    for (size_t n = 0; n < bytes; n++) {
        dr_str_addc(sql, (char)tolower((unsigned char)word[n]));
    }
    dr_str_add(sql, "%'");
}

static void add_comparison(const struct query *q, uint32_t i, const json_t *tuple,
                           struct dr_str *sql)
{
    if (q->is_sifted[i]) {
        add_sieve(q, i, json_string_value(json_array_get(tuple, i)), sql);
        return;
    }
    add_column(q, i, sql);
    dr_str_add(sql, " = ");
    add_literal(q, i, tuple, sql);
}

static bool is_constant(const struct query *q, uint32_t i)
{
    return q->lookup != NO_LOOKUP && q->site->place->lookup[q->lookup].term[i].is_constant;
}

/* The only column contains the value. */
static void add_contains(const struct query *q, const json_t *value, struct dr_str *sql)
{
    const char *column = q->compared[0]->quoted;
    if (q->table->dialect == DR_SQL_POSTGRES) {
        dr_str_add(sql, "position(");
        add_literal(q, 0, value, sql);
        dr_str_addf(sql, " IN %s) > 0", column);
    } else {
        dr_str_addf(sql, "instr(%s, ", column);
        add_literal(q, 0, value, sql);
        dr_str_add(sql, ") > 0");
    }
}

/* The first column IN (the values of `count` tuples from `first` on). */
static void add_in_list(const struct query *q, const json_t *tuples, size_t first, size_t count,
                        struct dr_str *sql)
{
    add_column(q, 0, sql);
    dr_str_add(sql, " IN (");
    for (size_t n = 0; n < count; n++) {
        dr_str_add(sql, n > 0 ? ", " : "");
        add_literal(q, 0, json_array_get(tuples, first + n), sql);
    }
    dr_str_addc(sql, ')');
}

/* Compares the first `columns` columns with one tuple. */
static void add_tuple(const struct query *q, uint32_t columns, const json_t *tuple,
                      struct dr_str *sql)
{
    for (uint32_t i = 0; i < columns; i++) {
        dr_str_add(sql, i > 0 ? " AND " : "");
        add_comparison(q, i, tuple, sql);
    }
}

size_t subject_query_add_condition(const struct query *q, const json_t *tuples, size_t first,
                                   struct dr_str *sql)
{
    assert(q->compared_count > 0);
    if (q->is_part) {
        add_contains(q, json_array_get(tuples, 0), sql);
        return 1;
    }
    /* Constant terms come last in a lookup, and are the same in all tuples. */
    uint32_t varying = q->compared_count;
    while (varying > 1 && is_constant(q, varying - 1)) {
        varying--;
        add_comparison(q, varying, json_array_get(tuples, 0), sql);
        dr_str_add(sql, " AND ");
    }

    const size_t left = json_array_size(tuples) - first;
    if (varying == 1 && !q->is_sifted[0]) {
        const size_t count = left < VALUES_PER_QUERY ? left : VALUES_PER_QUERY;
        add_in_list(q, tuples, first, count, sql);
        return count;
    }
    if (q->has_sifted && left > TUPLES_PER_QUERY) { /* one look at all rows costs less than many */
        dr_str_addf(sql, "%s IS NOT NULL", q->compared[0]->quoted);
        return left;
    }
    const size_t count = left < TUPLES_PER_QUERY ? left : TUPLES_PER_QUERY;
    dr_str_addc(sql, '(');
    for (size_t n = 0; n < count; n++) {
        dr_str_add(sql, n > 0 ? " OR " : "");
        add_tuple(q, varying, json_array_get(tuples, first + n), sql);
    }
    dr_str_addc(sql, ')');
    return count;
}
