/* SPDX-License-Identifier: Apache-2.0 */
/* Batches and surveys: the containers adapters fill. */
#include "base/array.h"
#include "store/store.h"

constexpr size_t BLOCK_BYTES = 256 * 1024;

/* The item array lives outside the arena, so that growing it wastes nothing. */
struct owned_batch {
    struct dr_batch batch; /* first: the public view */
    size_t room;
};

enum dr_code dr_batch_create(struct dr_batch **out, struct dr_err *err)
{
    *out = nullptr;
    struct owned_batch *b = dr_calloc(1, sizeof *b);
    b->batch.arena = dr_arena_create(BLOCK_BYTES);
    *out = &b->batch;
    return DR_OK;
}

void dr_batch_swap(struct dr_batch *a, struct dr_batch *b)
{
    const struct owned_batch kept = *(struct owned_batch *)a;
    *(struct owned_batch *)a = *(struct owned_batch *)b;
    *(struct owned_batch *)b = kept;
}

void dr_batch_reset(struct dr_batch *b)
{
    dr_arena_reset(b->arena);
    b->schema = nullptr;
    b->count = 0;
    b->bytes = 0;
    b->is_end = false;
    b->is_layered = false;
    b->after.len = 0;
    b->may_read_on = false;
    b->is_sparse = false;
    b->is_suspect = false;
    b->counts_rows = false;
    b->skipped = nullptr;
    b->skipped_count = b->skipped_room = 0;
    b->read_token = 0;
    b->looked = 0;
    b->scanned = 0;
    b->search_us = 0;
    b->is_proven = false;
    b->unclear = 0;
    b->unclear_example = nullptr;
}

void dr_batch_destroy(struct dr_batch *b)
{
    if (b == nullptr) {
        return;
    }
    dr_arena_destroy(b->arena);
    dr_free(b->item);
    dr_free(b);
}

enum dr_code dr_batch_add(struct dr_batch *b, const void *key, size_t key_len, const void *value,
                          size_t value_len, struct dr_err *err)
{
    struct owned_batch *own = (struct owned_batch *)b;
    if (key_len > UINT32_MAX || value_len > UINT32_MAX) {
        return dr_fail(err, DR_UNSUPPORTED, "an item of more than 4 GiB");
    }
    DR_ARRAY_GROW(b->item, b->count, own->room);
    struct dr_item item = {.key_len = (uint32_t)key_len, .value_len = (uint32_t)value_len};
    item.key = dr_arena_memdup(b->arena, key, key_len);
    item.value = value == nullptr ? nullptr : dr_arena_try_memdup(b->arena, value, value_len);
    if (value != nullptr && item.value == nullptr) {
        return dr_fail_nomem(err);
    }
    b->item[b->count++] = item;
    b->bytes += key_len + value_len;
    return DR_OK;
}

enum dr_code dr_batch_reject(const struct dr_batch *b, uint64_t i, enum dr_reject_cause cause,
                             json_t *key, const char *reason, struct dr_err *err)
{
    DR_AUTO(free) char *text = key == nullptr ? nullptr : dr_json_text_in_order(key);
    const struct dr_reject reject = {.cause = cause,
                                     .key = text == nullptr ? nullptr
                                                            : dr_arena_strdup(b->arena, text),
                                     .reason = dr_arena_strdup(b->arena, reason)};
    json_decref(key);
    b->item[i].reject =
        reject.key == nullptr ? nullptr : dr_arena_memdup(b->arena, &reject, sizeof reject);
    return b->item[i].reject == nullptr ? dr_fail_text(err) : DR_OK;
}

void dr_survey_destroy(struct dr_survey *s)
{
    if (s != nullptr) {
        dr_arena_destroy(s->arena);
        dr_free(s);
    }
}
