/* SPDX-License-Identifier: Apache-2.0 */
/* Converts values to and from SQLite, and encodes identities and rows. A row is encoded as
 * sql/rows/rows.h says; its identity is the rowid, or the primary key of a table WITHOUT ROWID. */
#include <string.h>

#include "adapters/sqlite/sqlite_private.h"
#include "base/array.h"

/* ---- queries ---- */

void sqlite_query_init(struct sqlite_query *q)
{
    *q = (struct sqlite_query){0};
    dr_str_init(&q->text);
}

void sqlite_query_fini(struct sqlite_query *q)
{
    dr_str_fini(&q->text);
    dr_free(q->bind);
    *q = (struct sqlite_query){0};
}

void sqlite_query_bind(struct sqlite_query *q, const struct dr_value *v)
{
    DR_ARRAY_GROW(q->bind, q->bind_count, q->bind_room);
    q->bind[q->bind_count++] = *v;
    dr_str_addc(&q->text, '?');
}

enum dr_code sqlite_bind(struct sqlite_node *n, sqlite3_stmt *st, int at, const struct dr_value *v,
                         struct dr_err *err)
{
    /* A NULL pointer would bind NULL instead of an empty text or blob. */
    const void *data = v->data == NULL ? "" : v->data;
    int rc = SQLITE_MISUSE;
    switch (v->type) {
    case DR_V_NULL:
        rc = sqlite3_bind_null(st, at);
        break;
    case DR_V_INT:
        rc = sqlite3_bind_int64(st, at, v->i);
        break;
    case DR_V_REAL:
        rc = sqlite3_bind_double(st, at, v->r);
        break;
    case DR_V_TEXT:
        rc = sqlite3_bind_text64(st, at, data, v->len, SQLITE_STATIC, SQLITE_UTF8);
        break;
    case DR_V_BLOB:
        rc = sqlite3_bind_blob64(st, at, data, v->len, SQLITE_STATIC);
        break;
    case DR_V_MIN:
    case DR_V_MAX:
    case DR_V_TAGGED:
        return dr_fail(err, DR_INTERNAL, "an open bound cannot be a parameter");
    }
    return rc == SQLITE_OK ? DR_OK : dr_sqlite_fail(&n->sql, rc, "binding a value", err);
}

enum dr_code sqlite_query_start(struct sqlite_node *n, const struct sqlite_query *q,
                                sqlite3_stmt **out, struct dr_err *err)
{
    *out = NULL;
    DR_TRY(sqlite_prepare(n, dr_str_text(&q->text), out, err));
    for (uint32_t i = 0; i < q->bind_count; i++) {
        DR_TRY(sqlite_bind(n, *out, (int)i + 1, &q->bind[i], err));
    }
    return DR_OK;
}

enum dr_code sqlite_column_value(struct sqlite_node *n, sqlite3_stmt *st, int at,
                                 struct dr_value *out, struct dr_err *err)
{
    *out = (struct dr_value){.type = DR_V_NULL};
    switch (sqlite3_column_type(st, at)) {
    case SQLITE_INTEGER:
        out->type = DR_V_INT;
        out->i = sqlite3_column_int64(st, at);
        return DR_OK;
    case SQLITE_FLOAT:
        out->type = DR_V_REAL;
        out->r = sqlite3_column_double(st, at);
        return DR_OK;
    case SQLITE_TEXT:
        out->type = DR_V_TEXT;
        break;
    case SQLITE_BLOB:
        out->type = DR_V_BLOB;
        break;
    default:
        return DR_OK;
    }
    /* column_blob gives a text's bytes as they are, valid UTF-8 or not. */
    out->data = sqlite3_column_blob(st, at);
    out->len = (size_t)sqlite3_column_bytes(st, at);
    if (out->data == NULL) {
        if (sqlite3_errcode(n->sql.db) == SQLITE_NOMEM) {
            return dr_fail_nomem(err);
        }
        out->data = "";
    }
    return DR_OK;
}

/* ---- identities ---- */

