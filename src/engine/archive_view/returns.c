/* SPDX-License-Identifier: Apache-2.0 */
/* Works out which archived rows a rollback or a restore has put back. Any thread.
 *
 * Nothing records that for single rows. But each attempt records what it was to write, and lists
 * the keys of what it did not write. So a row is back if an attempt that has ended chose it and did
 * not list it. Both the choice and the list are looked up in the archive again, and compared with
 * the attempt's own counts. Where they disagree, the answer is "unknown". That costs a few passes
 * over an archive that has both a hit and an attempt, and asks no store. */
#include "engine/archive_view/returns.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archive/rows/cell.h"
#include "base/json_build.h"
#include "base/set.h"
#include "base/words.h"
#include "engine/encryption/encryption.h"
#include "engine/history/history.h"
#include "engine/operation/show.h"
#include "engine/operation/stored.h"
#include "engine/queue/history.h"
#include "engine/undo/conflicts.h"

/* An answer replaces those before it. */
enum state { NOT_TRIED, COPIED, FAILED, UNKNOWN, BACK, STATE_COUNT };
static const char *const state_names[] = {"", "copied", "failed", "unknown", "back"};

struct attempt {
    struct dr_queue *queue;
    struct dr_rows *rows; /* with erased people, since the counts have them too */
    json_t *hits;
    struct dr_op op;       /* the one that was rolled back, or the restore */
    struct dr_set chosen;  /* of a restore: the keys of its rows */
    struct dr_set parents; /* the values by which children refer to those rows */
    json_t *schema;        /* of the frame at hand */
    json_t *listed;        /* {TABLE: {KEY: REASON}} */
    uint64_t listed_items;
    json_t *failed;      /* {the key of a hit: REASON} */
    bool is_choice_sure; /* otherwise it may have chosen any row */
    bool is_list_sure;   /* otherwise any row may have failed */
    struct dr_str text;
};

static void dr_auto_attempt(struct attempt *a)
{
    dr_set_fini(&a->chosen);
    dr_set_fini(&a->parents);
    json_decref(a->schema);
    json_decref(a->listed);
    json_decref(a->failed);
    dr_str_fini(&a->text);
}

const char *dr_returns_key(const struct dr_archived_row *row, char buf[DR_RETURNS_KEY_BYTES])
{
    (void)snprintf(buf, DR_RETURNS_KEY_BYTES, "%" PRId64 ".%" PRIu64 ".%" PRIu64,
                   row->position.step_id, row->position.frame, row->position.item);
    return buf;
}

/* ---- what a restore chose ---- */

/* Sets a->text to the link's tables and columns, and the row's values at one of its ends. False if
 * the row is of another table, or has a NULL there. */
static bool read_end(struct attempt *a, const json_t *link, const char *end,
                     const struct dr_archived_row *row)
{
    const struct dr_sql_shape *shape = &row->table->shape;
    const json_t *own = json_object_get(link, end);
    if (strcmp(dr_json_get_string(own, "table"), shape->table) != 0 ||
        strcmp(dr_json_get_string(own, "schema"), shape->schema) != 0 ||
        dr_json_get_flag(link, "resets")) {
        return false;
    }
    DR_AUTO(free) char *name = dr_json_text(link);
    dr_str_clear(&a->text);
    dr_str_add(&a->text, dr_or_empty(name));
    DR_JSON_EACH (column, json_object_get(own, "columns")) {
        uint32_t i = 0;
        while (i < shape->column_count &&
               strcmp(shape->column[i].name, dr_or_empty(json_string_value(column))) != 0) {
            i++;
        }
        if (i == shape->column_count || row->value[i].type == DR_V_NULL) {
            return false;
        }
        dr_str_addc(&a->text, '\1');
        dr_cell_add_text(row->table, i, &row->value[i], &a->text);
    }
    return true;
}

