/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a job of the kind "qdrant.reshard". Pure. */
#include "jobs/qdrant/reshard/reshard_private.h"

#include "engine/request/parse.h"

constexpr int64_t GRACE_S = 24 * 3600;
constexpr int SHARDS_MAX = 10000;
constexpr int BATCH_POINTS_MIN = 256;
constexpr int64_t BATCH_TARGET_MS = 2000;

/* Qdrant refuses these characters in a new name, and a URL's path loses "." and "..". */
static enum dr_code check_new_name(const char *path, const char *key, const char *name,
                                   struct dr_err *err)
{
    if (name == nullptr ||
        (strpbrk(name, "<>:\"/\\|?*") == nullptr && name[strspn(name, ".")] != '\0')) {
        return DR_OK;
    }
    return dr_fail(err, DR_INPUT, "%s.%s: expected a name without any of < > : \" / \\ | ? *", path,
                   key);
}

static enum dr_code check_field(const char *path, const char *field, struct dr_err *err)
{
    if (field == nullptr ||
        (strpbrk(field, "[]\"\\ ") == nullptr && strstr(field, "..") == nullptr &&
         field[0] != '.' && field[strlen(field) - 1] != '.')) {
        return DR_OK;
    }
    return dr_fail(err, DR_INPUT,
                   "%s.shard_key_field: expected a field such as tenant or owner.id, without "
                   "brackets, quotes or spaces",
                   path);
}

static enum dr_code check_dedicated(const char *path, const json_t *list, const char *field,
                                    struct dr_err *err)
{
    if (field == nullptr) {
        return dr_fail(err, DR_INPUT, "%s: ‹dedicated› needs ‹shard_key_field›", path);
    }
    if (!(json_array_size(list) > 0)) {
        return dr_fail(err, DR_INPUT, "%s.dedicated: expected a tenant", path);
    }
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *name = json_string_value(json_array_get(list, i));
        if (name == nullptr) {
            return dr_fail(err, DR_INPUT, "%s.dedicated[%zu]: expected a string, also for a number",
                           path, i);
        }
        DR_TRY(dr_request_check_name("dedicated", name, err));
    }
    return DR_OK;
}

/* A batch takes several round trips and holds no lock, so the usual pace would make it too small.
 */
static void choose_pace(const json_t *given, struct dr_tuning *t)
{
    if (json_object_get(given, "batch_items_min") == nullptr) {
        t->batch_items_min =
            t->batch_items_max < BATCH_POINTS_MIN ? t->batch_items_max : BATCH_POINTS_MIN;
    }
    if (json_object_get(given, "batch_target_ms") == nullptr) {
        t->batch_target_ms = BATCH_TARGET_MS;
    }
}

enum dr_code reshard_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct reshard_job *job = r->details;
    const json_t *dedicated = nullptr;
    job->grace_s = GRACE_S;
    dr_request_read_keys(jr, r, "collection into alias default_shard_key shard_key_field");
    (void)dr_jr_array(jr, "dedicated", false, RESHARD_KEYS_MAX - 1, &dedicated);
    (void)dr_jr_u64(jr, "shard_number", false, 1, SHARDS_MAX, &job->shards);
    dr_request_read_other_keys(jr, r);
    DR_TRY(jr->rc);
    if (r->irreversible) {
        return dr_fail(err, DR_INPUT, "%s: a copy cannot be irreversible; use ‹hold_s›: 0",
                       jr->path);
    }
    r->database = DR_QDRANT_DATABASE;
    r->target = job->collection;
    r->collections = (struct dr_names){.count = 1, .name = &job->collection};
    choose_pace(json_object_get(jr->object, "tuning"), &r->tuning);
    r->archive_days = 0;
    r->has_grace_period = true;
    r->grace_s = (uint32_t)job->grace_s;
    DR_TRY(check_new_name(jr->path, "into", job->into, err));
    DR_TRY(check_new_name(jr->path, "alias", job->alias, err));
    DR_TRY(check_field(jr->path, job->field, err));
    return dedicated != nullptr ? check_dedicated(jr->path, dedicated, job->field, err) : DR_OK;
}

enum dr_code reshard_resolve(struct dr_request *r, const struct dr_survey *s, struct dr_err *err)
{
    struct reshard_job *job = r->details;
    job->name[RESHARD_OLD] = s->node[RESHARD_OLD];
    job->name[RESHARD_NEW] = s->node[RESHARD_NEW];
    r->guarded = (struct dr_names){.count = 2, .name = job->name};
    r->why_alone = "both would move the same aliases";
    return DR_OK;
}
