/* SPDX-License-Identifier: Apache-2.0 */
/* Restores and probes archived rows with the loader of sql/rows/rows.h. Also decodes the rows of
 * format 1: [count, names ..., values ...], and then the twins of a row without a key. */
#include <stdlib.h>
#include <string.h>

#include "adapters/postgres_mysql/sql_private.h"
#include "base/hash.h"
#include "sql/rows/mask.h"

constexpr int NAMES_MAX = 4096;
constexpr int VALUES_MAX = 2 + 2 * NAMES_MAX;

/* ---- format 1 ---- */

/* The number of columns, or 0 if the values are not a row. */
static uint32_t count_columns(const struct dr_value *v, uint32_t count)
{
    if (count == 0 || v[0].type != DR_V_INT || v[0].i <= 0 || v[0].i > NAMES_MAX) {
        return 0;
    }
    uint32_t columns = (uint32_t)v[0].i;
    bool is_good =
        count == 1 + 2 * columns ||
        (count == 2 + 2 * columns && v[count - 1].type == DR_V_INT && v[count - 1].i > 0);
    for (uint32_t k = 1; is_good && k <= columns; k++) {
        is_good = v[k].type == DR_V_TEXT && v[columns + k].type != DR_V_MIN &&
                  v[columns + k].type != DR_V_MAX && v[columns + k].type != DR_V_TAGGED;
    }
    return is_good ? columns : 0;
}

static void take_names(struct dr_sql_batch *b, const struct dr_value *name, uint32_t count)
{
    b->shape.column = dr_arena_array(b->arena, count, sizeof *b->shape.column);
    for (uint32_t k = 0; k < count; k++) {
        b->shape.column[k] = (struct dr_sql_column){.name = dr_sql_text(b->arena, &name[k])};
    }
    b->shape.column_count = count;
}

static bool has_names(const struct dr_sql_shape *shape, const struct dr_value *name, uint32_t count)
{
    bool is_same = count == shape->column_count;
    for (uint32_t k = 0; is_same && k < count; k++) {
        is_same = name[k].len == strlen(shape->column[k].name) &&
                  memcmp(name[k].data, shape->column[k].name, name[k].len) == 0;
    }
    return is_same;
}

/* One statement read the rows of a frame, so they all have the same names. */
static void decode_format_1(struct dr_sql_batch *b)
{
    struct dr_value *v = dr_arena_alloc(b->arena, VALUES_MAX * sizeof *v);
    for (uint64_t i = 0; i < b->batch->count; i++) {
        const struct dr_item *item = &b->batch->item[i];
        uint32_t count = 0;
        bool is_read =
            dr_values_decode(item->value, item->value_len, v, VALUES_MAX, &count, nullptr) == DR_OK;
        uint32_t columns = is_read ? count_columns(v, count) : 0;
        if (columns > 0 && b->shape.column_count == 0) {
            take_names(b, v + 1, columns);
        }
        if (columns == 0 || !has_names(&b->shape, v + 1, columns)) {
            dr_sql_batch_reject(b, i, DR_REJECT_DAMAGED, "its archived bytes are not a row");
            continue;
        }
        b->row[i].twins = count % 2 == 0 ? v[count - 1].i : 0;
        b->row[i].value = dr_arena_memdup(b->arena, v + 1 + columns, columns * sizeof *v);
    }
}

/* ---- both formats ---- */

enum dr_code sql_store_batch_init(struct dr_sql_batch *b, struct sql_store *s,
                                  const struct dr_range *range, const struct dr_batch *batch,
                                  struct dr_err *err)
{
    const char *schema = nullptr;
    const char *table = nullptr;
    s->loader = s->loader != nullptr ? s->loader : dr_sql_loader_create(s->db);
    dr_sql_loader_obey(s->loader, dr_sql_legal_gate(s->holds));
    *b = dr_sql_batch(s->loader, range, batch);
    DR_TRY(sql_store_find_node(range->node, err));
    DR_TRY(sql_store_split_name(range->collection, b->arena, &schema, &table, err));
    DR_TRY(dr_sql_batch_decode(b, schema, table, err));
    if (batch->schema == nullptr) {
        decode_format_1(b);
    }
    return DR_OK;
}

/* Begins a transaction unless it only compares, and commits a real restore. The caller rolls back
 * what is left. */
