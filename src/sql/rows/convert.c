/* SPDX-License-Identifier: Apache-2.0 */
/* Makes archived values ready for today's columns. For a retyped column it asks the server what
 * each value becomes. The rest of the loader then writes and expects exactly that. */
#include <inttypes.h>
#include <regex.h>
#include <string.h>

#include <text/sql/rows/postgres_old_type.sql.h>

#include "base/words.h"
#include "data/value.h"
#include "sql/rows/rows_private.h"

constexpr int CHUNK_ITEMS = 500;
constexpr size_t CHUNK_BYTES = 256 * 1024;
constexpr size_t LABEL_BYTES_MAX = 1024;

struct conversion {
    struct sql_run *run;
    const struct sql_target *target;
    uint32_t pair;
    struct sql_list items; /* of the statement at hand */
    /* With a `type`, values get that archived type first, and are cast as by ALTER TABLE. */
    struct dr_sql_column old;
};

void sql_rows_set_value(struct sql_run *r, struct sql_item *item, uint32_t pair, struct dr_value v)
{
    struct dr_value *own = (struct dr_value *)item->value;
    if (item->value == item->row->value) {
        own = dr_arena_memdup(r->x.arena, own, item->target->pair_count * sizeof *own);
    }
    if (sql_rows_have(r, own != nullptr)) {
        own[pair] = v;
        item->value = own;
    }
}

static void prepare_value(struct sql_run *r, struct sql_item *item, uint32_t pair)
{
    const struct sql_pair *p = &item->target->pair[pair];
    const struct dr_value *v = &item->value[pair];
    if (v->type == DR_V_NULL && p->fill != nullptr) {
        sql_rows_set_value(
            r, item, pair,
            (struct dr_value){.type = DR_V_TEXT, .data = p->fill, .len = strlen(p->fill)});
    } else if (p->ignores_zeros && p->to->logical == DR_LOGICAL_INTEGER && v->type == DR_V_TEXT) {
        sql_rows_set_value(r, item, pair,
                           sql_rows_trim(v)); /* PostgreSQL refuses 1.00 as an integer */
    }
}

/* Whether an option gives the label to rows of the column that had another one. */
static bool is_label_reused(struct sql_run *r, const struct sql_target *t, const char *column,
                            const char *label)
{
    const char *prefix = dr_sql_format(&r->x, "%s:", column);
    DR_JSON_MEMBERS (option, value, json_object_get(t->location.fit, "rename_column")) {
        const char *old = strstr(option, prefix);
        const char *new = old == nullptr ? nullptr : dr_fit_column_name(&t->location, old);
        if (new != nullptr && strcmp(new, label) == 0) {
            return true;
        }
    }
    return false;
}

/* Whether the value is such a label, or an array with one. */
static bool has_reused_label(const struct sql_pair *p, const char *value)
{
    const bool is_array = p->to->base_type[0] == '_' && value[0] != '\0';
    for (const struct sql_label *l = p->reused; l != nullptr; l = l->next) {
        const size_t bytes = strlen(l->name);
        bool has = strcmp(value, l->name) == 0;
        for (const char *at = value; is_array && !has && (at = strpbrk(at, "{,\"")) != nullptr;) {
            at++;
            has = strncmp(at, l->name, bytes) == 0 && strspn(at + bytes, "},\"") > 0;
        }
        if (has) {
            return true;
        }
    }
    return false;
}

/* Applies --rename-column COLUMN:OLD=NEW to the labels of an enum. */
static void rename_labels(struct sql_run *r, struct sql_target *t, uint32_t pair)
{
    const struct sql_pair *p = &t->pair[pair];
    const char *column = p->from->name;
    const bool is_enum =
        p->to->logical == DR_LOGICAL_OTHER || strcmp(p->to->base_type, "enum") == 0;
    for (struct sql_item *item = t->item; is_enum && item < t->item + t->item_count; item++) {
        if (item->state != SQL_TODO || !dr_value_has_bytes(&item->value[pair]) ||
            (item->value[pair].len > LABEL_BYTES_MAX && p->reused == nullptr)) {
            continue;
        }
        struct dr_value v = item->value[pair];
        const char *old = sql_rows_text(r, &v);
        v.data = dr_fit_column_name(&t->location, dr_sql_format(&r->x, "%s:%s", column, old));
        if (v.data != nullptr) {
            v.len = strlen(v.data);
            sql_rows_set_value(r, item, pair, v);
        } else if (has_reused_label(p, old)) {
            sql_rows_reject(item, DR_REJECT_ALTERED,
                            dr_sql_format(&r->x,
                                          "its label in column %s was renamed, and a new label "
                                          "has that name; map it with --rename-column %s:OLD=NEW",
                                          column, column));
        } else if (r->is_writing && is_label_reused(r, t, column, old)) {
            sql_rows_reject(item, DR_REJECT_ALTERED,
                            dr_sql_format(&r->x,
                                          "an option gives its label in column %s to other rows; "
                                          "map that label too with --rename-column %s:OLD=NEW, "
                                          "to itself if the two were merged",
                                          column, column));
        }
    }
}

