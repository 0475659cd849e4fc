/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the columns by which a range is walked, and the index that gives that order. */
#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "adapters/sqlite/sqlite_private.h"

static enum dr_code add_key(struct sqlite_walk *w, const char *field, struct dr_err *err)
{
    int column = sqlite_column_find(w->table, field);
    if (column < 0) {
        return dr_fail(err, DR_INPUT, "table %s has no column \"%s\"", w->table->name, field);
    }
    assert(w->ref != nullptr);
    w->ref[w->ref_count++] = (struct sqlite_ref){
        .sql = w->table->column[column].quoted,
        .affinity = w->table->column[column].affinity,
        .is_binary = true,
        .column = column,
    };
    return DR_OK;
}

static bool has_ref(const struct sqlite_walk *w, const struct sqlite_ref *r)
{
    for (uint32_t i = 0; i < w->ref_count; i++) {
        if (r->column >= 0 && w->ref[i].column == r->column &&
            r->is_binary == w->ref[i].is_binary) {
            return true;
        }
    }
    return false;
}

/* Are the keys the beginning of the table's own order? */
static bool is_own_order(const struct sqlite_walk *w)
{
    const struct sqlite_open_table *t = w->table;
    for (uint32_t i = 0; i < w->key_count; i++) {
        if (i >= t->id_count || t->id[i].column != w->ref[i].column ||
            t->id[i].is_binary != w->ref[i].is_binary) {
            return false;
        }
    }
    return true;
}

static bool begins_with_keys(const struct dr_index *x, const struct sqlite_walk *w)
{
    if (x->is_partial || x->field_count < w->key_count) {
        return false;
    }
    for (uint32_t i = 0; i < w->key_count; i++) {
        if (sqlite_column_find(w->table, x->field[i]) != w->ref[i].column) {
            return false;
        }
    }
    return true;
}

static const struct dr_index *find_index(const struct sqlite_walk *w, const char *name)
{
    const struct dr_index *best = nullptr;
    for (uint32_t i = 0; i < w->table->index_count; i++) {
        const struct dr_index *x = &w->table->index[i];
        if (name != nullptr) {
            best = strcmp(x->name, name) == 0 ? x : best;
        } else if (begins_with_keys(x, w) &&
                   (best == nullptr || x->field_count < best->field_count)) {
            best = x;
        }
    }
    return best;
}

/* Order by all fields of the index, so that its order and ours are the same; or else list. */
static enum dr_code use_index(struct sqlite_walk *w, const struct dr_index *x, bool is_listed,
                              struct dr_arena *a, struct dr_err *err)
{
    for (uint32_t i = w->ref_count; !is_listed && i < x->field_count; i++) {
        DR_TRY(add_key(w, x->field[i], err));
    }
    w->is_listed = is_listed;
    w->is_own_tree = false;
    w->index = sqlite_quote(a, x->name);
    w->index_name = dr_arena_strdup(a, x->name);
    return DR_OK;
}

static enum dr_code plan_hashed(struct sqlite_store *s, const struct dr_range *r,
                                struct dr_arena *a, struct sqlite_walk *w, struct dr_err *err)
{
    const char *column = nullptr;
    if (r->key_count != 1) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "%s: a hashed key of %" PRIu32 " fields; only one is "
                       "supported",
                       r->collection, r->key_count);
    }
    w->hashed_column = sqlite_column_find(w->table, r->key[0]);
    if (w->hashed_column < 0) {
        return dr_fail(err, DR_INPUT, "table %s has no column \"%s\"", w->table->name, r->key[0]);
    }
    DR_TRY(sqlite_hash_column(s, r->collection, a, &column, err));
    return add_key(w, column, err);
}

static enum dr_code plan_index(const struct sqlite_node *n, const struct dr_range *r,
                               struct dr_arena *a, struct sqlite_walk *w, struct dr_err *err)
{
    if (strcmp(r->index, SQLITE_ROWID_INDEX) == 0) {
        w->is_own_tree = true;
        return DR_OK;
    }
    const struct dr_index *x = find_index(w, r->index);
    if (x == nullptr) {
        return dr_fail(err, DR_NOT_FOUND, "node %s: table %s has no index \"%s\"", n->name,
                       w->table->name, r->index);
    }
    return use_index(w, x, x->is_partial, a, err);
}

static enum dr_code plan_keys(struct sqlite_store *s, const struct dr_range *r, struct dr_arena *a,
                              struct sqlite_walk *w, struct dr_err *err)
{
    if (r->access == DR_BY_SHARD_HASHED) {
        DR_TRY(plan_hashed(s, r, a, w, err));
    } else {
        for (uint32_t i = 0; i < r->key_count; i++) {
            DR_TRY(add_key(w, r->key[i], err));
        }
    }
    w->key_count = w->ref_count;
    w->is_own_tree = is_own_order(w);
    const struct dr_index *x = w->is_own_tree ? nullptr : find_index(w, nullptr);
    return x != nullptr ? use_index(w, x, false, a, err) : DR_OK;
}

