/* SPDX-License-Identifier: Apache-2.0 */
/* Plans the steps of a copy, and says what the application must do. Pure. */
#include "jobs/qdrant/reshard/reshard_private.h"

#include "data/warning.h"
#include "engine/plan/builder.h"

constexpr int NAMED_MAX = 30;

static const char *list_text(struct dr_plan *p, const json_t *list)
{
    struct dr_str text = {};
    for (size_t i = 0; i < json_array_size(list) && i < NAMED_MAX; i++) {
        dr_str_addf(&text, "%s%s", i > 0 ? ", " : "", json_string_value(json_array_get(list, i)));
    }
    dr_str_add(&text, json_array_size(list) > NAMED_MAX ? ", and more" : "");
    return dr_plan_take_text(p, &text);
}

static void describe_tenants(struct dr_plan *p, const struct reshard_task *t)
{
    const json_t *unseen = json_object_get(p->extra, "unseen");
    const char *sample = dr_plan_text(
        p, "%s %s points", dr_json_get_flag(p->extra, "is_sample_whole") ? "all" : "the first",
        dr_plan_count_text(p, dr_json_get_count(p->extra, "sampled")));
    dr_plan_add_scope(p, "shard keys", "one for %s of %s%s%s; all other points go to %s",
                      t->dedicated == nullptr ? "each value" : "each of these values", t->field,
                      t->dedicated == nullptr ? "" : ": ", list_text(p, t->dedicated),
                      t->default_key);
    const char *tenants =
        dr_plan_text(p, "%s in %s; points without a tenant: %s",
                     dr_plan_count_text(p, dr_json_get_count(p->extra, "tenants")), sample,
                     dr_plan_count_text(p, dr_json_get_count(p->extra, "untagged")));
    if (dr_json_get_count(p->extra, "tenants") == 0) {
        dr_warn(p->warnings, DR_WARN_NOT_FOUND, "tenants: %s", tenants);
    } else {
        dr_plan_add_scope(p, "tenants", "%s", tenants);
    }
    if (json_array_size(unseen) > 0) {
        dr_warn(p->warnings, DR_WARN_NOT_FOUND, "not found in %s: %s", sample,
                list_text(p, unseen));
    }
}

static void describe_effects(struct dr_plan *p, const struct reshard_task *t)
{
    const bool had_keys = dr_json_get_flag(p->extra, "is_custom");
    if (had_keys && t->default_key != nullptr) {
        dr_warn(p->warnings, DR_WARN_AFFECTS_APPLICATION,
                "points that change their key can move to any peer that holds a part of "
                "%s now; a new key gets as many replicas as any shard has",
                t->name[RESHARD_OLD]);
    } else {
        dr_plan_add_scope(p, "replicas", "as many as now, %s",
                          had_keys ? "and each key stays on the peers that hold it"
                                   : "on peers that Qdrant chooses");
    }
    if (dr_json_get_flag(p->extra, "has_idf")) {
        dr_warn(p->warnings, DR_WARN_AFFECTS_APPLICATION,
                "Qdrant computes IDF for each shard, so the scores and the order of "
                "sparse searches will change");
    }
    if (had_keys || t->default_key != nullptr) {
        dr_plan_add_scope(p, "snapshots",
                          "those of %s do not fit %s, whose own have no points if they are "
                          "recovered under a new name",
                          t->name[RESHARD_OLD], t->name[RESHARD_NEW]);
    }
}

static void describe(struct dr_plan *p, const struct reshard_task *t)
{
    const char *old = t->name[RESHARD_OLD], *new = t->name[RESHARD_NEW];
    const bool has_keys = t->default_key != nullptr || dr_json_get_flag(p->extra, "is_custom");
    dr_plan_add_scope(p, "copy", "%s into %s, with %lld shard%s%s", old, new, (long long)t->shards,
                      t->shards == 1 ? "" : "s", has_keys ? " for each key" : "");
    if (t->field != nullptr) {
        describe_tenants(p, t);
    } else if (has_keys) {
        dr_plan_add_scope(p, "shard keys", "%s",
                          t->default_key != nullptr ? t->default_key : "the same as now");
    }
    if (t->has_aliases) {
        dr_plan_add_scope(p, "aliases", "%s", list_text(p, json_object_get(p->extra, "aliases")));
    }
    if (t->takes_name && t->has_aliases) {
        dr_warn(p->warnings, DR_WARN_AFFECTS_APPLICATION,
                "the application must use an alias before the switch: the name %s means "
                "the old collection until that is dropped",
                old);
    } else if (t->takes_name) {
        dr_warn(p->warnings, DR_WARN_AFFECTS_APPLICATION,
                "%s becomes an alias of %s after the drop; requests fail for a moment in "
                "between, writers must wait until the end, and a client that creates the "
                "collection unless it is listed then fails",
                old, new);
    }
    dr_plan_add_scope(
        p, "writers", "%s%s",
        t->has_stopped_writes ? "must be stopped until the switch"
                              : "must stop when the operation pauses, and until the switch",
        t->default_key != nullptr ? "; from then on, every write must send its shard key" : "");
}

