/* SPDX-License-Identifier: Apache-2.0 */
/* subject list, finalize, tasks, confirm, settle, replay, backup and import. The command's thread.
 */
#include <string.h>

#include "base/file.h"
#include "base/text.h"
#include "cli/commands/delete/delete.h"
#include "cli/invocation/served.h"
#include "cli/job/job.h"
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "cli/work/work.h"
#include "engine/expiry/erasures.h"
#include "engine/expiry/expiry.h"
#include "engine/operation/show.h"
#include "engine/option_shared.h"
#include "engine/plan/columns.h"
#include "engine/privacy/subject/review.h"
#include "engine/privacy/subject/subject.h"
#include "management/access/access.h"

constexpr int DAY_BYTES = 10;
constexpr size_t WHAT_BYTES = 256;
constexpr size_t WHEN_BYTES = 40;
constexpr size_t BACKUP_BYTES_MAX = 1024 * 1024 * 1024;

const struct dr_option dr_cli_finalize_options[] = {
    {"due", nullptr, "all erasures whose undo period has ended", .type = DR_OPT_FLAG},
    {},
};

const struct dr_option dr_cli_replay_options[] = {
    DR_OPTION_MAP,
    {"since", "DATE", "when the backup was taken; earlier erasures are not repeated", DR_OPT_TEXT,
     .key = "since"},
    {"finish", "OP", "only erase what legal holds kept from this erasure", DR_OPT_U64,
     .key = "finish"},
    {"dry-run", nullptr, "only show the plan", .type = DR_OPT_FLAG},
    {"archive-days", "DAYS", "keep what was erased this long (default 30)", DR_OPT_DAYS,
     .key = "archive_days"},
    {"note", "TEXT", "a remark for the certificate", DR_OPT_TEXT, .key = "note"},
    DR_OPTION_ACCEPT,
    DR_OPTION_REQUIRE_VERIFIED,
    DR_OPTIONS_SPEED,
    {},
};

const struct dr_option dr_cli_settle_options[] = {
    {"note", "TEXT", "what was done, or why nothing is needed; do not name the person", DR_OPT_TEXT,
     .is_required = true},
    {},
};

/* ---- list ---- */

static void add_day(const json_t *record, const char *key, struct dr_str *cell)
{
    const char *when = dr_json_get_text(record, key);
    dr_str_addf(cell, "%.*s", DAY_BYTES, when != nullptr ? when : "-");
}

/* Returns a text for dr_free, or NULL if there is nothing to say. */
static char *describe_settlement(const json_t *record)
{
    const json_int_t later = dr_json_get_integer(record, "settled_by_operation");
    if (dr_json_get_flag(record, "needs_settling")) {
        return dr_asprintf(
            "not settled; erase again, or use drover subject settle %lld --note TEXT",
            dr_json_get_integer(record, "operation"));
    }
    if (dr_json_get_text(record, "settled_by") != nullptr) {
        return dr_asprintf("settled by %s on %.*s: %s", dr_json_get_string(record, "settled_by"),
                           DAY_BYTES, dr_json_get_string(record, "settled_at"),
                           dr_json_get_string(record, "settled_note"));
    }
    return later != 0 ? dr_asprintf("settled by erasure %lld, which is verified", later) : nullptr;
}

static bool fill_row(void *list, uint64_t row, struct dr_str *cell)
{
    const json_t *record = json_array_get(list, row);
    const json_t *op = json_object_get(record, "operation");
    DR_AUTO(free) char *settlement = describe_settlement(record);
    const char *notes[] = {dr_json_get_text(record, "caveat"), settlement,
                           dr_json_get_text(record, "waits_because")};
    if (json_is_integer(op)) {
        dr_str_addf(&cell[0], "%lld", (long long)json_integer_value(op));
    } else {
        dr_str_add(&cell[0], "imported");
    }
    dr_str_addf(&cell[1], "%s%s", dr_json_get_text(record, "state"),
                dr_json_get_flag(record, "overdue") ? ", OVERDUE" : "");
    dr_print_count(&cell[2], dr_json_get_count(record, "people"));
    add_day(record, "received_at", &cell[3]);
    add_day(record, "due_at", &cell[4]);
    add_day(record, "done_at", &cell[5]);
    add_day(record, "final_at", &cell[6]);
    for (size_t i = 0; i < sizeof notes / sizeof notes[0]; i++) {
        if (notes[i] != nullptr) {
            dr_str_add(&cell[7], "  ");
            dr_print_cell(&cell[7], notes[i], 0, false);
            dr_str_addc(&cell[7], '\n');
        }
    }
    return true;
}

