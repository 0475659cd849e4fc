/* SPDX-License-Identifier: Apache-2.0 */
/* Reads from the lists of conflicts which rows nothing may refer to. No state; any thread. */
#include "engine/undo/lost.h"

#include <string.h>

#include "base/json_build.h"
#include "engine/queue/erasures.h"
#include "engine/undo/conflicts.h"
#include "store/restore.h"

static bool has_cause(const json_t *line, enum dr_reject_cause cause)
{
    return dr_json_has_text(line, "cause", dr_reject_cause_name(cause));
}

void dr_lost_add(json_t *lost, const json_t *line)
{
    const char *table = dr_json_get_text(line, "table");
    const json_t *key = json_object_get(line, "key");
    const bool is_there = dr_json_get_flag(line, "reference") || dr_json_get_flag(line, "masked") ||
                          has_cause(line, DR_REJECT_TRIGGERED);
    if (is_there || table == NULL || json_object_size(key) == 0) {
        return;
    }
    if (json_object_get(lost, table) == NULL) {
        (void)json_object_set_new(lost, table, json_object());
    }
    DR_AUTO(free) char *text = dr_json_text(key);
    (void)json_object_set_new(json_object_get(lost, table), text,
                              json_boolean(has_cause(line, DR_REJECT_KEY_TAKEN)));
}

static void take_line(void *lost, const json_t *line)
{
    dr_lost_add(lost, line);
}

/* Parts are rolled back newest first. */
enum dr_code dr_lost_find(struct dr_queue *q, int64_t op_id, json_t **out, struct dr_err *err)
{
    struct dr_op own;
    struct dr_op other;
    *out = NULL;
    DR_TRY(dr_queue_op(q, op_id, &own, err));
    *out = own.parent_id != 0 ? json_object() : NULL;
    for (int64_t id = op_id; *out != NULL;) {
        DR_TRY(dr_queue_next_of_family(q, own.parent_id, id, &id, err));
        if (id == 0) {
            break;
        }
        DR_TRY(dr_queue_op(q, id, &other, err));
        if (other.items_conflict + other.items_misfit > 0 &&
            strcmp(other.store_url, own.store_url) == 0) {
            DR_TRY(dr_conflicts_each(q, id, take_line, *out, err));
        }
    }
    return DR_OK;
}
