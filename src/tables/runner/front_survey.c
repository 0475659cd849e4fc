/* SPDX-License-Identifier: Apache-2.0 */
/* The part of a survey that concerns fronts: refuses columns and statements that a front would get
 * wrong, and collects the plan's warnings. */
#include <string.h>

#include "data/warning.h"
#include "shard_admin/plain.h"
#include "tables/runner/fleet_private.h"

struct front_survey {
    const json_t *request, *record, *nodes;
    struct dr_shard_id id;
    uint32_t front_count, new_front_count;
    struct dr_warnings *warnings;
    json_t *limits, *risks; /* belong to the survey; a risk refuses the job */
};

static enum dr_code try_columns(struct front_survey *v, struct dr_store *node, struct dr_err *err)
{
    DR_AUTO(json) json_t *facts = nullptr;
    enum dr_code rc = dr_front_try_columns(node, dr_json_get_string(v->request, "columns"),
                                           dr_json_get_string(v->request, "extra"), &facts, err);
    const json_t *loose = json_object_get(facts, "loose");
    for (size_t i = 0; i < json_array_size(loose); i++) {
        dr_warn(v->warnings, DR_WARN_AFFECTS_APPLICATION,
                "the unique index on %s lacks the shard key, so it holds only within each shard",
                json_string_value(json_array_get(loose, i)));
    }
    return rc;
}

static enum dr_code warn_of_deadlocks(struct front_survey *v, struct dr_store *node,
                                      const char *name, struct dr_err *err)
{
    uint32_t wait_s = 0;
    enum dr_code rc = dr_front_slow_deadlock_s(node, &wait_s, err);
    if (wait_s > 0) {
        dr_warn(v->warnings, DR_WARN_AFFECTS_APPLICATION,
                "a deadlock across nodes lasts %u s; set "
                "innodb_lock_wait_timeout = 8 on node %s",
                wait_s, name);
    }
    return rc;
}

