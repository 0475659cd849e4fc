/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a batch is named as one range of its key, and writes that condition. Runs on the
 * connection's thread. */
#include "adapters/postgres_mysql/change/span_private.h"

constexpr int SPAN_KEYS_PER_ROW = 8; /* passing over so many rows costs more than looking one up */

static bool has_duplicate_keys(const struct sql_store_change *c)
{
    for (uint64_t i = 0; i < c->batch->count; i++) {
        if (c->is_double[i]) {
            return true;
        }
    }
    return false;
}

bool sql_store_is_plain_batch(const struct sql_store_change *c)
{
    if (c->table->key_count == 0 || c->batch->count <= 1 || !c->table->is_transactional) {
        return false;
    }
    if (c->walk.checks_references || c->range->mask != nullptr) {
        return false;
    }
    return sql_store_may_delete_by_expression(c) && !has_duplicate_keys(c);
}

static const struct dr_value *last_key(const struct sql_store_change *c)
{
    return &c->key[(c->batch->count - 1) * c->table->key_count];
}

/* The first column in which the batch's first and last keys differ, or else the key's last. */
static uint32_t first_varying_column(const struct sql_store_change *c)
{
    const struct dr_value *first = c->key;
    const struct dr_value *last = last_key(c);
    uint32_t k = 0;
    while (k + 1 < c->table->key_count && dr_value_compare(&first[k], &last[k]) == 0) {
        k++;
    }
    return k;
}

/* A DELETE reads the other rows in the range too. MySQL's would wait for them, and deadlock with
 * their writer. Only PostgreSQL's would take the index that found a sparse batch. */
static bool is_dense_enough(const struct sql_store_change *c)
{
    const uint64_t count = c->batch->count;
    const bool allows_gaps = c->store->is_pg || (!c->store->info->is_mysql && !c->batch->is_sparse);
    const bool is_integer = c->table->key_count == 1 && c->key[0].type == DR_V_INT;
    if (!is_integer) { /* the gaps cannot be measured */
        return allows_gaps;
    }
    const uint64_t width = (uint64_t)last_key(c)->i - (uint64_t)c->key[0].i;
    if (allows_gaps) {
        return width / count < SPAN_KEYS_PER_ROW;
    }
    return width == count - 1;
}

bool sql_store_is_span(const struct sql_store_change *c)
{
    const bool is_in_key_order =
        c->range->access == DR_BY_SCAN && c->walk.is_by_key && !c->walk.spec.is_slice;
    if (!is_in_key_order || !sql_store_is_plain_batch(c) || !is_dense_enough(c)) {
        return false;
    }
    if (c->store->is_pg) {
        return true;
    }
    const bool needs_row_comparison = first_varying_column(c) + 1 < c->table->key_count;
    /* MySQL cannot delete from a table that the condition reads. */
    return !needs_row_comparison && !sql_store_has_subquery(&c->walk);
}

/* Adds "(b, c) >= (?, ?)" for the key's columns from number `from` on. */
static void add_row_comparison(struct dr_sql_script *q, const struct sql_store_table *t,
                               uint32_t from, const char *sign, const struct dr_value *key)
{
    for (uint32_t k = from; k < t->key_count; k++) {
        dr_str_addf(&q->text, "%s%s", k == from ? "(" : ", ", t->column[t->key[k]].quoted);
    }
    dr_str_addf(&q->text, ") %s (", sign);
    for (uint32_t k = from; k < t->key_count; k++) {
        dr_str_add(&q->text, k == from ? "" : ", ");
        sql_store_add_value(q, &t->column[t->key[k]], &key[k]);
    }
    dr_str_addc(&q->text, ')');
}

void sql_store_add_span(const struct sql_store_change *c, struct dr_sql_script *q, bool *is_first)
{
    const struct sql_store_table *t = c->table;
    const struct dr_value *first = c->key;
    const struct dr_value *last = last_key(c);
    const uint32_t varying = first_varying_column(c);
    sql_store_add_and(q, is_first);
    /* PostgreSQL ends an index scan by the first column of a row comparison only. */
    for (uint32_t k = 0; k < varying; k++) {
        sql_store_add_equal(q, &t->column[t->key[k]], &first[k]);
        dr_str_add(&q->text, " AND ");
    }
    if (varying + 1 < t->key_count) {
        add_row_comparison(q, t, varying, ">=", first);
        dr_str_add(&q->text, " AND ");
        add_row_comparison(q, t, varying, "<=", last);
    } else {
        const struct sql_store_column *column = &t->column[t->key[varying]];
        sql_store_add_compare(q, column, ">=", &first[varying]);
        dr_str_add(&q->text, " AND ");
        sql_store_add_compare(q, column, "<=", &last[varying]);
    }
    sql_store_add_selection(q, &c->walk, is_first);
}
