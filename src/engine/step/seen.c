/* SPDX-License-Identifier: Apache-2.0 */
/* Remembers which keys the newer frames of a segment hold. An item that was archived twice comes
 * back in its newest form, and its older form is then no conflict. */
#include <string.h>

#include "base/hash.h"
#include "engine/step/step_private.h"

/* 16 MiB. A full set starts again, which at worst reports an older form as a conflict. */
enum { SLOTS_MIN = 1 << 10, SLOTS_MAX = 1 << 21 };

static uint64_t hash_of(const void *key, size_t bytes)
{
    uint64_t hash = dr_fnv1a(DR_FNV_START, key, bytes);
    return hash == 0 ? 1 : hash;
}

static uint64_t *find_slot(const struct seen_keys *s, uint64_t hash)
{
    size_t at = (size_t)(hash ^ hash >> 32) & (s->room - 1);
    while (s->slot[at] != 0 && s->slot[at] != hash) {
        at = (at + 1) & (s->room - 1);
    }
    return &s->slot[at];
}

static enum dr_code make_room(struct seen_keys *s, struct dr_err *err)
{
    if (s->room == SLOTS_MAX) {
        memset(s->slot, 0, s->room * sizeof *s->slot);
        s->count = 0;
        return DR_OK;
    }
    const struct seen_keys old = *s;
    const size_t room = old.room == 0 ? SLOTS_MIN : 2 * old.room;
    uint64_t *slot = dr_try_calloc(room, sizeof *slot);
    if (slot == NULL) {
        return dr_fail_nomem(err);
    }
    s->slot = slot;
    s->room = room;
    for (size_t i = 0; i < old.room; i++) {
        if (old.slot[i] != 0) {
            *find_slot(s, old.slot[i]) = old.slot[i];
        }
    }
    dr_free(old.slot);
    return DR_OK;
}

static enum dr_code add_frame(struct seen_keys *s, struct dr_archive_reader *reader, uint64_t n,
                              struct dr_err *err)
{
    const struct dr_archive_item *item = NULL;
    uint64_t count = 0;
    enum dr_code rc = dr_archive_read(reader, n, &item, &count, err);
    if (rc == DR_CORRUPT) { /* counted when it had its turn */
        dr_err_clear(err);
        return DR_OK;
    }
    for (uint64_t i = 0; rc == DR_OK && i < count; i++) {
        DR_TRY(4 * s->count >= 3 * s->room ? make_room(s, err) : DR_OK);
        if (item[i].outcome != DR_ARCHIVE_STAYED) {
            const uint64_t hash = hash_of(item[i].key, item[i].key_len);
            uint64_t *slot = find_slot(s, hash);
            s->count += *slot == 0;
            *slot = hash;
        }
    }
    return rc;
}

enum dr_code dr_seen_add_newer(struct seen_keys *s, struct dr_archive_reader *reader, uint64_t n,
                               struct dr_err *err)
{
    const uint64_t frames = dr_archive_frame_count(reader);
    for (; frames - s->frames > n + 1; s->frames++) {
        DR_TRY(add_frame(s, reader, frames - 1 - s->frames, err));
    }
    return DR_OK;
}

bool dr_seen_has(const struct seen_keys *s, const struct dr_item *item)
{
    return s->room > 0 && *find_slot(s, hash_of(item->key, item->key_len)) != 0;
}