/* A look rejects nothing for a cast: the row may just be missing. */
static void reject_altered(const struct conversion *c, struct sql_item *item)
{
    const struct sql_pair *p = &c->target->pair[c->pair];
    if (c->run->is_writing || c->old.type == nullptr) {
        sql_rows_reject_altered(c->run, item, p);
    }
    if (p->zone_advice != nullptr) { /* only known while writing */
        item->reason = dr_sql_format(&c->run->x, "%s. It %s", item->reason, p->zone_advice);
    }
}

/* Takes a number, the new value, the same in the archived form, and whether nothing is lost. Gives
 * the item that value, or rejects it. */
static enum dr_code take_converted(void *arg, const struct dr_value *v, uint32_t count,
                                   struct dr_err *err)
{
    struct conversion *c = arg;
    struct sql_run *r = c->run;
    const struct sql_pair *p = &c->target->pair[c->pair];
    struct sql_item *item = c->items.at[(size_t)v[0].i % c->items.count];
    struct dr_value value = v[1];
    const bool is_kept =
        v[3].type == DR_V_INT && v[3].i != 0 && p->from->logical != DR_LOGICAL_BINARY;
    if (!p->converts && !is_kept && !sql_rows_is_equal(r, p, &item->value[c->pair], &v[2])) {
        reject_altered(c, item);
        return r->x.rc;
    }
    if (dr_value_has_bytes(&value) && value.len > 0) {
        value.data = dr_arena_memdup(r->x.arena, value.data, value.len);
    }
    sql_rows_set_value(r, item, c->pair, value);
    return r->x.rc;
}

/* PostgreSQL rounds 1.5 to an integer only if it is cast from a number. */
static void add_values(struct conversion *c)
{
    struct sql_run *r = c->run;
    const struct sql_pair *p = &c->target->pair[c->pair];
    bool is_cast = r->x.is_pg;
    bool is_rounded = p->to->logical == DR_LOGICAL_INTEGER && p->from->charset == nullptr;
    for (size_t i = 0; i < c->items.count; i++) {
        dr_str_addf(&r->x.text, "%s(%zu, ", i > 0 ? "," : "", i);
        sql_rows_add_value(r, c->target->table, c->old.type != nullptr ? &c->old : p->to,
                           p->charset, &c->items.at[i]->value[c->pair]);
        if (is_cast && c->old.type != nullptr) {
            dr_str_addf(&r->x.text, "::%s", c->old.type);
        } else if (is_cast) {
            dr_str_addf(&r->x.text, "%s::%s", is_rounded ? "::numeric" : "", p->to->type);
        }
        dr_str_addc(&r->x.text, ')');
    }
}

static bool try_on_postgres(struct conversion *c)
{
    struct sql_run *r = c->run;
    const struct sql_pair *p = &c->target->pair[c->pair];
    const struct dr_sql_column *to = p->to;
    const bool are_floats = p->from->logical == DR_LOGICAL_FLOAT && to->logical == DR_LOGICAL_FLOAT;
    const char *as = are_floats ? "float8" : "text";
    sql_rows_try(r);
    /* Without the option, no other result that depends on the zone is accepted. */
    sql_rows_use_zone(r, c->old.type != nullptr && (p->converts || to->logical == DR_LOGICAL_TEXT));
    dr_str_addf(&r->x.text, "SELECT drover_n, %s, %s, drover_old::%s = %s::%s FROM (VALUES ",
                to->read, p->converts ? "NULL" : p->read, as, to->quoted, as);
    add_values(c);
    dr_str_addf(&r->x.text, ") v (drover_n, drover_old), LATERAL (SELECT drover_old::%s) ",
                to->type);
    /* Sorting converts every value before the first one is sent. */
    dr_str_addf(&r->x.text, "w (%s) ORDER BY 1", to->quoted);
    dr_sql_send(&r->x, take_converted, c);
    sql_rows_use_zone(r, false);
    return sql_rows_end_try(r, true);
}

