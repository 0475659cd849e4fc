/* SPDX-License-Identifier: Apache-2.0 */
/* Serves an archive's tables and rows, and searches and imports archives. Keys and filters are
 * users' data, so they come in the body, which no log holds. Runs in the connection's thread. */
#include <stdio.h>

#include "api/archives_private.h"
#include "archive/remote/remote.h"
#include "base/json_build.h"
#include "base/mem.h"
#include "engine/import/import.h"
#include "engine/tier/tier.h"

constexpr int ROWS_DEFAULT = 100;
constexpr size_t ACTION_BYTES = 64;

/* --- the selection ---------------------------------------------------------------------------- */

/* A string is the key as people type it; a number, array or object is its JSON. */
static enum dr_code copy_key(const json_t *key, size_t i, char **out, struct dr_err *err)
{
    if (json_is_null(key)) {
        return dr_fail(err, DR_INPUT, "body.keys[%zu]: must not be null", i);
    }
    *out = json_is_string(key) ? dr_strdup(json_string_value(key)) : dr_json_text_in_order(key);
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

static enum dr_code copy_keys(const json_t *keys, struct dr_api_selection *s, struct dr_err *err)
{
    const size_t count = json_array_size(keys);
    if (count == 0) {
        return dr_fail(err, DR_INPUT, "body.keys: is empty; leave it out to select every row");
    }
    s->key = dr_calloc(count, sizeof *s->key);
    s->look.key = (const char *const *)s->key;
    s->look.key_count = count;
    for (size_t i = 0; i < count; i++) {
        DR_TRY(copy_key(json_array_get(keys, i), i, &s->key[i], err));
    }
    return DR_OK;
}

enum dr_code dr_api_selection_read(struct dr_jr *r, struct dr_api_selection *out,
                                   struct dr_err *err)
{
    const json_t *filter = nullptr;
    const json_t *keys = nullptr;
    const json_t *match = nullptr;
    DR_AUTO(json) json_t *matched = json_object();
    (void)dr_jr_string(r, "table", false, &out->look.table);
    (void)dr_jr_object(r, "filter", false, &filter);
    (void)dr_jr_array(r, "keys", false, DR_ROWS_KEYS_MAX, &keys);
    (void)dr_jr_any(r, "match", false, &match);
    DR_TRY(dr_jr_finish(r));
    if (match != nullptr) {
        DR_TRY(dr_api_read_match(match, r->object, matched, err));
        filter = matched;
    }
    if (filter != nullptr) {
        out->filter = dr_json_text_in_order(filter);
        out->look.filter = out->filter;
        if (out->filter == nullptr) {
            return dr_fail_text(err);
        }
    }
    return keys != nullptr ? copy_keys(keys, out, err) : DR_OK;
}

void dr_api_selection_fini(struct dr_api_selection *s)
{
    for (size_t i = 0; i < s->look.key_count; i++) {
        dr_free(s->key[i]);
    }
    dr_free((void *)s->key);
    dr_free(s->filter);
}

/* --- the audit -------------------------------------------------------------------------------- */

static const char *selection_words(const struct dr_archive_view *look)
{
    if (look->value != nullptr) {
        return "by a value in any column";
    }
    if (look->key_count > 0) {
        return look->filter != nullptr ? "by key and filter" : "by key";
    }
    return look->filter != nullptr ? "by filter" : "without a filter";
}

enum dr_code dr_api_audit(struct dr_call *c, int64_t op_id, char *line, struct dr_err *err)
{
    for (char *at = line; *at != '\0'; at++) { /* a table's name may hold anything */
        if ((unsigned char)*at < ' ' || *at == '\x7f') {
            *at = '?';
        }
    }
    const int64_t begin = dr_mono_us();
    enum dr_code rc = dr_queue_audit(c->api->serve->queue, op_id, c->who, line, err);
    dr_api_count_commit(c->api, begin);
    if (rc != DR_OK) {
        c->error_source = DR_AT_DATA;
        dr_wrap(err, "no rows are sent, because the audit log cannot be written");
    }
    return rc;
}

enum dr_code dr_api_audit_rows(struct dr_call *c, int64_t op_id, const char *action,
                               const struct dr_archive_view *look, struct dr_err *err)
{
    char line[DR_REASON_BYTES];
    (void)snprintf(line, sizeof line, "%s, %s, from %s%s", action, selection_words(look),
                   look->table != nullptr ? "table " : "any table",
                   look->table != nullptr ? look->table : "");
    return dr_api_audit(c, op_id, line, err);
}

/* --- reading ---------------------------------------------------------------------------------- */

enum dr_code dr_api_open_archive(struct dr_call *c, struct dr_rows **out, struct dr_err *err)
{
    struct dr_op op;
    struct dr_queue *q = c->api->serve->queue;
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_queue_op(q, c->op_id, &op, err));
    DR_TRY(dr_archive_view_open(q, &op, out, err));
    dr_rows_stop_when(*out, &c->api->is_stopping);
    c->error_source = DR_AT_NOTHING; /* a table that is not found now is a mistake in the request */
    return DR_OK;
}

