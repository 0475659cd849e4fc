/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps an undo from writing over rows under a legal hold. Whatever is about to update an existing
 * row asks here, in its own transaction. The rows are locked by that question, so none can become
 * held before the write. An INSERT changes no row, and does not ask. */
#include "data/value.h"
#include "sql/rows/rows_private.h"

void dr_sql_loader_obey(struct dr_sql_loader *loader, struct dr_sql_gate gate)
{
    loader->gate = gate;
}

struct dr_sql_held sql_rows_read_held(struct sql_run *r, const struct dr_sql_table *t)
{
    struct dr_sql_held held = {};
    if (sql_rows_ok(r)) {
        r->x.rc = dr_sql_loader_read_held(r->loader, t, r->x.arena, &held, &r->err);
    }
    return held;
}

void sql_rows_watch_held(struct sql_run *r, const struct dr_sql_table *t)
{
    const struct dr_sql_gate *gate = &r->loader->gate;
    if (sql_rows_ok(r) && gate->watch != nullptr) {
        r->x.rc = gate->watch(r->x.db, gate->holds, t, &r->err);
    }
}

static void reject_held(struct sql_run *r, const struct dr_sql_held *held, const char *hold,
                        struct sql_item *item)
{
    const struct dr_reject reject = dr_reject_held(hold, held->doubt, r->x.arena);
    sql_rows_reject(item, reject.cause, reject.reason);
    item->hold = reject.hold;
}

/* ---- rows with a key ---- */

struct asking {
    struct sql_run *run;
    const struct sql_target *target;
    const struct dr_sql_held *held;
    struct sql_index index;
};

/* `value` has the key and then the hold. */
static enum dr_code take_row(void *arg, const struct dr_value *value, uint32_t count,
                             struct dr_err *err)
{
    struct asking *a = arg;
    const struct sql_target *t = a->target;
    const struct dr_value *hold = &value[t->key.count];
    if (hold->type == DR_V_NULL) {
        return DR_OK;
    }
    for (uint32_t k = 0; k < t->key.count; k++) {
        sql_rows_add_canonical(a->run, &t->pair[t->key.at[k]], &value[k], &a->index.bytes);
    }
    struct sql_item *first = sql_rows_index_find(&a->index, nullptr);
    if (first == nullptr) {
        return dr_fail(err, DR_REFUSED, "%s: a row under legal hold %s cannot be told from others",
                       t->shown, sql_rows_text(a->run, hold));
    }
    for (struct sql_item *item = first; item != nullptr; item = item->next) {
        reject_held(a->run, a->held, sql_rows_text(a->run, hold), item);
    }
    return a->run->x.rc;
}

static void index_item(struct asking *a, struct sql_item *item)
{
    const struct sql_target *t = a->target;
    for (uint32_t k = 0; k < t->key.count; k++) {
        const uint32_t pair = t->key.at[k];
        sql_rows_add_canonical(a->run, &t->pair[pair], &item->value[pair], &a->index.bytes);
    }
    item->next = nullptr;
    struct sql_item *first = sql_rows_index_find(&a->index, item);
    if (first != item) {
        item->next = first->next;
        first->next = item;
    }
}

static void ask_keys(struct asking *a, struct sql_list items)
{
    struct sql_run *r = a->run;
    const struct sql_target *t = a->target;
    dr_str_add(&r->x.text, "SELECT ");
    for (uint32_t k = 0; k < t->key.count; k++) {
        dr_str_addf(&r->x.text, "%s, ", t->pair[t->key.at[k]].read);
    }
    dr_str_addf(&r->x.text, "%s FROM %s WHERE ", a->held->name, t->from);
    sql_rows_add_keys(r, items);
    dr_str_add(&r->x.text, r->x.syntax->update_lock);
    dr_sql_send(&r->x, take_row, a);
}

void sql_rows_reject_held(struct sql_run *r, struct sql_list items)
{
    if (items.count == 0) {
        return;
    }
    const struct sql_target *t = items.at[0]->target;
    const struct dr_sql_held held = sql_rows_read_held(r, t->table);
    if (held.name == nullptr) {
        return;
    }
    struct asking a = {.run = r, .target = t, .held = &held};
    for (size_t i = 0; i < items.count; i++) {
        index_item(&a, items.at[i]);
    }
    while (sql_rows_ok(r) && items.count > 0) {
        const struct sql_list some = sql_rows_first_keys(items);
        ask_keys(&a, some);
        items = (struct sql_list){items.at + some.count, items.count - some.count};
    }
    sql_rows_index_fini(&a.index);
}

/* ---- rows that a condition finds ---- */

/* Sends r->x.text, which selects held->name. Returns the first hold, or NULL. */
static const char *send_for_hold(struct dr_sql_script *x)
{
    dr_str_add(&x->text, x->syntax->update_lock);
    const struct dr_sql_rows rows = dr_sql_send_rows(x);
    for (size_t i = 0; i < rows.count; i++) {
        if (rows.at[i][0].text != nullptr) {
            return rows.at[i][0].text;
        }
    }
    return nullptr;
}

void sql_rows_reject_if_held(struct sql_run *r, const struct dr_sql_held *held,
                             struct sql_item *item)
{
    const char *hold = send_for_hold(&r->x);
    if (hold != nullptr) {
        reject_held(r, held, hold, item);
    }
}

enum dr_code dr_sql_loader_read_held(struct dr_sql_loader *loader, const struct dr_sql_table *t,
                                     struct dr_arena *a, struct dr_sql_held *out,
                                     struct dr_err *err)
{
    const struct dr_sql_gate *gate = &loader->gate;
    *out = (struct dr_sql_held){};
    return gate->read == nullptr ? DR_OK : gate->read(loader->db, gate->holds, t, a, out, err);
}

bool dr_sql_is_any_held(struct dr_sql_script *x, const struct dr_sql_held *held, const char *rows,
                        struct dr_reject *reject_out)
{
    if (held->name == nullptr) {
        return false;
    }
    dr_str_addf(&x->text, "SELECT %s FROM %s", held->name, rows);
    const char *hold = send_for_hold(x);
    if (hold != nullptr) {
        *reject_out = dr_reject_held(hold, held->doubt, x->arena);
    }
    return hold != nullptr;
}