/* Has the server convert c->items, and gives them the results or rejects them. False if the server
 * refuses one of the values. Then no item is changed. */
static bool try_items(struct conversion *c)
{
    struct sql_run *r = c->run;
    const struct sql_pair *p = &c->target->pair[c->pair];
    if (r->x.is_pg) {
        return try_on_postgres(c);
    }
    const bool is_cast = c->old.type != nullptr;
    const bool is_text =
        p->to->logical == DR_LOGICAL_TEXT && !dr_is_listed(p->to->base_type, "enum set");
    const char *converted = dr_sql_format(&r->x, "drover_converted (drover_n, %s)", p->to->quoted);
    dr_sql_command(&r->x, "DELETE FROM drover_converted");
    dr_str_addf(&r->x.text, "INSERT INTO %s VALUES ", is_cast ? "drover_archived" : converted);
    add_values(c);
    if (is_cast) { /* ALTER TABLE itself would commit. It reads a value as the new type's kind. */
        const bool is_number =
            p->to->logical == DR_LOGICAL_INTEGER && c->old.logical != DR_LOGICAL_BINARY;
        const bool is_bits = strcmp(c->old.base_type, "bit") == 0;
        const bool is_label = dr_sqldb_info(r->x.db)->is_mysql && !is_bits &&
                              dr_is_listed(p->to->base_type, "enum set");
        dr_sql_command(&r->x, "DELETE FROM drover_archived");
        dr_sql_send(&r->x, nullptr, nullptr);
        if (sql_rows_ignore_error(r)) {
            return false;
        }
        dr_str_addf(&r->x.text, "INSERT INTO %s SELECT n, %s FROM drover_archived", converted,
                    is_number || (is_bits && is_text) ? "v + 0"
                    : is_text || is_label             ? "CONCAT(v)"
                                                      : "v");
    }
    /* A text may be cut, as by a cast. A number is never clamped, and no word becomes ''. */
    r->is_lenient = r->is_lenient || (p->converts && is_text);
    sql_rows_use_zone(r, is_cast);
    dr_sql_send(&r->x, nullptr, nullptr);
    sql_rows_use_zone(r, false);
    if (sql_rows_ignore_error(r)) {
        return false;
    }
    dr_str_addf(&r->x.text, "SELECT drover_n, %s, %s, 0 FROM drover_converted", p->to->read,
                p->read);
    dr_sql_send(&r->x, take_converted, c);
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
                            dr_sql_format(&r->x, "the value of column %s cannot be converted to %s",
                                          p->from->name, p->to->type));
        } else {
            reject_altered(c, chunk.at[i]);
        }
    }
}

/* Whether ALTER TABLE may give a value that the new type does not read from the archived text. */
static bool needs_cast(const struct sql_run *r, const struct sql_pair *p, const char *base_type)
{
    const enum dr_logical_type from = p->from->logical;
    const enum dr_logical_type to = p->to->logical;
    if (from == DR_LOGICAL_TEXT && !dr_is_listed(base_type, "bpchar enum set")) {
        return to == DR_LOGICAL_TIMESTAMPTZ && (p->converts || r->x.dialect == DR_SQL_MARIADB);
    }
    return from != to || (r->x.is_pg && from != DR_LOGICAL_INTEGER);
}

/* Returns whether the values need a cast, and sets the types in `old`. The archived type is only a
 * text from a file, so the server spells it. */
static bool prepare_postgres_cast(struct sql_run *r, const struct sql_pair *p,
                                  struct dr_sql_column *old)
{
    old->type = sql_rows_ask(r, postgres_old_type_sql, SQL_TEXTS(p->from->type));
    if (old->type == nullptr || !needs_cast(r, p, old->type)) {
        return false;
    }
    old->base_type = old->type;
    dr_str_addf(&r->x.text, "SELECT NULL::%s::%s LIMIT 0", old->type, p->to->type);
    return sql_rows_attempt(r, nullptr, nullptr) == DR_OK;
}

/* Sets old->base_type, and creates the temporary table drover_archived if a cast is needed. A login
 * without temporary tables does without the cast, unless times would be shifted. */
