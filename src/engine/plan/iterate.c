/* SPDX-License-Identifier: Apache-2.0 */
/* Asks the sources of a plan for their steps. An iterator holds the texts of one step and belongs
 * to one thread at a time. */
#include "engine/plan/plan_private.h"

#include <string.h>
#include <xxhash.h>

struct dr_plan_iter {
    const struct dr_plan *plan;
    struct dr_step_texts texts;
    size_t source; /* the next step is step k of this source */
    uint64_t k;
};

static const char *text_or(const struct dr_str *text, const char *otherwise)
{
    return text->len > 0 ? dr_str_text(text) : otherwise;
}

static bool make_step(const struct dr_step_source *s, uint64_t k, struct dr_step_texts *t,
                      struct dr_plan_step *step)
{
    *step = s->step;
    step->number += (int64_t)k;
    step->wait_for += step->wait_for != 0 ? (int64_t)k : 0;
    dr_str_clear(&t->query);
    dr_str_clear(&t->undo);
    dr_str_clear(&t->title);
    t->has_failed = false;
    if (s->make != nullptr) {
        s->make(s->arg, k, step, t);
    }
    step->query = text_or(&t->query, step->query);
    step->rollback_query = text_or(&t->undo, step->rollback_query);
    step->title = text_or(&t->title, step->title);
    return !t->has_failed;
}

static void free_texts(struct dr_step_texts *t)
{
    dr_str_fini(&t->query);
    dr_str_fini(&t->undo);
    dr_str_fini(&t->title);
}

void dr_plan_begin(const struct dr_plan *p, struct dr_plan_iter **out)
{
    *out = dr_calloc(1, sizeof **out);
    (*out)->plan = p;
}

enum dr_code dr_plan_next(struct dr_plan_iter *it, struct dr_plan_step *step, bool *has_out,
                          struct dr_err *err)
{
    *has_out = false;
    if (it->source == it->plan->source_count) {
        return DR_OK;
    }
    const struct dr_step_source *source = &it->plan->source[it->source];
    if (!make_step(source, it->k, &it->texts, step)) {
        return dr_fail_text(err);
    }
    if (++it->k == source->count) {
        it->source++;
        it->k = 0;
    }
    *has_out = true;
    return DR_OK;
}

void dr_plan_rewind(struct dr_plan_iter *it)
{
    it->source = 0;
    it->k = 0;
}

void dr_plan_end(struct dr_plan_iter *it)
{
    if (it != nullptr) {
        free_texts(&it->texts);
        dr_free(it);
    }
}

enum dr_code dr_plan_has_erase_step(const struct dr_plan *plan, bool *is_out, struct dr_err *err)
{
    struct dr_plan_iter *steps = nullptr;
    struct dr_plan_step step;
    bool has_step = true;
    *is_out = false;
    dr_plan_begin(plan, &steps);
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && has_step && !*is_out) {
        rc = dr_plan_next(steps, &step, &has_step, err);
        *is_out = rc == DR_OK && has_step && step.kind == DR_STEP_ERASE;
    }
    dr_plan_end(steps);
    return rc;
}

static uint64_t mix_text(uint64_t hash, const char *text)
{
    return text == nullptr ? XXH3_64bits_withSeed("", 0, ~hash)
                           : XXH3_64bits_withSeed(text, strlen(text) + 1, hash);
}

/* Estimates stay out of the hash: counts drift between planning and running. */
static uint64_t mix_step(uint64_t hash, const struct dr_plan_step *s)
{
    const int64_t numbers[] = {s->number, (int64_t)s->kind,    s->wait_for, s->rollback_wait_for,
                               s->stage,  (int64_t)s->priority};
    hash = XXH3_64bits_withSeed(numbers, sizeof numbers, hash);
    hash = mix_text(hash, s->node);
    hash = mix_text(hash, s->query);
    hash = mix_text(hash, s->rollback_query);
    return mix_text(hash, s->cleanup);
}

static bool seal_step(struct dr_plan *p, const struct dr_step_source *s, uint64_t k,
                      struct dr_step_texts *t)
{
    struct dr_plan_step step;
    if (k > 0 && s->identify != nullptr) {
        dr_str_clear(&t->query);
        p->hash = mix_text(p->hash, s->identify(s->arg, k, &t->query));
        p->hash = XXH3_64bits_withSeed(dr_str_text(&t->query), t->query.len, p->hash);
        return true;
    }
    if (!make_step(s, k, t, &step)) {
        return false;
    }
    p->hash = mix_step(p->hash, &step);
    if (step.rollback_query == nullptr && p->no_return == 0) {
        p->no_return = step.number;
        p->no_return_kind = step.kind;
    }
    return true;
}

enum dr_code dr_plan_seal(struct dr_plan *p, struct dr_err *err)
{
    struct dr_step_texts texts = {};
    bool is_good = true;
    p->hash = p->selection == nullptr ? 0 : mix_text(0, p->selection);
    for (size_t i = 0; i < p->source_count; i++) {
        for (uint64_t k = 0; is_good && k < p->source[i].count; k++) {
            is_good = seal_step(p, &p->source[i], k, &texts);
        }
    }
    free_texts(&texts);
    return is_good ? DR_OK : dr_fail_text(err);
}
