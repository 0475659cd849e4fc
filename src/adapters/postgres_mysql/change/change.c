/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by erase and probe: looks up a batch's rows by key and finds out whether each is
 * absent, unchanged, changed or locked. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/postgres_mysql/sql_private.h"

constexpr size_t CHANGE_BLOCK_BYTES = 64 * 1024;

/* ---- items by their keys ---- */

static int order_items(const void *a, const void *b, void *arg)
{
    const uint64_t *first = arg;
    const uint64_t x = *(const uint64_t *)a;
    const uint64_t y = *(const uint64_t *)b;
    return first[x] != first[y] ? (first[x] < first[y] ? -1 : 1) : (x > y) - (x < y);
}

void sql_store_change_sort(struct sql_store_change *c, const struct dr_batch *b)
{
    bool has_doubles = false;
    c->batch = b;
    c->arena = c->arena != nullptr ? c->arena : dr_arena_create(CHANGE_BLOCK_BYTES);
    c->sorted = dr_arena_array(c->arena, b->count + 1, sizeof *c->sorted);
    c->state = dr_arena_array(c->arena, b->count + 1, sizeof *c->state);
    c->is_double = dr_arena_alloc(c->arena, b->count + 1);
    dr_set_fini(&c->keys);
    DR_AUTO(free) uint64_t *first = dr_malloc(dr_array_bytes(b->count + 1, sizeof *first));
    for (uint64_t i = 0; i < b->count; i++) {
        uint64_t *slot = dr_set_put(&c->keys, b->item[i].key, b->item[i].key_len);
        c->sorted[i] = i;
        c->state[i] = SQL_STORE_ABSENT;
        c->is_double[i] = *slot != 0;
        has_doubles = has_doubles || c->is_double[i];
        *slot = c->is_double[i] ? *slot : i + 1;
        first[i] = *slot;
    }
    if (has_doubles) {
        qsort_r(c->sorted, b->count, sizeof *c->sorted, order_items, first);
    }
}

bool sql_store_find_item(const struct sql_store_change *c, const void *key, size_t len,
                         uint64_t *at_out)
{
    const uint64_t slot = dr_set_get(&c->keys, key, len);
    *at_out = slot == 0 ? 0 : slot - 1;
    return slot != 0;
}

/* Gives each duplicate item the state of the first item with its key. */
static void settle_doubles(struct sql_store_change *c)
{
    for (uint64_t i = 1; i < c->batch->count; i++) {
        if (c->is_double[c->sorted[i]]) {
            c->state[c->sorted[i]] = c->state[c->sorted[i - 1]];
        }
    }
}

/* ---- beginning and end ---- */

enum dr_code sql_store_decode_keys(struct sql_store_change *c, struct dr_err *err)
{
    uint64_t count = c->batch->count;
    const struct sql_store_table *t = c->table;
    c->key = dr_arena_array(c->arena, count * t->key_count + 1, sizeof *c->key);
    c->has_values = true;
    for (uint64_t i = 0; i < count; i++) {
        const struct dr_item *item = &c->batch->item[i];
        c->has_values = c->has_values && item->value != nullptr;
        if (t->key_count != 0) {
            DR_TRY(sql_store_key_decode(t, item, &c->key[i * t->key_count], err));
        }
    }
    sql_store_change_sort(c, c->batch);
    return DR_OK;
}

/* A walk by index has no bounds of its own, and its index may be gone by now. */
static enum dr_code plan_change(struct sql_store_change *c, struct dr_err *err)
{
    struct dr_range r = *c->range;
    r.access = r.access == DR_BY_INDEX ? DR_BY_SCAN : r.access;
    return sql_store_walk_plan_current(c->store, &r, c->arena, &c->walk, err);
}

enum dr_code sql_store_change_init(struct sql_store_change *c, void *impl, const struct dr_range *r,
                                   const struct dr_batch *batch, struct dr_tally *tally,
                                   struct dr_err *err)
{
    *c = (struct sql_store_change){.store = impl, .range = r, .batch = batch, .tally = tally};
    *tally = (struct dr_tally){};
    c->arena = dr_arena_create(CHANGE_BLOCK_BYTES);
    DR_TRY(sql_store_find_node(r->node, err));
    DR_TRY(plan_change(c, err));
    c->table = c->walk.table;
    return sql_store_decode_keys(c, err);
}

void sql_store_change_fini(struct sql_store_change *c)
{
    dr_str_fini(&c->text);
    dr_str_fini(&c->key_text);
    dr_set_fini(&c->keys);
    dr_arena_destroy(c->arena);
}

/* ---- looking ---- */

uint64_t sql_store_keys_each(const struct sql_store_change *c)
{
    const struct sql_store_table *t = c->table;
    const struct dr_sql_script zoned = {.is_pg = c->store->is_pg, .zone = c->walk.spec.zone};
    uint64_t fit = SQL_STORE_PARAMS_MAX / (t->key_count == 0 ? 1 : t->key_count);
    const uint64_t most =
        sql_store_chains_keys(&zoned, t) ? SQL_STORE_KEYS_MAX / 10 : SQL_STORE_KEYS_MAX;
    return fit < most ? fit : most;
}

