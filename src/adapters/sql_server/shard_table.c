/* SPDX-License-Identifier: Apache-2.0 */
/* Loads a shard's columns and keys, and builds SQL fragments from them. They are read again for
 * every batch, because the definition may change. */
#include <string.h>

#include "adapters/sql_server/shard_private.h"

enum { COLUMNS_MAX = 4096 };

struct sql_shard_column *sql_shard_new_column(struct sql_shard_table *t)
{
    uint32_t n = t->column_count;
    if (n == COLUMNS_MAX) {
        return NULL;
    }
    if (n == 0 || (n & (n - 1)) == 0) {
        struct sql_shard_column *grown =
            dr_arena_alloc(t->arena, (n == 0 ? 1 : n * 2) * sizeof *grown);
        if (n > 0) {
            memcpy(grown, t->column, n * sizeof *grown);
        }
        t->column = grown;
    }
    t->column[n] = (struct sql_shard_column){.before = "", .behind = ""};
    t->column_count++;
    return &t->column[n];
}

static void keep_text(struct dr_arena *a, struct dr_str *from, const char **out)
{
    *out = dr_arena_strdup(a, dr_str_text(from));
    dr_str_clear(from);
}

static enum dr_code make_lists(struct sql_shard_table *t, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str columns = {0};
    DR_AUTO(str) struct dr_str select = {0};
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
    keep_text(t->arena, &columns, &t->columns);
    keep_text(t->arena, &select, &t->select);
    for (uint32_t i = 0; i < t->key_count; i++) {
        if (t->key[i] == NULL) {
            return dr_fail(err, DR_REFUSED, "%s: the primary key cannot be read", t->quoted);
        }
        dr_str_addf(&columns, "%s%s", i > 0 ? ", " : "", t->key[i]->quoted);
    }
    keep_text(t->arena, &columns, &t->keys);
    return DR_OK;
}

enum dr_code sql_shard_table_load(struct sql_store *s, const char *table, struct dr_arena *a,
                                  struct sql_shard_table *out, struct dr_err *err)
{
    *out = (struct sql_shard_table){.arena = a, .quoted = sql_shard_place(s, a, "", table)};
    DR_TRY(s->is_pg ? sql_shard_load_postgres(s, table, out, err)
                    : sql_shard_load_mariadb(s, table, out, err));
    if (out->column_count == 0) {
        return dr_fail(err, DR_NOT_FOUND, "there is no table %s", out->quoted);
    }
    DR_TRY(make_lists(out, err));
    if (out->key_count == 0) {
        return dr_fail(err, DR_REFUSED, "%s has no primary key of at most %d columns", out->quoted,
                       SQL_SHARD_KEYS_MAX);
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
enum dr_code shard_add_literal(struct dr_str *to, const struct sql_store *s,
                               const struct sql_shard_column *c, const char *text,
                               struct dr_err *err)
{
    static const char *const allowed[] = {
        [SQL_SHARD_PLAIN] = "0123456789+-.eE", [SQL_SHARD_HEX] = "0123456789ABCDEF"};
    if (c->kind != SQL_SHARD_QUOTED) {
        if (text[strspn(text, allowed[c->kind])] != '\0' ||
            (c->kind == SQL_SHARD_PLAIN && !*text)) {
            return dr_fail(err, DR_CORRUPT, "the cursor holds no value of column %s", c->quoted);
        }
        dr_str_addf(to, "%s%s%s", c->before, text, c->behind);
        return DR_OK;
    }
    dr_str_addc(to, '\'');
    for (; *text != '\0'; text++) {
        if (*text == '\'' || (*text == '\\' && !s->is_pg)) {
            dr_str_addc(to, *text);
        }
        dr_str_addc(to, *text);
    }
    dr_str_addc(to, '\'');
    return DR_OK;
}

/* (a > x OR (a = x AND b > y)), because MariaDB does not use an index range for a row comparison.
 */
static enum dr_code add_nested(struct dr_str *to, const struct sql_store *s,
                               const struct sql_shard_table *t, bool is_above, char *const *text,
                               struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    dr_str_addc(to, '(');
    for (uint32_t i = 0; rc == DR_OK && i < t->key_count; i++) {
        bool is_last = i + 1 == t->key_count;
        dr_str_addf(to, "%s(", i > 0 ? " OR " : "");
        for (uint32_t k = 0; rc == DR_OK && k < i; k++) {
            dr_str_addf(to, "%s = ", t->key[k]->quoted);
            rc = shard_add_literal(to, s, t->key[k], text[k], err);
            dr_str_add(to, " AND ");
        }
        dr_str_addf(to, "%s %s ", t->key[i]->quoted, is_above ? ">" : is_last ? "<=" : "<");
        if (rc == DR_OK) {
            rc = shard_add_literal(to, s, t->key[i], text[i], err);
        }
        dr_str_addc(to, ')');
    }
    dr_str_addc(to, ')');
    return rc;
}

enum dr_code sql_shard_add_bound(struct dr_str *to, const struct sql_store *s,
                                 const struct sql_shard_table *t, bool is_above, char *const *text,
                                 struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    if (!s->is_pg) {
        return add_nested(to, s, t, is_above, text, err);
    }
    dr_str_addf(to, "(%s) %s (", t->keys, is_above ? ">" : "<=");
    for (uint32_t i = 0; rc == DR_OK && i < t->key_count; i++) {
        dr_str_add(to, i > 0 ? ", " : "");
        rc = shard_add_literal(to, s, t->key[i], text[i], err);
    }
    dr_str_addc(to, ')');
    return rc;
}
