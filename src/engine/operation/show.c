/* SPDX-License-Identifier: Apache-2.0 */
/* Formats operations and steps, for people and as JSON. Any thread. */
#include "engine/operation/show.h"
#include "engine/queue/legal_holds.h"

#include <stdio.h>
#include <string.h>

#include "archive/keys/keys.h"
#include "base/json_build.h"
#include "base/named.h"
#include "engine/archive_registry/certificate.h"
#include "engine/operation/cause.h"
#include "engine/operation/emptied.h"
#include "engine/operation/parts.h"
#include "engine/operation/selection.h"
#include "engine/operation/steer.h"
#include "engine/queue/history.h"
#include "engine/queue/neighbours.h"
#include "engine/queue/recount.h"
#include "engine/request/tier.h"
#include "obs/log.h"
#include "store/description.h"

constexpr size_t COUNT_BYTES = 32;
constexpr size_t WHEN_BYTES = 40;
constexpr size_t URL_BYTES = 512;
constexpr size_t PLAIN_BYTES = 1024;

char *dr_show_when(dr_wall_ms at, char *buf, size_t buf_bytes)
{
    char full[WHEN_BYTES];
    if (at == 0) {
        dr_copy_text(buf, buf_bytes, "-");
        return buf;
    }
    (void)dr_wall_text(at, full, sizeof full); /* 2026-11-21T05:48:26.123Z */
    full[10] = ' ';
    full[19] = 'Z';
    full[20] = '\0';
    dr_copy_text(buf, buf_bytes, full);
    return buf;
}

json_t *dr_show_text_json(const char *text)
{
    char plain[PLAIN_BYTES];
    if (text == nullptr) {
        return json_null();
    }
    json_t *j = json_string(text);
    if (j != nullptr) {
        return j;
    }
    /* A text that was cut to fit may end in up to three bytes of a character. */
    for (size_t bytes = strlen(text), cut = 1; cut <= 3 && cut < bytes; cut++) {
        if ((text[bytes - cut] & 0x80) == 0) {
            break;
        }
        if ((j = json_stringn(text, bytes - cut)) != nullptr) {
            return j;
        }
    }
    dr_copy_text(plain, sizeof plain, text);
    for (char *c = plain; *c != '\0'; c++) {
        *c = (*c & '\x80') != 0 ? '?' : *c;
    }
    return json_string(plain);
}

bool dr_show_is_undo_possible(struct dr_queue *q, const struct dr_op *op)
{
    if (op->is_irreversible) {
        return dr_show_is_undo_still_open(q, op);
    }
    bool has_done = op->is_atomic ? op->count[DR_S_PROCESSED] > 0 : op->items_done > 0;
    return !op->is_archive_expired && !op->is_past_no_return && op->status != DR_O_ROLLED_BACK &&
           has_done;
}

bool dr_show_has_count(const struct dr_op *op)
{
    return op->items_estimated + op->items_done > 0 || !(op->is_atomic || op->is_irreversible);
}

bool dr_show_is_undo_still_open(struct dr_queue *q, const struct dr_op *op)
{
    struct dr_err refusal = {};
    return op->is_irreversible && !dr_show_has_count(op) && op->count[DR_S_PROCESSED] > 0 &&
           op->status != DR_O_DONE && dr_queue_check_rollback(q, op->id, &refusal) == DR_OK;
}

uint64_t dr_show_not_restored(const struct dr_op *op)
{
    return op->items_conflict + op->items_misfit + op->items_damaged + op->items_left_out;
}

