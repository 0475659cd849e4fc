/* SPDX-License-Identifier: Apache-2.0 */
/* Plans one step for all folders, and says what the operator must do around it. Pure. */
#include "jobs/qdrant/promote/promote_private.h"

#include "data/warning.h"
#include "engine/plan/builder.h"

constexpr int64_t GIVE_UP_S = 5;

static void add_peers(struct dr_plan *p)
{
    const json_t *folders = json_object_get(p->extra, "folders");
    const json_t *others = json_object_get(p->extra, "others");
    struct dr_str names = {};
    DR_JSON_EACH (folder, folders) {
        dr_plan_add_scope(p, "peer", "%s in %s", dr_json_get_string(folder, "peer"),
                          dr_json_get_string(folder, "storage"));
    }
    if (json_object_size(others) == 0) {
        dr_plan_add_scope(p, "cluster", "these are all of its peers; start them afterwards");
        return;
    }
    promote_print_peers(others, &names);
    dr_warn(p->warnings, DR_WARN_AFFECTS_APPLICATION,
            "start no peer yet: a cluster of mixed peers can destroy the collection. "
            "Promote %s too, then pass every peer's STORAGE/%s/%s/%s to --confirm with "
            "--receipt",
            dr_plan_take_text(p, &names), PROMOTE_SAVED, p->target, PROMOTE_RECEIPT);
}

enum dr_code promote_plan(struct dr_plan *p, struct dr_err *err)
{
    const json_t *folders = json_object_get(p->extra, "folders");
    const json_int_t shards = dr_json_get_integer(json_array_get(folders, 0), "shards");
    const json_int_t due = dr_json_get_integer(p->extra, "due");
    const char *key = dr_plan_json_text(p, json_incref(json_object_get(p->extra, "shard_key")));
    p->is_atomic = true;
    p->give_up_s = GIVE_UP_S;
    p->facts = json_incref(p->extra);
    dr_plan_add_scope(p, "shard key", "%s, for the shards 0 to %lld; no point moves", key,
                      shards - 1);
    add_peers(p);
    dr_warn(p->warnings, DR_WARN_AFFECTS_APPLICATION,
            "after the promotion, Qdrant refuses every write that does not send "
            "\"shard_key\": %s",
            key);
    dr_plan_add_scope(p, "clients", PROMOTE_CLIENTS);
    dr_plan_add_scope(p, "snapshots", PROMOTE_SNAPSHOTS);
    if (due == 0) {
        return DR_OK;
    }
    const char *command = dr_plan_json_text(p, json_pack("{s:O}", PROMOTE_RUNNER, p->extra));
    const struct dr_plan_step step = {
        .kind = DR_STEP_COPY,
        .node = "local",
        .query = command,
        .rollback_query = command,
        .estimated = (uint64_t)shards,
        .is_estimate_known = true,
        .title = dr_plan_text(p, "promote the files of %lld peer%s", due, due == 1 ? "" : "s"),
    };
    (void)dr_plan_add_step(p, &step);
    return DR_OK;
}
