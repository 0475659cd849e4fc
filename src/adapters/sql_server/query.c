/* SPDX-License-Identifier: Apache-2.0 */
/* Builds and runs statements: their text and the values to bind. */
#include <string.h>
#include <strings.h>

#include "adapters/sql_server/sql_private.h"
#include "base/array.h"
#include "base/words.h"

void sql_store_query_init(struct sql_store_query *q, const struct sql_store *s)
{
    *q = (struct sql_store_query){.is_pg = s->is_pg};
    dr_str_init(&q->text);
}

void sql_store_query_init_in(struct sql_store_query *q, const struct sql_store *s,
                             const struct sql_store_walk *w)
{
    sql_store_query_init(q, s);
    q->zone = w->spec.zone;
}

void sql_store_query_fini(struct sql_store_query *q)
{
    dr_str_fini(&q->text);
    dr_free(q->bind);
    *q = (struct sql_store_query){0};
}

void sql_store_query_clear(struct sql_store_query *q)
{
    dr_str_clear(&q->text);
    q->bind_count = 0;
    q->returns_columns = false;
}

void sql_store_bind(struct sql_store_query *q, const struct dr_value *v)
{
    DR_ARRAY_GROW(q->bind, q->bind_count, q->bind_room);
    q->bind[q->bind_count++] = *v;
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

void sql_store_add_value(struct sql_store_query *q, const struct sql_store_column *c,
                         const struct dr_value *v)
{
    struct dr_value bound = as_bound(c, v);
    /* An unsigned number over INT64_MAX travels as text; compared as such it would be a double.
     * MySQL cuts a parameter off at INT64_MAX if it is cast to UNSIGNED. */
    bool is_big = !q->is_pg && c->class == SQL_STORE_INT && v->type == DR_V_TEXT;
    dr_str_add(&q->text, is_big ? "CAST(? AS DECIMAL(20,0))" : c->param);
    sql_store_bind(q, &bound);
}

/* A SET is sorted by the bits of its members, whose names hold no commas. */
static void add_set_rank(struct sql_store_query *q, const struct sql_store_column *c,
                         const struct dr_value *v)
{
    dr_str_add(&q->text, "(0");
    for (size_t at = 0; v->type == DR_V_TEXT && at < v->len;) {
        const char *member = (const char *)v->data + at;
        const char *comma = memchr(member, ',', v->len - at);
        size_t len = comma == NULL ? v->len - at : (size_t)(comma - member);
        dr_str_addf(&q->text, " | (1 << (%s - 1))", c->rank);
        sql_store_bind(q, &(struct dr_value){.type = DR_V_TEXT, .data = member, .len = len});
        at += len + 1;
    }
    dr_str_addc(&q->text, ')');
}

void sql_store_add_compare(struct sql_store_query *q, const struct sql_store_column *c,
                           const char *sign, const struct dr_value *v)
{
    if (sql_store_is_shifted(q, c)) {
        sql_store_add_shifted_compare(q, c, sign, v);
        return;
    }
    dr_str_addf(&q->text, "%s %s ", c->quoted, sign);
    if (c->rank != NULL && sign[0] != '=' && dr_starts_with(c->type, "set(")) {
        add_set_rank(q, c, v);
        return;
    }
    if (q->is_pg && c->class == SQL_STORE_INT && !c->is_bool && sign[0] == '>') {
        dr_str_add(&q->text, "?::bigint"); /* a cursor of take.c may lie beyond the column's type */
        sql_store_bind(q, v);
        return;
    }
    if (c->rank != NULL && sign[0] != '=') {
        dr_str_add(&q->text, c->rank);
        sql_store_bind(q, v);
        return;
    }
    sql_store_add_value(q, c, v);
}

void sql_store_add_equal(struct sql_store_query *q, const struct sql_store_column *c,
                         const struct dr_value *v)
{
    if (v->type == DR_V_NULL) {
        dr_str_addf(&q->text, "%s IS NULL", c->quoted);
        return;
    }
    sql_store_add_compare(q, c, "=", v);
}

enum dr_code sql_store_query_exec(struct sql_store *s, const struct sql_store_query *q,
                                  uint64_t *affected, struct dr_err *err)
{
    if (q->zone != NULL) {
        return sql_store_run_in_zone(s, q, affected, NULL, NULL, err);
    }
    return dr_sqldb_exec(s->db, dr_str_text(&q->text), q->bind, q->bind_count, affected, err);
}

enum dr_code sql_store_query_rows(struct sql_store *s, const struct sql_store_query *q,
                                  dr_sqldb_row_fn row, void *arg, struct dr_err *err)
{
    if (q->zone != NULL || q->must_not_sort) {
        return sql_store_run_in_zone(s, q, NULL, row, arg, err);
    }
    return dr_sqldb_query(s->db, dr_str_text(&q->text), q->bind, q->bind_count, row, arg, err);
}

/* Also reads the leading digits of a text, because counts may arrive as NUMERIC. */
int64_t sql_store_int(const struct dr_value *v)
{
    char buf[32];
    int64_t i = 0;
    size_t length = 0;
    if (v->type == DR_V_INT) {
        return v->i;
    }
    if (v->type == DR_V_REAL) {
        return v->r >= 9.2e18 ? INT64_MAX : v->r <= -9.2e18 ? INT64_MIN : (int64_t)v->r;
    }
    if (v->type != DR_V_TEXT) {
        return 0;
    }
    const char *text = v->data;
    while (length < v->len && length + 1 < sizeof buf &&
           ((text[length] >= '0' && text[length] <= '9') || (length == 0 && text[0] == '-'))) {
        buf[length] = text[length];
        length++;
    }
    buf[length] = '\0';
    return dr_parse_i64(buf, &i) ? i : length > 18 ? INT64_MAX : 0;
}

struct number {
    int64_t value;
    bool is_found;
};

static enum dr_code take_number(void *arg, const struct dr_value *value, uint32_t count,
                                struct dr_err *err)
{
    struct number *n = arg;
    if (!n->is_found && count > 0 && value[0].type != DR_V_NULL) {
        n->value = sql_store_int(&value[0]);
        n->is_found = true;
    }
    return DR_OK;
}

enum dr_code sql_store_query_number(struct sql_store *s, const struct sql_store_query *q,
                                    int64_t *out, struct dr_err *err)
{
    struct number n = {0};
    enum dr_code rc = sql_store_query_rows(s, q, take_number, &n, err);
    *out = n.value;
    return rc;
}

enum dr_code sql_store_ask_number(struct dr_sqldb *db, const char *sql, const char *a,
                                  const char *b, int64_t *out, bool *found_out, struct dr_err *err)
{
    struct number n = {0};
    struct dr_value param[2];
    uint32_t count = 0;
    if (a != NULL) {
        param[count++] = sql_store_text(a);
    }
    if (b != NULL) {
        param[count++] = sql_store_text(b);
    }
    enum dr_code rc = dr_sqldb_query(db, sql, param, count, take_number, &n, err);
    *out = n.value;
    if (found_out != NULL) {
        *found_out = n.is_found;
    }
    return rc;
}

char *sql_store_copy(struct dr_arena *a, const struct dr_value *v)
{
    if (v->type == DR_V_INT) {
        return dr_arena_printf(a, "%lld", (long long)v->i);
    }
    if (v->type != DR_V_TEXT && v->type != DR_V_BLOB) {
        return NULL;
    }
    char *copy = dr_arena_alloc(a, v->len + 1);
    if (v->len > 0) {
        memcpy(copy, v->data, v->len);
    }
    copy[v->len] = '\0';
    return copy;
}

bool sql_store_is(const struct dr_value *v, const char *text)
{
    return (v->type == DR_V_TEXT || v->type == DR_V_BLOB) && v->len == strlen(text) &&
           strncasecmp(v->data, text, v->len) == 0;
}

char *sql_store_quote(struct dr_arena *a, const char *name)
{
    DR_AUTO(str) struct dr_str text = {0};
    dr_sql_quote_name(&text, name);
    return dr_arena_strdup(a, dr_str_text(&text));
}

void sql_store_copy_value(struct dr_arena *a, const struct dr_value *from, struct dr_value *to)
{
    *to = *from;
    if ((from->type == DR_V_TEXT || from->type == DR_V_BLOB) && from->len > 0) {
        to->data = dr_arena_memdup(a, from->data, from->len);
        return;
    }
}