const char *dr_show_undo_counts(const struct dr_op *op, char buf[DR_SHOW_COUNTS_BYTES])
{
    char count[COUNT_BYTES];
    const struct {
        uint64_t count;
        const char *words, *plural;
    } parts[] = {{op->source_op == 0 ? op->items_undone : 0, "put back", ""},
                 {op->items_skipped, "skipped", ""},
                 {op->items_conflict, "conflict", "s"},
                 {op->items_misfit, "rejected", ""},
                 {op->items_damaged, "damaged", ""},
                 {op->items_left_out, "of erased people left out", ""}};
    buf[0] = '\0';
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        if (parts[i].count > 0) {
            (void)snprintf(buf + strlen(buf), DR_SHOW_COUNTS_BYTES - strlen(buf), ", %s %s%s",
                           dr_human_count(parts[i].count, count, sizeof count), parts[i].words,
                           parts[i].count == 1 ? "" : parts[i].plural);
        }
    }
    return buf;
}

bool dr_show_is_interrupted(struct dr_queue *q, const struct dr_op *op)
{
    struct dr_owner owner;
    if (op->started_at == 0 || dr_op_status_is_resting(op->status)) {
        return false;
    }
    if (dr_queue_is_shared(q)) {
        return !dr_queue_is_owned(q, owner.holder, sizeof owner.holder);
    }
    dr_queue_owner(q, &owner);
    return owner.op_id != 0 ? owner.op_id != op->id && owner.op_id != op->parent_id
                            : !dr_queue_is_attended(q, op->id, owner.holder, sizeof owner.holder);
}

const char *dr_show_yielding(struct dr_queue *q, const struct dr_op *op)
{
    const bool is_on = op->status == DR_O_RUNNING || op->status == DR_O_QUEUED; /* as a parent is */
    const bool yields = is_on && op->waiting_brake[0] == '-';
    return yields && (q == nullptr || !dr_show_is_interrupted(q, op)) ? op->waiting_brake : nullptr;
}

const char *dr_show_status(struct dr_queue *q, const struct dr_op *op)
{
    if (!dr_show_is_interrupted(q, op)) {
        return dr_op_status_name(op->status);
    }
    return op->desired_state == DR_DESIRED_ROLLBACK ? "rollback " DR_SHOW_INTERRUPTED
                                                    : DR_SHOW_INTERRUPTED;
}

const char *dr_show_step_status(enum dr_step_status status)
{
    return status == DR_S_LEASED ? "started" : dr_step_status_name(status);
}

const char *dr_show_noun(const struct dr_op *op)
{
    const char *own = dr_kinds_words(op->kind)->items;
    return strcmp(own, "items") == 0 ? dr_nouns_of(op->store_url)->items : own;
}

const char *dr_show_items(const struct dr_op *op, uint64_t count, char buf[DR_SHOW_ITEMS_BYTES])
{
    char number[COUNT_BYTES];
    const char *noun = dr_show_noun(op);
    (void)snprintf(buf, DR_SHOW_ITEMS_BYTES, "%s %.*s",
                   dr_human_count(count, number, sizeof number), (int)strlen(noun) - (count == 1),
                   noun);
    return buf;
}

uint64_t dr_show_took_ms(struct dr_queue *q, const struct dr_op *op)
{
    struct dr_rollback_run run;
    uint32_t count = 0;
    const bool is_undo = op->desired_state == DR_DESIRED_ROLLBACK &&
                         dr_queue_rollbacks(q, op->id, 0, &run, 1, &count, nullptr) == DR_OK &&
                         count > 0;
    const dr_wall_ms from = is_undo ? run.started_at : op->started_at;
    const dr_wall_ms upto = op->ended_at != 0 ? op->ended_at : dr_wall_now();
    return from != 0 && upto > from ? (uint64_t)(upto - from) : 0;
}

