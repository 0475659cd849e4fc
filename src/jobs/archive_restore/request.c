/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the keys of an "archive.restore" job, and finds its database. Any thread. */
#include "jobs/archive_restore/restore_private.h"

#include <inttypes.h>
#include <string.h>

#include "engine/address/address.h"
#include "engine/operation/parts.h"
#include "engine/operation/show.h"
#include "engine/operation/steer.h"
#include "engine/queue/tier.h"
#include "engine/request/parse.h"
#include "engine/undo/shard.h"
#include "store/restore_decision.h"

constexpr int KEYS_BYTES_MAX = DR_JSON_BYTES_MAX - 64 * 1024; /* workers must read the stored job */

/* A key is written as on the command line, or as the JSON that such a text would hold. */
static enum dr_code read_keys(const json_t *keys, struct dr_request *r, struct dr_err *err)
{
    struct restore_job *job = r->details;
    job->key_count = json_array_size(keys);
    if (job->key_count == 0) {
        return dr_fail(err, DR_INPUT, "job.keys: expected at least one key");
    }
    if (json_dumpb(keys, nullptr, 0, JSON_COMPACT) > KEYS_BYTES_MAX) {
        return dr_fail(err, DR_INPUT,
                       "job.keys: may have %d KiB together; restore them in portions",
                       KEYS_BYTES_MAX / 1024);
    }
    job->key = dr_arena_array(r->arena, job->key_count, sizeof *job->key);
    for (size_t i = 0; i < job->key_count; i++) {
        const json_t *key = json_array_get(keys, i);
        DR_AUTO(free)
        char *text =
            json_is_string(key) ? dr_strdup(json_string_value(key)) : dr_json_text_in_order(key);
        job->key[i] = text == nullptr ? nullptr : dr_arena_strdup(r->arena, text);
        if (job->key[i] == nullptr) {
            return dr_fail_text(err);
        }
    }
    return DR_OK;
}

static enum dr_code check_keys(const struct dr_jr *jr, const struct dr_request *r,
                               struct dr_err *err)
{
    const struct restore_job *job = r->details;
    const json_t *fit = json_object_get(jr->object, "options");
    const json_t *filter = json_object_get(jr->object, "filter");
    if (r->irreversible) {
        return dr_fail(err, DR_INPUT, "job.irreversible: does not apply to a restore");
    }
    if (filter != nullptr && json_object_get(jr->object, "keys") != nullptr) {
        return dr_fail(err, DR_INPUT, "job.filter: cannot be combined with keys; give one of them");
    }
    if (filter != nullptr && json_object_size(filter) == 0) {
        return dr_fail(err, DR_INPUT, "job.filter: is empty; leave it out to restore everything");
    }
    if (job->into != nullptr && json_object_get(fit, "rename_table") != nullptr) {
        return dr_fail(err, DR_INPUT, "job.into: cannot be combined with a renamed table");
    }
    enum dr_code rc = dr_fit_check(fit, err);
    if (rc != DR_OK) {
        dr_wrap(err, "job.options");
    }
    return rc;
}

enum dr_code restore_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct restore_job *job = r->details;
    const json_t *keys = nullptr;
    const json_t *value = nullptr;
    const char *table = nullptr;
    (void)dr_jr_i64(jr, "operation", true, 1, INT64_MAX, &r->source_op);
    (void)dr_jr_string(jr, "table", false, &table);
    if (dr_jr_any(jr, "into", false, &value)) {
        dr_request_read_name(jr, "into", r->arena, &job->into);
    }
    (void)dr_jr_array(jr, "keys", false, DR_ROWS_KEYS_MAX, &keys);
    (void)dr_jr_object(jr, "filter", false, &value);
    (void)dr_jr_object(jr, "options", false, &value);
    (void)dr_jr_bool(jr, "same_database", false, &job->is_same_database);
    DR_TRY(jr->rc);
    job->has_url = r->store_url != nullptr;
    job->table = table == nullptr ? nullptr : dr_arena_strdup(r->arena, table);
    r->database = dr_arena_printf(r->arena, "operation-%" PRId64, r->source_op);
    r->collections = (struct dr_names){.count = job->into != nullptr, .name = &job->into};
    DR_TRY(check_keys(jr, r, err));
    return keys != nullptr ? read_keys(keys, r, err) : DR_OK;
}

bool restore_reveals_rows(const struct dr_request *r)
{
    const struct restore_job *job = r->details;
    return job->has_url || job->into != nullptr ||
           json_object_get(json_object_get(r->json, "options"), "rename_table") != nullptr;
}

