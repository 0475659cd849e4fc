/* SPDX-License-Identifier: Apache-2.0 */
/* Remembers which keys the newer frames of a segment hold. An item that was archived twice comes
 * back in its newest form, and its older form is then no conflict. */
#include "base/hash.h"
#include "engine/step/step_private.h"

/* 22 MiB. A full set starts again, which at worst reports an older form as a conflict. */
constexpr int KEYS_MAX = 3 << 19;

static enum dr_code add_frame(struct seen_keys *s, struct dr_archive_reader *reader, uint64_t n,
                              struct dr_err *err)
{
    const struct dr_archive_item *item = nullptr;
    uint64_t count = 0;
    enum dr_code rc = dr_archive_read(reader, n, &item, &count, err);
    if (rc == DR_CORRUPT) { /* counted when it had its turn */
        dr_err_clear(err);
        return DR_OK;
    }
    for (uint64_t i = 0; rc == DR_OK && i < count; i++) {
        if (s->hashes.count == KEYS_MAX) {
            dr_set_fini(&s->hashes);
        }
        if (item[i].outcome != DR_ARCHIVE_STAYED) {
            const uint64_t hash = dr_fnv1a(DR_FNV_START, item[i].key, item[i].key_len);
            DR_TRY(dr_set_try_add(&s->hashes, &hash, sizeof hash, err));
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
    const uint64_t hash = dr_fnv1a(DR_FNV_START, item->key, item->key_len);
    return dr_set_has(&s->hashes, &hash, sizeof hash);
}
