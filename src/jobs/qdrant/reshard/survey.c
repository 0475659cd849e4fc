/* SPDX-License-Identifier: Apache-2.0 */
/* Looks at the collection, its aliases and its tenants, and decides the names and the shards. Only
 * reads. The survey's `extra` holds "task", which every step gets, and what the plan shows. */
#include "jobs/qdrant/reshard/reshard_private.h"

#include <inttypes.h>

#include "adapters/qdrant/point.h"
#include "base/hash.h"
#include "base/json_build.h"
#include "base/set.h"
#include "engine/request/parse.h"

constexpr size_t BLOCK_BYTES = 4096;
constexpr int SAMPLE_POINTS = 100000;
constexpr int SUFFIX_MAX = 1000;

struct surveyor {
    const struct dr_request *request;
    const struct reshard_job *job;
    struct dr_arena *arena;
    struct dr_qdrant *client;
    json_t *aliases;
    const char *name[2];
    struct dr_qdrant_collection old;
    struct dr_set tenants;      /* those of the sample, as JSON texts */
    uint64_t sampled, untagged; /* points; those of them without a tenant */
    bool is_sample_whole;
};

static enum dr_code is_taken(const struct surveyor *v, const char *name, bool *is_out,
                             struct dr_err *err)
{
    *is_out = json_object_get(v->aliases, name) != nullptr ||
              (v->job->alias != nullptr && strcmp(name, v->job->alias) == 0);
    return *is_out ? DR_OK : reshard_exists(v->client, name, is_out, err);
}

static enum dr_code choose_new_name(struct surveyor *v, struct dr_err *err)
{
    const char **name = &v->name[RESHARD_NEW];
    bool is_used = true;
    for (int n = 2; is_used && n <= (v->job->into != nullptr ? 2 : SUFFIX_MAX); n++) {
        *name = v->job->into != nullptr ? dr_arena_strdup(v->arena, v->job->into)
                                        : dr_arena_printf(v->arena, "%s_%d", v->job->collection, n);
        DR_TRY(is_taken(v, *name, &is_used, err));
    }
    return is_used
               ? dr_fail(err, DR_EXISTS, "the name %s is taken; choose another with ‹into›", *name)
               : DR_OK;
}

static bool has_aliases(const struct surveyor *v)
{
    return v->job->alias != nullptr || reshard_count_aliases(v->aliases, v->name[RESHARD_OLD]) > 0;
}

static enum dr_code check_alias(const struct surveyor *v, struct dr_err *err)
{
    const char *alias = v->job->alias, *old = v->name[RESHARD_OLD];
    if (!has_aliases(v) && v->request->grace_s > 0) {
        return dr_fail(err, DR_REFUSED,
                       "%s has no alias to switch, and its own name is free only after the drop; "
                       "create one for the application with ‹alias›, or give up the rollback "
                       "with ‹hold_s›: 0",
                       old);
    }
    if (alias == nullptr) {
        return DR_OK;
    }
    const char *target = dr_json_get_text(v->aliases, alias);
    bool exists = false;
    DR_TRY(reshard_exists(v->client, alias, &exists, err));
    if (exists || (target != nullptr && strcmp(target, old) != 0)) {
        return dr_fail(err, DR_EXISTS, "the name %s is taken; choose another with ‹alias›", alias);
    }
    return DR_OK;
}

/* Whether the new collection has the old one's method and keys. */
static bool keeps_keys(const struct reshard_job *job)
{
    return job->shards > 0 && job->field == nullptr && job->default_key == nullptr;
}

static enum dr_code check_cluster(const struct surveyor *v, struct dr_err *err)
{
    DR_AUTO(json) json_t *cluster = nullptr;
    if (keeps_keys(v->job)) {
        return DR_OK;
    }
    enum dr_code rc = dr_qdrant_ask(
        v->client, &(struct dr_qdrant_call){.method = "GET", .path = "/cluster"}, &cluster, err);
    const char *status = dr_json_get_text(cluster, "status");
    if (status != nullptr && strcmp(status, "disabled") == 0) {
        return dr_fail(
            err, DR_REFUSED,
            "this Qdrant runs without a cluster, so it cannot have shard keys; restart it "
            "with cluster.enabled, which also works with one peer");
    }
    return rc;
}

static bool has_idf(const struct surveyor *v)
{
    json_t *vectors = json_object_get(v->old.params, "sparse_vectors"), *value;
    const char *name;
    json_object_foreach(vectors, name, value)
    {
        const json_t *found = json_object_get(value, "modifier");
        if (dr_json_span_is(reshard_span(json_string_value(found)), "idf")) {
            return true;
        }
    }
    return false;
}

