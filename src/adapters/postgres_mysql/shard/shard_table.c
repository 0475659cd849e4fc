/* SPDX-License-Identifier: Apache-2.0 */
/* Loads a shard's columns and keys, and builds SQL fragments from them. They are read again for
 * every batch, because the definition may change. */
#include <string.h>

#include "adapters/postgres_mysql/shard/shard_private.h"

static enum dr_code make_lists(struct dr_sql_script *x, struct sql_shard_table *t)
{
    DR_AUTO(str) struct dr_str columns = {};
    DR_AUTO(str) struct dr_str select = {};
    for (uint32_t i = 0; i < t->column_count; i++) {
        const struct sql_shard_column *c = &t->column[i];
        if (c->key_at > 0 && c->key_at <= SQL_SHARD_KEYS_MAX) {
            t->key[c->key_at - 1] = c;
            t->key_count = c->key_at > t->key_count ? c->key_at : t->key_count;
        }
        t->has_generated |= c->is_generated;
        if (!c->is_generated) {
            dr_str_addf(&columns, "%s%s", columns.len > 0 ? ", " : "", c->quoted);
            dr_str_addf(&select, "%s%s", select.len > 0 ? ", " : "", c->select);
        }
    }
    t->columns = dr_sql_keep(x, &columns);
    t->select = dr_sql_keep(x, &select);
    for (uint32_t i = 0; i < t->key_count; i++) {
        if (t->key[i] == nullptr) {
            return dr_sql_fail(x, DR_REFUSED, "%s: the primary key cannot be read", t->quoted);
        }
        dr_str_addf(&columns, "%s%s", i > 0 ? ", " : "", t->key[i]->quoted);
    }
    t->keys = dr_sql_keep(x, &columns);
    return DR_OK;
}

enum dr_code sql_shard_table_load(struct dr_sql_script *x, const char *table,
                                  struct sql_shard_table *out)
{
    *out = (struct sql_shard_table){.arena = x->arena, .quoted = sql_shard_location(x, "", table)};
    DR_TRY(x->is_pg ? sql_shard_load_postgres(x, table, out)
                    : sql_shard_load_mariadb(x, table, out));
    if (out->column_count == 0) {
        return dr_sql_fail(x, DR_NOT_FOUND, "there is no table %s", out->quoted);
    }
    DR_TRY(make_lists(x, out));
    if (out->key_count == 0) {
        return dr_sql_fail(x, DR_REFUSED, "%s has no primary key of at most %d columns",
                           out->quoted, SQL_SHARD_KEYS_MAX);
    }
    return DR_OK;
}

/* ---- texts ---- */

void sql_shard_add_join(struct dr_str *to, const struct sql_shard_table *t, const char *left,
                        const char *right)
{
    for (uint32_t i = 0; i < t->key_count; i++) {
        dr_str_addf(to, "%s%s.%s = %s.%s", i > 0 ? " AND " : "", left, t->key[i]->quoted, right,
                    t->key[i]->quoted);
    }
}

void sql_shard_add_definitions(struct dr_str *to, const struct sql_shard_table *t)
{
    for (uint32_t i = 0; i < t->key_count; i++) {
        dr_str_addf(to, "%s%s %s", i > 0 ? ", " : "", t->key[i]->quoted, t->key[i]->definition);
    }
}

void sql_shard_add_keys(struct dr_str *to, const struct sql_shard_table *t, const char *prefix)
{
    for (uint32_t i = 0; i < t->key_count; i++) {
        dr_str_addf(to, "%s%s%s", i > 0 ? ", " : "", prefix, t->key[i]->quoted);
    }
}

/* A cursor's text goes into a statement, so it is validated or escaped first. */
enum dr_code shard_add_literal(struct dr_sql_script *x, const struct sql_shard_column *c,
                               const char *text)
{
    static const char *const allowed[] = {[SQL_SHARD_PLAIN] = "0123456789+-.eE",
                                          [SQL_SHARD_HEX] = "0123456789ABCDEF"};
    if (c->kind == SQL_SHARD_QUOTED) {
        dr_sql_quote_text(&x->text, x->dialect, text);
    } else if (text[strspn(text, allowed[c->kind])] != '\0' ||
               (c->kind == SQL_SHARD_PLAIN && !*text)) {
        dr_sql_fail(x, DR_CORRUPT, "the cursor holds no value of column %s", c->quoted);
    } else {
        dr_str_addf(&x->text, "%s%s%s", c->before, text, c->behind);
    }
    return x->rc;
}

/* (a > x OR (a = x AND b > y)), because MariaDB does not use an index range for a row comparison.
 */
static void add_nested(struct dr_sql_script *x, const struct sql_shard_table *t, bool is_above,
                       const char *const *text)
{
    dr_str_addc(&x->text, '(');
    for (uint32_t i = 0; i < t->key_count; i++) {
        bool is_last = i + 1 == t->key_count;
        dr_str_addf(&x->text, "%s(", i > 0 ? " OR " : "");
        for (uint32_t k = 0; k < i; k++) {
            dr_str_addf(&x->text, "%s = ", t->key[k]->quoted);
            shard_add_literal(x, t->key[k], text[k]);
            dr_str_add(&x->text, " AND ");
        }
        dr_str_addf(&x->text, "%s %s ", t->key[i]->quoted, is_above ? ">" : is_last ? "<=" : "<");
        shard_add_literal(x, t->key[i], text[i]);
        dr_str_addc(&x->text, ')');
    }
    dr_str_addc(&x->text, ')');
}

/* "(keys) > (texts)", or "<=". */
static void add_bound(struct dr_sql_script *x, const struct sql_shard_table *t, bool is_above,
                      const char *const *text)
{
    if (!x->is_pg) {
        add_nested(x, t, is_above, text);
        return;
    }
    dr_str_addf(&x->text, "(%s) %s (", t->keys, is_above ? ">" : "<=");
    for (uint32_t i = 0; i < t->key_count; i++) {
        dr_str_add(&x->text, i > 0 ? ", " : "");
        shard_add_literal(x, t->key[i], text[i]);
    }
    dr_str_addc(&x->text, ')');
}

enum dr_code sql_shard_add_range(struct dr_sql_script *x, const struct sql_shard_table *t,
                                 const struct sql_shard_range *range)
{
    if (range->has_after) {
        dr_str_add(&x->text, " WHERE ");
        add_bound(x, t, true, range->after);
    }
    if (range->has_upto) {
        dr_str_add(&x->text, range->has_after ? " AND " : " WHERE ");
        add_bound(x, t, false, range->upto);
    }
    return x->rc;
}
