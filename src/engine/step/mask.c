/* SPDX-License-Identifier: Apache-2.0 */
/* Gives a range with masks the keys of its tokens. Runs on the step's thread. */
#include "store/mask.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/file.h"
#include "engine/queue/erasures.h"
#include "engine/step/step_private.h"

enum { SECRET_BYTES_MIN = 16, SECRET_BYTES_MAX = 4096 };

static enum dr_code read_key_file(const char *path, struct dr_mask_keys *keys, struct dr_err *err)
{
    DR_AUTO(free) char *secret = NULL;
    size_t bytes = 0;
    enum dr_code rc = dr_file_load(path, SECRET_BYTES_MAX, &secret, &bytes, err);
    while (rc == DR_OK && bytes > 0 && isspace((unsigned char)secret[bytes - 1])) {
        bytes--;
    }
    if (rc == DR_OK && bytes < SECRET_BYTES_MIN) {
        rc = dr_fail(err, DR_INPUT, "%s has fewer than %d bytes", path, SECRET_BYTES_MIN);
    }
    if (rc == DR_OK) {
        dr_mask_derive_key(secret, bytes, keys);
        explicit_bzero(secret, bytes);
    } else {
        dr_wrap(err, "DROVER_MASK_KEY_FILE");
    }
    return rc;
}

static enum dr_code load_key(const struct dr_step_run *run, struct dr_mask_keys *keys,
                             struct dr_err *err)
{
    const char *path = getenv("DROVER_MASK_KEY_FILE");
    char secret[DR_HASH_KEY_BYTES];
    if (path != NULL && path[0] != '\0') {
        return read_key_file(path, keys, err);
    }
    enum dr_code rc = dr_queue_hash_key(run->env->queue, !run->lease->is_undo, secret, err);
    if (rc == DR_OK) {
        dr_mask_derive_key(secret, strlen(secret), keys);
    }
    explicit_bzero(secret, sizeof secret);
    return rc;
}

enum dr_code dr_step_prepare_mask(struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_undo *undo = run->env->undo;
    struct dr_range *range = &run->spec.range;
    struct dr_masks masks;
    if (undo != NULL && undo->choice != NULL && undo->choice->aim.is_copy) {
        range->mask = NULL; /* a copy gets the whole items */
    }
    run->is_update = dr_mask_is_update(range->mask);
    if (range->mask == NULL || run->is_update) {
        return DR_OK;
    }
    struct dr_mask_keys *keys = dr_arena_alloc(run->arena, sizeof *keys);
    range->mask_keys = keys;
    struct dr_op op = {0};
    DR_TRY(dr_masks_read(range->mask, run->arena, &masks, err));
    if (dr_masks_have(&masks, DR_MASK_NOW)) {
        DR_TRY(dr_queue_op(run->env->queue, run->lease->op_id, &op, err));
    }
    *keys = (struct dr_mask_keys){.seed = run->lease->op_uid, .now_ms = op.created_at};
    return dr_masks_have(&masks, DR_MASK_HASH) ? load_key(run, keys, err) : DR_OK;
}
