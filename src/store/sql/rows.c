/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes keys and rows. A row is [count, names ..., values ...] of its stored columns. The names
 * allow a restore after columns were added, and prevent one into the wrong columns. */
#include <string.h>

#include "store/sql/sql_private.h"

uint32_t sa_row_room(const struct sa_table *t)
{
    return 2 + 2 * t->column_count;
}

int64_t sa_row_twins(const struct dr_value *row, uint32_t count)
{
    bool has_twins = count > 0 && count % 2 == 0 && row[count - 1].type == DR_V_INT;
    return has_twins && row[count - 1].i > 0 ? row[count - 1].i : 0;
}

struct dr_value *sa_row_template(const struct sa_table *t, struct dr_arena *a)
{
    uint32_t count = 0;
    struct dr_value *row = dr_arena_alloc(a, sa_row_room(t) * sizeof *row);
    if (row == NULL) {
        return NULL;
    }
    row[count++] = (struct dr_value){.type = DR_V_INT, .i = t->stored_count};
    for (uint32_t i = 0; i < t->column_count; i++) {
        if (!t->column[i].is_generated) {
            row[count++] = sa_text(t->column[i].name);
        }
    }
    return row;
}

void sa_row_encode(const struct sa_table *t, const struct dr_value *stored, struct dr_value *row,
                   struct dr_str *out)
{
    memcpy(row + 1 + t->stored_count, stored, t->stored_count * sizeof *stored);
    dr_values_encode(row, 1 + 2 * t->stored_count, out);
}

uint32_t sa_stored_position(const struct sa_table *t, int column)
{
    uint32_t at = 0;
    for (int i = 0; i < column; i++) {
        at += !t->column[i].is_generated;
    }
    return at;
}

void sa_add_stored(struct sa_query *q, const struct sa_table *t)
{
    const char *comma = "";
    for (uint32_t i = 0; i < t->column_count; i++) {
        if (!t->column[i].is_generated) {
            dr_str_add(&q->text, comma);
            sa_add_read(q, &t->column[i]);
            comma = ", ";
        }
    }
}

void sa_add_read_key(struct sa_query *q, const struct sa_table *t)
{
    for (uint32_t i = 0; i < t->key_count; i++) {
        dr_str_add(&q->text, i == 0 ? "" : ", ");
        sa_add_read(q, &t->column[t->key[i]]);
    }
}

void sa_add_key_columns(struct sa_query *q, const struct sa_table *t)
{
    for (uint32_t i = 0; i < t->key_count; i++) {
        dr_str_addf(&q->text, "%s%s", i == 0 ? "" : ", ", t->column[t->key[i]].quoted);
    }
}

enum dr_code sa_key_decode(const struct sa_table *t, const struct dr_item *item,
                           struct dr_value *key, struct dr_err *err)
{
    uint32_t count = 0;
    enum dr_code rc = dr_values_decode(item->key, item->key_len, key, t->key_count, &count, err);
    if (rc != DR_OK) {
        dr_wrap(err, "identity of a row of %s", t->shown);
        return rc;
    }
    bool is_good = count == t->key_count;
    for (uint32_t i = 0; i < count; i++) {
        is_good = is_good && key[i].type != DR_V_NULL && key[i].type != DR_V_MIN &&
                  key[i].type != DR_V_MAX && key[i].type != DR_V_TAGGED;
    }
    return is_good ? DR_OK
                   : dr_fail(err, DR_UNSUPPORTED,
                             "table %s has a different key than when its rows were read", t->shown);
}

/* PostgreSQL takes far longer to plan a long OR than to run it. */
static void add_key_rows(struct sa_query *q, const struct sa_table *t, const struct dr_value *keys,
                         const uint64_t *pick, uint64_t from, uint64_t upto)
{
    dr_str_addc(&q->text, '(');
    sa_add_key_columns(q, t);
    dr_str_add(&q->text, ") IN (VALUES ");
    for (uint64_t i = from; i < upto; i++) {
        for (uint32_t k = 0; k < t->key_count; k++) {
            dr_str_add(&q->text, k > 0 ? "," : i == from ? "(" : "),(");
            sa_add_value(q, &t->column[t->key[k]], &keys[pick[i] * t->key_count + k]);
        }
    }
    dr_str_add(&q->text, "))");
}

/* One column: IN, which both planners turn into a series of index look-ups. */
void sa_add_keys(struct sa_query *q, const struct sa_table *t, const struct dr_value *keys,
                 const uint64_t *pick, uint64_t from, uint64_t upto)
{
    if (t->key_count == 1 && !sa_is_shifted(q, &t->column[t->key[0]])) {
        const struct sa_column *c = &t->column[t->key[0]];
        dr_str_addf(&q->text, "%s IN (", c->quoted);
        for (uint64_t i = from; i < upto; i++) {
            dr_str_add(&q->text, i == from ? "" : ",");
            sa_add_value(q, c, &keys[pick[i]]);
        }
        dr_str_addc(&q->text, ')');
        return;
    }
    if (q->is_pg) {
        add_key_rows(q, t, keys, pick, from, upto);
        return;
    }
    for (uint64_t i = from; i < upto; i++) {
        dr_str_add(&q->text, i == from ? "((" : " OR (");
        for (uint32_t k = 0; k < t->key_count; k++) {
            dr_str_add(&q->text, k == 0 ? "" : " AND ");
            sa_add_equal(q, &t->column[t->key[k]], &keys[pick[i] * t->key_count + k]);
        }
        dr_str_add(&q->text, i + 1 == upto ? "))" : ")");
    }
}
