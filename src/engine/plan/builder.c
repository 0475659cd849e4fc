/* SPDX-License-Identifier: Apache-2.0 */
/* Collects what a kind adds to a plan. Pure. */
#include "data/warning.h"
#include "engine/key.h"
#include "engine/plan/plan_private.h"

#include <assert.h>
#include <stdarg.h>
#include <string.h>

void *dr_plan_alloc(struct dr_plan *p, size_t bytes)
{
    return memset(dr_arena_alloc(p->arena, bytes), 0, bytes);
}

const char *dr_plan_text(struct dr_plan *p, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    const char *text = dr_arena_vprintf(p->arena, fmt, args);
    va_end(args);
    return text;
}

/* Moves a text from the heap to the plan. NULL fails the plan. */
static const char *keep_text(struct dr_plan *p, char *text)
{
    const char *copy = text == nullptr ? nullptr : dr_arena_strdup(p->arena, text);
    dr_free(text);
    p->has_failed = p->has_failed || copy == nullptr;
    return copy == nullptr ? "" : copy;
}

const char *dr_plan_take_text(struct dr_plan *p, struct dr_str *text)
{
    const char *copy = dr_plan_text(p, "%s", dr_str_text(text));
    dr_str_fini(text);
    return copy;
}

const char *dr_plan_json_text(struct dr_plan *p, json_t *j)
{
    char *text = j == nullptr ? nullptr : dr_json_text_in_order(j);
    json_decref(j);
    return keep_text(p, text);
}

const char *dr_plan_command_text(struct dr_plan *p, const struct dr_store_command *command)
{
    struct dr_str text = {};
    dr_store_command_encode(command, &text);
    return dr_plan_take_text(p, &text);
}

const char *dr_plan_count_text(struct dr_plan *p, uint64_t n)
{
    char text[40];
    return dr_plan_text(p, "%s", dr_human_count(n, text, sizeof text));
}

/* The array doubles whenever `count` is a power of two. */
void *dr_plan_grow(struct dr_plan *p, void *array, size_t count, size_t item_bytes)
{
    if ((count & (count - 1)) != 0) {
        return array;
    }
    void *larger = dr_plan_alloc(p, (count == 0 ? 1 : 2 * count) * item_bytes);
    return count == 0 ? larger : memcpy(larger, array, count * item_bytes);
}

int64_t dr_plan_add_steps(struct dr_plan *p, const struct dr_step_source *source)
{
    if (source->count == 0) {
        return 0;
    }
    p->source = dr_plan_grow(p, p->source, p->source_count, sizeof *p->source);
    struct dr_step_source *added = &p->source[p->source_count++];
    *added = *source;
    added->step.number = (int64_t)p->step_count + 1;
    p->step_count += source->count;
    if (source->part != nullptr) {
        source->part->steps += source->count;
    }
    return added->step.number;
}

int64_t dr_plan_add_step(struct dr_plan *p, const struct dr_plan_step *step)
{
    if (step->node == nullptr || step->query == nullptr || step->title == nullptr) {
        p->has_failed = true;
        return 0;
    }
    return dr_plan_add_steps(p, &(struct dr_step_source){.count = 1, .step = *step});
}

void dr_plan_undo_after(struct dr_plan *p, int64_t number, int64_t first)
{
    for (size_t i = p->source_count; i-- > 0;) {
        if (p->source[i].step.number == number) {
            p->source[i].step.rollback_wait_for = first;
            return;
        }
    }
    assert(number == 0);
}

void dr_plan_add_part(struct dr_plan *p, const struct dr_collection *c, struct dr_plan_part *part)
{
    *part = (struct dr_plan_part){.collection = c->name,
                                  .surveyed = c,
                                  .total = c->rows_total,
                                  .warnings = dr_warnings_create(p->arena),
                                  .is_estimate_known = true};
    dr_warnings_add_all(part->warnings, c->warnings);
    p->part = dr_plan_grow(p, p->part, p->part_count, sizeof(struct dr_plan_part *));
    p->part[p->part_count++] = part;
}

void dr_plan_add_table(struct dr_plan *p, struct dr_plan_table table)
{
    table.schema = table.schema != nullptr ? table.schema : p->request->database;
    if (table.table != nullptr) {
        p->reached = dr_plan_grow(p, p->reached, p->reached_count, sizeof table);
        p->reached[p->reached_count++] = table;
    }
    if (table.table != nullptr && table.rows > 0) {
        p->table = dr_plan_grow(p, p->table, p->table_count, sizeof table);
        p->table[p->table_count++] = table;
    }
}

void dr_plan_hash_keys(struct dr_plan *p)
{
    DR_AUTO(json) json_t *chosen = json_object();
    DR_JSON_MEMBERS (key, value, p->request->json) {
        const struct dr_option *o = dr_kind_key_find(p->request->kind, key);
        if (o != nullptr && (o->traits & DR_KEY_HASHED) != 0) {
            p->has_failed |= json_object_set(chosen, key, value) != 0;
        }
    }
    p->selection = keep_text(p, dr_json_text(chosen));
}
