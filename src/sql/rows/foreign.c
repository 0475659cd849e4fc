/* SPDX-License-Identifier: Apache-2.0 */
/* Translates values that another kind of database has archived. Each keeps its meaning; reading
 * back then shows whether the column holds it. */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/charset.h"
#include "sql/rows/rows_private.h"

constexpr size_t NUMBER_BYTES = 40;

static const char utc[] = "+00";

bool sql_rows_read_float(const struct dr_sql_column *c, const struct dr_value *v,
                         struct dr_value *out)
{
    char text[NUMBER_BYTES] = "";
    char *end = nullptr;
    if (c->logical != DR_LOGICAL_FLOAT || v->type != DR_V_TEXT || v->len == 0 ||
        v->len >= sizeof text) {
        return false;
    }
    memcpy(text, v->data, v->len);
    bool is_single = strcmp(c->base_type, "float4") == 0;
    *out = (struct dr_value){.type = DR_V_REAL,
                             .r = is_single ? strtof(text, &end) : strtod(text, &end)};
    return end == text + v->len && isfinite(out->r);
}

static struct dr_value keep_text(struct sql_run *r, const struct dr_str *text)
{
    const void *copy = dr_arena_memdup(r->x.arena, dr_str_text(text), text->len + 1);
    return (struct dr_value){.type = DR_V_TEXT, .data = copy, .len = text->len};
}

static bool is_timestamp(const struct dr_sql_column *c)
{
    return c->logical == DR_LOGICAL_TIMESTAMP || c->logical == DR_LOGICAL_TIMESTAMPTZ;
}

/* `text` is scratch. */
static void translate(struct sql_run *r, struct sql_item *item, uint32_t pair,
                      struct dr_charsets *charsets, struct dr_str *text)
{
    const struct sql_pair *p = &item->target->pair[pair];
    struct dr_value v = item->value[pair];
    struct dr_value real;
    const size_t zone = sizeof utc - 1;
    dr_str_clear(text);
    if (v.type == DR_V_BLOB && p->charset != nullptr) {
        if (dr_charsets_convert(charsets, p->charset, v.data, v.len, text)) {
            sql_rows_set_value(r, item, pair, keep_text(r, text));
        } else {
            sql_rows_reject(item, DR_REJECT_REFUSED,
                            dr_sql_format(&r->x, "column %s cannot be converted from %s to Unicode",
                                          p->from->name, p->charset));
        }
    } else if (v.type == DR_V_REAL && p->to->logical != DR_LOGICAL_FLOAT &&
               (r->x.dialect != DR_SQL_SQLITE || p->to->logical == DR_LOGICAL_TEXT)) {
        sql_rows_add_real(v.r, text);
        sql_rows_set_value(r, item, pair, keep_text(r, text));
    } else if (p->from->logical == DR_LOGICAL_FLOAT && sql_rows_read_float(p->to, &v, &real)) {
        sql_rows_set_value(r, item, pair, real);
    } else if (v.type == DR_V_TEXT && is_timestamp(p->to) && v.len > zone &&
               memcmp((const char *)v.data + v.len - zone, utc, zone) == 0) {
        v.len -= zone; /* the session is in UTC */
        sql_rows_set_value(r, item, pair, v);
    }
}

void sql_rows_translate(struct sql_run *r, struct sql_target *t, uint32_t pair)
{
    struct sql_pair *p = &t->pair[pair];
    struct dr_charsets charsets = {};
    struct dr_str text = {};
    for (size_t i = 0; sql_rows_ok(r) && i < t->item_count; i++) {
        if (t->item[i].state == SQL_TODO) {
            translate(r, &t->item[i], pair, &charsets, &text);
        }
    }
    dr_charsets_fini(&charsets);
    dr_str_clear(&text);
    if (r->x.is_pg && p->to->logical == DR_LOGICAL_TIMESTAMPTZ) {
        dr_str_addf(&text, "%s AT TIME ZONE 'UTC'", p->to->quoted);
    } else {
        dr_sql_table_add_read(t->table, p->to, nullptr, &text);
    }
    p->read = dr_sql_keep(&r->x, &text);
    p->charset = nullptr;
}
