/* SPDX-License-Identifier: Apache-2.0 */
/* Sets and lists of operations' numbers. A set is a bitmap without its empty blocks, so that it can
 * hold a long history in a few kilobytes. Pure. */
#pragma once

#include <stddef.h>
#include <stdint.h>

constexpr int DR_ID_BLOCK = 64;
constexpr int DR_ID_LIST_MAX = 256;

/* Bit n stands for the id DR_ID_BLOCK * number + n. */
struct dr_id_block {
    int64_t number;
    uint64_t bits;
};

struct dr_id_set { /* zeroed it is empty */
    struct dr_id_block *block;
    size_t count, room;
    size_t sorted; /* so many blocks are in order, and differ in their numbers */
};
void dr_id_set_fini(struct dr_id_set *s);
#define dr_auto_id_set dr_id_set_fini

/* As many ids as one statement reads. */
struct dr_id_list {
    uint32_t count;
    int64_t id[DR_ID_LIST_MAX];
};

void dr_id_set_add(struct dr_id_set *s, int64_t id);
void dr_id_set_add_block(struct dr_id_set *s, struct dr_id_block block);
void dr_id_set_add_all(struct dr_id_set *s, const struct dr_id_set *other);

/* The following functions put the blocks of their sets in order. */

bool dr_id_set_has(struct dr_id_set *s, int64_t id);
uint64_t dr_id_set_size(struct dr_id_set *s);
int64_t dr_id_set_lowest(struct dr_id_set *s); /* 0 if it is empty */
/* Removes the ids that `other` lacks. */
void dr_id_set_intersect(struct dr_id_set *s, struct dr_id_set *other);
/* Fills *out with the highest ids below `before`, in falling order. */
void dr_id_set_page(struct dr_id_set *s, int64_t before, struct dr_id_list *out);

/* As a JSON array. Free it with dr_free. */
char *dr_id_list_json(const struct dr_id_list *ids);