static enum dr_code restore_rows(struct sql_store *s, const struct dr_range *range,
                                 const struct dr_batch *batch, struct dr_tally *tally,
                                 struct dr_err *err)
{
    static const struct dr_sql_restorer restorer = {
        "store.sql.restore.begun", "store.sql.restore.inserted", "store.sql.restore.committed"};
    DR_AUTO(sql_batch) struct dr_sql_batch b = {};
    DR_TRY(sql_store_batch_init(&b, s, range, batch, err));
    if (dr_sql_batch_mode(&b) != DR_RESTORE_COMPARE) {
        DR_TRY(dr_sqldb_begin(s->db, err));
        DR_TRY(range->mask == nullptr ? sql_store_reject_lost_objects(s, &b, err) : DR_OK);
    }
    return dr_sql_batch_restore(&b, &restorer, s->db, tally, err);
}

static enum dr_code restore_at_once(struct sql_store *s, const struct dr_range *range,
                                    const struct dr_batch *batch, struct dr_tally *tally,
                                    struct dr_err *err)
{
    *tally = (struct dr_tally){};
    const enum dr_code rc = restore_rows(s, range, batch, tally, err);
    dr_sqldb_rollback(s->db);
    return rc;
}

/* ---- a frame that is too large for one transaction ---- */

/* Identical rows without a key are counted together, so they are a group that is never split. */
struct grouped_row {
    uint64_t group, index;
};

struct pieces {
    struct sql_store *store;
    const struct dr_sql_batch *whole;
    struct grouped_row *row; /* by group */
    struct dr_item *item;    /* in the same order */
};

static int compare_groups(const void *a, const void *b)
{
    const struct grouped_row *x = a, *y = b;
    return (x->group > y->group) - (x->group < y->group);
}

static void group_rows(struct pieces *p)
{
    const struct dr_sql_batch *b = p->whole;
    const uint64_t count = b->batch->count;
    DR_AUTO(str) struct dr_str text = {};
    p->row = dr_arena_array(b->arena, count, sizeof *p->row);
    p->item = dr_arena_array(b->arena, count, sizeof *p->item);
    for (uint64_t i = 0; i < count; i++) {
        p->row[i] = (struct grouped_row){i, i};
        if (b->shape.key.count == 0 && b->row[i].value != nullptr) {
            dr_str_clear(&text);
            dr_values_encode(b->row[i].value, b->shape.column_count, &text);
            p->row[i].group = dr_fnv1a(DR_FNV_START, text.data, text.len);
        }
    }
    qsort(p->row, count, sizeof *p->row, compare_groups);
    for (uint64_t i = 0; i < count; i++) {
        p->item[i] = b->batch->item[p->row[i].index];
    }
}

/* The next items that fit into one transaction. Clears their rejects. */
static struct dr_batch cut_piece(const struct pieces *p, uint64_t from)
{
    const struct dr_batch *all = p->whole->batch;
    struct dr_batch piece = {.arena = all->arena, .schema = all->schema, .item = p->item + from};
    for (uint64_t i = from; i < all->count; i++) {
        if (i > from && p->row[i].group != p->row[i - 1].group &&
            piece.bytes + p->item[i].value_len > p->store->restored_bytes_max) {
            break;
        }
        p->item[i].reject = nullptr;
        piece.bytes += p->item[i].value_len;
        piece.count++;
    }
    return piece;
}

static void reject_as_too_large(struct pieces *p, uint64_t from, uint64_t upto, const char *why)
{
    struct dr_arena *a = p->whole->batch->arena;
    struct dr_reject reject = {
        DR_REJECT_REFUSED,
        .reason = dr_arena_printf(a, "it is too large for one transaction: %s", why)};
    for (uint64_t i = from; i < upto; i++) {
        const struct dr_value *value = p->whole->row[p->row[i].index].value;
        const char *key = value == nullptr ? nullptr : dr_sql_row_key(&p->whole->shape, value, a);
        reject.key = key != nullptr ? key : "{}";
        p->item[i].reject = dr_arena_memdup(a, &reject, sizeof reject);
    }
}

/* Commits each piece by itself. A piece that is too large lowers the store's restored_bytes_max, or
 * is rejected if it cannot be split. */