void sql_store_add_looked_columns(struct sql_store_change *c, struct dr_sql_script *q)
{
    sql_store_add_read_key(q, c->table);
    if (c->has_values) {
        dr_str_add(&q->text, ", ");
        sql_store_add_archived(q, c->table);
    }
}

void sql_store_add_look(struct sql_store_change *c, struct dr_sql_script *q)
{
    dr_str_add(&q->text, "SELECT ");
    sql_store_add_looked_columns(c, q);
}

enum dr_code sql_store_take_look(void *arg, const struct dr_value *value, uint32_t count,
                                 struct dr_err *err)
{
    struct sql_store_change *c = arg;
    const struct sql_store_table *t = c->table;
    uint64_t at = 0;
    assert(count == t->key_count + (c->has_values ? t->archived_count : 0));
    dr_str_clear(&c->key_text);
    dr_values_encode(value, t->key_count, &c->key_text);
    if (!sql_store_find_item(c, c->key_text.data, c->key_text.len, &at)) {
        c->unexpected_rows++;
        return DR_OK;
    }
    const struct dr_item *item = &c->batch->item[at];
    c->state[at] = SQL_STORE_SAME;
    if (c->has_values) {
        dr_str_clear(&c->text);
        dr_values_encode(value + t->key_count, t->archived_count, &c->text);
        bool is_same = c->text.len == item->value_len &&
                       memcmp(c->text.data, item->value, item->value_len) == 0;
        c->state[at] = is_same ? SQL_STORE_SAME : SQL_STORE_CHANGED;
    }
    return DR_OK;
}

struct token {
    struct sql_store_change *change;
    enum sql_store_state state;
};

static enum dr_code take_token(void *arg, const struct dr_value *value, uint32_t count,
                               struct dr_err *err)
{
    struct token *m = arg;
    struct sql_store_change *c = m->change;
    uint64_t at = 0;
    dr_str_clear(&c->key_text);
    dr_values_encode(value, c->table->key_count, &c->key_text);
    if (!sql_store_find_item(c, c->key_text.data, c->key_text.len, &at)) {
        c->unexpected_rows++;
    } else if (c->state[at] == SQL_STORE_ABSENT) {
        c->state[at] = m->state;
    }
    return DR_OK;
}

uint64_t sql_store_pick(const struct sql_store_change *c, enum sql_store_state state,
                        const uint64_t *pick, uint64_t count, uint64_t *left)
{
    uint64_t found = 0;
    for (uint64_t i = 0; i < count; i++) {
        if (c->state[pick[i]] == state && !c->is_double[pick[i]]) {
            left[found++] = pick[i];
        }
    }
    return found;
}

enum condition { ANY_ROW, SELECTED_ROW, UNREFERENCED_ROW };

/* Sets `state` for the items not found yet whose rows meet the condition. */
static enum dr_code mark_rest(struct sql_store_change *c, const uint64_t *pick, uint64_t count,
                              enum condition condition, enum sql_store_state state,
                              struct dr_err *err)
{
    bool is_selected = condition == SELECTED_ROW;
    bool is_first = true;
    struct token m = {.change = c, .state = state};
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(c->store->db, nullptr, err);
    q.zone = is_selected ? c->walk.spec.zone : nullptr;
    dr_str_add(&q.text, "SELECT ");
    sql_store_add_read_key(&q, c->table);
    sql_store_add_from_key(&q, c->table);
    sql_store_add_and(&q, &is_first);
    sql_store_add_keys(&q, c->table, c->key, pick, 0, count);
    if (is_selected) {
        sql_store_add_selection(&q, &c->walk, &is_first);
    }
    if (condition == UNREFERENCED_ROW) {
        sql_store_add_unreferenced(&q, &c->walk, &is_first);
    }
    return dr_sql_send(&q, take_token, &m);
}

/* A row whose key is equal in the server's collation but has other bytes counts as changed. */
static void note_unexpected_rows(struct sql_store_change *c, const uint64_t *pick, uint64_t count)
{
    for (uint64_t i = 0; i < count && c->unexpected_rows > 0; i++) {
        if (c->state[pick[i]] == SQL_STORE_ABSENT) {
            c->state[pick[i]] = SQL_STORE_CHANGED;
            c->unexpected_rows--;
        }
    }
}