/* Whether an index that cannot be walked begins with the walk's first column. */
static bool has_other_order(const struct sqlite_walk *w)
{
    const struct dr_sql_table *t = w->table->described;
    bool is_indexed = false;
    for (uint32_t i = 0; i < t->index_count; i++) {
        is_indexed = is_indexed || t->index[i].part[0].column == w->ref[0].column;
    }
    return is_indexed;
}

/* Plans a walk for an expression: by the request's key, or in the table's own order. */
static enum dr_code plan_spec(const struct dr_range *r, struct dr_arena *a, struct sqlite_walk *w,
                              struct dr_err *err)
{
    struct dr_purge_spec spec;
    DR_TRY(sqlite_spec_parse(r->spec, a, &spec, err));
    bool is_rowid = sqlite_is_rowid(w->table, &spec);
    for (uint32_t i = 0; !is_rowid && i < spec.key_count; i++) {
        DR_TRY(add_key(w, spec.key[i], err));
    }
    w->where = spec.where;
    w->is_fixed = spec.is_fixed;
    w->last = spec.last;
    w->key_count = w->ref_count;
    uint32_t own = 0; /* the table's own key is walked in its own collation */
    while (own < w->key_count && own < w->table->id_count &&
           w->table->id[own].column == w->ref[own].column) {
        own++;
    }
    if (own == w->key_count) {
        memcpy(w->ref, w->table->id, own * sizeof *w->ref);
    }
    w->is_own_tree = is_own_order(w);
    const struct dr_index *x = spec.listed_index != nullptr ? find_index(w, spec.listed_index)
                               : w->is_own_tree             ? nullptr
                                                            : find_index(w, nullptr);
    w->is_listed = x == nullptr && !w->is_own_tree;
    if (w->is_listed && !has_other_order(w)) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "no index of table %s begins with the key %s%s; create one or name another "
                       "key",
                       w->table->name, spec.key[0], spec.key_count > 1 ? ", ..." : "");
    }
    return x == nullptr ? DR_OK : use_index(w, x, spec.listed_index != nullptr, a, err);
}

enum dr_code sqlite_walk_plan(struct sqlite_store *s, struct sqlite_node *n,
                              const struct sqlite_open_table *t, const struct dr_range *r,
                              struct dr_arena *a, struct sqlite_walk *out, struct dr_err *err)
{
    *out = (struct sqlite_walk){.table = t, .hashed_column = -1};
    out->ref = dr_arena_array(a, DR_KEY_PARTS_MAX + t->id_count, sizeof *out->ref);
    DR_TRY(sqlite_filter_check(t, r->filter, r->collection, err));
    DR_TRY(dr_sql_legal_guard(&t->legal, err));
    switch (r->access) {
    case DR_BY_SHARD_RANGE:
    case DR_BY_SHARD_HASHED:
        DR_TRY(plan_keys(s, r, a, out, err));
        break;
    case DR_BY_INDEX:
        DR_TRY(plan_index(n, r, a, out, err));
        break;
    case DR_BY_SCAN:
        DR_TRY(plan_spec(r, a, out, err));
        break;
    case DR_BY_KEYS:
        return dr_fail(err, DR_UNSUPPORTED, "%s: rows are not found by generated keys",
                       r->collection);
    }
    for (uint32_t i = 0; i < t->id_count; i++) {
        if (!has_ref(out, &t->id[i])) {
            out->ref[out->ref_count++] = t->id[i];
        }
    }
    return DR_OK;
}

struct row_view {
    const struct sqlite_open_table *table;
    const struct dr_value *value;
};

static const struct dr_value *find_field(void *arg, const char *field)
{
    const struct row_view *row = arg;
    int column = sqlite_column_find(row->table, field);
    return column < 0 ? nullptr : &row->value[column];
}

bool sqlite_row_selected(const struct sqlite_walk *w, const struct dr_range *r,
                         const struct dr_value *value)
{
    struct row_view row = {.table = w->table, .value = value};
    struct dr_bound at = {};
    for (uint32_t i = 0; i < w->key_count; i++) {
        at.part[i] = value[w->ref[i].column];
    }
    at.parts = r->from.parts;
    if (at.parts > 0 && dr_bound_compare(&at, &r->from) < 0) {
        return false;
    }
    at.parts = r->upto.parts;
    if (at.parts > 0 && dr_bound_compare(&at, &r->upto) >= 0) {
        return false;
    }
    return r->filter == nullptr || dr_filter_match(r->filter, find_field, &row);
}
