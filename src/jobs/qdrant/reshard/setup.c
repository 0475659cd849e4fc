/* SPDX-License-Identifier: Apache-2.0 */
/* Creates the new collection, and changes aliases. Whatever is already so
 * counts as done. Worker threads. */
#include "jobs/qdrant/reshard/reshard_private.h"

#include "base/fault.h"
#include "base/json_build.h"
#include "engine/legal/legal_hold.h"
#include "engine/step/step.h"

constexpr int PAGE_POINTS = 256;

static enum dr_code send_json(struct reshard_run *run, struct dr_qdrant_call call, json_t *body,
                              struct dr_err *err)
{
    DR_AUTO(free) char *text = body == nullptr ? nullptr : dr_json_text(body);
    call.body = text;
    call.is_write = true;
    enum dr_code rc =
        text == nullptr ? dr_fail_text(err) : dr_qdrant_send(run->client, &call, nullptr, err);
    json_decref(body);
    return rc;
}

/* --- aliases --------------------------------------------------------------------------------- */

/* An object from member `key` to member `value` of each entry of the list at "/LIST". */
static enum dr_code read_list(struct dr_qdrant *q, const char *path, const char *key,
                              const char *value, json_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *result = nullptr;
    *out = nullptr;
    DR_TRY(dr_qdrant_ask(q, &(struct dr_qdrant_call){.method = "GET", .path = path}, &result, err));
    const json_t *list = json_object_get(result, path + 1);
    *out = json_object();
    DR_JSON_EACH (entry, list) {
        dr_json_put(out, dr_json_get_text(entry, key), json_string(dr_json_get_text(entry, value)));
    }
    if (!json_is_array(list)) {
        return dr_fail(err, DR_UNSUPPORTED, "the server does not list %s as Qdrant does", path);
    }
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

enum dr_code reshard_exists(struct dr_qdrant *q, const char *name, bool *exists_out,
                            struct dr_err *err)
{
    DR_AUTO(json) json_t *names = nullptr;
    enum dr_code rc = read_list(q, "/collections", "name", "name", &names, err);
    *exists_out = json_object_get(names, name) != nullptr;
    return rc;
}

enum dr_code reshard_list_aliases(struct dr_qdrant *q, json_t **out, struct dr_err *err)
{
    return read_list(q, "/aliases", "alias_name", "collection_name", out, err);
}

size_t reshard_count_aliases(json_t *aliases, const char *collection)
{
    size_t count = 0;
    DR_JSON_MEMBERS (alias, target, aliases) {
        count += strcmp(json_string_value(target), collection) == 0;
    }
    return count;
}

/* Creating an alias that exists moves it, with no moment at which it is missing. */
static json_t *alias_action(const char *alias, const char *collection)
{
    return json_pack("{s:{s:s, s:s}}", "create_alias", "alias_name", alias, "collection_name",
                     collection);
}

static enum dr_code send_actions(struct reshard_run *run, json_t *actions, struct dr_err *err)
{
    const struct dr_qdrant_call call = {.method = "POST",
                                        .path = "/collections/aliases" RESHARD_CONSENSUS_WAIT};
    return send_json(run, call, json_pack("{s:o}", "actions", actions), err);
}

enum dr_code reshard_add_alias(struct reshard_run *run, const char *alias, enum reshard_side side,
                               struct dr_err *err)
{
    DR_AUTO(json) json_t *aliases = nullptr;
    DR_TRY(reshard_list_aliases(run->client, &aliases, err));
    const char *target = dr_json_get_text(aliases, alias);
    if (target == nullptr) {
        DR_TRY(send_actions(run, json_pack("[o]", alias_action(alias, run->task.name[side])), err));
    } else if (strcmp(target, run->task.name[side]) != 0) {
        return dr_fail(err, DR_CONFLICT,
                       "the alias %s now points to %s; remove it, then retry the step", alias,
                       target);
    }
    return DR_OK;
}

/* The target's own aliases are included: this request then overrides an earlier one in the other
 * direction whose reply was lost, and which this peer has not applied yet. */
enum dr_code reshard_move_aliases(struct reshard_run *run, struct dr_err *err)
{
    DR_AUTO(json) json_t *aliases = nullptr;
    DR_AUTO(json) json_t *actions = json_array();
    DR_TRY(reshard_list_aliases(run->client, &aliases, err));
    DR_JSON_MEMBERS (alias, target, aliases) {
        if (strcmp(json_string_value(target), run->task.name[RESHARD_OLD]) == 0 ||
            strcmp(json_string_value(target), run->task.name[RESHARD_NEW]) == 0) {
            dr_json_push(&actions, alias_action(alias, run->task.name[run->to]));
        }
    }
    if (actions == nullptr || json_array_size(actions) > 0) {
        DR_TRY(send_actions(run, json_incref(actions), err));
    }
    return DR_OK;
}

/* --- collections ----------------------------------------------------------------------------- */

enum dr_code reshard_describe(struct reshard_run *run, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    for (size_t side = 0; rc == DR_OK && side < 2; side++) {
        dr_qdrant_collection_fini(&run->collection[side]);
        rc = dr_qdrant_describe(run->client, run->task.name[side], &run->collection[side], err);
    }
    run->described_at = dr_mono_now();
    return rc;
}

/* A page is mostly read, and the client splits its writes. So limits on writes do not shorten it.
 */
static uint64_t page_points_max(const struct dr_qdrant_collection *c)
{
    const json_int_t limit = dr_json_get_integer(c->strict, "max_query_limit");
    if (c->batch_points >= PAGE_POINTS ||
        json_is_integer(json_object_get(c->strict, "read_rate_limit"))) {
        return c->batch_points;
    }
    return limit > 0 && limit < PAGE_POINTS ? (uint64_t)limit : PAGE_POINTS;
}

uint64_t reshard_points_max(const struct reshard_run *run)
{
    const uint64_t old = page_points_max(&run->collection[RESHARD_OLD]);
    const uint64_t new = page_points_max(&run->collection[RESHARD_NEW]);
    return old < new ? old : new;
}

enum dr_code reshard_change(struct reshard_run *run, const char *method, const char *path,
                            json_t *body, struct dr_err *err)
{
    const struct dr_qdrant_call call = {
        .method = method, .collection = run->task.name[run->to], .path = path};
    return send_json(run, call, body, err);
}

static void add_setting(struct dr_json_span name, struct dr_json_span value, struct dr_str *body)
{
    static const char *const left_out[] = {"params", "shard_number", "sharding_method",
                                           "strict_mode_config"};
    for (size_t i = 0; i < sizeof left_out / sizeof left_out[0]; i++) {
        if (dr_json_span_is(name, left_out[i])) {
            return;
        }
    }
    name = dr_json_span_is(name, "optimizer_config") ? reshard_span("optimizers_config") : name;
    if (!dr_json_span_is(value, "null")) {
        dr_str_addf(body, ",\"%.*s\":%.*s", (int)name.len, name.at, (int)value.len, value.at);
    }
}

/* Passes on every setting, also those that drover does not know. Strict mode would limit the copy,
 * so it comes later. */
static enum dr_code create_collection(struct reshard_run *run, struct dr_err *err)
{
    struct dr_qdrant_call call = {.method = "GET", .collection = run->task.name[RESHARD_OLD]};
    DR_AUTO(qdrant_answer) struct dr_qdrant_answer old = {};
    DR_AUTO(str) struct dr_str body = {};
    DR_TRY(dr_qdrant_send(run->client, &call, &old, err));
    struct dr_json_span config = dr_json_scan_member(old.result, "config");
    struct dr_json_span params = dr_json_scan_member(config, "params");
    dr_str_addf(&body, "{\"shard_number\":%lld", (long long)run->task.shards);
    dr_qdrant_add_member(&body, "sharding_method",
                         run->task.default_key != nullptr
                             ? reshard_span("\"custom\"")
                             : dr_json_scan_member(params, "sharding_method"));
    for (struct dr_json_span name, value;
         dr_json_scan_next(&params, &name, &value) || dr_json_scan_next(&config, &name, &value);) {
        add_setting(name, value, &body);
    }
    dr_str_addc(&body, '}');
    call = (struct dr_qdrant_call){.method = "PUT",
                                   .collection = run->task.name[RESHARD_NEW],
                                   .path = RESHARD_CONSENSUS_WAIT,
                                   .is_write = true};
    return dr_qdrant_send_built(run->client, call, &body, nullptr, err);
}

/* The ledger says beforehand that the name was free, so a collection of somebody else is never
 * filled or dropped. */
static enum dr_code claim_collection(struct reshard_run *run, struct dr_err *err)
{
    struct reshard_ledger *l = &run->ledger;
    const bool is_first_try = l->stage == RESHARD_NONE;
    bool exists = false;
    DR_TRY(reshard_exists(run->client, run->task.name[RESHARD_NEW], &exists, err));
    if (exists && !is_first_try) {
        return DR_OK;
    }
    if (exists) {
        return dr_fail(err, DR_EXISTS,
                       "a collection %s has appeared since the plan; roll back, and plan again",
                       run->task.name[RESHARD_NEW]);
    }
    l->stage = RESHARD_CREATED;
    enum dr_code rc = reshard_ledger_save(l, err);
    if (rc == DR_OK) {
        rc = create_collection(run, err);
    }
    dr_fault_point("reshard.created");
    if (rc != DR_OK && rc != DR_UNKNOWN && is_first_try) {
        l->stage = RESHARD_NONE;
        return reshard_ledger_save(l, nullptr) == DR_OK ? rc : DR_IO;
    }
    return rc == DR_EXISTS ? DR_STALE : rc; /* the earlier try was only slow */
}

/* Indexes come before the points, because Qdrant builds its graphs with them. */
enum dr_code reshard_create(struct reshard_run *run, struct dr_err *err)
{
    DR_TRY(claim_collection(run, err));
    DR_TRY(reshard_match(run, false, err));
    return run->task.alias != nullptr ? reshard_add_alias(run, run->task.alias, RESHARD_OLD, err)
                                      : DR_OK;
}

enum dr_code reshard_guard_held(const struct reshard_run *run, enum reshard_side side,
                                struct dr_err *err)
{
    struct dr_store *store = run->env->session.store;
    if (!run->lease->is_undo) {
        return DR_OK;
    }
    DR_TRY(dr_legal_hold_apply(run->queue, run->lease->store_url, store, err));
    return dr_store_guard_legal_table(store, DR_QDRANT_DATABASE, run->task.name[side], err);
}
