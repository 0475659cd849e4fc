/* SPDX-License-Identifier: Apache-2.0 */
/* Makes archived values ready for today's columns. For a column that may be converted it asks the
 * server what each value becomes. The rest of the loader then writes and expects exactly that. */
#include <inttypes.h>
#include <string.h>

#include "store/sql_rows/sql_rows_private.h"

enum { CHUNK_ITEMS = 500, CHUNK_BYTES = 256 * 1024 };

struct conversion {
    struct sql_run *run;
    const struct sql_target *target;
    uint32_t pair;
    struct sql_list items; /* of the statement at hand */
};

void sql_rows_set_value(struct sql_run *r, struct sql_item *item, uint32_t pair, struct dr_value v)
{
    struct dr_value *own = (struct dr_value *)item->value;
    if (item->value == item->row->value) {
        own = dr_arena_memdup(r->arena, own, item->target->pair_count * sizeof *own);
    }
    if (sql_rows_have(r, own != NULL)) {
        own[pair] = v;
        item->value = own;
    }
}

static void prepare_value(struct sql_run *r, struct sql_item *item, uint32_t pair)
{
    const struct sql_pair *p = &item->target->pair[pair];
    const struct dr_value *v = &item->value[pair];
    if (v->type == DR_V_NULL && p->fill != NULL) {
        sql_rows_set_value(
            r, item, pair,
            (struct dr_value){.type = DR_V_TEXT, .data = p->fill, .len = strlen(p->fill)});
    } else if (p->ignores_zeros && p->to->logical == DR_LOGICAL_INTEGER && v->type == DR_V_TEXT) {
        sql_rows_set_value(r, item, pair,
                           sql_rows_trim(v)); /* PostgreSQL refuses 1.00 as an integer */
    }
}

static enum dr_code take_converted(void *arg, const struct dr_value *v, DR_UNUSED uint32_t count,
                                   DR_UNUSED struct dr_err *err)
{
    struct conversion *c = arg;
    struct sql_run *r = c->run;
    const struct sql_pair *p = &c->target->pair[c->pair];
    struct sql_item *item = c->items.at[(size_t)v[0].i % c->items.count];
    struct dr_value value = v[1];
    if (!p->converts) {
        if (!sql_rows_is_equal(r, p, &item->value[c->pair], &value)) {
            sql_rows_reject_altered(r, item, p);
        }
        return r->rc;
    }
    if (sql_rows_has_bytes(&value) && value.len > 0) {
        value.data = dr_arena_memdup(r->arena, value.data, value.len);
        (void)sql_rows_have(r, value.data != NULL);
    }
    sql_rows_set_value(r, item, c->pair, value);
    return r->rc;
}

/* PostgreSQL rounds 1.5 to an integer only if it is cast from a number. */
static void add_values(struct conversion *c)
{
    struct sql_run *r = c->run;
    const struct sql_pair *p = &c->target->pair[c->pair];
    bool is_cast = r->dialect == DR_SQL_POSTGRES;
    bool is_rounded = p->to->logical == DR_LOGICAL_INTEGER && p->from->charset == NULL;
    for (size_t i = 0; i < c->items.count; i++) {
        dr_str_addf(&r->text, "%s(%zu, ", i > 0 ? "," : "", i);
        sql_rows_add_cell(r, c->items.at[i], c->pair);
        if (is_cast) {
            dr_str_addf(&r->text, "%s::%s", is_rounded ? "::numeric" : "", p->to->type);
        }
        dr_str_addc(&r->text, ')');
    }
}

/* False if the server refuses one of the values. Then no item is changed. */
static bool try_items(struct conversion *c)
{
    struct sql_run *r = c->run;
    const struct sql_pair *p = &c->target->pair[c->pair];
    const char *read = p->converts ? p->to->read : p->read;
    if (r->dialect == DR_SQL_POSTGRES) {
        /* Sorting converts every value before the first one is sent. */
        sql_rows_try(r);
        dr_str_addf(&r->text, "SELECT drover_n, %s FROM (VALUES ", read);
        add_values(c);
        dr_str_addf(&r->text, ") v (drover_n, %s) ORDER BY 1", p->to->quoted);
        (void)sql_rows_send(r, take_converted, c);
        return sql_rows_end_try(r, true);
    }
    sql_rows_exec(r, "DELETE FROM drover_converted");
    dr_str_addf(&r->text, "INSERT INTO drover_converted (drover_n, %s) VALUES ", p->to->quoted);
    add_values(c);
    /* A text may be cut, as by a cast. A number is never clamped, and no word becomes ''. */
    r->is_lenient = r->is_lenient || (p->converts && p->to->logical == DR_LOGICAL_TEXT &&
                                      !dr_sql_is_listed(p->to->base_type, "enum set"));
    (void)sql_rows_send(r, NULL, NULL);
    if (sql_rows_forgive(r)) {
        return false;
    }
    dr_str_addf(&r->text, "SELECT drover_n, %s FROM drover_converted", read);
    (void)sql_rows_send(r, take_converted, c);
    return true;
}

