/* SPDX-License-Identifier: Apache-2.0 */
/* Collects what a kind adds to a plan. Pure. */
#include "engine/plan/plan_private.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

void *dr_plan_alloc(struct dr_plan *p, size_t bytes)
{
    void *memory = dr_arena_alloc(p->arena, bytes);
    p->is_short = p->is_short || memory == NULL;
    return memory == NULL ? NULL : memset(memory, 0, bytes);
}

const char *dr_plan_text(struct dr_plan *p, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    int length = vsnprintf(NULL, 0, fmt, args);
    va_end(args);
    char *text = length < 0 ? NULL : dr_plan_alloc(p, (size_t)length + 1);
    if (text == NULL) {
        p->is_short = true;
        return "";
    }
    va_start(args, fmt);
    (void)vsnprintf(text, (size_t)length + 1, fmt, args);
    va_end(args);
    return text;
}

/* Moves a text from the heap to the plan. NULL is a failed allocation. */
static const char *keep_text(struct dr_plan *p, char *text)
{
    const char *copy = text == NULL ? NULL : dr_arena_strdup(p->arena, text);
    dr_free(text);
    p->is_short = p->is_short || copy == NULL;
    return copy == NULL ? "" : copy;
}

const char *dr_plan_take_text(struct dr_plan *p, struct dr_str *text)
{
    const char *copy = dr_plan_text(p, "%s", dr_str_text(text));
    p->is_short = p->is_short || text->is_short;
    dr_str_fini(text);
    return copy;
}

const char *dr_plan_json_text(struct dr_plan *p, json_t *j)
{
    char *text = j == NULL ? NULL : dr_json_text_in_order(j);
    json_decref(j);
    return keep_text(p, text);
}

const char *dr_plan_count_text(struct dr_plan *p, uint64_t n)
{
    char text[40];
    return dr_plan_text(p, "%s", dr_human_count(n, text, sizeof text));
}

/* The array with room for one more item. It doubles whenever `count` is a power of two. */
static void *make_room(struct dr_plan *p, void *array, size_t count, size_t item_bytes)
{
    if ((count & (count - 1)) != 0) {
        return array;
    }
    void *larger = dr_plan_alloc(p, (count == 0 ? 1 : 2 * count) * item_bytes);
    return larger == NULL || count == 0 ? larger : memcpy(larger, array, count * item_bytes);
}

int64_t dr_plan_add_step(struct dr_plan *p, const struct dr_plan_step *step)
{
    struct dr_plan_step *list = make_room(p, p->list, p->step_count, sizeof *list);
    if (list == NULL || step->node == NULL || step->query == NULL || step->title == NULL) {
        p->is_short = true;
        return 0;
    }
    int64_t number = (int64_t)++p->step_count;
    p->list = list;
    list[number - 1] = *step;
    list[number - 1].number = number;
    p->total = p->estimated += step->estimated;
    p->is_estimate_known = p->is_estimate_known && step->is_estimate_known;
    if (step->rollback_query == NULL && p->no_return == 0) {
        p->no_return = number;
    }
    return number;
}

void dr_plan_undo_after(struct dr_plan *p, int64_t number, int64_t first)
{
    if (number > 0) {
        p->list[number - 1].rollback_wait_for = first;
    }
}
