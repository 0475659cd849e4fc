/* SPDX-License-Identifier: Apache-2.0 */
/* Writes lists of columns and keys. */
#include <inttypes.h>
#include <string.h>

#include "adapters/postgres_mysql/sql_private.h"

bool sql_store_is_archived_plainly(const struct sql_store_column *c)
{
    return c->read == c->quoted;
}

void sql_store_add_archived(struct dr_sql_script *q, const struct sql_store_table *t)
{
    q->returns_columns = true;
    for (uint32_t i = 0; i < t->column_count; i++) {
        const struct sql_store_column *c = &t->column[i];
        dr_str_add(&q->text, c->read == nullptr || c->archived_at == 0 ? "" : ", ");
        if (sql_store_is_archived_plainly(c)) {
            sql_store_add_read(q, c);
        } else if (c->read != nullptr) {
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

static void add_element(struct dr_str *array, const struct dr_value *v)
{
    const char *byte = v->data;
    if (v->type == DR_V_INT) {
        dr_str_addf(array, "%" PRId64, v->i);
        return;
    }
    dr_str_add(array, v->type == DR_V_BLOB ? "\"\\\\x" : "\"");
    for (size_t i = 0; i < v->len; i++) {
        if (v->type == DR_V_BLOB) {
            dr_str_addf(array, "%02x", (unsigned char)byte[i]);
        } else {
            dr_str_addn(array, "\\", byte[i] == '"' || byte[i] == '\\');
            dr_str_addc(array, byte[i]);
        }
    }
    dr_str_addc(array, '"');
}

/* PostgreSQL gets an array of texts for each column. For a long list it would read a table of
 * middling size once for each batch, so the length is hidden from the planner. ANY is the faster
 * form, but it takes one column that is not an array itself, and would search every partition. */
static void add_key_arrays(struct dr_sql_script *q, const struct sql_store_table *t,
                           const struct dr_value *keys, const uint64_t *pick, uint64_t from,
                           uint64_t upto)
{
    const struct sql_store_column *first = &t->column[t->key[0]];
    const bool is_any = t->key_count == 1 && !t->is_partitioned &&
                        (first->class != SQL_STORE_PLAIN || strcmp(first->type, "uuid") == 0);
    struct dr_sql_times times = {};
    dr_str_addc(&q->text, '(');
    sql_store_add_key_columns(q, t);
    dr_str_add(&q->text, is_any ? ") = ANY (ARRAY(SELECT " : ") IN (SELECT * FROM (SELECT ");
    for (uint32_t k = 0; k < t->key_count; k++) {
        struct dr_str array = {};
        for (uint64_t i = from; i < upto; i++) {
            dr_str_addc(&array, i == from ? '{' : ',');
            add_element(&array, &keys[pick[i] * t->key_count + k]);
            if (&t->column[t->key[k]] == t->time) {
                dr_sql_times_add(&times, &keys[pick[i] * t->key_count + k]);
            }
        }
        dr_str_addc(&array, '}');
        dr_sql_bind_text(q, dr_sql_keep(q, &array));
        dr_str_addf(&q->text, "%sunnest(?::text[])::%s AS drover_%" PRIu32, k == 0 ? "" : ", ",
                    t->column[t->key[k]].type, k);
    }
    if (is_any) {
        dr_str_add(&q->text, "))");
    } else {
        dr_str_addf(&q->text, " LIMIT (SELECT %d)) drover_keys LIMIT (SELECT %d))", INT32_MAX,
                    INT32_MAX);
    }
    sql_store_add_times(q, t, &times, &(bool){false});
}

bool sql_store_chains_keys(const struct dr_sql_script *q, const struct sql_store_table *t)
{
    const struct sql_store_column *c = &t->column[t->key[0]];
    return !q->is_pg && (t->key_count > 1 || sql_store_is_shifted(q, c) || c->is_duration);
}

void sql_store_add_keys(struct dr_sql_script *q, const struct sql_store_table *t,
                        const struct dr_value *keys, const uint64_t *pick, uint64_t from,
                        uint64_t upto)
{
    if (q->is_pg) {
        add_key_arrays(q, t, keys, pick, from, upto);
        return;
    }
    const struct sql_store_column *c = &t->column[t->key[0]];
    if (!sql_store_chains_keys(q, t)) {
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