/* Takes the reference to `list`. */
static enum dr_code put_list(const struct dr_cli *c, json_t *list, const char *none,
                             struct dr_err *err)
{
    static const struct dr_column columns[] = {{.head = "operation", .is_number = true},
                                               {.head = "state"},
                                               {.head = "people", .is_number = true},
                                               {.head = "received", .drop_order = 1},
                                               {.head = "due"},
                                               {.head = "done"},
                                               {.head = "final"}};
    struct dr_str out = {};
    if (c->is_json) {
        return dr_cli_put_json(json_pack("{s:o}", "erasures", list), err);
    }
    if (json_array_size(list) == 0) {
        dr_str_addf(&out, "%s\n", none);
    } else {
        dr_print_columns(columns, sizeof columns / sizeof columns[0], json_array_size(list),
                         fill_row, list, &out);
    }
    json_decref(list);
    dr_cli_put_text(&out);
    return DR_OK;
}

static enum dr_code read_identity(const struct dr_cli *c, json_t **out, struct dr_err *err)
{
    const char *word = c->word[0];
    const size_t name_bytes = strcspn(word, "=");
    if (name_bytes == 0 || word[name_bytes] == '\0' || word[name_bytes + 1] == '\0') {
        return dr_fail(err, DR_USAGE, "name the person as IDENTITY=VALUE, such as email=...");
    }
    *out = json_pack("{s#:s}", word, (int)name_bytes, word + name_bytes + 1);
    return *out == nullptr ? dr_fail(err, DR_USAGE, "the identity is not valid UTF-8") : DR_OK;
}

enum dr_code dr_cli_subject_list(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *identity = nullptr;
    json_t *list = nullptr;
    DR_TRY(c->word_count > 0 ? read_identity(c, &identity, err) : DR_OK);
    if (identity != nullptr && c->served != nullptr) {
        DR_TRY(dr_access_check_person_lookup(c->served->call, err));
    }
    DR_TRY(dr_cli_queue(c, true, err));
    DR_TRY(dr_erasure_list(c->queue, identity, &list, err));
    return put_list(c, list, c->word_count > 0 ? "no erasure has this identity" : "no erasures",
                    err);
}

/* ---- finalize ---- */

static enum dr_code add_record(struct dr_queue *q, int64_t op_id, json_t *list, struct dr_err *err)
{
    struct dr_erasure e;
    DR_TRY(dr_queue_erasure(q, op_id, &e, err));
    return dr_json_add(list, dr_erasure_json(q, &e), err);
}

struct closing {
    struct dr_queue *queue;
    json_t *list;
    struct dr_err failure; /* the first */
};

static enum dr_code note_closed(void *arg, const struct dr_op *op, uint64_t bytes,
                                const struct dr_err *failure, struct dr_err *err)
{
    struct closing *x = arg;
    if (failure != nullptr && x->failure.code == DR_OK) {
        x->failure = *failure;
    }
    return failure != nullptr ? DR_OK : add_record(x->queue, op->id, x->list, err);
}

static enum dr_code finalize_due(struct dr_cli *c, json_t *list, struct dr_err *err)
{
    struct closing x = {.queue = c->queue, .list = list};
    const struct dr_expiry expiry = {
        .now = dr_queue_now(c->queue), .by = c->who, .tell = note_closed, .arg = &x};
    DR_TRY(dr_cli_close_erasures(c, &expiry, err));
    if (x.failure.code != DR_OK) {
        *err = x.failure;
    }
    return x.failure.code;
}

