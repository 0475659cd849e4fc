/* SPDX-License-Identifier: Apache-2.0 */
/* Reads from the lists of conflicts which items nothing may refer to. No state; any thread. */
#include "engine/undo/lost.h"

#include "engine/queue/children.h"
#include "engine/undo/conflicts.h"

void dr_lost_add(json_t *lost, const struct dr_op *part, const json_t *line)
{
    if (dr_json_get_flag(line, "reference") || dr_json_get_flag(line, "masked") ||
        dr_lost_has_cause(line, DR_REJECT_TRIGGERED) ||
        dr_json_get_text(line, "table") == nullptr) {
        return;
    }
    json_t *last = json_array_get(lost, json_array_size(lost) - 1);
    if (dr_json_get_integer(last, "op") != part->id) {
        last = json_pack("{s:I, s:o, s:[]}", "op", (json_int_t)part->id, "store",
                         json_string_nocheck(part->store_url), "lines");
        (void)json_array_append_new(lost, last);
    }
    static const char *const members[] = {"table", "key", "fate", "cause", "differs"};
    json_t *kept = json_object();
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
        (void)json_object_set(kept, members[i], json_object_get(line, members[i]));
    }
    (void)json_array_append_new(json_object_get(last, "lines"), kept);
}

static void add_key(json_t *tables, const json_t *line)
{
    const char *table = dr_json_get_text(line, "table");
    const json_t *key = json_object_get(line, "key");
    if (json_object_size(key) == 0) {
        return;
    }
    if (json_object_get(tables, table) == nullptr) {
        (void)json_object_set_new(tables, table, json_object());
    }
    DR_AUTO(free) char *text = dr_json_text(key);
    (void)json_object_set_new(json_object_get(tables, table), text, json_true());
}

void dr_lost_aim(struct dr_undo *u, const char *store_url)
{
    json_decref(u->restore.lost);
    u->restore.lost = json_object();
    DR_JSON_EACH (part, u->lost) {
        const json_t *lines =
            dr_json_has_text(part, "store", store_url) ? json_object_get(part, "lines") : nullptr;
        for (size_t k = 0; k < json_array_size(lines); k++) {
            add_key(u->restore.lost, json_array_get(lines, k));
        }
    }
}

struct reading {
    json_t *lost;
    struct dr_op part;
};

static void take_line(void *arg, const json_t *line)
{
    struct reading *r = arg;
    dr_lost_add(r->lost, &r->part, line);
}

/* Parts are rolled back newest first. */
enum dr_code dr_lost_find(struct dr_queue *q, struct dr_undo *u, struct dr_err *err)
{
    struct dr_op own;
    DR_TRY(dr_queue_op(q, u->op_id, &own, err));
    if (own.parent_id == 0) {
        return DR_OK;
    }
    DR_AUTO(json) json_t *ids = json_array();
    struct reading r = {.lost = u->lost = json_array()};
    DR_TRY(dr_queue_rejecting_child_ids(q, own.parent_id, own.id, ids, err));
    DR_JSON_EACH (id, ids) {
        DR_TRY(dr_queue_op(q, json_integer_value(id), &r.part, err));
        DR_TRY(dr_conflicts_each(q, r.part.id, take_line, &r, err));
    }
    dr_lost_aim(u, own.store_url);
    return DR_OK;
}