/* With `needs_parent`, only a row that refers to a chosen one is chosen. */
static enum dr_code choose_row(struct attempt *a, const struct dr_archived_row *row,
                               bool needs_parent, struct dr_err *err)
{
    char key[DR_RETURNS_KEY_BYTES];
    const json_t *links = json_object_get(a->schema, "links");
    DR_JSON_EACH (link, links) {
        needs_parent = needs_parent && !(read_end(a, link, "child", row) &&
                                         dr_set_has(&a->parents, a->text.data, a->text.len));
    }
    DR_JSON_EACH (link, needs_parent ? nullptr : links) {
        if (read_end(a, link, "parent", row)) {
            DR_TRY(dr_set_try_add(&a->parents, a->text.data, a->text.len, err));
        }
    }
    return needs_parent ? DR_OK
                        : dr_set_try_add(&a->chosen, key, strlen(dr_returns_key(row, key)), err);
}

static enum dr_code choose_rows(struct attempt *a, const struct dr_rows_query *query,
                                bool needs_parent, struct dr_err *err)
{
    const struct dr_archived_row *row = nullptr;
    struct dr_archived_position last = {};
    enum dr_code rc = dr_rows_select(a->rows, query, err);
    while (rc == DR_OK && (rc = dr_rows_next(a->rows, &row, err)) == DR_OK && row != nullptr) {
        if (row->position.step_id != last.step_id || row->position.frame != last.frame) {
            json_decref(a->schema);
            a->schema = json_loads(dr_or_empty(row->schema), 0, nullptr);
            last = row->position;
        }
        rc = choose_row(a, row, needs_parent, err);
    }
    return rc;
}

static enum dr_code select_by_job(struct attempt *a, const json_t *job, struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(DR_URL_BYTES);
    const char **keys = dr_arena_array(arena, dr_json_get_length(job, "keys") + 1, sizeof *keys);
    struct dr_rows_query query = {.filter = json_object_get(job, "filter"), .key = keys};
    DR_JSON_EACH (key, json_object_get(job, "keys")) {
        DR_AUTO(free) char *text = json_is_string(key) ? nullptr : dr_json_text_in_order(key);
        keys[query.key_count++] =
            dr_arena_strdup(arena, text != nullptr ? text : dr_or_empty(json_string_value(key)));
    }
    if (dr_json_get_text(job, "table") != nullptr) {
        DR_TRY(dr_rows_find_table(a->rows, dr_json_get_text(job, "table"), &query.table, err));
    }
    return choose_rows(a, &query, false, err);
}

static enum dr_code read_choice(struct attempt *a, struct dr_err *err)
{
    DR_AUTO(free) char *text = nullptr;
    DR_TRY(dr_encryption_request(a->queue, a->op.id, &text, err));
    DR_AUTO(json) json_t *job = json_loads(text, 0, nullptr);
    DR_TRY(select_by_job(a, job, err));
    for (size_t known = 0; a->chosen.count < a->op.items_estimated && known < a->parents.count;) {
        known = a->parents.count;
        DR_TRY(choose_rows(a, &(struct dr_rows_query){}, true, err));
    }
    a->is_choice_sure = a->chosen.count == a->op.items_estimated;
    return DR_OK;
}

/* ---- what did not come back ---- */

/* Outside SQL, a query takes a key's value without its name. A line without a key is not counted,
 * so it makes the list unsure unless its items are damaged or erased people's. */
static void take_line(void *arg, const json_t *line)
{
    struct attempt *a = arg;
    json_t *key = dr_json_get_present(line, "key");
    const char *table = dr_json_get_string(line, "table");
    if (key == nullptr || a->listed_items >= DR_ROWS_KEYS_MAX) {
        return;
    }
    const enum dr_archived_kind kind = dr_rows_table_at(a->rows, 0)->kind;
    const json_t *only =
        kind != DR_ARCHIVED_SQL_ROW ? json_object_iter_value(json_object_iter(key)) : nullptr;
    DR_AUTO(free)
    char *text = json_is_string(only) && kind != DR_ARCHIVED_DOCUMENT
                     ? dr_strdup(json_string_value(only))
                     : dr_json_text_in_order(only != nullptr ? only : key);
    if (json_object_get(a->listed, table) == nullptr) {
        (void)json_object_set_new(a->listed, table, json_object());
    }
    a->listed_items += text != nullptr && json_object_set(json_object_get(a->listed, table), text,
                                                          json_object_get(line, "reason")) == 0;
}