enum dr_code sqlite_key_decode(const struct sqlite_open_table *t, const struct dr_item *item,
                               struct dr_value *id, struct dr_err *err)
{
    uint32_t count = 0;
    enum dr_code rc = dr_values_decode(item->key, item->key_len, id, t->id_count, &count, err);
    if (rc != DR_OK) {
        dr_wrap(err, "identity of a row of %s", t->name);
        return rc;
    }
    bool is_good = count == t->id_count && (t->is_without_rowid || id[0].type == DR_V_INT);
    for (uint32_t i = 0; i < count; i++) {
        is_good = is_good && id[i].type != DR_V_MIN && id[i].type != DR_V_MAX;
    }
    return is_good ? DR_OK
                   : dr_fail(err, DR_UNSUPPORTED,
                             "table %s has a different primary key than when its rows were read",
                             t->name);
}

void sqlite_add_identity_where(const struct sqlite_open_table *t, struct sqlite_query *q,
                               const struct dr_value *id)
{
    for (uint32_t i = 0; i < t->id_count; i++) {
        dr_str_add(&q->text, i == 0 ? " WHERE " : " AND ");
        dr_str_add(&q->text, t->id[i].sql);
        dr_str_add(&q->text, " = ");
        sqlite_query_bind(q, &id[i]);
    }
}

/* ---- whole rows ---- */

static void copy_value(struct dr_value *v, struct dr_arena *a)
{
    if ((v->type == DR_V_TEXT || v->type == DR_V_BLOB) && v->len > 0) {
        v->data = dr_arena_memdup(a, v->data, v->len);
        return;
    }
}

/* Columns [from, upto) of the row: SQLite limits the columns of one result to as many as a table
 * can have, so that a wide row with its rowid would not fit. */
static enum dr_code fetch_slice(struct sqlite_node *n, const struct sqlite_open_table *t,
                                const struct dr_value *id, uint32_t from, uint32_t upto,
                                struct dr_arena *a, struct dr_value *value, bool *found_out,
                                struct dr_err *err)
{
    struct sqlite_query q;
    sqlite3_stmt *st = NULL;
    sqlite_query_init(&q);
    dr_str_add(&q.text, "SELECT ");
    for (uint32_t i = from; i < upto; i++) {
        dr_str_add(&q.text, i == from ? "" : ", ");
        dr_str_add(&q.text, t->column[i].quoted);
    }
    dr_str_addf(&q.text, " FROM %s", t->quoted);
    sqlite_add_identity_where(t, &q, id);
    enum dr_code rc = sqlite_query_start(n, &q, &st, err);
    if (rc == DR_OK) {
        rc = dr_sqlite_step(&n->sql, st, found_out, err);
    }
    for (uint32_t i = from; rc == DR_OK && *found_out && i < upto; i++) {
        rc = sqlite_column_value(n, st, (int)(i - from), &value[i], err);
        if (rc == DR_OK) {
            copy_value(&value[i], a);
        }
    }
    sqlite_done(st);
    sqlite_query_fini(&q);
    return rc;
}

enum dr_code sqlite_row_fetch(struct sqlite_node *n, const struct sqlite_open_table *t,
                              const struct dr_value *id, struct dr_arena *a, struct dr_value *value,
                              bool *found_out, struct dr_err *err)
{
    *found_out = true;
    for (uint32_t from = 0; *found_out && from < t->column_count;) {
        uint32_t upto = t->column_count - from > SQLITE_SLICE_COLUMNS ? from + SQLITE_SLICE_COLUMNS
                                                                      : t->column_count;
        DR_TRY(fetch_slice(n, t, id, from, upto, a, value, found_out, err));
        from = upto;
    }
    return DR_OK;
}

void sqlite_row_encode(const struct sqlite_open_table *t, const struct dr_value *id,
                       const struct dr_value *value, struct dr_value *scratch, struct dr_str *out)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < t->column_count; i++) {
        if (t->column[i].is_archived) {
            scratch[count++] = value[i];
        }
    }
    if (sqlite_has_hidden_rowid(t)) {
        scratch[count++] = id[0];
    }
    dr_values_encode(scratch, count, out);
}
