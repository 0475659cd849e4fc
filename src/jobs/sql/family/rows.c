/* SPDX-License-Identifier: Apache-2.0 */
/* Rows in memory, and their values as SQL. No state. */
#include "jobs/sql/family/model_private.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/array.h"
#include "base/hash.h"
#include "data/value.h"

constexpr size_t NUMBER_BYTES = 32;

void family_rows_add(struct family_db *db, struct family_rows *rows, struct dr_value *row)
{
    if (family_ok(db)) {
        DR_ARRAY_GROW_IN(db->x.arena, rows->at, rows->count, rows->room);
        rows->at[rows->count++] = row;
    }
}

void family_rows_copy(struct family_db *db, struct family_rows *rows, const struct dr_value *value,
                      uint32_t count)
{
    struct dr_value *row = family_alloc(db, count, sizeof *row);
    for (uint32_t i = 0; i < count; i++) {
        char *bytes =
            dr_value_has_bytes(&value[i]) ? family_alloc(db, value[i].len + 1, 1) : nullptr;
        if (bytes != nullptr && value[i].len > 0) {
            memcpy(bytes, value[i].data, value[i].len);
        }
        row[i] = value[i];
        row[i].data = bytes;
    }
    family_rows_add(db, rows, row);
}

struct filling {
    struct family_db *db;
    struct family_rows *rows;
};

static enum dr_code take_row(void *arg, const struct dr_value *value, uint32_t count,
                             struct dr_err *err)
{
    struct filling *f = arg;
    family_rows_copy(f->db, f->rows, value, count);
    return DR_OK;
}

void family_rows_read(struct family_db *db, struct family_rows *rows, const char *sql)
{
    dr_sql_each(&db->x, take_row, &(struct filling){db, rows}, "%s", sql);
}

struct family_rows family_handles(struct family_db *db, struct family_table *t,
                                  const char *condition, const char *tail)
{
    struct family_rows rows = {.table = t};
    db->x.returns_columns = true;
    dr_sql_each(&db->x, take_row, &(struct filling){db, &rows}, "SELECT %s FROM %s WHERE %s%s",
                t->handle.text, t->quoted, condition, tail);
    return rows;
}

struct family_rows family_rows_slice(const struct family_rows *rows, size_t from, size_t count_max)
{
    size_t count = rows->count - from < count_max ? rows->count - from : count_max;
    return (struct family_rows){.table = rows->table,
                                .at = count == 0 ? nullptr : rows->at + from,
                                .count = count,
                                .room = count};
}

static const struct dr_value *value_of(const struct family_rows *rows, size_t i,
                                       const struct family_column *c)
{
    return &rows->at[i][c->slot];
}

static size_t print_number(const struct dr_value *v, char text[NUMBER_BYTES])
{
    return (size_t)(v->type == DR_V_INT ? snprintf(text, NUMBER_BYTES, "%" PRId64, v->i)
                                        : snprintf(text, NUMBER_BYTES, "%.17e", v->r));
}

uint64_t family_value_hash(uint64_t hash, const struct dr_value *v)
{
    char number[NUMBER_BYTES];
    uint64_t length = UINT64_MAX;
    if (dr_value_has_bytes(v)) {
        length = v->len;
        hash = dr_fnv1a(hash, v->data, v->len);
    } else if (v->type == DR_V_INT || v->type == DR_V_REAL) {
        length = print_number(v, number);
        hash = dr_fnv1a(hash, number, length);
    }
    return dr_fnv1a(hash, &length, sizeof length);
}

uint64_t family_rows_hash(const struct family_rows *rows, size_t i,
                          const struct family_columns *columns)
{
    uint64_t hash = DR_FNV_START;
    for (size_t k = 0; k < columns->count; k++) {
        hash = family_value_hash(hash, value_of(rows, i, columns->at[k]));
    }
    return hash;
}

/* A number stays a number, so that it can be compared with a narrower column. */
void family_add_literal(const struct family_column *c, const struct dr_value *v, struct dr_str *out)
{
    char number[NUMBER_BYTES];
    if (v->type == DR_V_INT && c->is_number) {
        dr_str_addn(out, number, print_number(v, number));
    } else {
        dr_sql_table_add_literal(c->table, c->described, v, out);
    }
}

