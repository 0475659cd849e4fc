/* SPDX-License-Identifier: Apache-2.0 */
/* Follows the foreign keys between the items of a load: parents come first, the members of a ring
 * stay together, and a child shares the fate of a parent that does not come back. */
#include <string.h>
#include <strings.h>

#include "sql/rows/rows_private.h"

/* ---- links ---- */

/* The pairs of one end of a foreign key. False if the archive lacks one of the columns. */
static bool find_pairs(const struct sql_target *t, const struct dr_sql_foreign_key *k,
                       bool is_parent, uint32_t *pair)
{
    for (uint32_t i = 0; i < k->columns.count; i++) {
        int at = sql_rows_pair_of(t, is_parent ? dr_sql_table_column(t->table, k->parent_column[i])
                                               : &t->table->column[k->columns.at[i]]);
        if (at < 0) {
            return false;
        }
        pair[i] = (uint32_t)at;
    }
    return true;
}

/* The two ends may differ in type. A reference with a NULL refers to nothing. */
static struct sql_item *find_reference(struct sql_run *r, struct sql_index *x,
                                       struct sql_item *item, const struct dr_sql_columns *pairs,
                                       bool is_parent)
{
    static const struct sql_pair loose = {.is_loose = true};
    for (uint32_t i = 0; i < pairs->count; i++) {
        if (item->value == nullptr || item->value[pairs->at[i]].type == DR_V_NULL) {
            dr_str_clear(&x->bytes);
            return nullptr;
        }
        const struct dr_value *v = &item->value[pairs->at[i]];
        r->has_text_links = r->has_text_links || v->type != DR_V_INT;
        sql_rows_add_canonical(r, &loose, v, &x->bytes);
    }
    return sql_rows_index_find(x, is_parent ? item : nullptr);
}

static void link_tables(struct sql_run *r, const struct sql_target *child, uint32_t number,
                        const struct sql_target *parent)
{
    const struct dr_sql_foreign_key *k = &child->table->foreign_key[number];
    uint32_t count = k->columns.count;
    struct dr_sql_columns from = {count, sql_rows_alloc(r, count, sizeof *from.at)};
    struct dr_sql_columns to = {count, sql_rows_alloc(r, count, sizeof *to.at)};
    struct sql_index x = {};
    if (!sql_rows_ok(r) || !find_pairs(child, k, false, from.at) ||
        !find_pairs(parent, k, true, to.at)) {
        return;
    }
    r->has_links = true;
    for (size_t i = 0; i < parent->item_count; i++) {
        (void)find_reference(r, &x, &parent->item[i], &to, true);
    }
    for (size_t i = 0; sql_rows_ok(r) && i < child->item_count; i++) {
        struct sql_item *item = &child->item[i];
        struct sql_item *found = find_reference(r, &x, item, &from, false);
        if (found == nullptr || found == item) {
            continue;
        }
        if (item->parent == nullptr) {
            item->parent =
                sql_rows_alloc(r, child->table->foreign_key_count, sizeof(struct sql_item *));
        }
        if (item->parent != nullptr) {
            item->parent[number] = found;
        }
    }
    sql_rows_index_fini(&x);
}

static bool is_parent_table(const struct dr_sql_foreign_key *k, const struct dr_sql_table *t)
{
    return t != nullptr && strcmp(k->parent_schema, t->schema) == 0 &&
           (t->dialect == DR_SQL_SQLITE ? strcasecmp : strcmp)(k->parent_table, t->name) == 0;
}

void sql_rows_link(struct sql_run *r)
{
    size_t count = r->load->part_count;
    if (r->x.dialect == DR_SQL_SQLITE && !r->load->follows_parents) {
        return;
    }
    for (const struct sql_target *t = r->target; t < r->target + count; t++) {
        for (uint32_t k = 0; t->table != nullptr && k < t->table->foreign_key_count; k++) {
            for (size_t i = 0; i < count; i++) {
                if (is_parent_table(&t->table->foreign_key[k], r->target[i].table)) {
                    link_tables(r, t, k, &r->target[i]);
                }
            }
        }
    }
}

/* ---- order: Tarjan's strongly connected components, without recursion ---- */

struct visit {
    struct sql_item *item;
    uint32_t edge; /* the next foreign key to follow */
    size_t low;    /* the lowest place on the stack that it reaches */
};

struct search {
    struct sql_run *run;
    struct visit *path;
    size_t depth;
    struct sql_list stack, order;
};

