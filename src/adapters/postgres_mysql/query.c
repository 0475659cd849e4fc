/* SPDX-License-Identifier: Apache-2.0 */
/* Writes comparisons of columns with values. */
#include <string.h>

#include "adapters/postgres_mysql/sql_private.h"
#include "base/words.h"

struct dr_sql_script sql_store_script(const struct sql_store *s, const struct sql_store_walk *w,
                                      struct dr_err *err)
{
    struct dr_sql_script q = dr_sql_script(s->db, nullptr, err);
    q.zone = w->spec.zone;
    return q;
}

struct dr_value sql_store_text(const char *text)
{
    return (struct dr_value){.type = DR_V_TEXT, .data = text, .len = strlen(text)};
}

/* A boolean is read as a number but must be sent to PostgreSQL as text. */
static struct dr_value as_bound(const struct sql_store_column *c, const struct dr_value *v)
{
    return c->is_bool && v->type == DR_V_INT ? sql_store_text(v->i != 0 ? "t" : "f") : *v;
}

void sql_store_add_value(struct dr_sql_script *q, const struct sql_store_column *c,
                         const struct dr_value *v)
{
    struct dr_value bound = as_bound(c, v);
    /* An unsigned number over INT64_MAX travels as text; compared as such it would be a double.
     * MySQL cuts a parameter off at INT64_MAX if it is cast to UNSIGNED. */
    bool is_big = !q->is_pg && c->class == SQL_STORE_INT && v->type == DR_V_TEXT;
    dr_str_add(&q->text, is_big ? "CAST(? AS DECIMAL(20,0))" : c->param);
    dr_sql_bind(q, &bound);
}

/* A SET is sorted by the bits of its members, whose names hold no commas. */
static void add_set_rank(struct dr_sql_script *q, const struct sql_store_column *c,
                         const struct dr_value *v)
{
    dr_str_add(&q->text, "(0");
    for (size_t at = 0; v->type == DR_V_TEXT && at < v->len;) {
        const char *member = (const char *)v->data + at;
        const char *comma = memchr(member, ',', v->len - at);
        size_t len = comma == nullptr ? v->len - at : (size_t)(comma - member);
        dr_str_addf(&q->text, " | (1 << (%s - 1))", c->rank);
        dr_sql_bind(q, &(struct dr_value){.type = DR_V_TEXT, .data = member, .len = len});
        at += len + 1;
    }
    dr_str_addc(&q->text, ')');
}

void sql_store_add_compare(struct dr_sql_script *q, const struct sql_store_column *c,
                           const char *sign, const struct dr_value *v)
{
    if (sql_store_is_shifted(q, c)) {
        sql_store_add_shifted_compare(q, c, sign, v);
        return;
    }
    dr_str_addf(&q->text, "%s %s ", c->quoted, sign);
    if (c->rank != nullptr && sign[0] != '=' && dr_starts_with(c->type, "set(")) {
        add_set_rank(q, c, v);
        return;
    }
    if (q->is_pg && c->class == SQL_STORE_INT && !c->is_bool && sign[0] == '>') {
        dr_str_add(&q->text, "?::bigint"); /* a cursor of 0.3.0 may lie beyond the column's type */
        dr_sql_bind(q, v);
        return;
    }
    if (c->rank != nullptr && sign[0] != '=') {
        dr_str_add(&q->text, c->rank);
        dr_sql_bind(q, v);
        return;
    }
    sql_store_add_value(q, c, v);
}

void sql_store_add_equal(struct dr_sql_script *q, const struct sql_store_column *c,
                         const struct dr_value *v)
{
    if (v->type == DR_V_NULL) {
        dr_str_addf(&q->text, "%s IS NULL", c->quoted);
        return;
    }
    sql_store_add_compare(q, c, "=", v);
}

void sql_store_copy_value(struct dr_arena *a, const struct dr_value *from, struct dr_value *to)
{
    *to = *from;
    if ((from->type == DR_V_TEXT || from->type == DR_V_BLOB) && from->len > 0) {
        to->data = dr_arena_memdup(a, from->data, from->len);
    }
}