static const char *command_text(struct dr_plan *p, const char *verb)
{
    json_t *command = json_pack("{s:s}", RESHARD_RUNNER, verb);
    p->has_failed =
        json_object_update(command, json_object_get(p->extra, "task")) != 0 || p->has_failed;
    return dr_plan_json_text(p, command);
}

static void add_steps(struct dr_plan *p, const struct reshard_task *t)
{
    const char *old = t->name[RESHARD_OLD], *new = t->name[RESHARD_NEW];
    const bool is_live = !t->has_stopped_writes, is_held = t->grace_s > 0;
    const struct {
        bool is_planned;
        const char *verb, *undo; /* "": nothing to undo; NULL: it cannot be undone */
        const char *title;
    } steps[] = {
        {true, "create", "discard", dr_plan_text(p, "create %s", new)},
        {true, "copy", "", "copy the points"},
        {true, "index", "", "wait until the vectors are indexed"},
        {is_live, "compare", "", "compare, and carry over the changes"},
        {is_live, "pause", "", "pause, for the application to stop writing"},
        {true, "switch", "return", "compare until nothing differs, then switch"},
        {true, "late", "", "carry over writes that crossed the switch"},
        {is_held, "hold", "", dr_plan_text(p, "keep %s for the grace period", old)},
        {is_held, "check", "", dr_plan_text(p, "check that %s is unchanged", old)},
        {true, "drop", nullptr, dr_plan_text(p, "drop %s", old)},
    };
    bool is_switched = false;
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        const char *undo = steps[i].undo;
        const bool is_copy = strcmp(steps[i].verb, "copy") == 0;
        const struct dr_plan_step step = {
            .kind = strcmp(steps[i].verb, "hold") == 0 ? DR_STEP_COMMAND : DR_STEP_COPY,
            .node = is_switched ? new : old, /* the one in use, whose health is asked */
            .query = command_text(p, steps[i].verb),
            .rollback_query = undo == nullptr   ? nullptr
                              : undo[0] == '\0' ? DR_PLAN_UNDO_NOTHING
                                                : command_text(p, undo),
            .stage = (uint32_t)p->step_count,
            .estimated = is_copy ? dr_json_get_count(p->extra, "points") : 0,
            .is_estimate_known = true,
            .title = steps[i].title};
        if (steps[i].is_planned) {
            (void)dr_plan_add_step(p, &step);
        }
        is_switched = is_switched || strcmp(steps[i].verb, "switch") == 0;
    }
}

enum dr_code reshard_plan(struct dr_plan *p, struct dr_err *err)
{
    struct reshard_task t;
    DR_TRY(reshard_task_read(json_object_get(p->extra, "task"), &t, err));
    if (t.default_key == nullptr &&
        (uint64_t)t.shards == dr_json_get_count(p->extra, "shard_number") &&
        !dr_json_get_flag(p->extra, "is_custom")) {
        dr_warn(p->warnings, DR_WARN_SKIPPED, "%s has that number of shards already",
                t.name[RESHARD_OLD]);
        return DR_OK;
    }
    describe(p, &t);
    describe_effects(p, &t);
    add_steps(p, &t);
    p->facts = json_pack("{s:s, s:s, s:I, s:O, s:s*}", "old", t.name[RESHARD_OLD], "new",
                         t.name[RESHARD_NEW], "shard_number", t.shards, "aliases",
                         json_object_get(p->extra, "aliases"), "key_field", t.field);
    return p->facts == nullptr ? dr_fail_text(err) : DR_OK;
}
