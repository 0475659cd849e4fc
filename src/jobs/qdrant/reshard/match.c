/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the collection that is out of use like the one in use, and checks the result. All of it may
 * be repeated. Worker threads. */
#include "jobs/qdrant/reshard/reshard_private.h"

#include "base/backoff.h"
#include "base/json_build.h"

/* A description can come from a peer that has not applied the last change yet. */
constexpr int ROUNDS_MAX = 5;
constexpr int64_t ROUND_MS = 100;

static json_t *config_of(const json_t *settings)
{
    return json_object_get(settings, "config");
}

/* Sends `body` to "/LIST/NAME" of the target, and releases it. */
static enum dr_code change_named(struct reshard_run *run, const char *method, const char *list,
                                 const char *name, json_t *body, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str path = {};
    dr_str_add(&path, list);
    dr_str_add_percent(&path, name);
    dr_str_add(&path, "?wait=true");
    return reshard_change(run, method, dr_str_text(&path), body, err);
}

static enum dr_code remove_extra(struct reshard_run *run, const char *list, json_t *wanted,
                                 json_t *found, struct dr_err *err)
{
    DR_JSON_MEMBERS (name, value, found) {
        if (json_object_get(wanted, name) == nullptr) {
            DR_TRY(change_named(run, "DELETE", list, name, json_object(), err));
        }
    }
    return DR_OK;
}

static enum dr_code mend_vectors(struct reshard_run *run, json_t *settings[2], bool is_sparse,
                                 bool may_remove, struct dr_err *err)
{
    const char *list = is_sparse ? "sparse_vectors" : "vectors", *name;
    json_t *wanted =
        json_object_get(json_object_get(config_of(settings[run->from]), "params"), list);
    json_t *found = json_object_get(json_object_get(config_of(settings[run->to]), "params"), list);
    json_t *vector;
    DR_TRY(may_remove ? remove_extra(run, "/vectors/", wanted, found, err) : DR_OK);
    json_object_foreach(wanted, name, vector)
    {
        if (json_object_get(found, name) == nullptr) {
            json_t *type = json_object_get(json_object_get(vector, "index"), "datatype");
            DR_TRY(change_named(run, "PUT", "/vectors/", name,
                                is_sparse ? json_pack("{s:{s:O*}}", "sparse", "datatype", type)
                                          : json_pack("{s:O}", "dense", vector),
                                err));
        }
    }
    return DR_OK;
}

static json_t *schema_of(const json_t *index)
{
    json_t *params = json_object_get(index, "params");
    return json_is_object(params) ? params : json_object_get(index, "data_type");
}

static enum dr_code mend_indexes(struct reshard_run *run, bool may_remove, struct dr_err *err)
{
    json_t *wanted = json_object_get(run->collection[run->from].info, "payload_schema");
    json_t *found = json_object_get(run->collection[run->to].info, "payload_schema");
    DR_TRY(may_remove ? remove_extra(run, "/index/", wanted, found, err) : DR_OK);
    DR_JSON_MEMBERS (field, index, wanted) {
        if (!json_equal(schema_of(index), schema_of(json_object_get(found, field)))) {
            DR_TRY(reshard_change(
                run, "PUT", "/index?wait=true",
                json_pack("{s:s, s:O}", "field_name", field, "field_schema", schema_of(index)),
                err));
        }
    }
    return DR_OK;
}

static enum dr_code mend(struct reshard_run *run, json_t *settings[2], bool may_remove,
                         struct dr_err *err)
{
    DR_AUTO(json) json_t *update = reshard_settings_update(settings[run->from], settings[run->to]);
    DR_TRY(mend_vectors(run, settings, false, may_remove, err));
    DR_TRY(mend_vectors(run, settings, true, may_remove, err));
    if (json_object_size(update) > 0) {
        DR_TRY(reshard_change(run, "PATCH", RESHARD_CONSENSUS_WAIT, json_incref(update), err));
    }
    return mend_indexes(run, true, err);
}

/* Strict mode would limit the copy, so the target enables it only for the switch. Where the source
 * has it off, limits that only the target has are without effect. False if a text is not UTF-8. */
static bool choose_strict_mode(const struct reshard_run *run, json_t *settings[2], bool is_final)
{
    static const char name[] = "strict_mode_config";
    json_t *own = json_object_get(config_of(settings[run->from]), name);
    json_t *other = json_object_get(config_of(settings[run->to]), name);
    const bool is_on = run->collection[run->from].strict != nullptr;
    if ((is_on && is_final) || (!json_is_object(own) && !json_is_object(other))) {
        return true;
    }
    json_t *wanted = json_is_object(own) ? json_copy(own) : json_object();
    if (!is_on) {
        (void)json_object_update_missing(wanted, other);
    }
    if (dr_json_get_flag(wanted, "enabled")) {
        dr_json_put(&wanted, "enabled", json_false());
    }
    return json_object_set_new(config_of(settings[run->from]), name, wanted) == 0;
}

/* Leaves *path_out empty if the settings were equal. */
static enum dr_code match_once(struct reshard_run *run, bool is_final, struct dr_str *path_out,
                               struct dr_err *err)
{
    json_t *settings[2] = {reshard_settings_of(&run->collection[RESHARD_OLD]),
                           reshard_settings_of(&run->collection[RESHARD_NEW])};
    enum dr_code rc = DR_OK;
    if (settings[0] == nullptr || settings[1] == nullptr ||
        !choose_strict_mode(run, settings, is_final)) {
        rc = dr_fail_text(err);
    } else if (reshard_settings_differ(settings[run->from], settings[run->to], path_out)) {
        /* Removing a vector changes points, which the way back would take for somebody's writes. */
        rc = mend(run, settings, is_final || run->to == RESHARD_NEW, err);
    }
    json_decref(settings[0]);
    json_decref(settings[1]);
    return rc;
}

static enum dr_code match_settings(struct reshard_run *run, bool is_final, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str path = {};
    const bool must_be_equal = is_final || run->to == RESHARD_NEW;
    enum dr_code rc = match_once(run, is_final, &path, err);
    for (uint64_t round = 0; rc == DR_OK && path.len > 0 && round < ROUNDS_MAX; round++) {
        (void)dr_wait_ms(round * ROUND_MS, nullptr, nullptr);
        dr_str_fini(&path);
        rc = reshard_describe(run, err);
        if (rc == DR_OK && must_be_equal) {
            rc = match_once(run, is_final, &path, err);
        }
    }
    if (rc == DR_OK && path.len > 0) {
        rc = dr_fail(err, DR_CONFLICT,
                     "Qdrant does not change or remove that setting; give it the same value in "
                     "both, then retry the step");
    }
    if (rc != DR_OK && path.len > 0) {
        dr_wrap(err, "%s differs from %s in %s", run->task.name[run->to], run->task.name[run->from],
                dr_str_text(&path));
    }
    return rc;
}

enum dr_code reshard_match(struct reshard_run *run, bool is_final, struct dr_err *err)
{
    DR_TRY(reshard_describe(run, err));
    DR_TRY(reshard_add_keys(run, err));
    /* 0.3.0 switched without a comparison, so the old collection may be the one that is right. */
    if (run->to == RESHARD_OLD && run->ledger.placement == 0) {
        return mend_indexes(run, false, err);
    }
    DR_TRY(is_final ? reshard_drop_keys(run, err) : DR_OK);
    DR_TRY(reshard_match_replicas(run, err));
    return match_settings(run, is_final, err);
}
