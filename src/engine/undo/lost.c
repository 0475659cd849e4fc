/* SPDX-License-Identifier: Apache-2.0 */
/* Reads from the lists of conflicts which items nothing may refer to. No state; any thread. */
#include "engine/undo/lost.h"

#include <stdio.h>

#include "base/json_build.h"
#include "engine/operation/show.h"
#include "engine/operation/steer.h"
#include "engine/queue/documents.h"
#include "engine/undo/conflicts.h"

enum { NAME_BYTES = 96 };

static bool is_back(const struct dr_op *part)
{
    return part->status == DR_O_ROLLED_BACK && dr_show_not_restored(part) == 0;
}

static const char *back_name(const struct dr_op *part, char name[NAME_BYTES])
{
    (void)snprintf(name, NAME_BYTES, DR_DOCUMENTS_OF_OP "back-%lld.json",
                   (long long)part->parent_id, (long long)part->id);
    return name;
}

enum dr_code dr_lost_remember(struct dr_queue *q, const struct dr_op *part, struct dr_err *err)
{
    char name[NAME_BYTES];
    return is_back(part) ? dr_queue_save_document(q, back_name(part, name), "{}", err) : DR_OK;
}

enum dr_code dr_lost_add_part(struct dr_queue *q, const struct dr_op *part, json_t *lost,
                              struct dr_err *err)
{
    char name[NAME_BYTES];
    DR_AUTO(json) json_t *memory = NULL;
    DR_TRY(dr_queue_load_document(q, back_name(part, name), &memory, err));
    return dr_json_add(lost,
                       json_pack("{s:I, s:o, s:b, s:[]}", "op", (json_int_t)part->id, "store",
                                 json_string_nocheck(part->store_url), "was_back",
                                 memory != NULL || is_back(part), "lines"),
                       err);
}

void dr_lost_add(void *lost, const json_t *line)
{
    if (dr_json_get_flag(line, "reference") || dr_json_get_flag(line, "masked") ||
        dr_lost_has_cause(line, DR_REJECT_TRIGGERED) || dr_json_get_text(line, "table") == NULL) {
        return;
    }
    const json_t *part = json_array_get(lost, json_array_size(lost) - 1);
    const bool is_changed =
        dr_json_get_flag(part, "was_back") && dr_lost_has_cause(line, DR_REJECT_KEY_TAKEN);
    (void)json_array_append_new(json_object_get(part, "lines"),
                                json_pack("{s:O, s:O*, s:O*, s:O*}", "table",
                                          json_object_get(line, "table"), "key",
                                          json_object_get(line, "key"), "fate",
                                          is_changed ? NULL : json_object_get(line, "fate"),
                                          "cause", json_object_get(line, "cause")));
}

static void add_key(json_t *tables, const json_t *line)
{
    const char *table = dr_json_get_text(line, "table");
    const json_t *key = json_object_get(line, "key");
    if (json_object_size(key) == 0 || json_object_get(line, "fate") == NULL) {
        return;
    }
    if (json_object_get(tables, table) == NULL) {
        (void)json_object_set_new(tables, table, json_object());
    }
    DR_AUTO(free) char *text = dr_json_text(key);
    (void)json_object_set_new(json_object_get(tables, table), text, json_true());
}

void dr_lost_aim(struct dr_undo *u, const char *store_url)
{
    json_decref(u->restore.lost);
    u->restore.lost = json_object();
    for (size_t i = 0; i < json_array_size(u->lost); i++) {
        const json_t *part = json_array_get(u->lost, i);
        const json_t *lines =
            dr_json_has_text(part, "store", store_url) ? json_object_get(part, "lines") : NULL;
        for (size_t k = 0; k < json_array_size(lines); k++) {
            add_key(u->restore.lost, json_array_get(lines, k));
        }
    }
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
    struct dr_op part;
    u->lost = json_array();
    DR_TRY(dr_child_ids(q, own.parent_id, ids, err));
    for (size_t i = json_array_size(ids); i-- > 0;) {
        const int64_t id = json_integer_value(json_array_get(ids, i));
        if (id == own.id) {
            break;
        }
        DR_TRY(dr_queue_op(q, id, &part, err));
        if (part.items_conflict + part.items_misfit > 0) {
            DR_TRY(dr_lost_add_part(q, &part, u->lost, err));
            DR_TRY(dr_conflicts_each(q, id, dr_lost_add, u->lost, err));
        }
    }
    dr_lost_aim(u, own.store_url);
    return DR_OK;
}