/* Notes the hits among the rows that have one of the keys. */
static enum dr_code find_failed(struct attempt *a, const struct dr_rows_query *query,
                                json_t *reason, struct dr_err *err)
{
    char key[DR_RETURNS_KEY_BYTES];
    const struct dr_archived_row *row = nullptr;
    enum dr_code rc = dr_rows_select(a->rows, query, err);
    while (rc == DR_OK && (rc = dr_rows_next(a->rows, &row, err)) == DR_OK && row != nullptr) {
        if (json_object_get(a->hits, dr_returns_key(row, key)) != nullptr) {
            (void)json_object_set(a->failed, key, reason);
        }
    }
    return rc == DR_OK && dr_rows_missing_key(a->rows) != nullptr ? DR_NOT_FOUND : rc;
}

/* One pass for each reason. */
static enum dr_code read_listed_table(struct attempt *a, const char *table, json_t *listed,
                                      struct dr_err *err)
{
    DR_AUTO(free) const char **keys = dr_calloc(json_object_size(listed) + 1, sizeof *keys);
    DR_AUTO(set) struct dr_set reasons = {};
    struct dr_rows_query query = {.key = keys};
    if (dr_rows_table_count(a->rows) > 1) {
        DR_TRY(dr_rows_find_table(a->rows, table, &query.table, err));
    }
    DR_JSON_MEMBERS (first, reason, listed) {
        if (!dr_set_add_text(&reasons, json_string_value(reason))) {
            continue;
        }
        query.key_count = 0;
        DR_JSON_MEMBERS (key, other, listed) {
            keys[query.key_count] = key;
            query.key_count += json_equal(other, reason) != 0;
        }
        DR_TRY(reasons.count <= DR_CONFLICTS_SHOWN_MAX ? find_failed(a, &query, reason, err)
                                                       : DR_UNSUPPORTED);
    }
    return DR_OK;
}

static enum dr_code read_list(struct attempt *a, struct dr_err *err)
{
    const uint64_t failures = a->op.items_conflict + a->op.items_misfit;
    DR_TRY(failures > 0 ? dr_conflicts_each(a->queue, a->op.id, take_line, a, err) : DR_OK);
    DR_JSON_MEMBERS (table, listed, a->listed) {
        DR_TRY(read_listed_table(a, table, listed, err));
    }
    a->is_list_sure = a->listed_items >= failures;
    return DR_OK;
}

/* ---- the verdict ---- */

static enum state after_rollback(const struct attempt *a, const char *key)
{
    struct dr_step step;
    uint32_t count = 0;
    const int64_t step_id = strtoll(key, nullptr, 10);
    if (a->op.desired_state == DR_DESIRED_ROLLBACK && a->op.ended_at != 0) {
        return BACK;
    }
    if (dr_queue_steps(a->queue, a->op.id, DR_S_COUNT, step_id - 1, &step, 1, &count, nullptr) !=
            DR_OK ||
        count == 0) {
        return UNKNOWN;
    }
    return step.status == DR_S_UNDONE ? BACK : step.undone > 0 ? UNKNOWN : NOT_TRIED;
}

static enum state after_restore(const struct attempt *a, const char *key)
{
    const bool has_finished = a->op.status == DR_O_DONE || dr_op_is_incomplete(&a->op);
    if (a->is_choice_sure && !dr_set_has_text(&a->chosen, key)) {
        return NOT_TRIED;
    }
    return a->is_choice_sure && has_finished ? BACK : UNKNOWN;
}

static enum state state_of(const json_t *hit)
{
    const char *name = dr_json_get_string(json_object_get(hit, "returned"), "state");
    int state = STATE_COUNT - 1;
    while (state > 0 && strcmp(state_names[state], name) != 0) {
        state--;
    }
    return (enum state)state;
}

