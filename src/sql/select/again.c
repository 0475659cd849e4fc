/* SPDX-License-Identifier: Apache-2.0 */
/* Adds to each slice the terms that may be costly to ask again. Planning thread.
 *
 * A proven term (ties.c) is asked of every row. Any other is only asked of a row that has got a new
 * child, or a new row in its group, which never happens on a quiet table. The first slice is tried
 * out, and if it is slow or fails, less is asked. */
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "sql/db/script.h"
#include "sql/select/select_private.h"

enum { SLICE_MS_MAX = 500, TRIAL_MS_MAX = 3000 };

enum effort { ASKS_NOTHING, ASKS_AFTER_NEW_ROWS, ASKS_PROVEN };

/* ---- rows that are newer than the plan ---- */

static void open_new_rows(struct dr_sql_script *x, const char *table, const char *serial,
                          struct dr_str *out)
{
    const int64_t last = dr_sql_number(x, "SELECT max(%s) FROM %s", serial, table);
    dr_str_addf(out, "%sEXISTS (SELECT 1 FROM %s drover_new WHERE drover_new.%s > %" PRId64,
                out->len > 0 ? ") OR " : "", table, serial, last);
}

static void add_equal(struct dr_sql_script *x, const struct dr_sql_table *t, const char *from,
                      const char *to, struct dr_str *out)
{
    dr_str_addf(out, " AND drover_new.%s = %s.%s", dr_sql_name(x, from), t->quoted,
                dr_sql_name(x, to));
}

void selection_mark_new_rows(struct dr_sqldb *db, const json_t *links, const struct dr_sql_table *t,
                             struct dr_arena *a, struct selection_verdict *v)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, a, NULL);
    DR_AUTO(str) struct dr_str test = {0};
    const struct dr_sql_column *key = t->key.count == 1 ? &t->column[t->key.at[0]] : NULL;
    for (uint32_t i = 0; key != NULL && i < t->column_count; i++) {
        if (v->is_grouped[i] && key->logical == DR_LOGICAL_INTEGER) {
            if (test.len == 0) {
                open_new_rows(&x, t->quoted, key->quoted, &test);
            }
            add_equal(&x, t, t->column[i].name, t->column[i].name, &test);
        }
    }
    DR_JSON_EACH (link, links) {
        const char *serial = dr_json_get_text(link, "serial");
        if (serial == NULL || strcmp(dr_json_get_text(link, "parent"), t->name) != 0) {
            continue;
        }
        open_new_rows(&x, dr_json_get_text(link, "quoted"), serial, &test);
        for (size_t k = 0; k < dr_json_get_length(link, "from"); k++) {
            add_equal(&x, t, json_string_value(json_array_get(json_object_get(link, "from"), k)),
                      json_string_value(json_array_get(json_object_get(link, "to"), k)), &test);
        }
    }
    v->has_new_rows = test.len > 0 && dr_sql_ok(&x) ? dr_sql_format(&x, "%s)", test.data) : NULL;
}

/* ---- a term for one slice ---- */

struct keys {
    const char *condition;
    const char *range; /* "BETWEEN 1 AND 9" for an integer key, or NULL */
};

/* Outside PostgreSQL, only constants are pushed down into a view's groups. The cast gives them the
 * affinity of the key. */
static const char *read_range(struct dr_sql_script *x, const struct dr_sql_table *t,
                              const char *condition)
{
    const struct dr_sql_column *key = t->key.count == 1 ? &t->column[t->key.at[0]] : NULL;
    if (x->is_pg || key == NULL || key->logical != DR_LOGICAL_INTEGER) {
        return NULL;
    }
    const struct dr_sql_rows ends = dr_sql_query(x, "SELECT min(%s), max(%s) FROM %s WHERE %s",
                                                 key->quoted, key->quoted, t->quoted, condition);
    if (ends.count == 0 || ends.at[0][0].value.type != DR_V_INT ||
        ends.at[0][1].value.type != DR_V_INT) {
        return NULL;
    }
    return dr_sql_format(x,
                         x->dialect == DR_SQL_SQLITE
                             ? "BETWEEN CAST(%s AS INTEGER) AND CAST(%s AS INTEGER)"
                             : "BETWEEN %s AND %s",
                         ends.at[0][0].text, ends.at[0][1].text);
}

/* SQLite compares in the collation of the left side, so the sides of a tie cannot be swapped. */
static bool is_symmetric(const struct dr_sql_table *t, const struct dr_sql_column *c)
{
    bool is_binary = true;
    bool is_known = false;
    for (uint32_t i = 0; i < t->index_count; i++) {
        for (uint32_t k = 0; k < t->index[i].part_count; k++) {
            const struct dr_sql_index_part *part = &t->index[i].part[k];
            if (part->column == c - t->column) {
                is_known = true;
                is_binary &= part->collation == NULL || strcasecmp(part->collation, "BINARY") == 0;
            }
        }
    }
    return t->dialect != DR_SQL_SQLITE || c->logical == DR_LOGICAL_INTEGER ||
           (is_known && is_binary);
}

static void add_tokens(const struct selection_verdict *v, long from, long upto, struct dr_str *out)
{
    if (from < upto) { /* without the arena, because there may be any number of slices */
        const struct dr_sql_token first = v->syntax.token[from], last = v->syntax.token[upto - 1];
        dr_str_addn(out, first.at, (size_t)(last.at - first.at) + last.len);
    }
}