void dr_show_incomplete(const struct dr_op *op, struct dr_str *out)
{
    const long long id = (long long)op->id;
    const long long source = op->source_op != 0 ? (long long)op->source_op : id;
    if (op->is_archive_expired) {
        dr_str_add(out, "not everything was put back, and the archive has expired");
        return;
    }
    dr_str_addf(out, "not everything is back; drover report %lld lists the rest. ", id);
    if (op->items_misfit + op->items_damaged == 0) {
        dr_str_add(out, "Newer changes, a trigger or a legal hold were in the way");
        if (dr_cause_keeps_archive(op) && op->parent_id == 0) {
            dr_str_addf(out, ". The archive stays until: drover archive expire %lld", id);
        }
        return;
    }
    if (op->items_misfit > 0) {
        dr_str_add(out,
                   "Rejected items stay in the archive until you remove their cause, or add the "
                   "option that it names. ");
    }
    if (op->items_damaged > 0) {
        dr_str_addf(out, "Copy the files that drover archive verify %lld names from a backup. ",
                    source);
    }
    if (op->source_op != 0) {
        dr_str_add(out, "Then repeat the restore, with the same choice of rows");
    } else {
        dr_str_addf(out, "Then: drover rollback %lld", id);
    }
}

void dr_show_progress_of(const struct dr_op *op, uint64_t *done_out, uint64_t *total_out)
{
    bool is_undo = op->status == DR_O_ROLLING_BACK || op->status == DR_O_ROLLED_BACK ||
                   op->status == DR_O_ROLLBACK_BLOCKED;
    *done_out = is_undo ? op->items_undone + dr_show_not_restored(op) : op->items_done;
    *total_out = is_undo ? op->items_done : op->items_estimated;
    *done_out += op->source_op != 0 ? dr_show_not_restored(op) : 0;
    /* Without an archive, a rollback drops copies instead of restoring items, so count steps. */
    if (is_undo && (op->is_atomic || (op->archive_until == 0 && !op->is_irreversible))) {
        *done_out = op->count[DR_S_UNDONE];
        *total_out = op->count[DR_S_UNDONE] + op->count[DR_S_UNDOING] +
                     op->count[DR_S_UNDO_FAILED] + op->count[DR_S_LEASED] +
                     op->count[DR_S_WAITING] + op->count[DR_S_UNKNOWN];
    } else if (op->is_atomic && op->items_estimated == 0) {
        *done_out = op->count[DR_S_PROCESSED];
        *total_out = op->steps;
    }
}

static double percent_of(const struct dr_op *op, uint64_t done, uint64_t total)
{
    /* Once it has ended, what did not come back is no progress. */
    done -=
        dr_op_is_incomplete(op) && done >= dr_show_not_restored(op) ? dr_show_not_restored(op) : 0;
    const double share = op->scanned > 0 || total == 0 ? op->scanned : (double)done / (double)total;
    return share > 0.99 ? 99 : 100 * share + 1e-9;
}

/* Whole percent; 100 only when it has ended, so that nobody reads "100%" while rows are left. */
static void show_percent(const struct dr_op *op, char *buf, size_t buf_bytes)
{
    uint64_t done;
    uint64_t total;
    dr_show_progress_of(op, &done, &total);
    if (op->status == DR_O_DONE || op->status == DR_O_ROLLED_BACK) {
        dr_copy_text(buf, buf_bytes, "100%");
    } else if (op->scanned <= 0 && total == 0) {
        dr_copy_text(buf, buf_bytes, "-");
    } else if (op->scanned <= 0 && done > total) {
        dr_copy_text(buf, buf_bytes, "100+%");
    } else {
        (void)snprintf(buf, buf_bytes, "%.0f%%", percent_of(op, done, total));
    }
}

/* The same for programs: 0 to 100. */
static json_t *percent_json(const struct dr_op *op)
{
    uint64_t done;
    uint64_t total;
    dr_show_progress_of(op, &done, &total);
    if (op->status == DR_O_DONE || op->status == DR_O_ROLLED_BACK) {
        return json_integer(100);
    }
    return json_integer((json_int_t)percent_of(op, done, total));
}

