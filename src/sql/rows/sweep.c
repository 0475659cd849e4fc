/* SPDX-License-Identifier: Apache-2.0 */
/* Writes items in chunks, each under a savepoint. A refusal halves the chunk, and a success doubles
 * it. So one bad row costs about log n statements, and n bad rows cost about n. */
#include "sql/rows/rows_private.h"

constexpr size_t CHUNK_BYTES = 4 * 1024 * 1024;

struct sweep {
    struct sql_run *run;
    struct sql_list chunk;
    bool has_one_unit; /* a single item, or a single ring */
    size_t written;
};

/* Only where the server checks foreign keys must a ring be written at once. */
static bool keeps_rings(const struct sql_run *r)
{
    return r->x.is_pg && !r->checks_itself;
}

/* Nothing takes back what a failed statement wrote into a table without transactions. Rows go in
 * together only if reading can tell afterwards which of them were written. */
static bool can_join(const struct sql_item *first, const struct sql_item *item)
{
    const struct sql_target *t = first->target;
    if (t->table->is_transactional) {
        return true;
    }
    bool is_exact = item->target == t && !t->fires && t->is_key_enforced;
    for (uint32_t k = 0; is_exact && k < t->compared.count; k++) {
        const struct sql_pair *p = &t->pair[t->compared.at[k]];
        is_exact = p->is_written && p->from->type != nullptr;
    }
    return is_exact;
}

/* Fills the chunk from the start of `items`, and returns how many of those it covers. Items whose
 * parent stays out are rejected or held. */
static size_t fill_chunk(struct sweep *s, struct sql_list items, size_t size)
{
    size_t bytes = 0;
    size_t units = 0;
    size_t upto = 0;
    s->chunk.count = 0;
    while (upto < items.count && s->chunk.count < size && bytes < CHUNK_BYTES &&
           (s->chunk.count == 0 || can_join(s->chunk.at[0], items.at[upto]))) {
        size_t from = upto++;
        size_t before = s->chunk.count;
        while (upto < items.count && items.at[upto]->continues_ring && keeps_rings(s->run)) {
            upto++;
        }
        (void)sql_rows_inherit(s->run, (struct sql_list){items.at + from, upto - from});
        for (size_t i = from; i < upto; i++) {
            if (items.at[i]->state == SQL_TODO) {
                s->chunk.at[s->chunk.count++] = items.at[i];
                bytes += items.at[i]->bytes;
            }
        }
        units += s->chunk.count > before;
    }
    s->has_one_unit = units == 1;
    return upto;
}

/* Inserts the items under a savepoint, and takes them back unless `is_wanted`. False if a row made
 * it fail. */
static bool try_items(struct sql_run *r, struct sql_list items, bool is_wanted)
{
    sql_rows_try(r);
    sql_rows_insert(r, items);
    return sql_rows_end_try(r, is_wanted);
}

static bool has_parent_in_conflict(const struct sql_item *item)
{
    for (uint32_t k = 0; item->parent != nullptr && k < item->target->table->foreign_key_count;
         k++) {
        const struct sql_item *parent = item->parent[k];
        if (parent != nullptr && parent->state == SQL_REJECTED &&
            dr_reject_disposition(parent->cause) == DR_DISPOSITION_CONFLICT) {
            return true;
        }
    }
    return false;
}

static void give_up(struct sql_run *r, struct sql_item *item)
{
    enum dr_refusal_kind kind = r->x.refusal.kind;
    sql_rows_reject_refused(r, item);
    item->is_provisional = kind == DR_REFUSAL_UNIQUE || kind == DR_REFUSAL_PARENT;
    if (kind == DR_REFUSAL_UNIQUE) {
        sql_rows_explain_duplicate(r, item);
    } else if (kind == DR_REFUSAL_PARENT && has_parent_in_conflict(item)) {
        item->cause = DR_REJECT_PARENT_CONFLICT;
    }
}

/* Alone, each member of a ring lacks its parent. One that is refused for another reason is at
 * fault. If there is none, they all are. */
static void give_up_ring(struct sql_run *r, struct sql_list ring)
{
    struct dr_sqldb_refusal refusal = r->x.refusal;
    bool has_culprit = false;
    for (size_t i = 0; sql_rows_ok(r) && i < ring.count; i++) {
        if (!try_items(r, (struct sql_list){&ring.at[i], 1}, false) &&
            r->x.refusal.kind != DR_REFUSAL_PARENT) {
            give_up(r, ring.at[i]);
            has_culprit = true;
        }
    }
    for (size_t i = 0; !has_culprit && i < ring.count; i++) {
        r->x.refusal = refusal;
        give_up(r, ring.at[i]);
    }
}

/* The usual reason for a first refusal is that rows are there already. True if it looked. */
static bool look_late(struct sweep *s)
{
    struct sql_run *r = s->run;
    bool has_looked = false;
    for (size_t i = 0; i < s->chunk.count; i++) {
        if (!s->chunk.at[i]->target->is_looked_at) {
            sql_rows_look(r, s->chunk.at[i]->target);
            has_looked = true;
        }
    }
    return has_looked;
}

/* Without transactions, the rows before the refused one stay. Makes their items WRITTEN. */
static void keep_written(struct sweep *s)
{
    struct sql_target *t = s->chunk.at[0]->target;
    sql_rows_scan(s->run, t, s->chunk);
    for (size_t i = 0; i < s->chunk.count && s->chunk.at[i]->found > 0; i++) {
        s->chunk.at[i]->state = SQL_WRITTEN;
        s->written++;
    }
}

size_t sql_rows_sweep(struct sql_run *r, struct sql_list items)
{
    struct sweep s = {r, {sql_rows_alloc(r, items.count, sizeof(struct sql_item *)), 0}, false, 0};
    size_t size = items.count;
    while (sql_rows_ok(r) && items.count > 0) {
        size_t covered = fill_chunk(&s, items, size);
        if (s.chunk.count == 0 || try_items(r, s.chunk, true)) {
            for (size_t i = 0; i < s.chunk.count; i++) {
                s.chunk.at[i]->state = SQL_WRITTEN;
            }
            s.written += s.chunk.count;
            size = s.chunk.count > 0 && size < items.count ? size * 2 : size;
            items = (struct sql_list){items.at + covered, items.count - covered};
        } else if (look_late(&s)) {
            continue;
        } else if (!s.has_one_unit) {
            size = s.chunk.count / 2;
            if (!s.chunk.at[0]->target->table->is_transactional) {
                keep_written(&s);
            }
        } else if (s.chunk.count == 1) {
            give_up(r, s.chunk.at[0]);
        } else {
            give_up_ring(r, s.chunk);
        }
    }
    return s.written;
}