static enum dr_code try_change(struct front_survey *v, struct dr_store *s, const char *table,
                               const char *node, struct dr_err *err)
{
    v->id.name = table;
    enum dr_code rc = dr_front_try_change(s, &v->id, dr_json_get_string(v->request, "do"),
                                          v->front_count == 1, err);
    if (rc == DR_BUSY) {
        dr_warn(v->warnings, DR_WARN_AFFECTS_APPLICATION,
                "the statement could not be tried on %s: %s", node, err->msg);
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

static enum dr_code look_at(struct front_survey *v, const json_t *node, bool is_first,
                            struct dr_err *err)
{
    const char *name = dr_json_get_string(node, "name");
    const char *shard =
        dr_json_get_string(json_array_get(json_object_get(v->record, "shards"), 0), "table");
    const bool is_front = dr_json_get_flag(node, "is_front");
    const bool is_new = dr_json_get_flag(node, "is_new");
    const bool is_tried =
        strcmp(dr_json_get_string(v->request, "kind"), "table.exec") == 0 &&
        strcmp(dr_json_get_string(v->record, "state"), "ready") == 0 &&
        (is_front ? strcmp(dr_json_get_string(v->request, "on_fronts"), "never") != 0
                  : dr_record_is_holder(v->record, shard, name));
    struct dr_store *s = nullptr;
    if (!dr_json_get_flag(node, "is_alive") || (!is_new && !is_tried)) {
        return DR_OK;
    }
    DR_TRY(dr_shard_open(dr_json_get_string(node, "url"), &s, nullptr, err));
    enum dr_code rc = DR_OK;
    if (is_tried) {
        rc = try_change(v, s, is_front ? v->id.table : shard, name, err);
    }
    if (rc == DR_OK && is_first && !is_front && v->record == nullptr &&
        json_object_get(v->request, "columns") != nullptr) {
        rc = try_columns(v, s, err);
    }
    if (rc == DR_OK && is_new) {
        rc = is_front ? dr_front_add_limits(s, v->new_front_count == v->front_count, v->limits, err)
                      : warn_of_deadlocks(v, s, name, err);
    }
    dr_store_close(s);
    return rc;
}

static enum dr_code check_replication(struct front_survey *v, const json_t *node,
                                      struct dr_err *err)
{
    const char *kind = dr_json_get_string(v->request, "kind");
    const char *name = dr_json_get_string(node, "name");
    const bool is_front = dr_json_get_flag(node, "is_front");
    const bool is_new = dr_json_get_flag(node, "is_new");
    struct dr_replication_risk risk = {};
    struct dr_store *s = nullptr;
    if (!dr_json_get_flag(node, "is_alive") ||
        !(is_new || (is_front && strcmp(kind, "table.undistribute") == 0))) {
        return DR_OK;
    }
    DR_TRY(dr_shard_open(dr_json_get_string(node, "url"), &s, nullptr, err));
    enum dr_code rc = dr_front_replication_risk(s, is_front && is_new,
                                                strcmp(kind, "table.distribute") == 0, &risk, err);
    dr_store_close(s);
    DR_TRY(rc);
    if (risk.effect == nullptr) {
        return DR_OK;
    }
    if (risk.is_known && !dr_record_lists(v->request, "accept", "replicas")) {
        json_t *one =
            json_pack("{s:s, s:s++}", "name", "replicas", "effect", name, ": ", risk.effect);
        return json_array_append_new(v->risks, one) == 0 ? DR_OK : dr_fail_text(err);
    }
    dr_warn(v->warnings, DR_WARN_AFFECTS_APPLICATION, "%s: %s", name, risk.effect);
    return DR_OK;
}

enum dr_code fleet_fronts_survey(const json_t *request, json_t *survey, struct dr_err *err)
{
    const char *engine = dr_json_get_string(survey, "engine");
    const json_t *record = json_object_get(survey, "record");
    struct front_survey v = {.request = request,
                             .record = json_is_object(record) ? record : nullptr,
                             .nodes = json_object_get(survey, "nodes"),
                             .id = {.table = dr_json_get_string(request, "table"),
                                    .owner = dr_json_get_string(survey, "uuid"),
                                    .operation = dr_json_get_string(survey, "operation")}};
    DR_JSON_EACH (node, v.nodes) {
        v.front_count += dr_json_get_flag(node, "is_front");
        v.new_front_count += dr_json_get_flag(node, "is_front") && dr_json_get_flag(node, "is_new");
    }
    if (v.front_count == 0 || (strcmp(engine, "postgres") != 0 && strcmp(engine, "mysql") != 0)) {
        return DR_OK;
    }
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(DR_ERR_BYTES);
    v.warnings = dr_warnings_create(arena);
    v.risks = json_array();
    DR_TRY(dr_json_set(survey, "risks", v.risks, err));
    if (v.new_front_count > 0) {
        (void)json_object_set_new(survey, "limits", json_array()); /* NULL fails at the first one */
        v.limits = json_object_get(survey, "limits");
        dr_warn(v.warnings, DR_WARN_AFFECTS_APPLICATION,
                "a dump of a router has none of the rows of %s; back "
                "up the nodes (docs/guides/fronts.md)",
                v.id.table);
    }
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < json_array_size(v.nodes); i++) {
        rc = check_replication(&v, json_array_get(v.nodes, i), err);
    }
    for (int turn = 0; turn < 2; turn++) { /* a shard's refusal is the clearer one */
        for (size_t i = 0; rc == DR_OK && i < json_array_size(v.nodes); i++) {
            const json_t *node = json_array_get(v.nodes, i);
            if (dr_json_get_flag(node, "is_front") == (turn == 1)) {
                rc = look_at(&v, node, i == 0, err);
            }
        }
    }
    if (rc != DR_OK) {
        dr_wrap(err, "%s", v.id.table);
        return rc;
    }
    return dr_json_set(survey, "warnings", dr_warnings_to_json(v.warnings), err);
}