static json_t *items_json(struct dr_queue *q, const struct dr_op *op, const json_t *details)
{
    struct dr_items_left left = {dr_json_get_count(details, "late"),
                                 dr_json_get_count(details, "held")};
    struct dr_err ignored = {};
    const bool is_given = op->id == 0 || (details != nullptr && !dr_parts_are_one(op));
    const bool is_known = is_given || dr_parts_count_left(q, op, &left, &ignored) == DR_OK;
    return json_pack("{s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:o, s:o}", "estimated",
                     (json_int_t)op->items_estimated, "done", (json_int_t)op->items_done, "undone",
                     (json_int_t)op->items_undone, "conflicts", (json_int_t)op->items_conflict,
                     "misfits", (json_int_t)op->items_misfit, "damaged",
                     (json_int_t)op->items_damaged, "left_out", (json_int_t)op->items_left_out,
                     "skipped", (json_int_t)op->items_skipped, "late",
                     is_known ? json_integer((json_int_t)left.late) : json_null(), "held",
                     is_known ? json_integer((json_int_t)left.held) : json_null());
}

static json_t *steps_json(const struct dr_op *op)
{
    json_t *j = json_pack("{s:I}", "total", (json_int_t)op->steps);
    for (uint32_t s = 0; s < DR_S_COUNT; s++) {
        dr_json_put(&j, dr_step_status_name((enum dr_step_status)s),
                    json_integer((json_int_t)op->count[s]));
    }
    return j;
}

/* `details` are from dr_queue_details, or NULL. */
static json_t *brief_json(struct dr_queue *q, const struct dr_op *op, const json_t *details)
{
    char url[URL_BYTES];
    json_t *j =
        json_pack("{s:I, s:o, s:s, s:o, s:o, s:s, s:s, s:o, s:o, s:i, s:b, s:I}", "id",
                  (json_int_t)op->id, "group", dr_show_text_json(op->group), "kind", op->kind,
                  "target", dr_show_text_json(op->target), "store",
                  dr_show_text_json(dr_url_redact(op->store_url, url, sizeof url)), "status",
                  dr_op_status_name(op->status), "wish", dr_desired_state_name(op->desired_state),
                  "wish_by", dr_show_text_json(op->requested_by), "reason",
                  dr_show_text_json(op->request_reason), "priority", (int)op->priority,
                  "irreversible", op->is_irreversible ? 1 : 0, "stage", (json_int_t)op->stage);
    char name[DR_NAMED_NAME_BYTES];
    const bool is_named = dr_named_name_of(op->store_url, name) != nullptr;
    struct dr_err ignored = {};
    json_t *children = json_array();
    dr_json_put(&j, "interrupted", json_boolean(dr_show_is_interrupted(q, op)));
    dr_json_put(&j, "store_name", is_named ? json_string(name) : json_null());
    dr_json_put(&j, "created_at", dr_json_time(op->created_at));
    dr_json_put(&j, "started_at", dr_json_time(op->started_at));
    dr_json_put(&j, "ended_at", dr_json_time(op->ended_at));
    dr_json_put(&j, "archive_until", dr_json_time(op->archive_until));
    if (dr_cause_keeps_archive(op)) {
        dr_json_put(&j, "kept_as_incomplete", json_true());
    }
    if (op->is_kept_for_tier) {
        dr_json_put(&j, "kept_for_tier", json_true());
    }
    dr_json_put(&j, "archive_expired", json_boolean(op->is_archive_expired));
    dr_json_put(&j, "waiting", dr_show_text_json(op->waiting));
    dr_json_put(&j, "yielding", dr_show_text_json(dr_show_yielding(q, op)));
    dr_json_put(&j, "atomic", json_boolean(op->is_atomic));
    dr_json_put(&j, "past_no_return", json_boolean(op->is_past_no_return));
    dr_json_put(&j, "rollback_to", json_integer(op->rollback_to));
    /* Items before steps: people and scripts look for the first "done". */
    dr_json_put(&j, "items", items_json(q, op, details));
    dr_json_put(&j, "count_certain", json_boolean(dr_show_is_count_certain(q, op)));
    dr_json_put(&j, "progress_percentage", percent_json(op));
    dr_json_put(&j, "steps", steps_json(op));
    dr_json_put(&j, "source", op->source_op != 0 ? json_integer(op->source_op) : json_null());
    dr_json_put(&j, "parent", op->parent_id != 0 ? json_integer(op->parent_id) : json_null());
    const bool has_failed =
        op->has_children && dr_child_ids(q, op->id, children, &ignored) != DR_OK;
    dr_json_put(&j, "children", children);
    if (has_failed || dr_cause_add_json(q, op, j, &ignored) != DR_OK) {
        json_decref(j);
        return nullptr;
    }
    return j;
}

