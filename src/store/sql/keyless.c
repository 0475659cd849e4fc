/* SPDX-License-Identifier: Apache-2.0 */
/* Tables without a key: the whole row is its identity, and rows are deleted one at a time.
 *
 * Identical rows ("twins") may be spread over several batches. An archived row therefore ends with
 * the number of its twins outside the batch, if it has any. Otherwise a rollback would take those
 * for this batch's rows, and restore too few. */
#include <inttypes.h>

#include "base/fault.h"
#include "store/sql/sql_private.h"

static enum dr_code decode_row(const struct sa_change *c, const struct dr_item *item,
                               struct dr_value *row, struct dr_err *err)
{
    uint32_t count = 0;
    enum dr_code rc =
        dr_values_decode(item->key, item->key_len, row, c->table->archived_count, &count, err);
    if (rc != DR_OK) {
        dr_wrap(err, "a row of %s", c->table->shown);
        return rc;
    }
    return count == c->table->archived_count
               ? DR_OK
               : dr_fail(err, DR_UNSUPPORTED,
                         "table %s has different columns than when its rows were read",
                         c->table->shown);
}

static void add_same_value(struct sa_query *q, const struct sa_column *c, const struct dr_value *v)
{
    if (v->type != DR_V_NULL && !sa_is_archived_plainly(c)) {
        dr_str_addf(&q->text, "%s = ?", c->read);
        sa_bind(q, v);
        return;
    }
    bool is_plain = c->class == SA_INT || (!q->is_pg && c->class == SA_DECIMAL) ||
                    (!q->is_pg && c->class == SA_FLOAT);
    if (v->type == DR_V_NULL || is_plain) {
        sa_add_equal(q, c, v);
        return;
    }
    if (c->class == SA_BLOB) {
        dr_str_addf(&q->text, q->is_pg ? "%s = ?::bytea" : "CAST(%s AS BINARY) = ?", c->quoted);
    } else if (q->is_pg) {
        /* Both sides are cast: for char(n) and inet the cast differs from the text that was read.
         */
        dr_str_addf(&q->text, "%s::text COLLATE \"C\" = %s::text", c->quoted, c->param);
    } else {
        dr_str_addf(&q->text, "CAST(CONVERT(%s USING utf8mb4) AS BINARY) = CAST(? AS BINARY)",
                    c->quoted);
    }
    sa_bind(q, v);
}

static void add_same_row(struct sa_query *q, const struct sa_table *t, const struct dr_value *row,
                         bool *is_first)
{
    uint32_t at = 0;
    for (uint32_t i = 0; i < t->column_count; i++) {
        if (t->column[i].read != NULL) {
            sa_add_and(q, is_first);
            add_same_value(q, &t->column[i], &row[at++]);
        }
    }
}

static enum dr_code delete_one(struct sa_change *c, const struct dr_value *row, struct dr_err *err)
{
    struct sa_query q;
    bool is_first = true;
    uint64_t affected = 0;
    sa_query_init(&q, c->store);
    if (c->store->is_pg) {
        dr_str_addf(&q.text,
                    "DELETE FROM %s WHERE (tableoid, ctid) IN (SELECT tableoid, ctid FROM %s",
                    c->table->from, c->table->from);
    } else {
        dr_str_addf(&q.text, "DELETE FROM %s", c->table->from);
    }
    add_same_row(&q, c->table, row, &is_first);
    /* The row is compared as text in UTC. It equals a selected row in every column, so an
     * expression of another zone is not asked again. */
    if (c->walk.spec.zone == NULL) {
        sa_add_selection(&q, &c->walk, &is_first);
    }
    dr_str_add(&q.text, c->store->is_pg ? " LIMIT 1 FOR UPDATE SKIP LOCKED)" : " LIMIT 1");
    enum dr_code rc = sa_query_exec(c->store, &q, &affected, err);
    sa_query_fini(&q);
    c->tally->erased += affected;
    c->tally->absent += affected == 0;
    return rc == DR_OK && affected > 1
               ? dr_fail(err, DR_INTERNAL, "%s: %" PRIu64 " rows were deleted instead of one",
                         c->table->shown, affected)
               : rc;
}

static struct dr_value *make_row(const struct sa_change *c)
{
    return dr_arena_alloc(c->arena, (c->table->archived_count + 1) * sizeof(struct dr_value));
}

enum dr_code sa_keyless_delete(struct sa_change *c, struct dr_err *err)
{
    struct dr_value *row = make_row(c);
    enum dr_code rc = row == NULL ? dr_fail_nomem(err) : DR_OK;
    for (uint64_t i = 0; rc == DR_OK && i < c->batch->count; i++) {
        uint64_t erased = c->tally->erased;
        rc = decode_row(c, &c->batch->item[i], row, err);
        if (rc == DR_OK) {
            rc = delete_one(c, row, err);
        }
        c->batch->item[i].has_stayed = c->tally->erased == erased;
    }
    return rc;
}