static bool has_only_integers(const struct family_rows *rows, const struct family_column *c)
{
    size_t i = 0;
    while (i < rows->count && value_of(rows, i, c)->type == DR_V_INT) {
        i++;
    }
    return i == rows->count;
}

/* PostgreSQL parses one array much faster than a list of constants. */
static void add_array(const struct family_column *target, const struct family_rows *rows,
                      const struct family_column *source, struct dr_str *out)
{
    char number[NUMBER_BYTES];
    dr_str_addf(out, "%s = ANY ('", target->quoted);
    for (size_t i = 0; i < rows->count; i++) {
        dr_str_addc(out, i > 0 ? ',' : '{');
        dr_str_addn(out, number, print_number(value_of(rows, i, source), number));
    }
    dr_str_add(out, "}')");
}

void family_add_in(const struct family_db *db, const struct family_columns *target,
                   const struct family_rows *rows, const struct family_columns *source,
                   struct dr_str *out)
{
    bool is_tuple = target->count > 1;
    if (rows->count == 0) {
        dr_str_add(out, "1 = 0");
        return;
    }
    if (db->x.is_pg && !is_tuple && target->at[0]->is_number &&
        strcmp(target->at[0]->described->type, source->at[0]->described->type) == 0 &&
        has_only_integers(rows, source->at[0])) {
        add_array(target->at[0], rows, source->at[0], out);
        return;
    }
    dr_str_addf(out, "(%s) IN %s", target->text, is_tuple ? db->x.syntax->tuples_open : "(");
    for (size_t i = 0; i < rows->count; i++) {
        dr_str_add(out, i > 0 ? "," : "");
        for (size_t k = 0; k < target->count; k++) {
            const struct family_column *c = target->at[k];
            const struct dr_value *v = value_of(rows, i, source->at[k]);
            dr_str_add(out, k > 0 ? "," : is_tuple ? "(" : "");
            const bool is_converted = family_needs_conversion(c, source->at[k]);
            if (is_converted && !family_is_convertible(c, source->at[k], v)) {
                dr_str_add(out, "NULL");
            } else {
                family_add_literal(c, v, out);
            }
            if (is_converted && db->x.is_pg) {
                dr_str_addf(out, "::%s", family_converted_type(c));
            } else if (is_tuple && db->x.is_pg && (!c->is_number || v->type != DR_V_INT)) {
                dr_str_addf(out, "::%s",
                            (source->at[k]->is_number ? c : source->at[k])->described->cast_type);
            }
        }
        dr_str_add(out, is_tuple ? ")" : "");
    }
    dr_str_add(out, is_tuple ? db->x.syntax->tuples_close : ")");
}

const char *family_has_null_key(struct family_db *db, const struct family_table *t)
{
    struct dr_str text = {};
    for (size_t i = 0; i < t->key.count; i++) {
        dr_str_addf(&text, "%s%s IS NULL", i > 0 ? " OR " : "(", t->key.at[i]->quoted);
    }
    dr_str_addc(&text, ')');
    return dr_sql_keep(&db->x, &text);
}

const char *family_by_key(struct family_db *db, const struct family_rows *rows)
{
    struct dr_str text = {};
    family_add_in(db, &rows->table->key, rows, &rows->table->key, &text);
    return dr_sql_keep(&db->x, &text);
}

const char *family_refers_to(struct family_db *db, const struct family_link *l,
                             const struct family_rows *parents)
{
    struct dr_str text = {};
    if (l->from.has_period) {
        const char *source =
            dr_sql_format(&db->x, "%s WHERE %s", l->parent->quoted, family_by_key(db, parents));
        return family_is_in(db, &l->from, &l->to, source);
    }
    family_add_in(db, &l->from, parents, &l->to, &text);
    return dr_sql_keep(&db->x, &text);
}

void family_add_unstamped(const struct family_table *t, struct dr_str *out)
{
    for (uint32_t i = 0; i < t->described->column_count; i++) {
        if (t->described->column[i].is_stamped) {
            dr_str_addf(out, ", %s = %s", t->column[i].quoted, t->column[i].quoted);
        }
    }
}
