/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the positions of chosen items, as a bitmap for each frame. */
#include "engine/undo/choice.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/compare.h"

constexpr int WORD_BITS = 64;

void dr_choice_fini(struct dr_choice *c)
{
    for (size_t i = 0; i < c->frame_count; i++) {
        dr_free(c->frame[i].word);
    }
    dr_free(c->frame);
    dr_free(c->step);
    json_decref(c->counts);
    *c = (struct dr_choice){};
}

static int compare_frames(const void *a, const void *b)
{
    const struct dr_chosen_frame *x = a;
    const struct dr_chosen_frame *y = b;
    const int order = dr_compare_int64(&x->step_id, &y->step_id);
    return order != 0 ? order : (x->number > y->number) - (x->number < y->number);
}

void dr_choice_add_step(struct dr_choice *c, int64_t step_id)
{
    DR_ARRAY_GROW(c->step, c->step_count, c->step_room);
    c->step[c->step_count++] = step_id;
}

void dr_choice_add_item(struct dr_choice *c, int64_t step_id, uint64_t frame, uint64_t item)
{
    const struct dr_chosen_frame added = {.step_id = step_id, .number = frame};
    const struct dr_chosen_frame *found = dr_choice_frame(c, step_id, frame);
    size_t at = found != nullptr ? (size_t)(found - c->frame) : c->frame_count;
    if (found == nullptr) {
        DR_ARRAY_GROW(c->frame, c->frame_count, c->frame_room);
        for (c->frame_count++; at > 0 && compare_frames(&c->frame[at - 1], &added) > 0; at--) {
            c->frame[at] = c->frame[at - 1];
        }
        c->frame[at] = added;
    }
    struct dr_chosen_frame *f = &c->frame[at];
    while (f->word_count <= item / WORD_BITS) {
        DR_ARRAY_GROW(f->word, f->word_count, f->word_room);
        f->word[f->word_count++] = 0;
    }
    f->word[item / WORD_BITS] |= UINT64_C(1) << item % WORD_BITS;
}

bool dr_choice_has_step(const struct dr_choice *c, int64_t step_id)
{
    return c->step_count > 0 &&
           bsearch(&step_id, c->step, c->step_count, sizeof *c->step, dr_compare_int64) != nullptr;
}

const struct dr_chosen_frame *dr_choice_frame(const struct dr_choice *c, int64_t step_id,
                                              uint64_t number)
{
    const struct dr_chosen_frame wanted = {.step_id = step_id, .number = number};
    return c->frame_count == 0
               ? nullptr
               : bsearch(&wanted, c->frame, c->frame_count, sizeof wanted, compare_frames);
}

bool dr_choice_has_item(const struct dr_chosen_frame *f, uint64_t item)
{
    return f != nullptr && item / WORD_BITS < f->word_count &&
           (f->word[item / WORD_BITS] >> item % WORD_BITS & 1) != 0;
}