static enum dr_code check_source(struct dr_queue *q, const struct dr_op *op, struct dr_err *err)
{
    DR_TRY(restore_check_archive(op, err));
    DR_TRY(op->has_children && !dr_parts_are_one(op) ? dr_op_refuse_parts(q, op, err) : DR_OK);
    if (dr_show_is_interrupted(q, op)) {
        return dr_fail(err, DR_REFUSED,
                       "operation %" PRId64 " is interrupted; finish it first: drover %s %" PRId64,
                       op->id, op->desired_state == DR_DESIRED_ROLLBACK ? "rollback" : "run",
                       op->id);
    }
    if (!dr_op_status_is_resting(op->status)) {
        return dr_fail(err, DR_REFUSED,
                       "operation %" PRId64 " is %s; let it end, or pause or stop it first", op->id,
                       dr_op_status_name(op->status));
    }
    return DR_OK;
}

static enum dr_code follow_shard(struct dr_request *r, struct dr_op *source, struct dr_err *err)
{
    struct restore_job *job = r->details;
    DR_AUTO(json) json_t *home = nullptr;
    enum dr_code rc = dr_undo_follow_shard(job->context->queue, source, nullptr,
                                           json_object_get(r->json, "options"), &home, err);
    if (home != nullptr) {
        const char *url = dr_json_get_text(home, "url");
        job->is_same_database |= strcmp(url, source->store_url) != 0;
        dr_copy_text(source->store_url, sizeof source->store_url, url);
        DR_TRY(dr_json_set(r->json, "options", json_incref(json_object_get(home, "options")), err));
    }
    return rc;
}

/* If only one part has chosen rows, the job becomes a restore from that part, and so does *source.
 */
static enum dr_code find_parts(struct dr_request *r, struct dr_op *source, struct dr_err *err)
{
    struct restore_job *job = r->details;
    DR_AUTO(json) json_t *jobs = json_array();
    DR_TRY(restore_split(r, source, jobs, err));
    if (json_array_size(jobs) > 1) {
        job->parts = json_incref(jobs);
        return DR_OK;
    }
    json_decref(r->json);
    r->json = json_incref(json_array_get(jobs, 0));
    r->source_op = dr_json_get_integer(r->json, "operation");
    const char *table = dr_json_get_text(r->json, "table");
    job->table = table == nullptr ? nullptr : dr_arena_strdup(r->arena, table);
    DR_TRY(job->key_count > 0 ? read_keys(json_object_get(r->json, "keys"), r, err) : DR_OK);
    return dr_queue_op(job->context->queue, r->source_op, source, err);
}

const json_t *restore_fit(const struct dr_request *r)
{
    struct restore_job *job = r->details;
    if (job->fit == nullptr) {
        job->fit = json_pack("{s:O*}", DR_FIT_ACCEPT, json_object_get(r->json, "accept"));
        (void)json_object_update(job->fit, json_object_get(r->json, "options"));
    }
    return job->fit;
}

void restore_release(void *details)
{
    json_decref(((struct restore_job *)details)->fit);
    json_decref(((struct restore_job *)details)->parts);
}

static enum dr_code find_tier(struct dr_request *r, struct dr_queue *q, struct dr_err *err)
{
    struct restore_job *job = r->details;
    DR_AUTO(tier_op) struct dr_tier_op tier = {};
    DR_TRY(dr_queue_tier_op(q, r->source_op, &tier, err));
    job->tier_place =
        tier.id != 0 && !tier.is_imported ? dr_arena_strdup(r->arena, tier.place) : nullptr;
    return DR_OK;
}

enum dr_code restore_locate(struct dr_request *r, const struct dr_context *context,
                            struct dr_err *err)
{
    struct restore_job *job = r->details;
    struct dr_op source;
    if (context == nullptr || context->queue == nullptr) {
        return dr_fail(err, DR_USAGE, "a restore can only be planned with the data folder");
    }
    job->context = context;
    DR_TRY(dr_queue_op(context->queue, r->source_op, &source, err));
    DR_TRY(check_source(job->context->queue, &source, err));
    DR_TRY(find_tier(r, context->queue, err));
    DR_TRY(source.has_children ? find_parts(r, &source, err) : DR_OK);
    if (!job->has_url && job->into == nullptr && job->parts == nullptr) {
        DR_TRY(follow_shard(r, &source, err));
    }
    if (job->has_url) {
        return DR_OK;
    }
    enum dr_code rc = dr_address_find(context->queue, &source, err);
    if (rc == DR_DENIED || rc == DR_UNREACHABLE) {
        dr_wrap(err,
                "the database of operation %" PRId64 " (--url gives a new address or password)",
                source.id);
    }
    r->store_url = dr_arena_strdup(r->arena, source.store_url);
    return rc;
}

enum dr_code restore_resolve(struct dr_request *r, const struct dr_survey *s, struct dr_err *err)
{
    const struct restore_job *job = r->details;
    r->target = dr_arena_strdup(r->arena, s->database);
    r->spares_policy = job->spares_policy;
    return DR_OK;
}