static bool prepare_mariadb_cast(struct sql_run *r, const struct sql_pair *p,
                                 struct dr_sql_column *old)
{
    static const char form[] = "^([a-z0-9]+)(\\(([0-9,]|'[^'\\]*')+\\))?( unsigned)?( zerofill)?";
    regex_t pattern;
    regmatch_t match[2];
    if (regcomp(&pattern, form, REG_EXTENDED) != 0) {
        dr_mem_exit(); /* the pattern is valid */
    }
    const bool is_type = regexec(&pattern, old->type, 2, match, 0) == 0;
    regfree(&pattern);
    old->base_type =
        is_type ? dr_sql_format(&r->x, "%.*s", (int)match[1].rm_eo, old->type) : nullptr;
    if (!is_type || !needs_cast(r, p, old->base_type)) {
        return false;
    }
    dr_sql_command(&r->x, "DROP TEMPORARY TABLE IF EXISTS drover_archived");
    dr_str_addf(
        &r->x.text,
        "CREATE TEMPORARY TABLE drover_archived (n INT PRIMARY KEY, v %.*s NULL) CHARSET %s",
        (int)match[0].rm_eo, old->type, old->charset == nullptr ? "utf8mb4" : old->charset);
    return sql_rows_attempt(r, nullptr, nullptr) == DR_OK ||
           ((old->logical == DR_LOGICAL_TIMESTAMPTZ || p->to->logical == DR_LOGICAL_TIMESTAMPTZ) &&
            dr_sqldb_info(r->x.db)->zone[0] != '\0');
}

static void convert_column(struct sql_run *r, struct sql_target *t, uint32_t pair,
                           struct dr_sql_column old)
{
    struct sql_pair *p = &t->pair[pair];
    struct conversion c = {.run = r, .target = t, .pair = pair, .old = old};
    struct sql_item *at[CHUNK_ITEMS];
    struct sql_list chunk = {at, 0};
    size_t bytes = 0;
    if (r->x.syntax->create_scratch != nullptr) {
        dr_sql_command(&r->x, r->x.syntax->drop_scratch);
        dr_str_addf(&r->x.text, r->x.syntax->create_scratch, p->to->quoted, t->table->quoted);
        dr_sql_send(&r->x, nullptr, nullptr);
        if (r->x.rc == DR_DENIED) {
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
    if (r->x.syntax->drop_scratch != nullptr) {
        dr_sql_command(&r->x, r->x.syntax->drop_scratch);
    }
    if (old.type != nullptr && r->x.dialect == DR_SQL_MARIADB) {
        dr_sql_command(&r->x, "DROP TEMPORARY TABLE drover_archived");
    }
    p->charset = p->to->charset;
    p->read = p->to->read;
    if (p->converts && old.type == nullptr) {
        p->fill = nullptr;
        p->is_loose = false;
        p->ignores_zeros = false;
    }
}

/* Sets item->bytes, and rejects an item with a value so long that MariaDB would close the
 * connection. */
static void check_size(struct sql_run *r, struct sql_item *item)
{
    const struct sql_target *t = item->target;
    for (uint32_t k = 0; k < t->written.count; k++) {
        const struct dr_value *v = &item->value[t->written.at[k]];
        size_t bytes = dr_value_has_bytes(v) ? v->len : 0;
        item->bytes += bytes + sizeof v->i;
        if (r->packet_bytes > 0 && bytes > r->packet_bytes) {
            sql_rows_reject(item, DR_REJECT_REFUSED,
                            dr_sql_format(&r->x,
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
        struct dr_sql_column old = *p->from;
        if (p->reused != nullptr || json_object_get(t->location.fit, "rename_column") != nullptr) {
            rename_labels(r, t, pair);
        }
        sql_rows_follow_attributes(r, t, pair);
        if (p->is_retyped && !p->is_foreign && !r->load->is_history &&
            ((r->x.is_pg && prepare_postgres_cast(r, p, &old)) ||
             (r->x.dialect == DR_SQL_MARIADB && prepare_mariadb_cast(r, p, &old)))) {
            convert_column(r, t, pair, old);
        }
        for (size_t i = 0; p->is_loose && i < t->item_count; i++) {
            if (t->item[i].state == SQL_TODO) {
                prepare_value(r, &t->item[i], pair);
            }
        }
        /* Without transactions an altered copy could not always be found and removed. */
        if (p->converts || (p->is_retyped && !t->table->is_transactional)) {
            convert_column(r, t, pair, (struct dr_sql_column){});
        }
    }
}