enum dr_code sa_keyless_erase(struct sa_change *c, struct dr_err *err)
{
    enum dr_code rc = dr_sqldb_begin(c->store->db, err);
    if (rc != DR_OK) {
        return rc;
    }
    rc = dr_fault_pass("store.sql.erase.begun", err);
    if (rc == DR_OK) {
        rc = sa_keyless_delete(c, err);
    }
    if (rc == DR_OK) {
        rc = sa_check_epoch(c, err);
    }
    return sa_end_change(c, rc, "store.sql.erase.committed", err);
}

static enum dr_code count_identical(struct sa_change *c, const struct dr_value *stored,
                                    int64_t *out, struct dr_err *err)
{
    struct sa_query q;
    bool is_first = true;
    sa_query_init(&q, c->store);
    dr_str_addf(&q.text, "SELECT count(*) FROM %s", c->table->from);
    add_same_row(&q, c->table, stored, &is_first);
    enum dr_code rc = sa_query_number(c->store, &q, out, err);
    sa_query_fini(&q);
    return rc;
}

struct twins {
    struct sa_change change;
    int64_t *outside; /* for the first item of each group of twins */
};

static enum dr_code count_twin(void *arg, const struct dr_value *value, uint32_t count,
                               struct dr_err *err)
{
    struct twins *t = arg;
    struct dr_str *key = &t->change.key_text;
    uint64_t at = 0;
    dr_str_clear(key);
    dr_values_encode(value, count, key);
    if (key->is_short) {
        return dr_fail_nomem(err);
    }
    if (sa_find_item(&t->change, key->data, key->len, &at)) {
        t->outside[at]++;
    }
    return DR_OK;
}

static enum dr_code count_twins(struct twins *t, struct dr_err *err)
{
    struct sa_change *c = &t->change;
    struct sa_query q;
    bool is_first = true;
    uint64_t first = 0;
    for (uint64_t i = 0; i < c->batch->count; i++) {
        first = c->is_double[c->sorted[i]] ? first : c->sorted[i];
        t->outside[first]--;
    }
    sa_query_init_in(&q, c->store, &c->walk);
    dr_str_add(&q.text, "SELECT ");
    sa_add_archived(&q, c->table);
    sa_add_from(&q, &c->walk);
    sa_add_selection(&q, &c->walk, &is_first);
    enum dr_code rc = sa_query_rows(c->store, &q, count_twin, t, err);
    sa_query_fini(&q);
    return rc;
}

static enum dr_code append_twins(struct twins *t, struct dr_batch *batch, struct dr_err *err)
{
    const struct sa_change *c = &t->change;
    struct dr_value *row = make_row(c);
    enum dr_code rc = row == NULL ? dr_fail_nomem(err) : DR_OK;
    uint64_t first = 0;
    for (uint64_t i = 0; rc == DR_OK && i < batch->count; i++) {
        first = c->is_double[c->sorted[i]] ? first : c->sorted[i];
        if (t->outside[first] > 0) {
            rc = dr_sql_batch_note_twins(batch, c->sorted[i], t->outside[first], row,
                                         c->table->archived_count, err);
        }
    }
    return rc;
}

enum dr_code sa_keyless_note_twins(struct sa_store *s, const struct dr_range *r,
                                   struct dr_batch *batch, struct dr_err *err)
{
    struct dr_tally unused;
    struct twins t = {.outside = dr_calloc(batch->count, sizeof *t.outside)};
    if (t.outside == NULL) {
        return dr_fail_nomem(err);
    }
    enum dr_code rc = sa_change_init(&t.change, s, r, batch, &unused, err);
    if (rc == DR_OK) {
        rc = count_twins(&t, err);
    }
    if (rc == DR_OK) {
        rc = append_twins(&t, batch, err);
    }
    sa_change_fini(&t.change);
    dr_free(t.outside);
    return rc;
}

enum dr_code sa_keyless_probe(struct sa_change *c, struct dr_err *err)
{
    struct dr_value *row = make_row(c);
    enum dr_code rc = row == NULL ? dr_fail_nomem(err) : DR_OK;
    int64_t left = 0;
    for (uint64_t i = 0; rc == DR_OK && i < c->batch->count; i++) {
        uint64_t at = c->sorted[i];
        if (!c->is_double[at]) {
            rc = decode_row(c, &c->batch->item[at], row, err);
        }
        if (rc == DR_OK && !c->is_double[at]) {
            rc = count_identical(c, row, &left, err);
        }
        c->batch->item[at].has_stayed = left > 0;
        c->tally->same += left > 0;
        c->tally->absent += left <= 0;
        left--;
    }
    return rc;
}
