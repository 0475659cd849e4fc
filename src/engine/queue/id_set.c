/* SPDX-License-Identifier: Apache-2.0 */
/* Implements engine/queue/id_set.h. Blocks are appended, and sorted when the set is first read. */
#include "engine/queue/id_set.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/str.h"

void dr_id_set_fini(struct dr_id_set *s)
{
    dr_free(s->block);
    *s = (struct dr_id_set){};
}

static struct dr_id_block block_of(int64_t id)
{
    return (struct dr_id_block){id / DR_ID_BLOCK, UINT64_C(1) << (id % DR_ID_BLOCK)};
}

void dr_id_set_add(struct dr_id_set *s, int64_t id)
{
    dr_id_set_add_block(s, block_of(id));
}

void dr_id_set_add_block(struct dr_id_set *s, struct dr_id_block block)
{
    if (s->count > 0 && s->block[s->count - 1].number == block.number) {
        s->block[s->count - 1].bits |= block.bits;
        return;
    }
    DR_ARRAY_GROW(s->block, s->count, s->room);
    s->block[s->count++] = block;
}

void dr_id_set_add_all(struct dr_id_set *s, const struct dr_id_set *other)
{
    for (size_t i = 0; i < other->count; i++) {
        dr_id_set_add_block(s, other->block[i]);
    }
}

static int compare_blocks(const void *a, const void *b)
{
    const struct dr_id_block *x = a;
    const struct dr_id_block *y = b;
    return (x->number > y->number) - (x->number < y->number);
}

static void put_in_order(struct dr_id_set *s)
{
    const size_t count = s->count;
    if (s->sorted == count) {
        return;
    }
    qsort(s->block, count, sizeof *s->block, compare_blocks);
    s->count = 0;
    for (size_t i = 0; i < count; i++) {
        dr_id_set_add_block(s, s->block[i]);
    }
    s->sorted = s->count;
}

static uint64_t bits_of(struct dr_id_set *s, int64_t number)
{
    const struct dr_id_block wanted = {.number = number};
    put_in_order(s);
    if (s->count == 0) {
        return 0;
    }
    const struct dr_id_block *found =
        bsearch(&wanted, s->block, s->count, sizeof *s->block, compare_blocks);
    return found == nullptr ? 0 : found->bits;
}

bool dr_id_set_has(struct dr_id_set *s, int64_t id)
{
    const struct dr_id_block own = block_of(id);
    return (bits_of(s, own.number) & own.bits) != 0;
}

uint64_t dr_id_set_size(struct dr_id_set *s)
{
    uint64_t size = 0;
    put_in_order(s);
    for (size_t i = 0; i < s->count; i++) {
        size += (uint64_t)__builtin_popcountll(s->block[i].bits);
    }
    return size;
}

int64_t dr_id_set_lowest(struct dr_id_set *s)
{
    put_in_order(s);
    for (size_t i = 0; i < s->count; i++) {
        if (s->block[i].bits != 0) {
            return s->block[i].number * DR_ID_BLOCK + __builtin_ctzll(s->block[i].bits);
        }
    }
    return 0;
}

void dr_id_set_intersect(struct dr_id_set *s, struct dr_id_set *other)
{
    put_in_order(s);
    for (size_t i = 0; i < s->count; i++) {
        s->block[i].bits &= bits_of(other, s->block[i].number);
    }
}

static void add_to_page(struct dr_id_block block, int64_t before, struct dr_id_list *out)
{
    for (int bit = DR_ID_BLOCK - 1; bit >= 0 && out->count < DR_ID_LIST_MAX; bit--) {
        const int64_t id = block.number * DR_ID_BLOCK + bit;
        if (id < before && (block.bits >> bit & 1) != 0) {
            out->id[out->count++] = id;
        }
    }
}

void dr_id_set_page(struct dr_id_set *s, int64_t before, struct dr_id_list *out)
{
    put_in_order(s);
    out->count = 0;
    for (size_t i = s->count; i-- > 0 && out->count < DR_ID_LIST_MAX;) {
        if (s->block[i].bits != 0 && s->block[i].number <= before / DR_ID_BLOCK) {
            add_to_page(s->block[i], before, out);
        }
    }
}

char *dr_id_list_json(const struct dr_id_list *ids)
{
    struct dr_str text = {};
    dr_str_addc(&text, '[');
    for (uint32_t i = 0; i < ids->count; i++) {
        if (i > 0) {
            dr_str_addc(&text, ',');
        }
        dr_str_addf(&text, "%lld", (long long)ids->id[i]);
    }
    dr_str_addc(&text, ']');
    return dr_str_take(&text);
}