static enum dr_code look_at_some(struct sql_store_change *c, const uint64_t *pick, uint64_t count,
                                 enum sql_store_look look, uint64_t *left, struct dr_err *err)
{
    bool is_first = true;
    bool is_locking = look == SQL_STORE_LOOK_LOCK;
    c->unexpected_rows = 0;
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(c->store->db, nullptr, err);
    q.zone = c->has_values ? nullptr : c->walk.spec.zone;
    sql_store_add_look(c, &q);
    sql_store_add_from_key(&q, c->table);
    sql_store_add_and(&q, &is_first);
    sql_store_add_keys(&q, c->table, c->key, pick, 0, count);
    if (!c->has_values) {
        sql_store_add_selection(&q, &c->walk, &is_first);
    }
    dr_str_add(&q.text, " ORDER BY ");
    sql_store_add_key_columns(&q, c->table);
    DR_TRY(
        dr_sql_each(&q, sql_store_take_look, c, "%s", is_locking ? sql_store_lock_words(c) : ""));
    uint64_t rest = sql_store_pick(c, SQL_STORE_ABSENT, pick, count, left);
    if (rest > 0 && is_locking) {
        c->unexpected_rows = 0;
        DR_TRY(mark_rest(c, left, rest, c->has_values ? ANY_ROW : SELECTED_ROW, SQL_STORE_LOCKED,
                         err));
        rest = sql_store_pick(c, SQL_STORE_ABSENT, pick, count, left);
    }
    if (rest > 0 && !c->has_values) {
        c->unexpected_rows = 0;
        DR_TRY(mark_rest(c, left, rest, ANY_ROW, SQL_STORE_CHANGED, err));
    }
    note_unexpected_rows(c, pick, count);
    return DR_OK;
}

/* Makes the SAME items whose rows fail the condition CHANGED. Overwrites `locked`. Locked rows can
 * get no new children. This must be a statement of its own, so that it sees every write that was
 * committed before the lock. */
static enum dr_code spare_unless(struct sql_store_change *c, enum condition condition,
                                 const uint64_t *pick, uint64_t count, uint64_t *locked,
                                 struct dr_err *err)
{
    const uint64_t found = sql_store_pick(c, SQL_STORE_SAME, pick, count, locked);
    for (uint64_t i = 0; i < found; i++) {
        c->state[locked[i]] = SQL_STORE_ABSENT;
    }
    enum dr_code rc =
        found == 0 ? DR_OK : mark_rest(c, locked, found, condition, SQL_STORE_SAME, err);
    for (uint64_t i = 0; i < found; i++) {
        c->state[locked[i]] =
            c->state[locked[i]] == SQL_STORE_SAME ? SQL_STORE_SAME : SQL_STORE_CHANGED;
    }
    return rc;
}

enum dr_code sql_store_look_at(struct sql_store_change *c, const uint64_t *pick, uint64_t count,
                               enum sql_store_look look, struct dr_err *err)
{
    uint64_t each = sql_store_keys_each(c);
    uint64_t *left = dr_arena_array(c->arena, each + 1, sizeof *left);
    for (uint64_t i = 0; i < count; i++) {
        c->state[pick[i]] = SQL_STORE_ABSENT;
    }
    for (uint64_t from = 0; from < count; from += each) {
        uint64_t some = count - from < each ? count - from : each;
        DR_TRY(look_at_some(c, pick + from, some, look, left, err));
        if (look == SQL_STORE_LOOK_LOCK && c->walk.checks_references) {
            DR_TRY(spare_unless(c, UNREFERENCED_ROW, pick + from, some, left, err));
        }
        if (look == SQL_STORE_LOOK_LOCK && c->walk.spec.reads_other_rows) {
            DR_TRY(spare_unless(c, SELECTED_ROW, pick + from, some, left, err));
        }
    }
    return DR_OK;
}

/* ---- probe ---- */

static enum dr_code probe_keys(struct sql_store_change *c, struct dr_err *err)
{
    uint64_t *pick = dr_arena_array(c->arena, c->batch->count + 1, sizeof *pick);
    const uint64_t count = sql_store_pick(c, SQL_STORE_ABSENT, c->sorted, c->batch->count, pick);
    DR_TRY(sql_store_look_at(c, pick, count, SQL_STORE_LOOK, err));
    settle_doubles(c);
    for (uint64_t i = 0; i < c->batch->count; i++) {
        c->batch->item[i].has_stayed = c->state[i] != SQL_STORE_ABSENT;
        c->tally->same += c->state[i] == SQL_STORE_SAME;
        c->tally->absent += c->state[i] == SQL_STORE_ABSENT;
        c->tally->changed += c->state[i] == SQL_STORE_CHANGED || c->state[i] == SQL_STORE_LOCKED;
    }
    return DR_OK;
}

enum dr_code sql_store_probe(void *impl, const struct dr_range *r, const struct dr_batch *batch,
                             struct dr_tally *tally, struct dr_err *err)
{
    DR_AUTO(change) struct sql_store_change c = {};
    if (batch->count > 0 && batch->item[0].value != nullptr) {
        return sql_store_probe_rows(impl, r, batch, tally, err);
    }
    enum dr_code rc = sql_store_change_init(&c, impl, r, batch, tally, err);
    if (rc == DR_OK) {
        rc = c.table->key_count == 0 ? sql_store_keyless_probe(&c, err) : probe_keys(&c, err);
    }
    if (rc != DR_OK) {
        *tally = (struct dr_tally){};
        sql_store_table_forget(impl, r->collection);
    }
    return rc;
}