static void judge(const struct attempt *a, bool is_copy)
{
    const bool is_restore = a->op.source_op != 0;
    DR_JSON_MEMBERS (key, hit, a->hits) {
        json_t *reason = json_object_get(a->failed, key);
        enum state state = is_restore ? after_restore(a, key) : after_rollback(a, key);
        if (state != NOT_TRIED && (reason != nullptr || !a->is_list_sure)) {
            state = reason != nullptr ? FAILED : UNKNOWN;
        }
        state = !is_copy ? state : state == BACK ? COPIED : NOT_TRIED;
        if (state != NOT_TRIED && state >= state_of(hit)) {
            (void)json_object_set_new(
                hit, "returned",
                json_pack("{s:s, s:s, s:I, s:o, s:O?}", "state", state_names[state], "by",
                          is_restore ? "restore" : "rollback", "operation", (json_int_t)a->op.id,
                          "at", dr_json_time(a->op.ended_at), "reason", reason));
        }
    }
}

/* What cannot be read makes the answer unknown. */
static enum dr_code add_attempt(struct dr_queue *q, int64_t op_id, struct dr_rows *rows,
                                json_t *hits, struct dr_err *err)
{
    struct dr_err ignored = {};
    DR_AUTO(attempt)
    struct attempt a = {q, rows, hits, .listed = json_object(), .failed = json_object()};
    DR_TRY(dr_queue_op(q, op_id, &a.op, err));
    if (a.op.source_op == 0 || read_choice(&a, &ignored) == DR_OK) {
        dr_err_clear(&ignored);
        a.is_list_sure = read_list(&a, &ignored) == DR_OK && a.is_list_sure;
    }
    judge(&a, a.op.source_op != 0 && dr_history_is_copy(q, &a.op));
    return DR_OK;
}

enum dr_code dr_returns_add(struct dr_queue *q, const struct dr_op *op, const json_t *restores,
                            json_t *hits, struct dr_err *err)
{
    struct dr_rows *rows = nullptr;
    DR_AUTO(json) json_t *attempts = json_array();
    DR_JSON_MEMBERS (key, hit, hits) {
        (void)json_object_set_new(hit, "returned", json_null());
    }
    (void)json_array_extend(attempts, dr_queue_member(restores, op->id));
    if (op->desired_state == DR_DESIRED_ROLLBACK || op->items_undone > 0) {
        dr_json_push(&attempts, json_integer(op->id));
    }
    if (json_array_size(attempts) == 0) {
        return DR_OK;
    }
    enum dr_code rc = dr_archive_view_open_whole(q, op, &rows, err);
    for (size_t i = 0;
         rc == DR_OK && dr_rows_table_count(rows) > 0 && i < json_array_size(attempts); i++) {
        rc = add_attempt(q, json_integer_value(json_array_get(attempts, i)), rows, hits, err);
    }
    dr_rows_close(rows);
    return rc;
}

char *dr_returns_warning(struct dr_queue *q, const struct dr_op *op)
{
    char counts[DR_SHOW_COUNTS_BYTES];
    struct dr_op restore;
    DR_AUTO(json) json_t *restores = nullptr;
    if (op->items_undone > 0) {
        return dr_asprintf("operation %" PRId64 " is exported although it was rolled back%s",
                           op->id, dr_show_undo_counts(op, counts));
    }
    const struct dr_id_list own = {.count = 1, .id = {op->id}};
    if (dr_queue_restores(q, &own, &restores, nullptr) != DR_OK) {
        return dr_asprintf("cannot tell whether rows of operation %" PRId64 " were put back",
                           op->id);
    }
    DR_JSON_EACH (id, dr_queue_member(restores, op->id)) {
        if (dr_queue_op(q, json_integer_value(id), &restore, nullptr) == DR_OK &&
            restore.items_done > 0 && !dr_history_is_copy(q, &restore)) {
            return dr_asprintf("operation %" PRId64 " is exported although restore %" PRId64
                               " has put rows back; drover archive find tells which",
                               op->id, restore.id);
        }
    }
    return nullptr;
}
