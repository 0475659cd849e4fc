/* SPDX-License-Identifier: Apache-2.0 */
/* Implements engine/operation/parts.h. */
#include "engine/operation/parts.h"

#include <inttypes.h>
#include <stdio.h>

#include "archive/keys/keys.h"
#include "base/json_build.h"
#include "engine/operation/show.h"
#include "engine/operation/steer.h"
#include "engine/queue/legal_holds.h"
#include "obs/log.h"

constexpr int PLAIN_LINES_MAX = 20;
constexpr int LINES_MAX = 50;
constexpr size_t COUNT_BYTES = 32;

const char *dr_part_title(struct dr_queue *q, const struct dr_op *child,
                          char buf[DR_PART_TITLE_BYTES])
{
    DR_AUTO(free) struct dr_step *step = dr_calloc(1, sizeof *step);
    uint32_t count = 0;
    const enum dr_code rc = dr_queue_steps(q, child->parent_id, DR_S_COUNT, child->parent_step - 1,
                                           step, 1, &count, nullptr);
    if (rc == DR_OK && count == 1 && step->title[0] != '\0') {
        dr_copy_text(buf, DR_PART_TITLE_BYTES, step->title);
    } else {
        (void)snprintf(buf, DR_PART_TITLE_BYTES, "operation %" PRId64, child->id);
    }
    return buf;
}

bool dr_parts_are_one(const struct dr_op *op)
{
    return op->has_children && !dr_uid_is_private(op->uid);
}

static bool has_ended_as_asked(const struct dr_op *part)
{
    return part->status == DR_O_DONE || part->status == DR_O_ROLLED_BACK;
}

bool dr_part_is_folded(const struct dr_op *op)
{
    return op->parent_id != 0 && !dr_uid_is_private(op->uid) && has_ended_as_asked(op);
}

enum dr_code dr_parts_count_left(struct dr_queue *q, const struct dr_op *op,
                                 struct dr_items_left *out, struct dr_err *err)
{
    if (dr_parts_are_one(op)) {
        return dr_queue_left_by_children(q, op->id, out, err);
    }
    *out = (struct dr_items_left){};
    DR_TRY(dr_queue_late(q, op->id, &out->late, err));
    return dr_queue_held(q, op->id, &out->held, err);
}

struct listing {
    struct dr_queue *queue;
    json_t *list;
    const char *prefix;
    struct dr_str *out;
    uint64_t shown, hidden;
};

static enum dr_code add_entry(void *arg, const struct dr_op *part, struct dr_err *err)
{
    const struct listing *l = arg;
    char title[DR_PART_TITLE_BYTES];
    struct dr_items_left left;
    DR_TRY(dr_parts_count_left(l->queue, part, &left, err));
    json_t *entry = json_pack(
        "{s:I, s:o, s:s, s:o, s:s, s:I, s:I, s:I, s:I, s:I}", "operation", (json_int_t)part->id,
        "title", dr_show_text_json(dr_part_title(l->queue, part, title)), "kind", part->kind,
        "target", dr_show_text_json(part->target), "status", dr_op_status_name(part->status),
        "done", (json_int_t)part->items_done, "undone", (json_int_t)part->items_undone, "held",
        (json_int_t)left.held, "late", (json_int_t)left.late, "skipped",
        (json_int_t)part->items_skipped);
    return dr_json_add(l->list, entry, err);
}

json_t *dr_parts_json(struct dr_queue *q, const struct dr_op *op)
{
    DR_AUTO(json) json_t *list = json_array();
    struct listing l = {.queue = q, .list = list};
    struct dr_err ignored = {};
    return dr_each_child(q, op->id, add_entry, &l, &ignored) == DR_OK ? json_incref(list) : nullptr;
}

static void add_count(uint64_t count, const char *words, struct dr_str *out)
{
    char number[COUNT_BYTES];
    if (count > 0) {
        dr_str_addf(out, ", %s %s", dr_human_count(count, number, sizeof number), words);
    }
}

static enum dr_code add_line(void *arg, const struct dr_op *part, struct dr_err *err)
{
    struct listing *l = arg;
    char title[DR_PART_TITLE_BYTES];
    char done[COUNT_BYTES];
    char counts[DR_SHOW_COUNTS_BYTES];
    struct dr_items_left left;
    DR_TRY(dr_parts_count_left(l->queue, part, &left, err));
    const uint64_t stayed =
        left.held + left.late + part->items_skipped + dr_show_not_restored(part);
    const uint64_t limit = stayed > 0 ? LINES_MAX : PLAIN_LINES_MAX;
    if (has_ended_as_asked(part) && l->shown >= limit) {
        l->hidden++;
        return DR_OK;
    }
    l->shown++;
    dr_str_addf(l->out, "%s%s (operation %" PRId64 "), %s of %s: %s, %s %s%s", l->prefix,
                dr_part_title(l->queue, part, title), part->id, part->kind, part->target,
                dr_show_status(l->queue, part), dr_human_count(part->items_done, done, sizeof done),
                dr_kinds_words(part->kind)->done, dr_show_undo_counts(part, counts));
    add_count(left.held, "held", l->out);
    add_count(left.late, "late", l->out);
    dr_str_addc(l->out, '\n');
    return DR_OK;
}

void dr_parts_print(struct dr_queue *q, const struct dr_op *op, const char *prefix,
                    struct dr_str *out)
{
    char count[COUNT_BYTES];
    struct listing l = {.queue = q, .prefix = prefix, .out = out};
    struct dr_err err = {};
    if (dr_each_child(q, op->id, add_line, &l, &err) != DR_OK) {
        dr_str_addf(out, "%snot known: %s\n", prefix, err.msg);
    } else if (l.hidden > 0) {
        dr_str_addf(out, "%s%s more; drover status %" PRId64 " --json lists all\n", prefix,
                    dr_human_count(l.hidden, count, sizeof count), op->id);
    }
}