json_t *dr_show_op_brief_json(struct dr_queue *q, const struct dr_op *op)
{
    return brief_json(q, op, nullptr);
}

json_t *dr_show_listed_op_json(struct dr_queue *q, const struct dr_op *op, const json_t *details)
{
    const json_t *job = json_object_get(details, "job");
    json_t *j = brief_json(q, op, details);
    const bool may_have_emptied =
        details == nullptr || op->has_children || dr_json_get_flag(details, "empties");
    dr_json_put(&j, "emptied", may_have_emptied ? dr_emptied_json(q, op) : json_array());
    json_t *verdict = dr_uid_is_private(op->uid) ? dr_certificate_verdict(q, op->id) : nullptr;
    if (json_object_set_new(j, "verdict", verdict != nullptr ? verdict : json_null()) != 0 ||
        json_object_update_new(j, job != nullptr ? dr_selection_of_job(dr_kinds_find(op->kind), job)
                                                 : dr_selection_json(q, op)) != 0) {
        json_decref(j);
        return nullptr;
    }
    return j;
}

json_t *dr_show_op_json(struct dr_queue *q, const struct dr_op *op)
{
    json_t *j = dr_show_listed_op_json(q, op, nullptr);
    if (op->parent_id != 0 && !dr_uid_is_private(op->uid)) {
        char title[DR_PART_TITLE_BYTES];
        dr_json_put(&j, "part", dr_show_text_json(dr_part_title(q, op, title)));
    }
    if (dr_parts_are_one(op)) {
        dr_json_put(&j, "by_part", dr_parts_json(q, op));
    }
    return j;
}

static void add_steps(const struct dr_op *op, struct dr_str *out)
{
    char count[COUNT_BYTES];
    dr_str_addf(out, "steps:     %s", dr_human_count(op->steps, count, sizeof count));
    const char *separator = " (";
    for (uint32_t s = 0; s < DR_S_COUNT; s++) {
        if (op->count[s] > 0) {
            dr_str_addf(out, "%s%s %s", separator,
                        dr_human_count(op->count[s], count, sizeof count),
                        dr_show_step_status((enum dr_step_status)s));
            separator = ", ";
        }
    }
    dr_str_add(out, strcmp(separator, ", ") == 0 ? ")\n" : "\n");
}

static void add_undo(struct dr_queue *q, const struct dr_op *op, struct dr_str *out)
{
    char when[WHEN_BYTES];
    dr_str_add(out, "undo:      ");
    if (dr_show_is_undo_still_open(q, op)) {
        dr_str_add(out, "until its last step begins\n");
    } else if (op->is_irreversible) {
        dr_str_add(out, "none, it is irreversible\n");
    } else if (op->is_archive_expired) {
        dr_str_add(out, "none: the archive has expired\n");
    } else if (dr_cause_keeps_archive(op)) {
        dr_str_add(out, "kept until you remove it, because not everything is back\n");
    } else if (op->is_kept_for_tier) {
        dr_str_add(out, "kept " DR_WHILE_TIERED "\n");
    } else if (op->archive_until != 0) {
        dr_str_addf(out, "kept until %s\n", dr_show_when(op->archive_until, when, sizeof when));
    } else if (op->is_atomic && op->ended_at != 0) {
        dr_str_add(out, "by commands, without an archive\n");
    } else {
        dr_str_add(out, "kept from the first batch on\n");
    }
}