typedef enum dr_code read_fn(struct dr_call *c, const struct dr_archive_view *look,
                             struct dr_err *err);

static enum dr_code read_in_turn(struct dr_call *c, read_fn *run,
                                 const struct dr_archive_view *look, struct dr_err *err)
{
    enum dr_code rc =
        atomic_fetch_add(&c->api->reads, 1) < DR_API_READS_MAX
            ? run(c, look, err)
            : dr_fail(err, DR_BUSY, "%d requests are already reading archives; try again later",
                      DR_API_READS_MAX);
    (void)atomic_fetch_sub(&c->api->reads, 1);
    return rc;
}

static enum dr_code read_tables(struct dr_call *c, const struct dr_archive_view *look,
                                struct dr_err *err)
{
    struct dr_rows *rows = nullptr;
    json_t *tables = nullptr;
    DR_TRY(dr_api_open_archive(c, &rows, err));
    enum dr_code rc = dr_archive_view_tables(rows, &tables, err);
    if (rc == DR_OK) {
        c->reply = json_pack("{s:I, s:o, s:o}", "operation", (json_int_t)c->op_id, "tables", tables,
                             "gaps", dr_archive_view_gaps(rows));
        rc = c->reply == nullptr ? dr_fail_text(err) : DR_OK;
    }
    dr_rows_close(rows);
    return rc;
}

enum dr_code dr_api_archive(struct dr_call *c, struct dr_err *err)
{
    return read_in_turn(c, read_tables, nullptr, err);
}

static enum dr_code page_and_audit(struct dr_call *c, struct dr_rows *rows,
                                   const struct dr_archive_view *look, struct dr_err *err)
{
    char action[ACTION_BYTES];
    DR_TRY(dr_archive_view_rows(rows, look, &c->reply, err));
    dr_json_put(&c->reply, "gaps", dr_archive_view_gaps(rows));
    if (c->reply == nullptr) {
        return dr_fail_text(err);
    }
    struct dr_archive_view done = *look;
    if (done.table == nullptr && dr_rows_table_count(rows) == 1) {
        done.table = dr_rows_table_at(rows, 0)->shown;
    }
    (void)snprintf(action, sizeof action, "read archived rows (%zu)",
                   dr_json_get_length(c->reply, "rows"));
    return dr_api_audit_rows(c, c->op_id, action, &done, err);
}

static enum dr_code read_rows(struct dr_call *c, const struct dr_archive_view *look,
                              struct dr_err *err)
{
    struct dr_rows *rows = nullptr;
    DR_TRY(dr_api_open_archive(c, &rows, err));
    const enum dr_code rc = page_and_audit(c, rows, look, err);
    dr_rows_close(rows);
    return rc;
}