static enum dr_code finalize_one(struct dr_cli *c, json_t *list, struct dr_err *err)
{
    char what[WHAT_BYTES];
    char when[WHEN_BYTES];
    char items[DR_SHOW_ITEMS_BYTES];
    struct dr_erasure e = {};
    struct dr_op op;
    DR_TRY(dr_cli_op(c, &op, err));
    DR_TRY(dr_queue_erasure(c->queue, op.id, &e, err));
    DR_TRY(dr_erasure_check_final(c->queue, &e, err));
    const bool is_early = !e.is_closing && e.final_at > dr_queue_now(c->queue);
    if (e.state == DR_ERASURE_DONE && is_early) {
        (void)snprintf(what, sizeof what,
                       "Erasure %lld can be rolled back until %s; this destroys its keys now, and "
                       "cannot be undone.",
                       (long long)op.id, dr_show_when(e.final_at, when, sizeof when));
        DR_TRY(dr_cli_confirm(c, what, op.target, err));
    } else if (e.state == DR_ERASURE_ROLLED_BACK && is_early && dr_show_not_restored(&op) > 0) {
        (void)snprintf(what, sizeof what,
                       "The archives of erasure %lld have %s that its rollback did not put back; "
                       "this destroys them now, and cannot be undone.",
                       (long long)op.id, dr_show_items(&op, dr_show_not_restored(&op), items));
        DR_TRY(dr_cli_confirm(c, what, op.target, err));
    }
    c->error_source = DR_AT_DATA;
    enum dr_code rc = dr_erasure_finalize(c->queue, op.id, c->who, err);
    dr_cli_notify_final(c);
    return rc == DR_OK ? add_record(c->queue, op.id, list, err) : rc;
}

enum dr_code dr_cli_subject_finalize(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    const bool is_due = dr_args_has(c->args, "due");
    if (is_due == (c->word_count > 0)) {
        return dr_fail(err, DR_USAGE,
                       "drover subject finalize needs the number of an operation or --due");
    }
    DR_AUTO(json) json_t *list = json_array();
    DR_TRY(dr_cli_queue(c, true, err));
    DR_TRY(is_due ? finalize_due(c, list, err) : finalize_one(c, list, err));
    return put_list(c, json_incref(list), "no erasure can become final now", err);
}

/* ---- tasks and confirm ---- */

static bool fill_task(void *list, uint64_t row, struct dr_str *cell)
{
    const json_t *task = json_array_get(list, row), *sent = json_object_get(task, "identifiers");
    dr_str_addf(&cell[0], "%lld", dr_json_get_integer(task, "operation"));
    dr_str_add(&cell[1], dr_json_get_string(task, "place"));
    dr_str_add(&cell[2],
               dr_json_get_text_or(task, "task",
                                   dr_json_get_text_or(task, "error", "its party will be called")));
    if (sent != nullptr) {
        DR_AUTO(secret) char *text = dr_json_text_in_order(sent);
        dr_str_addf(&cell[3], "  %s\n", text);
    }
    if (dr_json_get_text(task, "waits_because") != nullptr) {
        dr_str_add(&cell[3], "  NOT YET: ");
        dr_print_cell(&cell[3], dr_json_get_text(task, "waits_because"), 0, false);
        dr_str_addc(&cell[3], '\n');
    }
    return true;
}

static enum dr_code read_tasks(struct dr_cli *c, json_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *erasures = nullptr;
    struct dr_op op;
    if (c->word_count > 0) {
        DR_TRY(dr_cli_need(c, DR_ROLE_ROWS, "showing identifiers", err));
        DR_TRY(dr_cli_op(c, &op, err));
        DR_TRY(dr_erasure_tasks(c->queue, op.id, true, out, err));
        return dr_cli_audit_rows(c, op.id, err);
    }
    DR_TRY(dr_erasure_list(c->queue, nullptr, &erasures, err));
    *out = json_pack("{s:[], s:[]}", "tasks", "waiting_tasks");
    DR_JSON_EACH (erasure, erasures) {
        DR_JSON_MEMBERS (name, list, *out) {
            (void)json_array_extend(list, json_object_get(erasure, name));
        }
    }
    return DR_OK;
}