static void note_tenants(struct surveyor *v, struct dr_json_span points)
{
    for (struct dr_json_span point; dr_json_scan_next(&points, nullptr, &point);) {
        const struct dr_json_span tenant = reshard_tenant_of(v->job->field, point);
        v->sampled++;
        v->untagged += tenant.at == nullptr;
        if (tenant.at != nullptr) {
            (void)dr_set_add(&v->tenants, tenant.at, tenant.len);
        }
    }
}

static enum dr_code sample_tenants(struct surveyor *v, struct dr_err *err)
{
    const struct dr_qdrant_call call = {
        .method = "POST", .collection = v->name[RESHARD_OLD], .path = "/points/scroll"};
    const int64_t rate = dr_json_get_integer(v->old.strict, "read_rate_limit");
    const uint64_t wanted =
        rate > 0 && rate < SAMPLE_POINTS ? (uint64_t)rate / 4 + 1 : SAMPLE_POINTS;
    const uint64_t limit = wanted < v->old.batch_points ? wanted : v->old.batch_points;
    struct reshard_id offset = {};
    char id[RESHARD_ID_TEXT_BYTES];
    for (uint64_t asked = 0; !v->is_sample_whole && asked < wanted; asked += limit) {
        DR_AUTO(qdrant_answer) struct dr_qdrant_answer answer = {};
        struct dr_str body = {};
        /* Qdrant takes any other name than a plain one only in quotes. */
        dr_str_addf(
            &body, "{\"offset\":%s,\"limit\":%" PRIu64 ",\"with_payload\":[\"\\\"%.*s\\\"\"]}",
            reshard_id_text(&offset, id), limit, (int)strcspn(v->job->field, "."), v->job->field);
        DR_TRY(dr_qdrant_send_built(v->client, call, &body, &answer, err));
        note_tenants(v, dr_json_scan_member(answer.result, "points"));
        v->is_sample_whole =
            !reshard_id_read(dr_json_scan_member(answer.result, "next_page_offset"), &offset);
    }
    return DR_OK;
}

static enum dr_code check_tenants(struct surveyor *v, struct dr_err *err)
{
    DR_TRY(sample_tenants(v, err));
    if (v->is_sample_whole && v->sampled > 0 && v->untagged == v->sampled) {
        return dr_fail(err, DR_REFUSED,
                       "no point of %s has a string or an unsigned integer in the field %s; check "
                       "‹shard_key_field›",
                       v->name[RESHARD_OLD], v->job->field);
    }
    if (v->tenants.count >= RESHARD_KEYS_MAX &&
        json_object_get(v->request->json, "dedicated") == nullptr) {
        return dr_fail(err, DR_REFUSED,
                       "%s has at least %zu values, and a collection gets at most %d shard keys; "
                       "name the large tenants with ‹dedicated›",
                       v->job->field, v->tenants.count, RESHARD_KEYS_MAX);
    }
    return DR_OK;
}

/* The JSON text of a keyword, in a JSON string. */
static json_t *keyword_of(const char *name)
{
    DR_AUTO(json) json_t *string = json_string(name);
    DR_AUTO(free) char *text = json_dumps(string, JSON_ENCODE_ANY);
    return json_string(text);
}

/* A dedicated key has the type that the tenant has in the sample. If it is not there, the key is a
 * keyword and the name is added to `unseen`. */
static json_t *list_first_keys(const struct surveyor *v, json_t *default_key, json_t **unseen)
{
    const json_t *dedicated = json_object_get(v->request->json, "dedicated");
    json_t *keys = json_pack("[O]", default_key);
    DR_JSON_EACH (name, dedicated) {
        const char *text = json_string_value(name);
        const bool is_number = text[0] != '"' && dr_set_has_text(&v->tenants, text);
        json_t *key = is_number ? json_incref(name) : keyword_of(text);
        if (!dr_set_has_text(&v->tenants, json_string_value(key))) {
            dr_json_push(unseen, json_incref(name));
        }
        dr_json_push(&keys, key);
    }
    return keys;
}

static json_t *make_task(const struct surveyor *v, json_t **unseen)
{
    const struct dr_request *r = v->request;
    const struct reshard_job *job = v->job;
    const json_int_t had = dr_json_get_integer(v->old.cluster, "shard_count");
    const json_int_t shards = job->shards > 0                    ? (json_int_t)job->shards
                              : job->field != nullptr || had < 1 ? 1
                                                                 : had;
    const char *new = v->name[RESHARD_NEW];
    const uint64_t hash = dr_fnv1a(DR_FNV_START, new, strlen(new));
    json_t *task = json_pack(
        "{s:s, s:s, s:o, s:s*, s:s*, s:O*, s:I, s:I, s:b, s:b, s:b}", "old", v->name[RESHARD_OLD],
        "new", new, "ledger",
        json_sprintf("reshard-%" PRId64 "-%016" PRIx64 ".db", r->planned_at, hash), "alias",
        job->alias, "field", job->field, "dedicated", json_object_get(r->json, "dedicated"),
        "shards", shards, "hold_s", (json_int_t)r->grace_s, "has_aliases", has_aliases(v),
        "takes_name", strcmp(job->collection, v->name[RESHARD_OLD]) == 0, "writes_stopped",
        job->has_stopped_writes);
    if (!keeps_keys(job)) {
        json_t *key = keyword_of(job->default_key != nullptr ? job->default_key : "default");
        dr_json_put(&task, "keys", list_first_keys(v, key, unseen));
        dr_json_put(&task, "default_key", key);
    }
    return task;
}