struct family {
    struct dr_queue *q;
    struct dr_str *out;
};

static enum dr_code add_child_line(void *arg, const struct dr_op *child, struct dr_err *err)
{
    char items[COUNT_BYTES];
    const struct family *f = arg;
    dr_str_addf(f->out, "part:      %lld, %s of %s: %s, %s %s\n", (long long)child->id,
                dr_kinds_shown(child->kind), child->target, dr_show_status(f->q, child),
                dr_human_count(child->items_done, items, sizeof items),
                dr_kinds_words(child->kind)->done);
    return DR_OK;
}

void dr_show_family(struct dr_queue *q, const struct dr_op *op, struct dr_str *out)
{
    struct dr_err err = {};
    if (op->parent_id != 0) {
        dr_str_addf(out, "part of:   operation %lld\n", (long long)op->parent_id);
    }
    if (dr_parts_are_one(op)) {
        dr_parts_print(q, op, "part:      ", out);
    } else if (op->has_children &&
               dr_each_child(q, op->id, add_child_line, &(struct family){q, out}, &err) != DR_OK) {
        dr_str_addf(out, "part:      not known: %s\n", err.msg);
    }
}

bool dr_show_is_count_certain(struct dr_queue *q, const struct dr_op *op)
{
    return op->ended_at != 0 && !dr_queue_lacks_last_batch(q, op);
}

const char *dr_show_count_doubt(struct dr_queue *q, const struct dr_op *op)
{
    return dr_queue_lacks_last_batch(q, op) ? "; an interrupted batch may not be counted" : "";
}

static void add_time(const char *label, dr_wall_ms at, struct dr_str *out)
{
    char when[WHEN_BYTES];
    if (at != 0) {
        dr_str_addf(out, "%-10s %s\n", label, dr_show_when(at, when, sizeof when));
    }
}

void dr_show_identity(struct dr_queue *q, const struct dr_op *op, struct dr_str *out)
{
    char url[URL_BYTES];
    const struct dr_kind *kind = dr_kinds_find(op->kind);
    dr_str_addf(out, "operation: %lld (%s)\nkind:      %s\ntarget:    %s\n", (long long)op->id,
                op->group, dr_kinds_shown(op->kind), op->target);
    if (kind == nullptr || kind->fixed_store == nullptr) {
        dr_str_addf(out, "store:     %s\n", dr_named_show(op->store_url, url, sizeof url));
    }
    dr_selection_print(q, op, out);
}

void dr_show_op(struct dr_queue *q, const struct dr_op *op, struct dr_str *out)
{
    char a[COUNT_BYTES];
    char percent[COUNT_BYTES];
    char counts[DR_SHOW_COUNTS_BYTES];
    dr_show_identity(q, op, out);
    dr_str_addf(out, "status:    %s", dr_show_status(q, op));
    if (op->waiting[0] != '\0') {
        dr_str_addf(out, ", waiting: %s", op->waiting);
    } else if (dr_show_yielding(q, op) != nullptr) {
        dr_str_addf(out, ", " DR_SHOW_YIELDING, (long long)op->id, op->waiting_brake);
    }
    dr_str_addf(out, "\n%-10s %s%s%s\n",
                op->desired_state == DR_DESIRED_UNAPPROVED ? "saved by:" : "asked by:",
                op->requested_by, op->request_reason[0] != '\0' ? ": " : "", op->request_reason);
    show_percent(op, percent, sizeof percent);
    if (dr_show_has_count(op)) {
        char items[DR_SHOW_ITEMS_BYTES];
        dr_str_addf(
            out, "items:     %s of about %s %s (%s)", dr_human_count(op->items_done, a, sizeof a),
            dr_show_items(op, op->items_estimated, items), dr_kinds_words(op->kind)->done, percent);
    } else {
        dr_str_addf(out, "progress:  %s", percent);
    }
    if (op->status == DR_O_RUNNING && op->waiting[0] == '\0' && op->scan_left_ms > 0 &&
        !dr_show_is_interrupted(q, op)) {
        dr_str_addf(out, ", ETA %s", dr_human_ms(op->scan_left_ms, a, sizeof a));
    }
    dr_str_addf(out, "%s%s\n", dr_show_undo_counts(op, counts), dr_show_count_doubt(q, op));
    add_steps(op, out);
    dr_show_family(q, op, out);
    add_time("created:", op->created_at, out);
    add_time("started:", op->started_at, out);
    add_time("ended:", op->ended_at, out);
    if (op->source_op != 0) {
        dr_str_add(out, "undo:      none: it is a restore\n");
        return;
    }
    if (op->is_past_no_return) {
        dr_str_add(out, "undo:      none: it is past the point of no return\n");
        return;
    }
    add_undo(q, op, out);
}

