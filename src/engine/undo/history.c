/* SPDX-License-Identifier: Apache-2.0 */
/* Asks nodes for their history during a rollback. Worker threads. */
#include "engine/undo/history.h"

#include <string.h>

static bool is_restoring(const struct dr_store *store, const struct dr_lease *l)
{
    return store != nullptr && l->is_undo && l->kind == DR_STEP_ERASE;
}

static enum dr_code note(struct dr_queue *q, struct dr_store *store, int64_t op_id,
                         const char *node, struct dr_err *err)
{
    struct dr_store_identity now;
    DR_TRY(dr_store_identify(store, node, &now, err));
    return dr_queue_note_history(q, op_id, node, now.history, err);
}

enum dr_code dr_history_begin(struct dr_queue *q, struct dr_store *store, const struct dr_lease *l,
                              struct dr_err *err)
{
    return is_restoring(store, l) ? note(q, store, l->op_id, l->node, err) : DR_OK;
}

enum dr_code dr_history_end(struct dr_queue *q, struct dr_store *store, const struct dr_lease *l,
                            struct dr_err *err)
{
    char node[DR_NAME_BYTES] = "";
    if (!is_restoring(store, l)) {
        return DR_OK;
    }
    DR_TRY(note(q, store, l->op_id, l->node, err));
    while (true) {
        DR_TRY(dr_queue_next_restored_node(q, l->op_id, node, err));
        if (node[0] == '\0') {
            break;
        }
        DR_TRY(strcmp(node, l->node) == 0 ? DR_OK : note(q, store, l->op_id, node, err));
    }
    return DR_OK;
}