/* PostgreSQL pushes an array down into views and groups, but not a join. */
static void add_restriction(const struct selection_verdict *v, const struct dr_sql_table *t,
                            const struct selection_narrowing *n, const struct keys *keys,
                            struct dr_str *out)
{
    const bool is_pg = t->dialect == DR_SQL_POSTGRES;
    const struct dr_sql_column *c = dr_sql_table_column(t, n->to);
    if (keys->range != NULL && c == &t->column[t->key.at[0]]) {
        add_tokens(v, n->column->from, n->column->upto, out);
        dr_str_addf(out, " %s AND ", keys->range);
    }
    add_tokens(v, n->column->from, n->column->upto, out);
    dr_str_addf(out, " %s(SELECT %s FROM %s WHERE %s)%s", is_pg ? "= ANY (ARRAY" : "IN ", c->quoted,
                t->quoted, keys->condition, is_pg ? ")" : "");
}

/* Appends the tokens, with each query narrowed to the rows that `keys` names. */
static void add_narrowed(const struct selection_verdict *v, const struct dr_sql_table *t, long from,
                         long upto, const struct keys *keys, struct dr_str *out)
{
    for (long i = from; i < upto; i++) {
        const struct selection_narrowing *n = &v->role[i].narrowing;
        const struct dr_sql_column *c = n->to == NULL ? NULL : dr_sql_table_column(t, n->to);
        if (c == NULL || v->role[i].uses != 1 || !is_symmetric(t, c)) {
            continue;
        }
        const struct dr_node *select = dr_node_above(n->column, DR_NODE_SELECT);
        const struct dr_node *where = dr_node_child(select, DR_NODE_WHERE);
        const long tables_upto = dr_node_child(select, DR_NODE_FROM)->upto;
        add_tokens(v, from, i + 1, out);
        dr_str_addc(out, ' ');
        add_narrowed(v, t, i + 1, tables_upto, keys, out);
        dr_str_add(out, " WHERE ");
        add_restriction(v, t, n, keys, out);
        if (where != NULL) {
            dr_str_add(out, " AND (");
            add_narrowed(v, t, where->from, where->upto, keys, out);
            dr_str_addc(out, ')');
        }
        dr_str_addc(out, ' ');
        from = where != NULL ? where->upto : tables_upto;
        i = from - 1;
    }
    add_tokens(v, from, upto, out);
}

/* IS TRUE keeps the planners from making a join, whose size they would misjudge. */
static void write_slice(const struct selection_verdict *v, const struct dr_sql_table *t,
                        const struct keys *keys, enum effort effort, struct dr_str *out)
{
    dr_str_clear(out);
    dr_str_add(out, keys->condition);
    if (v->asked_again.len > 0) {
        dr_str_addf(out, " AND (%s)", v->asked_again.data);
    }
    for (size_t i = 0; effort != ASKS_NOTHING && i < v->costly_count; i++) {
        const struct selection_costly *c = &v->costly[i];
        const bool is_always = c->is_proven && effort == ASKS_PROVEN;
        if (!is_always && v->has_new_rows == NULL) {
            continue;
        }
        dr_str_addf(out, " AND (%s%s%s", is_always ? "" : "CASE WHEN ",
                    is_always ? "" : v->has_new_rows, is_always ? "" : " THEN ");
        if (c->is_understood) {
            add_narrowed(v, t, c->term->from, c->term->upto, keys, out);
        } else {
            add_tokens(v, c->term->from, c->term->upto, out);
        }
        dr_str_add(out, is_always ? ") IS TRUE" : " ELSE 1 = 1 END) IS TRUE");
    }
}

/* A slow try is repeated, because the cache may have been cold or the server busy. */
static bool is_affordable(struct dr_sqldb *db, const struct dr_sql_table *t, const char *zone,
                          const char *slice)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, NULL, NULL);
    x.zone = x.dialect == DR_SQL_SQLITE ? NULL : zone;
    x.rc = dr_sql_check_where("", slice, x.is_pg, NULL);
    const dr_mono_ms until = dr_mono_now() + TRIAL_MS_MAX;
    for (dr_mono_ms began = dr_mono_now(); dr_sql_ok(&x) && began < until; began = dr_mono_now()) {
        dr_str_addf(&x.text, "SELECT count(*) FROM %s WHERE ", t->quoted);
        dr_sql_add_where(&x.text, slice);
        (void)dr_sql_send_number(&x);
        if (dr_mono_now() - began <= SLICE_MS_MAX) {
            return dr_sql_ok(&x);
        }
    }
    return false;
}

enum dr_code selection_ask_again(struct dr_sqldb *db, const struct dr_sql_table *t,
                                 const char *zone, const struct dr_spool *all_keys,
                                 struct selection_verdict *v, struct dr_spool *slices,
                                 struct dr_err *err)
{
    DR_AUTO(str) struct dr_str slice = {0};
    enum effort effort = ASKS_PROVEN;
    for (uint64_t n = 0; n < dr_spool_count(all_keys); n++) {
        DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, NULL, NULL);
        DR_AUTO(free) char *condition = NULL;
        x.zone = x.dialect == DR_SQL_SQLITE ? NULL : zone;
        DR_TRY(dr_spool_read(all_keys, n, &condition, err));
        const struct keys keys = {condition, v->has_views ? read_range(&x, t, condition) : NULL};
        write_slice(v, t, &keys, effort, &slice);
        while (effort != ASKS_NOTHING && (slice.len >= DR_SQL_EXPRESSION_BYTES_MAX ||
                                          (n == 0 && !is_affordable(db, t, zone, slice.data)))) {
            write_slice(v, t, &keys, --effort, &slice);
        }
        DR_TRY(dr_spool_add(slices, slice.data, err));
    }
    for (size_t i = 0; i < v->costly_count; i++) {
        if (v->costly[i].is_proven && effort == ASKS_PROVEN) {
            selection_note_asked(v, v->costly[i].term);
        } else if (v->unchecked == NULL) {
            v->unchecked = "is too slow";
        }
    }
    return DR_OK;
}
