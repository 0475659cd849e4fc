/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a plan: the kind adds the steps, then they are summed up, checked and hashed.
 * Pure: no clock, file, socket or thread. A finished plan is read-only, so any thread may read. */
#include "engine/plan/plan_private.h"

#include <assert.h>
#include <string.h>

#include "archive/tier/settings.h"
#include "data/warning.h"
#include "engine/plan/reclaim.h"
#include "engine/plan/tier.h"

constexpr size_t PLAN_BLOCK_BYTES = 16 * 1024;

static const char *const step_kinds[DR_STEP_KIND_COUNT] = {[DR_STEP_ERASE] = "erase",
                                                           [DR_STEP_VERIFY] = "verify",
                                                           [DR_STEP_COMMAND] = "command",
                                                           [DR_STEP_COPY] = "copy"};

const char *dr_step_kind_word(enum dr_step_kind kind)
{
    return kind == DR_STEP_ERASE ? "delete" : dr_step_kind_name(kind);
}

const char *dr_step_kind_name(enum dr_step_kind kind)
{
    assert((unsigned)kind < DR_STEP_KIND_COUNT);
    return step_kinds[kind];
}

bool dr_step_kind_parse(const char *name, enum dr_step_kind *out)
{
    for (uint32_t i = 0; i < DR_STEP_KIND_COUNT; i++) {
        if (strcmp(step_kinds[i], name) == 0) {
            *out = (enum dr_step_kind)i;
            return true;
        }
    }
    return false;
}

static const struct {
    const char *name;
    const char *efficiency;
} strategies[DR_STRATEGY_COUNT] = {
    [DR_BY_CHUNK_RANGE] = {"shard-range", "high"},
    [DR_BY_CHUNK_HASHED] = {"shard-hashed", "medium"},
    [DR_BY_KEY_LIST] = {"key-list", "high"},
    [DR_BY_INDEXED] = {"indexed", "medium"},
    [DR_BY_FULL_SCAN] = {"scan", "low"},
    [DR_BY_BROADCAST] = {"broadcast", "low, expensive"},
};

const char *dr_strategy_name(enum dr_strategy s)
{
    assert((unsigned)s < DR_STRATEGY_COUNT);
    return strategies[s].name;
}

const char *dr_strategy_efficiency(enum dr_strategy s)
{
    assert((unsigned)s < DR_STRATEGY_COUNT);
    return strategies[s].efficiency;
}

static void sum_up(struct dr_plan *p)
{
    p->is_estimate_known = true;
    for (uint32_t i = 0; i < p->part_count; i++) {
        const struct dr_plan_part *part = p->part[i];
        p->estimated += part->estimated;
        p->total += part->steps > 0 ? part->total : 0;
        p->is_estimate_known = p->is_estimate_known && part->is_estimate_known;
    }
    for (size_t i = 0; p->part_count == 0 && i < p->source_count; i++) {
        p->estimated += p->source[i].step.estimated;
        p->total = p->estimated;
        p->is_estimate_known = p->is_estimate_known && p->source[i].step.is_estimate_known;
    }
}

static bool has_erase_step(const struct dr_plan *p)
{
    for (size_t i = 0; i < p->source_count; i++) {
        if (p->source[i].step.kind == DR_STEP_ERASE) {
            return true;
        }
    }
    return false;
}

/* As the clean-up of an erase step it also runs when the operation is stopped half way. */
static void add_analyze(struct dr_plan *p)
{
    struct dr_str text = {};
    for (const struct dr_plan_table *t = p->table; t < p->table + p->table_count; t++) {
        dr_store_command_encode(&(struct dr_store_command){.action = DR_DO_ANALYZE,
                                                           .schema = t->schema,
                                                           .table = t->table},
                                &text);
    }
    const char *commands = dr_plan_take_text(p, &text);
    for (struct dr_step_source *s = p->source; s < p->source + p->source_count; s++) {
        if (s->step.kind == DR_STEP_ERASE && s->step.cleanup == nullptr) {
            s->step.cleanup = commands;
            dr_plan_add_scope(p, "analyze", "the statistics are refreshed when the operation ends");
            return;
        }
    }
}