static void convert_chunk(struct conversion *c, struct sql_list chunk)
{
    struct sql_run *r = c->run;
    const struct sql_pair *p = &c->target->pair[c->pair];
    c->items = chunk;
    if (chunk.count == 0 || try_items(c)) {
        return;
    }
    for (size_t i = 0; sql_rows_ok(r) && i < chunk.count; i++) {
        c->items = (struct sql_list){&chunk.at[i], 1};
        if (try_items(c)) {
            continue;
        }
        if (p->converts) {
            sql_rows_reject(chunk.at[i], DR_REJECT_REFUSED,
                            sql_rows_format(r, "the value of column %s cannot be converted to %s",
                                            p->from->name, p->to->type));
        } else {
            sql_rows_reject_altered(r, chunk.at[i], p);
        }
    }
}

static void convert_column(struct sql_run *r, struct sql_target *t, uint32_t pair)
{
    struct sql_pair *p = &t->pair[pair];
    struct conversion c = {.run = r, .target = t, .pair = pair};
    struct sql_item *at[CHUNK_ITEMS];
    struct sql_list chunk = {at, 0};
    size_t bytes = 0;
    if (r->sql->create_scratch != NULL) {
        sql_rows_exec(r, r->sql->drop_scratch);
        dr_str_addf(&r->text, r->sql->create_scratch, p->to->quoted, t->table->quoted);
        (void)sql_rows_send(r, NULL, NULL);
        if (r->rc == DR_DENIED) {
            dr_wrap(&r->err, "converting column %s needs the privilege CREATE TEMPORARY TABLES",
                    p->from->name);
        }
    }
    for (size_t i = 0; sql_rows_ok(r) && i < t->item_count; i++) {
        struct sql_item *item = &t->item[i];
        if (item->state == SQL_TODO && item->value[pair].type != DR_V_NULL) {
            at[chunk.count++] = item;
            bytes += item->value[pair].len;
        }
        if (chunk.count == CHUNK_ITEMS || bytes > CHUNK_BYTES || i + 1 == t->item_count) {
            convert_chunk(&c, chunk);
            chunk.count = 0;
            bytes = 0;
        }
    }
    if (r->sql->drop_scratch != NULL) {
        sql_rows_exec(r, r->sql->drop_scratch);
    }
    if (p->converts) {
        p->charset = p->to->charset;
        p->read = p->to->read;
        p->fill = NULL;
        p->is_loose = false;
        p->ignores_zeros = false;
    }
}

/* A longer value would make MariaDB close the connection. */
static void check_size(struct sql_run *r, struct sql_item *item)
{
    const struct sql_target *t = item->target;
    for (uint32_t k = 0; k < t->written.count; k++) {
        const struct dr_value *v = &item->value[t->written.at[k]];
        size_t bytes = sql_rows_has_bytes(v) ? v->len : 0;
        item->bytes += bytes + sizeof v->i;
        if (r->packet_bytes > 0 && bytes > r->packet_bytes) {
            sql_rows_reject(item, DR_REJECT_REFUSED,
                            sql_rows_format(r,
                                            "column %s has %zu bytes; raise the server's "
                                            "max_allowed_packet, which is %" PRIu64,
                                            t->pair[t->written.at[k]].from->name, bytes,
                                            r->packet_bytes));
        }
    }
}

void sql_rows_convert(struct sql_run *r, struct sql_target *t)
{
    for (uint32_t i = 0; i < t->pair_count; i++) {
        if (t->pair[i].is_foreign) {
            sql_rows_translate(r, t, i);
        }
    }
    for (size_t i = 0; i < t->item_count; i++) {
        if (t->item[i].state == SQL_TODO) {
            check_size(r, &t->item[i]);
        }
    }
    for (uint32_t k = 0; sql_rows_ok(r) && k < t->written.count; k++) {
        uint32_t pair = t->written.at[k];
        const struct sql_pair *p = &t->pair[pair];
        for (size_t i = 0; p->is_loose && i < t->item_count; i++) {
            if (t->item[i].state == SQL_TODO) {
                prepare_value(r, &t->item[i], pair);
            }
        }
        /* Without transactions an altered copy could not always be found and removed. */
        if (p->converts || (p->is_retyped && !t->table->is_transactional)) {
            convert_column(r, t, pair);
        }
    }
}