const struct dr_column dr_show_op_columns[DR_SHOW_OP_COLUMNS] = {
    {.head = "OP", .is_number = true},
    {.head = "STATUS"},
    {.head = "KIND", .drop_order = 1},
    {.head = "TARGET"},
    {.head = "DONE", .is_number = true, .drop_order = 3},
    {.head = "ITEMS", .is_number = true},
    {.head = "STARTED", .drop_order = 2}};

void dr_show_op_cells(struct dr_queue *q, const struct dr_op *op, struct dr_str *cell)
{
    char text[COUNT_BYTES];
    dr_str_addf(&cell[0], "%lld", (long long)op->id);
    dr_str_add(&cell[1], dr_show_status(q, op));
    dr_str_add(&cell[2], dr_kinds_shown(op->kind));
    dr_str_add(&cell[3], op->target);
    show_percent(op, text, sizeof text);
    dr_str_add(&cell[4], text);
    dr_str_add(&cell[5],
               dr_show_has_count(op) ? dr_human_count(op->items_done, text, sizeof text) : "-");
    dr_str_add(&cell[5], dr_queue_lacks_last_batch(q, op) ? "+" : "");
    dr_str_add(&cell[6], dr_show_when(op->started_at, text, sizeof text));
}

json_t *dr_show_step_json(const struct dr_step *s)
{
    json_t *j = json_pack(
        "{s:I, s:I, s:s, s:s, s:I, s:o, s:o, s:I, s:I, s:I, s:I, s:I}", "id", (json_int_t)s->id,
        "operation", (json_int_t)s->op_id, "kind", dr_step_kind_name(s->kind), "status",
        dr_step_status_name(s->status), "stage", (json_int_t)s->stage, "node",
        dr_show_text_json(s->node), "title", dr_show_text_json(s->title), "tries",
        (json_int_t)s->tries, "estimated", (json_int_t)s->estimated, "done", (json_int_t)s->done,
        "undone", (json_int_t)s->undone, "duration_ms", (json_int_t)s->duration_ms);
    dr_json_put(&j, "next_attempt_at", dr_json_time(s->next_attempt_at));
    dr_json_put(&j, "lease_owner", json_string(s->lease_owner));
    dr_json_put(&j, "last_error", dr_show_text_json(s->last_error));
    dr_json_put(&j, "last_error_code",
                s->last_error_code == DR_OK ? json_null()
                                            : json_string(dr_code_name(s->last_error_code)));
    dr_json_put(&j, "waits_because", json_string(s->waits_because));
    dr_json_put(&j, "waits_for_step",
                s->waits_for_step > 0 ? json_integer(s->waits_for_step) : json_null());
    dr_json_put(&j, "waits_for_stage",
                s->waits_for_stage >= 0 ? json_integer(s->waits_for_stage) : json_null());
    return j;
}
