/* SPDX-License-Identifier: Apache-2.0 */
/* Adds to each slice the terms that may be costly to ask again. Runs on the planning thread.
 *
 * A row may stop matching after its key was fixed, and must then stay. But a term with a subquery
 * may be slow, and the purge's own deletions may change its answer. So a term is asked of every row
 * only if ties.c or ranks.c has shown that they cannot. Any other is only asked of a row that has
 * got a new child, or a new row in its group, which never happens on a quiet table.
 *
 * The first slice is tried out, and if it is slow or fails, less is asked. The cost is that a
 * change may then go unnoticed, which needs a decision. */
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "sql/db/script.h"
#include "sql/select/select_private.h"

constexpr int64_t SLICE_MS_MAX = 500;
constexpr int64_t TRIAL_MS_MAX = 3000;

/* From the least to the most. */
enum effort { ASKS_NOTHING, ASKS_AFTER_NEW_ROWS, ASKS_PROVEN };

/* NULL unless the table's key is one integer column. */
static const struct dr_sql_column *integer_key(const struct dr_sql_table *t)
{
    if (t->key.count != 1) {
        return nullptr;
    }
    const struct dr_sql_column *key = &t->column[t->key.at[0]];
    return key->logical == DR_LOGICAL_INTEGER ? key : nullptr;
}

/* ---- rows that are newer than the plan ---- */

/* Reads the greatest `serial` of the table, and begins a test for rows above it. This closes the
 * test before it; the caller closes the last one. */
static void open_new_rows(struct dr_sql_script *x, const char *table, const char *serial,
                          struct dr_str *out)
{
    const int64_t last = dr_sql_number(x, "SELECT max(%s) FROM %s", serial, table);
    if (out->len > 0) {
        dr_str_add(out, ") OR ");
    }
    dr_str_addf(out, "EXISTS (SELECT 1 FROM %s drover_new WHERE drover_new.%s > %" PRId64, table,
                serial, last);
}

static void add_equal(struct dr_sql_script *x, const struct dr_sql_table *t, const char *from,
                      const char *to, struct dr_str *out)
{
    dr_str_addf(out, " AND drover_new.%s = %s.%s", dr_sql_name(x, from), t->quoted,
                dr_sql_name(x, to));
}

/* Begins a test for a new row with the same values in the grouped columns. `test` is empty. */
static void add_new_in_group(struct dr_sql_script *x, const struct dr_sql_table *t,
                             const bool *is_grouped, struct dr_str *test)
{
    const struct dr_sql_column *key = integer_key(t);
    if (key == nullptr) {
        return;
    }
    for (uint32_t i = 0; i < t->column_count; i++) {
        if (!is_grouped[i]) {
            continue;
        }
        if (test->len == 0) {
            open_new_rows(x, t->quoted, key->quoted, test);
        }
        add_equal(x, t, t->column[i].name, t->column[i].name, test);
    }
}

/* Begins a test for a new child, if the link leads to `t` from a table with an integer key. */
static void add_new_child(struct dr_sql_script *x, const struct dr_sql_table *t, const json_t *link,
                          struct dr_str *test)
{
    const char *serial = dr_json_get_text(link, "serial");
    if (serial == nullptr || strcmp(dr_json_get_text(link, "parent"), t->name) != 0) {
        return;
    }
    const json_t *from = json_object_get(link, "from");
    const json_t *to = json_object_get(link, "to");
    open_new_rows(x, dr_json_get_text(link, "quoted"), serial, test);
    for (size_t k = 0; k < json_array_size(from); k++) {
        const char *child_column = json_string_value(json_array_get(from, k));
        const char *parent_column = json_string_value(json_array_get(to, k));
        add_equal(x, t, child_column, parent_column, test);
    }
}

void selection_mark_new_rows(struct dr_sqldb *db, const json_t *links, const struct dr_sql_table *t,
                             struct dr_arena *a, struct selection_verdict *v)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, a, nullptr);
    DR_AUTO(str) struct dr_str test = {};
    add_new_in_group(&x, t, v->is_grouped, &test);
    DR_JSON_EACH (link, links) {
        add_new_child(&x, t, link, &test);
    }
    v->has_new_rows = nullptr;
    if (test.len > 0 && dr_sql_ok(&x)) {
        v->has_new_rows = dr_sql_format(&x, "%s)", test.data);
    }
}

/* ---- a term for one slice ---- */

struct keys {
    const char *condition;
    const char *range; /* "BETWEEN 1 AND 9" for an integer key, or NULL */
};

/* Asks the database for keys.range; NULL if there is none or the query fails. Outside PostgreSQL,
 * only constants are pushed down into a view's groups. */