static void enter(struct search *s, struct sql_item *item)
{
    s->stack.at[s->stack.count++] = item;
    item->position = s->stack.count;
    s->path[s->depth++] = (struct visit){.item = item, .low = item->position};
}

static void leave(struct search *s)
{
    const struct visit *v = &s->path[--s->depth];
    size_t root = v->item->position;
    if (v->low < root) {
        struct visit *below = &s->path[s->depth - 1];
        below->low = v->low < below->low ? v->low : below->low;
        return;
    }
    for (bool is_first = true; s->stack.count >= root; is_first = false) {
        struct sql_item *item = s->stack.at[--s->stack.count];
        item->position = SIZE_MAX;
        item->continues_ring = !is_first;
        s->run->has_rings = s->run->has_rings || !is_first;
        s->order.at[s->order.count++] = item;
    }
}

static void visit_all(struct search *s, struct sql_item *start)
{
    enter(s, start);
    while (s->depth > 0) {
        struct visit *v = &s->path[s->depth - 1];
        if (v->item->parent == nullptr || v->edge == v->item->target->table->foreign_key_count) {
            leave(s);
            continue;
        }
        struct sql_item *parent = v->item->parent[v->edge++];
        if (parent == nullptr || parent->state != SQL_TODO) {
            continue;
        }
        if (parent->position == 0) {
            enter(s, parent);
        } else if (parent->position < v->low) {
            v->low = parent->position;
        }
    }
}

struct sql_list sql_rows_order(struct sql_run *r, bool is_transactional)
{
    const struct sql_target *end = r->target + r->load->part_count;
    size_t count = 0;
    for (const struct sql_target *t = r->target; t < end; t++) {
        count += t->item_count;
    }
    size_t depth = r->has_links ? count : 1;
    struct search s = {.run = r,
                       .path = sql_rows_alloc(r, depth, sizeof *s.path),
                       .stack.at = sql_rows_alloc(r, depth, sizeof(struct sql_item *)),
                       .order.at = sql_rows_alloc(r, count, sizeof(struct sql_item *))};
    for (const struct sql_target *t = r->target; sql_rows_ok(r) && t < end; t++) {
        for (size_t i = 0; i < t->item_count; i++) {
            struct sql_item *item = &t->item[i];
            if (item->state == SQL_TODO && item->position == 0 &&
                t->table->is_transactional == is_transactional) {
                visit_all(&s, item);
            }
        }
    }
    return s.order;
}

/* ---- fates ---- */

/* True if the item is given up. A parent whose key or unique value is taken has a stand-in, which
 * is good enough unless the load follows parents. */
static bool follow_parent(const struct sql_run *r, struct sql_item *item,
                          const struct sql_item *parent)
{
    if (parent->state == SQL_HELD) {
        item->state = SQL_HELD;
        return true;
    }
    bool has_stand_in =
        parent->cause == DR_REJECT_KEY_TAKEN || parent->cause == DR_REJECT_UNIQUE_TAKEN;
    if (parent->state != SQL_REJECTED || (has_stand_in && !r->load->follows_parents)) {
        return false;
    }
    sql_rows_reject(item,
                    dr_reject_disposition(parent->cause) == DR_DISPOSITION_CONFLICT
                        ? DR_REJECT_PARENT_CONFLICT
                        : DR_REJECT_PARENT_MISFIT,
                    "its parent was not put back");
    item->is_provisional = parent->is_provisional;
    return true;
}

static bool follow_parents(const struct sql_run *r, struct sql_item *item)
{
    if (item->parent == nullptr || (item->state != SQL_TODO && item->state != SQL_WRITTEN)) {
        return false;
    }
    for (uint32_t k = 0; k < item->target->table->foreign_key_count; k++) {
        if (item->parent[k] != nullptr && follow_parent(r, item, item->parent[k])) {
            return true;
        }
    }
    return false;
}

/* One pass is enough but for rings. Those are passed in both directions until nothing changes. */
bool sql_rows_inherit(struct sql_run *r, struct sql_list items)
{
    bool was_written = false;
    bool is_changed = r->has_links;
    for (bool is_forward = true; is_changed; is_forward = !is_forward) {
        is_changed = false;
        for (size_t i = 0; i < items.count; i++) {
            struct sql_item *item = items.at[is_forward ? i : items.count - 1 - i];
            enum sql_state before = item->state;
            if (follow_parents(r, item)) {
                was_written = was_written || before == SQL_WRITTEN;
                is_changed = r->has_rings;
            }
        }
    }
    return was_written;
}
