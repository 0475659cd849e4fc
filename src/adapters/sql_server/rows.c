/* SPDX-License-Identifier: Apache-2.0 */
/* Writes lists of columns and keys. */
#include "adapters/sql_server/sql_private.h"

bool sql_store_is_archived_plainly(const struct sql_store_column *c)
{
    return c->read == c->quoted;
}

void sql_store_add_archived(struct dr_sql_script *q, const struct sql_store_table *t)
{
    q->returns_columns = true;
    for (uint32_t i = 0; i < t->column_count; i++) {
        const struct sql_store_column *c = &t->column[i];
        dr_str_add(&q->text, c->read == NULL || c->archived_at == 0 ? "" : ", ");
        if (sql_store_is_archived_plainly(c)) {
            sql_store_add_read(q, c);
        } else if (c->read != NULL) {
            dr_str_add(&q->text, c->read);
        }
    }
}

void sql_store_add_stored(struct dr_sql_script *q, const struct sql_store_table *t)
{
    const char *comma = "";
    for (uint32_t i = 0; i < t->column_count; i++) {
        if (!t->column[i].is_generated) {
            dr_str_add(&q->text, comma);
            sql_store_add_read(q, &t->column[i]);
            comma = ", ";
        }
    }
}

void sql_store_add_read_key(struct dr_sql_script *q, const struct sql_store_table *t)
{
    for (uint32_t i = 0; i < t->key_count; i++) {
        dr_str_add(&q->text, i == 0 ? "" : ", ");
        sql_store_add_read(q, &t->column[t->key[i]]);
    }
}

void sql_store_add_key_columns(struct dr_sql_script *q, const struct sql_store_table *t)
{
    for (uint32_t i = 0; i < t->key_count; i++) {
        dr_str_addf(&q->text, "%s%s", i == 0 ? "" : ", ", t->column[t->key[i]].quoted);
    }
}

enum dr_code sql_store_key_decode(const struct sql_store_table *t, const struct dr_item *item,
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

/* PostgreSQL takes far longer to plan a long OR than to run it. For a long list it would read a
 * table of middling size once for each batch, so limits that it cannot see through hide the length.
 */
static void add_key_rows(struct dr_sql_script *q, const struct sql_store_table *t,
                         const struct dr_value *keys, const uint64_t *pick, uint64_t from,
                         uint64_t upto)
{
    dr_str_addc(&q->text, '(');
    sql_store_add_key_columns(q, t);
    dr_str_add(&q->text, ") IN (SELECT * FROM (VALUES ");
    for (uint64_t i = from; i < upto; i++) {
        for (uint32_t k = 0; k < t->key_count; k++) {
            dr_str_add(&q->text, k > 0 ? "," : i == from ? "(" : "),(");
            sql_store_add_value(q, &t->column[t->key[k]], &keys[pick[i] * t->key_count + k]);
        }
    }
    dr_str_addf(&q->text, ") LIMIT (SELECT %d)) drover_keys LIMIT (SELECT %d))", INT32_MAX,
                INT32_MAX);
}

void sql_store_add_keys(struct dr_sql_script *q, const struct sql_store_table *t,
                        const struct dr_value *keys, const uint64_t *pick, uint64_t from,
                        uint64_t upto)
{
    if (q->is_pg) {
        add_key_rows(q, t, keys, pick, from, upto);
        return;
    }
    if (t->key_count == 1 && !sql_store_is_shifted(q, &t->column[t->key[0]])) {
        const struct sql_store_column *c = &t->column[t->key[0]];
        dr_str_addf(&q->text, "%s IN (", c->quoted);
        for (uint64_t i = from; i < upto; i++) {
            dr_str_add(&q->text, i == from ? "" : ",");
            sql_store_add_value(q, c, &keys[pick[i]]);
        }
        dr_str_addc(&q->text, ')');
        return;
    }
    for (uint64_t i = from; i < upto; i++) {
        dr_str_add(&q->text, i == from ? "((" : " OR (");
        for (uint32_t k = 0; k < t->key_count; k++) {
            dr_str_add(&q->text, k == 0 ? "" : " AND ");
            sql_store_add_equal(q, &t->column[t->key[k]], &keys[pick[i] * t->key_count + k]);
        }
        dr_str_add(&q->text, i + 1 == upto ? "))" : ")");
    }
}