static const char *read_range(struct dr_sql_script *x, const struct dr_sql_table *t,
                              const char *condition)
{
    const struct dr_sql_column *key = integer_key(t);
    if (x->is_pg || key == nullptr) {
        return nullptr;
    }
    const struct dr_sql_rows ends = dr_sql_query(x, "SELECT min(%s), max(%s) FROM %s WHERE %s",
                                                 key->quoted, key->quoted, t->quoted, condition);
    if (ends.count == 0) {
        return nullptr;
    }
    const struct dr_sql_cell *least = &ends.at[0][0];
    const struct dr_sql_cell *greatest = &ends.at[0][1];
    if (least->value.type != DR_V_INT || greatest->value.type != DR_V_INT) {
        return nullptr;
    }
    if (x->dialect == DR_SQL_SQLITE) { /* the casts give them the affinity of the key */
        return dr_sql_format(x, "BETWEEN CAST(%s AS INTEGER) AND CAST(%s AS INTEGER)", least->text,
                             greatest->text);
    }
    return dr_sql_format(x, "BETWEEN %s AND %s", least->text, greatest->text);
}

/* Whether the sides of a comparison with the column may be swapped. SQLite compares in the
 * collation of the left side, and only the column's indexes tell its collation here. */
static bool is_symmetric(const struct dr_sql_table *t, const struct dr_sql_column *c)
{
    if (t->dialect != DR_SQL_SQLITE || c->logical == DR_LOGICAL_INTEGER) {
        return true;
    }
    bool is_indexed = false;
    for (uint32_t i = 0; i < t->index_count; i++) {
        for (uint32_t k = 0; k < t->index[i].part_count; k++) {
            const struct dr_sql_index_part *part = &t->index[i].part[k];
            if (part->column != c - t->column) {
                continue;
            }
            if (part->collation != nullptr && strcasecmp(part->collation, "BINARY") != 0) {
                return false;
            }
            is_indexed = true;
        }
    }
    return is_indexed;
}

static void add_tokens(const struct selection_verdict *v, long from, long upto, struct dr_str *out)
{
    if (from < upto) { /* without the arena, because there may be any number of slices */
        const struct dr_sql_token first = v->syntax.token[from], last = v->syntax.token[upto - 1];
        dr_str_addn(out, first.at, (size_t)(last.at - first.at) + last.len);
    }
}

/* Appends a condition that limits a subquery's column to the values that the slice's rows have. */
static void add_restriction(const struct selection_verdict *v, const struct dr_sql_table *t,
                            const struct selection_narrowing *n, const struct keys *keys,
                            struct dr_str *out)
{
    const struct dr_sql_column *c = dr_sql_table_column(t, n->to);
    if (keys->range != nullptr && c == &t->column[t->key.at[0]]) {
        add_tokens(v, n->column->from, n->column->upto, out);
        dr_str_addf(out, " %s AND ", keys->range);
    }
    add_tokens(v, n->column->from, n->column->upto, out);
    if (t->dialect == DR_SQL_POSTGRES) { /* it pushes an array down into views, but not a join */
        dr_str_addf(out, " = ANY (ARRAY(SELECT %s FROM %s WHERE %s))", c->quoted, t->quoted,
                    keys->condition);
    } else {
        dr_str_addf(out, " IN (SELECT %s FROM %s WHERE %s)", c->quoted, t->quoted, keys->condition);
    }
}

/* Whether the token begins a query that may be limited to the slice's rows. */
static bool can_narrow(const struct dr_sql_table *t, const struct selection_role *role)
{
    if (role->narrowing.to == nullptr || role->uses != 1) {
        return false;
    }
    const struct dr_sql_column *c = dr_sql_table_column(t, role->narrowing.to);
    return c != nullptr && is_symmetric(t, c);
}

/* Appends the tokens, with each query narrowed to the rows that `keys` names. */
static void add_narrowed(const struct selection_verdict *v, const struct dr_sql_table *t, long from,
                         long upto, const struct keys *keys, struct dr_str *out)
{
    for (long i = from; i < upto; i++) {
        if (!can_narrow(t, &v->role[i])) {
            continue;
        }
        const struct selection_narrowing *n = &v->role[i].narrowing;
        const struct dr_node *select = dr_node_above(n->column, DR_NODE_SELECT);
        const struct dr_node *where = dr_node_child(select, DR_NODE_WHERE);
        const long tables_upto = dr_node_child(select, DR_NODE_FROM)->upto;
        add_tokens(v, from, i + 1, out);
        dr_str_addc(out, ' ');
        add_narrowed(v, t, i + 1, tables_upto, keys, out);
        dr_str_add(out, " WHERE ");
        add_restriction(v, t, n, keys, out);
        if (where != nullptr) {
            dr_str_add(out, " AND (");
            add_narrowed(v, t, where->from, where->upto, keys, out);
            dr_str_addc(out, ')');
        }
        dr_str_addc(out, ' ');
        from = where != nullptr ? where->upto : tables_upto;
        i = from - 1; /* go on after what was just written */
    }
    add_tokens(v, from, upto, out);
}

