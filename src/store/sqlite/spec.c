/* SPDX-License-Identifier: Apache-2.0 */
/* Owns what a request of kind sql.purge says to a plain file: the expression, which stands in
 * parentheses in every statement, the key to walk by and its last value at planning. */
#include <string.h>
#include <strings.h>

#include "base/json.h"
#include "store/sqlite/sqlite_private.h"
#include "store/sqltext.h"

/* ---- reading ---- */

static enum dr_code read_key(const json_t *list, struct dr_arena *a, struct sq_spec *out,
                             struct dr_err *err)
{
    if (json_array_size(list) > DR_KEY_PARTS_MAX) {
        return dr_fail(err, DR_INPUT, "key: at most %d columns", DR_KEY_PARTS_MAX);
    }
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *name = json_string_value(json_array_get(list, i));
        if (name == NULL) {
            return dr_fail(err, DR_INPUT, "key: names of columns are needed");
        }
        out->key[i] = dr_arena_strdup(a, name);
        if (out->key[i] == NULL) {
            return dr_fail_nomem(err);
        }
        out->key_count++;
    }
    return DR_OK;
}

static enum dr_code read_last(const json_t *list, struct dr_arena *a, struct sq_spec *out,
                              struct dr_err *err)
{
    if (json_array_size(list) == 0) {
        return DR_OK;
    }
    enum dr_code rc = dr_bound_from_json(list, a, &out->last, err);
    for (uint32_t i = 0; rc == DR_OK && i < out->last.parts; i++) {
        enum dr_value_type type = out->last.part[i].type;
        if (type == DR_V_NULL || type == DR_V_MIN || type == DR_V_MAX || type == DR_V_TAGGED) {
            rc = dr_fail(err, DR_INPUT, "last_key: values of the key are needed");
        }
    }
    return rc;
}

static enum dr_code read_text(const json_t *job, const char *key, struct dr_arena *a,
                              const char **out, struct dr_err *err)
{
    const char *text = json_string_value(json_object_get(job, key));
    *out = text == NULL ? NULL : dr_arena_strdup(a, text);
    return text != NULL && *out == NULL ? dr_fail_nomem(err) : DR_OK;
}

enum dr_code sq_spec_parse(const char *text, struct dr_arena *a, struct sq_spec *out,
                           struct dr_err *err)
{
    json_t *job = NULL;
    *out = (struct sq_spec){0};
    if (text == NULL) {
        return DR_OK;
    }
    enum dr_code rc = dr_json_parse("request", text, strlen(text), &job, err);
    rc = rc == DR_OK ? read_text(job, "table", a, &out->table, err) : rc;
    if (rc == DR_OK) {
        const json_t *moment = json_object_get(job, "moment");
        rc = read_text(json_is_string(json_object_get(moment, "where")) ? moment : job, "where", a,
                       &out->where, err);
    }
    /* Stored requests were checked already; this is the last door before a statement. */
    if (rc == DR_OK && out->where != NULL) {
        rc = dr_sql_check_expression("where", out->where, err);
    }
    rc = rc == DR_OK ? read_key(json_object_get(job, "key"), a, out, err) : rc;
    rc = rc == DR_OK ? read_last(json_object_get(job, "last_key"), a, out, err) : rc;
    json_decref(job);
    return rc;
}

bool sq_is_rowid(const struct sq_table *t, const struct sq_spec *spec)
{
    return spec->key_count == 1 && !t->is_without_rowid && t->rowid != NULL &&
           strcasecmp(spec->key[0], "rowid") == 0 && sq_column_find(t, spec->key[0]) < 0;
}

/* ---- statements ---- */

void sq_add_where(struct sq_query *q, const struct sq_walk *w, bool *is_first)
{
    if (w->where != NULL) {
        dr_str_addf(&q->text, "%s(%s\n)", *is_first ? " WHERE " : " AND ", w->where);
        *is_first = false;
    }
}

static enum dr_code has_row(struct sq_node *n, const struct sq_query *q, bool *out,
                            struct dr_err *err)
{
    sqlite3_stmt *st = NULL;
    enum dr_code rc = sq_query_start(n, q, &st, err);
    rc = rc == DR_OK ? dr_sql_step(&n->sql, st, out, err) : rc;
    sq_done(st);
    return rc;
}

enum dr_code sq_where_matches(struct sq_node *n, const struct sq_walk *w, const struct dr_value *id,
                              bool *out, struct dr_err *err)
{
    struct sq_query q;
    bool is_first = false;
    sq_query_init(&q);
    dr_str_addf(&q.text, "SELECT 1 FROM %s", w->table->quoted);
    sq_add_identity_where(w->table, &q, id);
    sq_add_where(&q, w, &is_first);
    enum dr_code rc = has_row(n, &q, out, err);
    sq_query_fini(&q);
    return rc;
}