static enum dr_code add_steps(struct dr_plan *p, struct dr_err *err)
{
    const char *extra = p->survey->extra;
    p->target = dr_request_target(p->request);
    p->arena = dr_arena_create(PLAN_BLOCK_BYTES);
    p->scope = json_array();
    p->shares = json_object();
    p->emptied = json_array();
    p->warnings = dr_warnings_create(p->arena);
    DR_TRY(extra == nullptr ? DR_OK
                            : dr_json_parse("survey", extra, strlen(extra), &p->extra, err));
    dr_plan_tell_age(p);
    DR_TRY(dr_causes_defer(p->request->causes, p->request->kind->plan(p, err), err));
    DR_TRY(dr_causes_raise(p->request->causes, err));
    if (p->request->allow_misfits && !p->request->irreversible) {
        dr_plan_add_scope(p, "misfits",
                          "rows that could not be put back are archived and purged too; a rollback "
                          "lists them as rejected until the database accepts them");
    }
    if (p->request->analyze && p->table_count > 0) {
        add_analyze(p);
    }
    if (p->request->tier != nullptr) {
        dr_plan_add_tier_step(p, p->request->tier->place);
    }
    if (dr_plan_reclaims(p)) {
        dr_plan_add_reclaim(p);
    }
    sum_up(p);
    if (has_erase_step(p)) {
        plan_tell_overrun(p);
    }
    dr_plan_finish_scope(p);
    DR_TRY(p->part_count > 0 || has_erase_step(p) ? dr_plan_guard_items(p, err) : DR_OK);
    if (p->request->run_time_s > 0 && p->step_count > 0 && (p->is_atomic || !has_erase_step(p))) {
        return dr_fail(err, DR_INPUT, "%s: this job must not end half way; leave out ‹run_time›",
                       p->target);
    }
    return DR_OK;
}

static enum dr_code fill_plan(struct dr_plan *p, struct dr_err *err)
{
    const enum dr_code rc = add_steps(p, err);
    DR_TRY(p->has_failed ? dr_fail_text(err) : rc);
    return dr_plan_seal(p, err);
}

enum dr_code dr_plan_make(const struct dr_request *request, const struct dr_survey *survey,
                          uint32_t store_can, struct dr_plan **out, struct dr_err *err)
{
    *out = nullptr;
    struct dr_plan *p = dr_calloc(1, sizeof *p);
    p->request = request;
    p->survey = survey;
    p->can = store_can;
    enum dr_code rc = fill_plan(p, err);
    if (rc != DR_OK) {
        dr_plan_destroy(p);
        return rc;
    }
    *out = p;
    return DR_OK;
}

void dr_plan_destroy(struct dr_plan *p)
{
    if (p == nullptr) {
        return;
    }
    json_decref(p->extra);
    json_decref(p->facts);
    json_decref(p->legal_holds);
    json_decref(p->scope);
    json_decref(p->shares);
    json_decref(p->emptied);
    dr_arena_destroy(p->arena);
    dr_free(p);
}

uint64_t dr_plan_step_count(const struct dr_plan *p)
{
    return p->step_count;
}

uint64_t dr_plan_estimated(const struct dr_plan *p)
{
    return p->estimated;
}

uint64_t dr_plan_going(const struct dr_plan *p)
{
    uint64_t staying = 0;
    for (uint32_t i = 0; i < p->part_count; i++) {
        staying += p->part[i]->staying;
    }
    return p->estimated > staying ? p->estimated - staying : 0;
}

bool dr_plan_is_irreversible(const struct dr_plan *p)
{
    return p->request->irreversible;
}

bool dr_plan_is_atomic(const struct dr_plan *p)
{
    return p->is_atomic;
}

bool dr_plan_is_incomplete(const struct dr_plan *p)
{
    return p->is_incomplete;
}

uint32_t dr_plan_give_up_s(const struct dr_plan *p)
{
    return p->give_up_s;
}

int64_t dr_plan_no_return(const struct dr_plan *p)
{
    return p->no_return;
}

uint32_t dr_plan_part_count(const struct dr_plan *p)
{
    return p->part_count;
}

const struct dr_plan_part *dr_plan_part_at(const struct dr_plan *p, uint32_t i)
{
    assert(i < p->part_count);
    return p->part[i];
}

uint64_t dr_plan_hash(const struct dr_plan *p)
{
    return p->hash;
}
