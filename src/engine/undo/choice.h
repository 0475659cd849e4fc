/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the undo of an operation's erase steps into a restore: of some items, or to another place.
 * The steps then change nothing that belongs to their own operation. Pure; one thread. */
#pragma once

#include "base/json.h"

struct dr_chosen_frame {
    int64_t step_id;
    uint64_t number;
    uint64_t *word; /* a bit for each item, up to the last chosen one */
    size_t word_count, word_room;
};

/* Where the items go. Zeroed: where they came from. */
struct dr_aim {
    bool is_copy;               /* to another database or table */
    const char *node;           /* each replaces the archived one, unless it is NULL */
    const char *schema, *table; /* with a table, the items come without their children */
};

struct dr_choice { /* zeroed it is empty */
    int64_t *step; /* the erase steps that take part, ascending */
    size_t step_count, step_room;
    bool is_partial;     /* only the items of `frame` and their children, instead of all */
    bool reports_damage; /* with is_partial: a damaged frame may have held such items */
    struct dr_chosen_frame *frame;
    size_t frame_count, frame_room;
    struct dr_aim aim;
    bool creates_tables; /* so for a dry run a missing table is no misfit */
    json_t *counts;      /* NULL, or a runner sets "schema.table" to the items that it chooses */
};
void dr_choice_fini(struct dr_choice *c);

/* Steps must be added in ascending order. */
void dr_choice_add_step(struct dr_choice *c, int64_t step_id);
void dr_choice_add_item(struct dr_choice *c, int64_t step_id, uint64_t frame, uint64_t item);

bool dr_choice_has_step(const struct dr_choice *c, int64_t step_id);
/* NULL if no item of that frame is chosen. */
const struct dr_chosen_frame *dr_choice_frame(const struct dr_choice *c, int64_t step_id,
                                              uint64_t number);
bool dr_choice_has_item(const struct dr_chosen_frame *f, uint64_t item); /* `f` may be NULL */