static enum dr_code restore_each_piece(struct pieces *p, struct dr_tally *sum, struct dr_err *err)
{
    *sum = (struct dr_tally){};
    for (uint64_t from = 0; from < p->whole->batch->count;) {
        const struct dr_batch piece = cut_piece(p, from);
        struct dr_tally tally;
        struct dr_err why = {};
        const enum dr_code rc = restore_at_once(p->store, p->whole->range, &piece, &tally, &why);
        if (rc == DR_NOMEM && p->row[from].group != p->row[from + piece.count - 1].group) {
            p->store->restored_bytes_max = piece.bytes / 2;
            continue;
        }
        if (rc == DR_NOMEM) {
            reject_as_too_large(p, from, from + piece.count, why.msg);
            tally.misfits = piece.count;
        } else if (rc != DR_OK) {
            return dr_fail_as(err, rc, &why);
        }
        sum->restored += tally.restored;
        sum->conflicts += tally.conflicts;
        sum->misfits += tally.misfits;
        from += piece.count;
    }
    return DR_OK;
}

/* A row's parent may be in a later piece, so the pieces are repeated while that helps. Copies the
 * rejects to the batch's items at the end. */
static enum dr_code restore_in_pieces(struct sql_store *s, const struct dr_range *range,
                                      const struct dr_batch *batch, struct dr_tally *tally,
                                      struct dr_err *err)
{
    DR_AUTO(sql_batch) struct dr_sql_batch b = {};
    struct pieces p = {.store = s, .whole = &b};
    uint64_t restored = 0, left = batch->count, left_before = 0;
    DR_TRY(sql_store_batch_init(&b, s, range, batch, err));
    group_rows(&p);
    do {
        DR_TRY(restore_each_piece(&p, tally, err));
        restored += tally->restored;
        left_before = left;
        left = tally->conflicts + tally->misfits;
    } while (left > 0 && left < left_before && dr_sql_batch_mode(&b) == DR_RESTORE_WRITE);
    tally->restored = restored < batch->count - left ? restored : batch->count - left;
    tally->same = batch->count - left - tally->restored;
    for (uint64_t i = 0; i < batch->count; i++) {
        batch->item[p.row[i].index] = p.item[i];
    }
    return DR_OK;
}

enum dr_code sql_store_restore(void *impl, const struct dr_range *range,
                               const struct dr_batch *batch, struct dr_tally *tally,
                               struct dr_err *err)
{
    struct sql_store *s = impl;
    const bool is_comparing =
        range->restore != nullptr && range->restore->mode == DR_RESTORE_COMPARE;
    if (s->restored_bytes_max == 0 || is_comparing) {
        const enum dr_code rc = restore_at_once(s, range, batch, tally, err);
        if (rc != DR_NOMEM || is_comparing) {
            return rc;
        }
        dr_err_clear(err);
        s->restored_bytes_max = batch->bytes / 2 + 1;
    }
    return restore_in_pieces(s, range, batch, tally, err);
}

/* ---- masks and probes ---- */

static enum dr_code mask_rows(struct sql_store_change *c, bool is_locked, struct dr_err *err)
{
    DR_AUTO(sql_batch) struct dr_sql_batch b = {};
    DR_TRY(sql_store_batch_init(&b, c->store, c->range, c->batch, err));
    return dr_sql_mask_apply(&b, is_locked, err);
}

enum dr_code sql_store_mask_same(struct sql_store_change *c, const uint64_t *pick, uint64_t count,
                                 struct dr_err *err)
{
    if (c->range->updated != nullptr) {
        return sql_store_update_same(c, err);
    }
    for (uint64_t i = 0; i < c->batch->count; i++) {
        c->batch->item[i].has_stayed = true;
    }
    for (uint64_t i = 0; i < count; i++) {
        c->batch->item[pick[i]].has_stayed = c->state[pick[i]] != SQL_STORE_SAME;
    }
    return mask_rows(c, true, err);
}

enum dr_code sql_store_mask_keyless(struct sql_store_change *c, struct dr_err *err)
{
    DR_TRY(mask_rows(c, false, err));
    for (uint64_t i = 0; i < c->batch->count; i++) {
        *(c->batch->item[i].has_stayed ? &c->tally->changed : &c->tally->erased) += 1;
    }
    return DR_OK;
}

enum dr_code sql_store_probe_rows(struct sql_store *s, const struct dr_range *range,
                                  const struct dr_batch *batch, struct dr_tally *tally,
                                  struct dr_err *err)
{
    DR_AUTO(sql_batch) struct dr_sql_batch b = {};
    DR_TRY(sql_store_batch_init(&b, s, range, batch, err));
    DR_TRY(dr_sqldb_begin(s->db, err));
    const enum dr_code rc = dr_sql_batch_probe(&b, s->db, tally, err);
    dr_sqldb_rollback(s->db);
    return rc;
}