enum dr_code dr_cli_subject_tasks(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    static const struct dr_column columns[] = {{.head = "operation", .is_number = true},
                                               {.head = "entry"},
                                               {.head = "task", .is_prose = true}};
    DR_AUTO(json) json_t *lists = nullptr;
    struct dr_str out = {};
    DR_TRY(dr_cli_queue(c, true, err));
    DR_TRY(read_tasks(c, &lists, err));
    if (c->is_json) {
        return dr_cli_put_json(json_incref(lists), err);
    }
    json_t *tasks = json_object_get(lists, "tasks");
    (void)json_array_extend(tasks, json_object_get(lists, "waiting_tasks"));
    if (json_array_size(tasks) == 0) {
        dr_str_add(&out, "no tasks are due\n");
    } else {
        dr_print_columns(columns, sizeof columns / sizeof columns[0], json_array_size(tasks),
                         fill_task, tasks, &out);
    }
    dr_cli_put_text(&out);
    return DR_OK;
}

enum dr_code dr_cli_subject_confirm(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *list = json_array();
    struct dr_op op;
    DR_TRY(dr_cli_queue(c, true, err));
    DR_TRY(dr_cli_op(c, &op, err));
    DR_TRY(dr_erasure_confirm(c->queue, op.id, c->word[1], c->who, err));
    dr_cli_notify_final(c);
    DR_TRY(add_record(c->queue, op.id, list, err));
    return put_list(c, json_incref(list), "", err);
}

/* ---- erasures that are not verified ---- */

/* The record outlasts the operation, so this needs only the number. */
enum dr_code dr_cli_subject_settle(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *list = json_array();
    int64_t op_id = 0;
    if (!dr_args_has(c->args, "note")) {
        return dr_fail(err, DR_USAGE, "drover subject settle needs --note TEXT, which says why");
    }
    DR_TRY(dr_cli_id(c, 0, &op_id, err));
    DR_TRY(dr_cli_queue(c, true, err));
    DR_TRY(dr_erasure_settle(c->queue, op_id, dr_args_text(c->args, "note", ""), c->who, err));
    DR_TRY(add_record(c->queue, op_id, list, err));
    return put_list(c, json_incref(list), "", err);
}

/* ---- replay ---- */

enum dr_code dr_cli_subject_replay(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    const char *path = dr_args_text(c->args, "map", nullptr);
    DR_AUTO(json)
    json_t *job = json_pack("{s:s, s:b}", "kind", dr_subject_service()->kind->name, "replay", true);
    DR_TRY(dr_cli_add_options(c, job, err));
    if (path != nullptr) {
        DR_TRY(dr_review_add_map(job, path, err));
    }
    if (c->server == nullptr) {
        DR_TRY(dr_cli_queue(c, true, err));
    }
    return dr_cli_run_job(c, job, "job", exit_out, err);
}

/* ---- backup and import ---- */

static enum dr_code put_count(const struct dr_cli *c, const char *verb, uint64_t count,
                              struct dr_err *err)
{
    if (c->is_json) {
        return dr_cli_put_json(json_pack("{s:I}", "erasures", (json_int_t)count), err);
    }
    (void)printf("%s %llu erasure%s\n", verb, (unsigned long long)count, count == 1 ? "" : "s");
    return DR_OK;
}

enum dr_code dr_cli_subject_backup(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *all = nullptr;
    DR_AUTO(free) char *text = nullptr;
    DR_TRY(dr_cli_queue(c, true, err));
    DR_TRY(dr_erasure_export(c->queue, &all, err));
    text = dr_json_text_in_order(all);
    c->error_source = DR_AT_NOTHING;
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(dr_file_replace(c->word[0], text, strlen(text), err));
    const size_t count = dr_json_get_length(all, "erasures");
    return put_count(c, "saved", count, err);
}

enum dr_code dr_cli_subject_import(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *all = nullptr;
    DR_AUTO(free) char *text = nullptr;
    size_t bytes = 0;
    uint64_t added = 0;
    c->error_source = DR_AT_NOTHING;
    DR_TRY(dr_file_load(c->word[0], BACKUP_BYTES_MAX, &text, &bytes, err));
    DR_TRY(dr_json_parse_saved(c->word[0], text, bytes, BACKUP_BYTES_MAX, &all, err));
    enum dr_code rc = dr_cli_queue(c, false, err);
    if (rc == DR_OK) {
        rc = dr_erasure_import(c->queue, all, &added, err);
    }
    c->error_source = rc == DR_INPUT ? DR_AT_NOTHING : c->error_source;
    return rc == DR_OK ? put_count(c, "imported", added, err) : rc;
}