static json_t *list_aliases(const struct surveyor *v)
{
    json_t *list = json_array();
    DR_JSON_MEMBERS (alias, target, v->aliases) {
        if (strcmp(json_string_value(target), v->name[RESHARD_OLD]) == 0) {
            dr_json_push(&list, json_string(alias));
        }
    }
    if (v->job->alias != nullptr && json_object_get(v->aliases, v->job->alias) == nullptr) {
        dr_json_push(&list, json_string(v->job->alias));
    }
    return list;
}

static enum dr_code fill_survey(const struct surveyor *v, struct dr_survey *s, struct dr_err *err)
{
    json_t *unseen = json_array();
    json_t *task = make_task(v, &unseen);
    DR_AUTO(json)
    json_t *extra =
        json_pack("{s:o, s:o, s:o, s:I, s:b, s:I, s:I, s:I, s:I, s:b}", "task", task, "unseen",
                  unseen, "aliases", list_aliases(v), "points",
                  dr_json_get_integer(v->old.info, "points_count"), "is_custom", v->old.is_custom,
                  "shard_number", dr_json_get_integer(v->old.params, "shard_number"), "tenants",
                  (json_int_t)v->tenants.count, "sampled", (json_int_t)v->sampled, "untagged",
                  (json_int_t)v->untagged, "is_sample_whole", v->is_sample_whole);
    if (has_idf(v)) {
        dr_json_put(&extra, "has_idf", json_true());
    }
    DR_AUTO(free) char *text = extra == nullptr ? nullptr : dr_json_text(extra);
    s->database = DR_QDRANT_DATABASE;
    s->node_count = 2;
    s->node = dr_arena_memdup(s->arena, v->name, sizeof v->name);
    s->extra = text == nullptr ? nullptr : dr_arena_strdup(s->arena, text);
    return s->extra == nullptr ? dr_fail_text(err) : DR_OK;
}

static enum dr_code find_collection(struct surveyor *v, struct dr_err *err)
{
    DR_TRY(dr_qdrant_open(v->request->store_url, &v->client, err));
    DR_TRY(reshard_list_aliases(v->client, &v->aliases, err));
    const char *target = dr_json_get_text(v->aliases, v->job->collection);
    const char *old = dr_arena_strdup(v->arena, target != nullptr ? target : v->job->collection);
    v->name[RESHARD_OLD] = old;
    DR_TRY(dr_request_check_name("the collection", old, err));
    return dr_qdrant_describe(v->client, old, &v->old, err);
}

static enum dr_code look(struct surveyor *v, struct dr_err *err)
{
    DR_TRY(find_collection(v, err));
    const char *lossy = dr_qdrant_lossy_datatype(v->old.params);
    if (lossy != nullptr) {
        return dr_fail(
            err, DR_REFUSED,
            "%s has %s vectors, which may change when they are read and written again; "
            "load a new collection from the original vectors, or use drover qdrant promote",
            v->name[RESHARD_OLD], lossy);
    }
    DR_TRY(check_alias(v, err));
    DR_TRY(choose_new_name(v, err));
    DR_TRY(check_cluster(v, err));
    return v->job->field != nullptr ? check_tenants(v, err) : DR_OK;
}

enum dr_code reshard_survey(const struct dr_request *r, struct dr_store *store,
                            struct dr_survey **out, struct dr_err *err)
{
    struct surveyor v = {.request = r, .job = r->details};
    struct dr_survey *s = dr_calloc(1, sizeof *s);
    v.arena = s->arena = dr_arena_create(BLOCK_BYTES);
    enum dr_code rc = look(&v, err);
    if (rc == DR_OK) {
        rc = fill_survey(&v, s, err);
    }
    if (rc != DR_OK) {
        dr_survey_destroy(s);
    }
    *out = rc == DR_OK ? s : nullptr;
    json_decref(v.aliases);
    dr_set_fini(&v.tenants);
    dr_qdrant_collection_fini(&v.old);
    dr_qdrant_close(v.client);
    return rc;
}
