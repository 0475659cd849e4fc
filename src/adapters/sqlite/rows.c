/* SPDX-License-Identifier: Apache-2.0 */
/* Converts values to and from SQLite, steps cached statements, and encodes identities and rows. A
 * row is encoded as sql/rows/rows.h says; its identity is the rowid, or the primary key of a table
 * WITHOUT ROWID. */
#include "adapters/sqlite/sqlite_private.h"

/* ---- values ---- */

void sqlite_add_value(struct dr_sql_script *x, const struct dr_value *v)
{
    dr_sql_bind(x, v);
    dr_str_addc(&x->text, '?');
}

static enum dr_code bind_value(struct sqlite_node *n, sqlite3_stmt *st, int at,
                               const struct dr_value *v, struct dr_err *err)
{
    /* A NULL pointer would bind NULL instead of an empty text or blob. */
    const void *data = v->data == nullptr ? "" : v->data;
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

enum dr_code sqlite_bind(struct sqlite_node *n, sqlite3_stmt *st, const struct dr_value *value,
                         size_t count, struct dr_err *err)
{
    for (size_t i = 0; i < count; i++) {
        DR_TRY(bind_value(n, st, (int)i + 1, &value[i], err));
    }
    return DR_OK;
}

static enum dr_code read_column(struct sqlite_node *n, sqlite3_stmt *st, int at,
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
    if (out->data == nullptr) {
        if (sqlite3_errcode(n->sql.db) == SQLITE_NOMEM) {
            return dr_fail_nomem(err);
        }
        out->data = "";
    }
    return DR_OK;
}

enum dr_code sqlite_read_columns(struct sqlite_node *n, sqlite3_stmt *st, int first, uint32_t count,
                                 struct dr_value *out, struct dr_err *err)
{
    for (uint32_t i = 0; i < count; i++) {
        DR_TRY(read_column(n, st, first + (int)i, &out[i], err));
    }
    return DR_OK;
}

/* ---- statements that run row by row ---- */

struct sqlite_statement sqlite_statement(struct sqlite_node *n, struct dr_sql_script *x)
{
    struct sqlite_statement s = {.node = n, .script = x};
    if (dr_sql_ok(x)) {
        x->rc = sqlite_prepare(n, dr_str_text(&x->text), &s.st, x->err);
    }
    sqlite_rewind(&s, x->param, x->param_count);
    dr_sql_discard(x);
    return s;
}

void sqlite_rewind(const struct sqlite_statement *s, const struct dr_value *value, size_t count)
{
    if (dr_sql_ok(s->script)) {
        (void)sqlite3_reset(s->st);
        s->script->rc = sqlite_bind(s->node, s->st, value, count, s->script->err);
    }
}

bool sqlite_next(const struct sqlite_statement *s)
{
    bool has_row = false;
    if (dr_sql_ok(s->script)) {
        s->script->rc = dr_sqlite_step(&s->node->sql, s->st, &has_row, s->script->err);
    }
    return has_row;
}

enum dr_code sqlite_read(const struct sqlite_statement *s, int first, uint32_t count,
                         struct dr_value *out)
{
    if (dr_sql_ok(s->script)) {
        s->script->rc = sqlite_read_columns(s->node, s->st, first, count, out, s->script->err);
    }
    return s->script->rc;
}

enum dr_code sqlite_run(const struct sqlite_statement *s, const struct dr_value *value,
                        size_t count)
{
    sqlite_rewind(s, value, count);
    (void)sqlite_next(s);
    s->script->count = dr_sql_ok(s->script) ? (uint64_t)sqlite3_changes(s->node->sql.db) : 0;
    return s->script->rc;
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

void sqlite_add_identity_where(struct dr_sql_script *x, const struct sqlite_open_table *t,
                               const struct dr_value *id)
{
    for (uint32_t i = 0; i < t->id_count; i++) {
        dr_str_add(&x->text, i == 0 ? " WHERE " : " AND ");
        dr_str_add(&x->text, t->id[i].sql);
        dr_str_add(&x->text, " = ");
        sqlite_add_value(x, &id[i]);
    }
}

/* ---- whole rows ---- */

/* Reads slices of columns: SQLite limits the columns of one result to as many as a table can have,
 * so that a wide row with its rowid would not fit. */
bool sqlite_row_fetch(struct sqlite_node *n, struct dr_sql_script *x,
                      const struct sqlite_open_table *t, const struct dr_value *id,
                      struct dr_arena *a, struct dr_value *value)
{
    for (uint32_t from = 0; from < t->column_count; from += SQLITE_SLICE_COLUMNS) {
        uint32_t upto = t->column_count - from > SQLITE_SLICE_COLUMNS ? from + SQLITE_SLICE_COLUMNS
                                                                      : t->column_count;
        for (uint32_t i = from; i < upto; i++) {
            dr_str_add(&x->text, i == from ? "SELECT " : ", ");
            dr_str_add(&x->text, t->column[i].quoted);
        }
        dr_str_addf(&x->text, " FROM %s", t->quoted);
        sqlite_add_identity_where(x, t, id);
        DR_AUTO(statement) struct sqlite_statement row = sqlite_statement(n, x);
        if (!sqlite_next(&row) || sqlite_read(&row, 0, upto - from, value + from) != DR_OK) {
            return false;
        }
        for (struct dr_value *v = value + from; v < value + upto; v++) {
            if (dr_value_has_bytes(v) && v->len > 0) {
                v->data = dr_arena_memdup(a, v->data, v->len);
            }
        }
    }
    return true;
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
