/* SPDX-License-Identifier: Apache-2.0 */
/* A value of a composite type lists its attributes by position. If the type has gained or lost
 * some, this moves each field to its attribute, as ALTER TYPE has done for the rows that stayed.
 * Runs on the thread of the connection. */
#include <string.h>

#include "data/value.h"
#include "sql/rows/rows_private.h"

constexpr int ATTRIBUTES_MAX = 1600;

struct field {
    const char *text;
    size_t bytes;
};

/* Splits "(a,"b,c",)". Returns the number of fields. */
static size_t split(const char *text, struct field *field, size_t count_max)
{
    size_t count = 0;
    bool is_quoted = false;
    for (const char *from = text + 1, *at = from; *text == '(' && *at != '\0'; at++) {
        is_quoted ^= *at == '"'; /* the server doubles a quote inside a field */
        if (!is_quoted && (*at == ',' || *at == ')') && count < count_max) {
            field[count++] = (struct field){from, (size_t)(at - from)};
            from = at + 1;
        }
    }
    return count;
}

/* Sets each of `source` to the archived position of one of today's attributes, or to -1. Numbers
 * outlast a rename, but not a dump or a new type. Returns whether any has moved. */
static bool match(const json_t *old, const json_t *now, bool has_numbers, int *source)
{
    bool has_moved = json_array_size(old) != json_array_size(now);
    for (size_t i = 0; i < json_array_size(now); i++) {
        source[i] = -1;
        for (size_t k = 0; k < json_array_size(old); k++) {
            if (json_equal(json_array_get(json_array_get(old, k), has_numbers),
                           json_array_get(json_array_get(now, i), has_numbers))) {
                source[i] = (int)k;
            }
        }
        has_moved |= source[i] != (int)i;
    }
    return has_moved;
}

struct moving {
    uint32_t pair;
    size_t old_count, count;
    const int *source;
    struct field *field;
};

static void move_fields(struct sql_run *r, struct sql_item *item, const struct moving *m)
{
    const struct sql_pair *p = &item->target->pair[m->pair];
    struct dr_str text = {};
    size_t lost_bytes = 0;
    if (split(sql_rows_text(r, &item->value[m->pair]), m->field, m->old_count) != m->old_count) {
        sql_rows_reject(item, DR_REJECT_ALTERED,
                        dr_sql_format(&r->x,
                                      "the type of column %s has other attributes now; leave the "
                                      "column out with --drop-column %s",
                                      p->from->name, p->from->name));
        return;
    }
    for (size_t k = 0; k < m->old_count; k++) {
        lost_bytes += m->field[k].bytes;
    }
    for (size_t i = 0; i < m->count; i++) {
        const struct field f = m->source[i] >= 0 ? m->field[m->source[i]] : (struct field){"", 0};
        dr_str_addc(&text, i == 0 ? '(' : ',');
        dr_str_addn(&text, f.text, f.bytes);
        lost_bytes -= f.bytes;
    }
    dr_str_addc(&text, ')');
    const char *moved = dr_sql_keep(&r->x, &text);
    if (lost_bytes > 0 && !p->converts && r->is_writing) {
        sql_rows_reject_altered(r, item, p);
    } else {
        sql_rows_set_value(
            r, item, m->pair,
            (struct dr_value){.type = DR_V_TEXT, .data = moved, .len = strlen(moved)});
    }
}

void sql_rows_follow_attributes(struct sql_run *r, struct sql_target *t, uint32_t pair)
{
    const struct sql_pair *p = &t->pair[pair];
    if (p->from->attributes == nullptr || p->to->attributes == nullptr || p->is_retyped) {
        return;
    }
    DR_AUTO(json) json_t *old = json_loads(p->from->attributes, 0, nullptr);
    DR_AUTO(json) json_t *now = json_loads(p->to->attributes, 0, nullptr);
    struct moving m = {pair, json_array_size(old), json_array_size(now), nullptr, nullptr};
    int *source = sql_rows_alloc(r, m.count + 1, sizeof *source);
    m.source = source;
    m.field = sql_rows_alloc(r, m.old_count + 1, sizeof *m.field);
    const bool has_numbers =
        sql_rows_is_same_table(t) && json_equal(json_array_get(json_array_get(old, 0), 2),
                                                json_array_get(json_array_get(now, 0), 2));
    const bool has_moved = sql_rows_have(r, old != nullptr && now != nullptr) && sql_rows_ok(r) &&
                           m.old_count <= ATTRIBUTES_MAX && match(old, now, has_numbers, source);
    for (struct sql_item *item = t->item; has_moved && item < t->item + t->item_count; item++) {
        const struct dr_value *v = &item->value[pair]; /* an array may have no such value */
        if (item->state == SQL_TODO && dr_value_has_bytes(v) && v->len > 0 &&
            memchr(v->data, '(', v->len) != nullptr) {
            move_fields(r, item, &m);
        }
    }
}
