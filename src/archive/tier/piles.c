/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps each pile as chunks of records, each with its length before it. */
#include "archive/tier/piles.h"

#include <assert.h>
#include <string.h>
#include <xxhash.h>

#include "archive/tier/spill_private.h"
#include "base/append.h"
#include "base/array.h"

constexpr size_t CHUNK_BYTES = 250 * 1024;

struct dr_tier_chunk {
    char *data;      /* NULL: it is in the spill */
    uint64_t number; /* there */
    size_t bytes;
};

void dr_tier_piles_clear(struct dr_tier_piles *all)
{
    for (size_t i = 0; i < all->count; i++) {
        struct dr_tier_pile *pile = &all->pile[i];
        for (size_t k = 0; k < pile->chunk_count; k++) {
            dr_free(pile->chunk[k].data);
        }
        dr_free(pile->chunk);
        dr_str_fini(&pile->tail);
    }
    dr_free(all->pile);
    dr_set_fini(&all->keys);
    tier_spill_destroy(all->spill);
    *all = (struct dr_tier_piles){.memory_bytes_max = all->memory_bytes_max};
}

const struct dr_tier_pile *dr_tier_piles_find(const struct dr_tier_piles *all, uint64_t key)
{
    const size_t index = dr_set_find(&all->keys, &key, sizeof key);
    return index == DR_SET_NONE ? nullptr : &all->pile[index];
}

static struct dr_tier_pile *find_or_add(struct dr_tier_piles *all, uint64_t key)
{
    if (all->count > 0 && all->pile[all->last].key == key) {
        return &all->pile[all->last];
    }
    all->last = dr_set_find(&all->keys, &key, sizeof key);
    if (all->last == DR_SET_NONE) {
        (void)dr_set_add(&all->keys, &key, sizeof key);
        DR_ARRAY_GROW(all->pile, all->count, all->room);
        all->last = all->count++;
        all->pile[all->last] = (struct dr_tier_pile){.key = key};
    }
    return &all->pile[all->last];
}

/* Turns the tail into a chunk. */
static enum dr_code seal(struct dr_tier_piles *all, struct dr_tier_pile *pile, bool is_kept,
                         struct dr_err *err)
{
    struct dr_tier_chunk chunk = {.bytes = pile->tail.len};
    if (is_kept) {
        chunk.data = dr_memdup(pile->tail.data, chunk.bytes);
        all->memory_bytes += chunk.bytes;
    } else {
        if (all->spill == nullptr) {
            all->spill = tier_spill_create();
        }
        pile->has_spilled = true;
        DR_TRY(tier_spill_add(all->spill, pile->tail.data, chunk.bytes, &chunk.number, err));
    }
    DR_ARRAY_GROW(pile->chunk, pile->chunk_count, pile->chunk_room);
    pile->chunk[pile->chunk_count++] = chunk;
    dr_str_clear(&pile->tail);
    return DR_OK;
}

static enum dr_code spill_tails(struct dr_tier_piles *all, struct dr_err *err)
{
    for (size_t i = 0; i < all->count; i++) {
        struct dr_tier_pile *pile = &all->pile[i];
        if (pile->tail.len > 0) {
            DR_TRY(seal(all, pile, false, err));
        }
        all->memory_bytes -= pile->tail.room;
        dr_str_fini(&pile->tail);
    }
    return DR_OK;
}

enum dr_code dr_tier_piles_add(struct dr_tier_piles *all, uint64_t key, const void *record,
                               size_t bytes, struct dr_err *err)
{
    struct dr_tier_pile *pile = find_or_add(all, key);
    const size_t room_before = pile->tail.room;
    const uint32_t length = (uint32_t)bytes;
    dr_append(&pile->tail, (const char *)&length, sizeof length);
    dr_append(&pile->tail, record, bytes);
    pile->count++;
    pile->digest = XXH3_64bits_withSeed(record, bytes, pile->digest);
    pile->bytes += bytes;
    all->bytes += bytes;
    if (bytes > all->longest_record_bytes) {
        all->longest_record_bytes = bytes;
    }
    all->memory_bytes += pile->tail.room - room_before;
    if (pile->tail.len >= CHUNK_BYTES) { /* half of the memory stays free for tails */
        const bool has_room = all->memory_bytes + pile->tail.len <= all->memory_bytes_max / 2;
        DR_TRY(seal(all, pile, has_room, err));
    }
    return all->memory_bytes > all->memory_bytes_max ? spill_tails(all, err) : DR_OK;
}

void dr_tier_piles_take_out(struct dr_tier_piles *all, struct dr_tier_pile *pile,
                            struct dr_tier_piles *out)
{
    assert(!pile->has_spilled);
    *out = (struct dr_tier_piles){.pile = dr_memdup(pile, sizeof *pile), .count = 1, .room = 1};
    for (size_t i = 0; i < pile->chunk_count; i++) {
        all->memory_bytes -= pile->chunk[i].bytes;
    }
    all->memory_bytes -= pile->tail.room;
    *pile = (struct dr_tier_pile){.key = pile->key,
                                  .count = pile->count,
                                  .bytes = pile->bytes,
                                  .digest = pile->digest,
                                  .taken_bytes = pile->bytes};
}

static enum dr_code read_records(const char *data, size_t bytes, dr_tier_take take, void *arg,
                                 struct dr_err *err)
{
    uint32_t length = 0;
    for (size_t at = 0; at < bytes; at += sizeof length + length) {
        memcpy(&length, data + at, sizeof length);
        DR_TRY(take(arg, data + at + sizeof length, length, err));
    }
    return DR_OK;
}

enum dr_code dr_tier_piles_read(const struct dr_tier_piles *all, const struct dr_tier_pile *pile,
                                dr_tier_take take, void *arg, struct dr_err *err)
{
    for (size_t i = 0; i < pile->chunk_count; i++) {
        const struct dr_tier_chunk *chunk = &pile->chunk[i];
        DR_AUTO(free) char *loaded = nullptr;
        const char *data = chunk->data;
        if (data == nullptr) {
            DR_TRY(tier_spill_read(all->spill, chunk->number, &loaded, err));
            data = loaded;
        }
        DR_TRY(read_records(data, chunk->bytes, take, arg, err));
    }
    return read_records(pile->tail.data, pile->tail.len, take, arg, err);
}