static void add_term(const struct selection_verdict *v, const struct dr_sql_table *t,
                     const struct selection_costly *c, const struct keys *keys, struct dr_str *out)
{
    if (c->is_understood) {
        add_narrowed(v, t, c->term->from, c->term->upto, keys, out);
    } else {
        add_tokens(v, c->term->from, c->term->upto, out);
    }
}

static bool is_always_asked(const struct selection_costly *c, enum effort effort)
{
    return c->is_proven && effort == ASKS_PROVEN;
}

/* Replaces `out` with the slice: its keys, the cheap terms, and the costly ones that `effort`
 * allows. IS TRUE keeps the planners from making a join, whose size they would misjudge. */
static void write_slice(const struct selection_verdict *v, const struct dr_sql_table *t,
                        const struct keys *keys, enum effort effort, struct dr_str *out)
{
    dr_str_clear(out);
    dr_str_add(out, keys->condition);
    if (v->asked_again.len > 0) {
        dr_str_addf(out, " AND (%s)", v->asked_again.data);
    }
    if (effort == ASKS_NOTHING) {
        return;
    }
    for (size_t i = 0; i < v->costly_count; i++) {
        const struct selection_costly *c = &v->costly[i];
        if (is_always_asked(c, effort)) {
            dr_str_add(out, " AND (");
            add_term(v, t, c, keys, out);
            dr_str_add(out, ") IS TRUE");
        } else if (v->has_new_rows != nullptr) {
            dr_str_addf(out, " AND (CASE WHEN %s THEN ", v->has_new_rows);
            add_term(v, t, c, keys, out);
            dr_str_add(out, " ELSE 1 = 1 END) IS TRUE");
        }
    }
}

/* ---- all slices ---- */

/* Counts the slice's rows in the database, and tells whether that worked and was quick. A slow try
 * is repeated, because the cache may have been cold or the server busy. */
static bool try_slice(struct dr_sqldb *db, const struct dr_sql_table *t, const char *zone,
                      const char *slice)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, nullptr);
    x.zone = x.dialect == DR_SQL_SQLITE ? nullptr : zone;
    x.rc = dr_sql_check_where("", slice, x.is_pg, nullptr);
    const dr_mono_ms until = dr_mono_now() + TRIAL_MS_MAX;
    dr_mono_ms began = dr_mono_now();
    while (dr_sql_ok(&x) && began < until) {
        dr_str_addf(&x.text, "SELECT count(*) FROM %s WHERE ", t->quoted);
        dr_sql_add_where(&x.text, slice);
        (void)dr_sql_send_number(&x);
        if (dr_mono_now() - began <= SLICE_MS_MAX) {
            return dr_sql_ok(&x);
        }
        began = dr_mono_now();
    }
    return false;
}

/* Adds the terms that are asked of every row to v->asked_again. Any other sets v->unchecked. */
static void note_effort(struct selection_verdict *v, enum effort effort)
{
    for (size_t i = 0; i < v->costly_count; i++) {
        if (is_always_asked(&v->costly[i], effort)) {
            selection_note_asked(v, v->costly[i].term);
        } else if (v->unchecked == nullptr) {
            v->unchecked = "is too slow";
        }
    }
}

enum dr_code selection_ask_again(struct dr_sqldb *db, const struct dr_sql_table *t,
                                 const char *zone, const struct dr_spool *all_keys,
                                 struct selection_verdict *v, struct dr_spool *slices,
                                 struct dr_err *err)
{
    DR_AUTO(str) struct dr_str slice = {};
    enum effort effort = ASKS_PROVEN;
    for (uint64_t n = 0; n < dr_spool_count(all_keys); n++) {
        DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, nullptr);
        DR_AUTO(free) char *condition = nullptr;
        x.zone = x.dialect == DR_SQL_SQLITE ? nullptr : zone;
        DR_TRY(dr_spool_read(all_keys, n, &condition, err));
        struct keys keys = {.condition = condition};
        if (v->has_views) {
            keys.range = read_range(&x, t, condition);
        }
        write_slice(v, t, &keys, effort, &slice);
        while (effort != ASKS_NOTHING) { /* a lower effort holds for all later slices too */
            bool is_usable = slice.len < DR_SQL_EXPRESSION_BYTES_MAX;
            if (is_usable && n == 0) {
                is_usable = try_slice(db, t, zone, slice.data);
            }
            if (is_usable) {
                break;
            }
            effort--;
            write_slice(v, t, &keys, effort, &slice);
        }
        DR_TRY(dr_spool_add(slices, slice.data, err));
    }
    note_effort(v, effort);
    return DR_OK;
}