/* One line for the search, and one for each operation whose rows it shows. */
static enum dr_code audit_search(struct dr_call *c, const struct dr_archive_view *look,
                                 struct dr_err *err)
{
    const json_t *found = json_object_get(c->reply, "found");
    int64_t last = 0;
    DR_TRY(dr_api_audit_rows(c, 0, "searched all archives", look, err));
    for (size_t i = 0; i < json_array_size(found); i++) {
        const int64_t op_id = dr_json_get_integer(json_array_get(found, i), "operation");
        if (op_id != last) {
            DR_TRY(dr_api_audit_rows(c, op_id, "found archived rows", look, err));
        }
        last = op_id;
    }
    return DR_OK;
}

static enum dr_code search(struct dr_call *c, const struct dr_archive_view *look,
                           struct dr_err *err)
{
    if (look->value != nullptr && look->value[0] == '\0') {
        return dr_fail(err, DR_INPUT, "body.value: must not be empty");
    }
    if (look->key_count == 0 && look->filter == nullptr && look->value == nullptr) {
        return dr_fail(err, DR_INPUT,
                       "body.keys: is missing; a search needs keys, a filter or a value");
    }
    DR_TRY(dr_archive_view_find(c->api->serve->queue, look, &c->reply, err));
    return audit_search(c, look, err);
}

static enum dr_code answer_rows(struct dr_call *c, read_fn *run, bool has_pages, struct dr_err *err)
{
    struct dr_jr r;
    DR_AUTO(api_selection)
    struct dr_api_selection s = {.look = {.limit = ROWS_DEFAULT, .ask_stop = &c->api->is_stopping}};
    dr_jr_init(&r, c->json, "body", err);
    (void)dr_jr_u64(&r, "limit", false, 1, DR_LOOK_ROWS_MAX, &s.look.limit);
    (void)dr_jr_bool(&r, "cells", false, &s.look.wants_cells);
    if (has_pages) {
        (void)dr_jr_string(&r, "after", false, &s.look.after);
    } else {
        (void)dr_jr_string(&r, "value", false, &s.look.value);
    }
    DR_TRY(dr_api_selection_read(&r, &s, err));
    return read_in_turn(c, run, &s.look, err);
}

enum dr_code dr_api_archive_rows(struct dr_call *c, struct dr_err *err)
{
    return answer_rows(c, read_rows, true, err);
}

enum dr_code dr_api_archives_find(struct dr_call *c, struct dr_err *err)
{
    return answer_rows(c, search, false, err);
}

/* --- import ----------------------------------------------------------------------------------- */

static enum dr_code check_path(const char *path, struct dr_err *err)
{
    return path[0] != '/' && !dr_remote_is_url(path)
               ? dr_fail(
                     err, DR_INPUT,
                     "body.path: must be an absolute path on the daemon's machine, or an s3:// URL")
               : DR_OK;
}

enum dr_code dr_api_archives_import(struct dr_call *c, struct dr_err *err)
{
    struct dr_jr r;
    const struct dr_context *context = c->api->serve->context;
    struct dr_import request = {.by = c->who,
                                .archive_url = context == nullptr ? nullptr : context->archive_url};
    dr_jr_init(&r, c->json, "body", err);
    (void)dr_jr_string(&r, "path", false, &request.path);
    (void)dr_jr_bool(&r, "dry_run", false, &request.is_dry_run);
    DR_TRY(dr_jr_finish(&r));
    if (request.path != nullptr) {
        DR_TRY(check_path(request.path, err));
    }
    request.path = request.path != nullptr ? request.path : request.archive_url;
    DR_TRY(dr_api_begin_plan(c->api, err));
    enum dr_code rc = dr_registry_import(c->api->serve->queue, &request, &c->reply, err);
    if (rc == DR_OK && !request.is_dry_run) {
        rc = dr_tier_adopt(c->api->serve->queue, c->who, c->reply, err);
    }
    dr_api_end_plan(c->api);
    return rc;
}
