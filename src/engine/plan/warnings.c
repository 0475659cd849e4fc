/* SPDX-License-Identifier: Apache-2.0 */
/* Gathers the warnings of a plan, reads them from a summary, and prints them. Pure. */
#include "engine/plan/warnings.h"

#include <string.h>

#include "base/json_build.h"
#include "data/decision.h"
#include "engine/plan/columns.h"
#include "engine/plan/plan_private.h"

constexpr size_t BLOCK_BYTES = 4096;
constexpr int COLLECTIONS_NAMED_MAX = 8;

/* ---- gathering ---- */

static void add_valid(struct dr_warnings *list, const struct dr_warnings *from,
                      const char *collection, bool has_steps)
{
    for (const struct dr_warning *w = dr_warnings_first(from); w != nullptr; w = w->next) {
        struct dr_warning named = *w;
        named.collection = collection;
        if (has_steps || dr_warning_type(w->code)->lifetime < DR_LASTS_RUN) {
            dr_warnings_add(list, &named);
        }
    }
}

struct dr_warnings *dr_plan_part_warnings(const struct dr_plan_part *part, struct dr_arena *a)
{
    struct dr_warnings *list = dr_warnings_create(a);
    add_valid(list, part->warnings, part->collection, part->steps > 0);
    dr_warnings_sort(list);
    return list;
}

struct dr_warnings *dr_plan_warnings(const struct dr_plan *p, struct dr_arena *a)
{
    struct dr_warnings *list = dr_warnings_create(a);
    add_valid(list, p->warnings, nullptr, p->step_count > 0);
    add_valid(list, p->request->warnings, nullptr, p->step_count > 0);
    for (uint32_t i = 0; i < p->part_count; i++) {
        add_valid(list, p->part[i]->warnings, p->part[i]->collection, p->part[i]->steps > 0);
    }
    dr_decisions_mark(list, p->request->json);
    dr_warnings_sort(list);
    return list;
}

/* ---- summaries ---- */

void plan_put_scope(const struct dr_plan *p, json_t **summary)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(BLOCK_BYTES);
    dr_json_put(summary, "scope", json_deep_copy(p->scope));
    dr_json_put(summary, "warnings", dr_warnings_to_json(dr_plan_warnings(p, arena)));
}

struct dr_warnings *dr_plan_stored_warnings(const json_t *summary, struct dr_arena *a)
{
    struct dr_warnings *list = dr_warnings_create(a);
    const json_t *records = json_object_get(summary, DR_PLAN_WARNINGS_KEY);
    records = records != nullptr ? records : json_object_get(summary, "warnings");
    dr_warnings_add_json(list, records);
    return list;
}

/* ---- text ---- */

size_t plan_count_words(const char *text)
{
    size_t count = 0;
    for (text += strspn(text, " \n"); *text != '\0'; text += strspn(text, " \n")) {
        text += strcspn(text, " \n");
        count++;
    }
    return count;
}

static bool is_advice(const struct dr_warning *w)
{
    return w->is_hint && dr_warning_type(w->code)->risk >= DR_RISK_SERVICE;
}

static const char *label_of(const struct dr_warning *w)
{
    if (w->is_accepted && w->is_hint) {
        return "accepted: ";
    }
    if (!is_advice(w)) {
        return "warning: ";
    }
    return dr_warning_type(w->code)->risk == DR_RISK_NONE ? "note: " : "hint: ";
}

/* Neighbours with the same sentence share a line. Returns the warning after them. */
static const struct dr_warning *print_line(const struct dr_warning *first, bool names_collections,
                                           struct dr_str *out)
{
    const struct dr_warning *w = first;
    size_t count = 0;
    dr_str_add(out, label_of(w));
    do {
        if (names_collections && w->collection != nullptr && count++ < COLLECTIONS_NAMED_MAX) {
            dr_str_add(out, count > 1 ? ", " : "");
            dr_print_cell(out, w->collection, 0, false);
        }
        w = w->next;
    } while (w != nullptr && strcmp(w->text, first->text) == 0);
    if (count > COLLECTIONS_NAMED_MAX) {
        dr_str_addf(out, " and %zu more", count - COLLECTIONS_NAMED_MAX);
    }
    plan_print_line(out, count > 0 ? ": " : "", first->text);
    return w;
}

size_t plan_print_warnings(const struct dr_plan *p, size_t words_max, struct dr_str *out)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(BLOCK_BYTES);
    DR_AUTO(str) struct dr_str line = {};
    size_t words = 0, left_out = 0;
    for (const struct dr_warning *w = dr_warnings_first(dr_plan_warnings(p, arena));
         w != nullptr;) {
        const bool is_optional = is_advice(w) && words > 0 && w->code != DR_WARN_NEEDS_INDEX;
        dr_str_clear(&line);
        w = print_line(w, p->part_count > 1, &line);
        words += plan_count_words(dr_str_text(&line));
        if (is_optional && words > words_max) {
            left_out++;
        } else {
            dr_str_add(out, dr_str_text(&line));
        }
    }
    return left_out;
}

static bool is_chosen(const struct dr_warning *w, enum dr_warning_choice choice)
{
    const struct dr_warning_type *type = dr_warning_type(w->code);
    return choice == DR_WARNINGS_OF_UNDO
               ? type->lifetime == DR_LASTS_UNDO || w->code == DR_WARN_OTHER
               : choice == DR_WARNINGS_ALL || !w->is_hint;
}

void dr_plan_print_warnings(const json_t *summary, enum dr_warning_choice choice,
                            const char *prefix, struct dr_str *out)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(BLOCK_BYTES);
    const struct dr_warning *w = dr_warnings_first(dr_plan_stored_warnings(summary, arena));
    const bool is_idle = dr_json_get_flag(summary, "nothing_due");
    while (w != nullptr) {
        if (is_chosen(w, choice) && !(is_idle && w->code == DR_WARN_SKIPPED)) {
            dr_str_add(out, prefix);
            w = print_line(w, true, out);
        } else {
            w = w->next;
        }
    }
}
