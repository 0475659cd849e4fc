/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "redis.purge-stats": statistics of services in Redis. What selects the keys (lists,
 * period, layout) is checked by making the key sequence once; the rest is read here. No state.
 *
 * Workers parse stored jobs again, so parsing accepts whatever any version has stored. What only a
 * new job must satisfy is checked by the guard. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "engine/request/parse.h"
#include "jobs/redis/purge/servers.h"
#include "jobs/redis/stats/keyseq.h"
#include "jobs/redis/stats/kind.h"
#include "jobs/redis/stats/wrapper.h"

constexpr int PARTITION_KEYS_DEFAULT = 10000;
constexpr size_t FILE_BYTES_MAX = 4095;
constexpr int TARGET_NAMES_MAX = 3;
constexpr int64_t DAY_S = 86400;
constexpr int DATE_NUMBER_MIN = 19000000; /* numbers in this range are meant as YYYYMMDD */
constexpr int DATE_NUMBER_MAX = 20999999;

static const char *const lists[] = {"services", "applications", "metrics", "users"};

/* --- times ----------------------------------------------------------------------------------- */

/* Replaces "from" or "to" in `json` with seconds since 1970; a day as the end means its last
 * second. The key sequence checks the result. A number that is not a usable date stays as it is. */
static enum dr_code normalise_time(const char *path, const char *key, json_t *json,
                                   struct dr_err *err)
{
    struct dr_jr jr;
    const bool is_end = strcmp(key, "to") == 0;
    const json_t *value = nullptr;
    struct dr_date date;
    dr_jr_init(&jr, json, path, err);
    if (!dr_jr_any(&jr, key, false, &value)) {
        return jr.rc;
    }
    if (json_is_integer(value)) {
        char digits[24];
        (void)snprintf(digits, sizeof digits, "%lld", (long long)json_integer_value(value));
        const json_t *end = is_end ? nullptr : json_object_get(json, "to");
        if (!dr_parse_date(digits, &date) || date.seconds <= 0 ||
            (json_is_integer(end) && date.seconds > json_integer_value(end))) {
            return DR_OK;
        }
    } else if (!dr_jr_date(&jr, key, true, &date)) {
        return jr.rc;
    }
    const int64_t seconds = date.seconds + (is_end && date.is_whole_day ? DAY_S - 1 : 0);
    return dr_json_set(json, key, json_integer(seconds), err);
}

/* A number that normalise_time could not use as a date must not pass as a moment in 1970. */
static enum dr_code guard_time(const struct dr_request *r, const char *key, struct dr_err *err)
{
    const long long number = dr_json_get_integer(r->json, key);
    if (number < DATE_NUMBER_MIN || number > DATE_NUMBER_MAX) {
        return DR_OK;
    }
    return dr_fail(err, DR_INPUT,
                   "job.%s: %lld is not a valid date, or the period ends before it begins", key,
                   number);
}

/* --- the other keys -------------------------------------------------------------------------- */

static enum dr_code read_strategy(struct dr_jr *jr, struct dr_redis_stats *p, struct dr_err *err)
{
    static const char *const names[] = {"auto", "keys", "scan"};
    const char *name = nullptr;
    if (!dr_jr_string(jr, "strategy", false, &name)) {
        return jr->rc;
    }
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(names[i], name) == 0) {
            p->strategy = (enum dr_redis_strategy)i;
            return DR_OK;
        }
    }
    return dr_fail(err, DR_INPUT, "%s.strategy: expected \"auto\", \"keys\" or \"scan\"", jr->path);
}

static enum dr_code read_log(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    const char *name = nullptr;
    if (!dr_jr_string(jr, "log_deleted", false, &name)) {
        return jr->rc;
    }
    size_t bytes = strlen(name);
    for (size_t i = 0; i < bytes; i++) {
        if ((unsigned char)name[i] < ' ' || name[i] == 0x7f) {
            bytes = 0;
        }
    }
    if (bytes == 0 || bytes > FILE_BYTES_MAX) {
        return dr_fail(err, DR_INPUT,
                       "%s.log_deleted: expected the name of a file, without control characters",
                       jr->path);
    }
    dr_redis_stats_of(r)->log_deleted = dr_arena_strdup(r->arena, name);
    return DR_OK;
}

/* The services in the order of the job, from the sequence that has checked them. */
static void copy_services(struct dr_request *r, const struct dr_keyseq *seq)
{
    struct dr_redis_stats *p = r->details;
    const uint32_t count = dr_keyseq_service_count(seq);
    p->service = dr_arena_array(r->arena, (size_t)count + 1, sizeof *p->service);
    for (p->service_count = 0; p->service_count < count; p->service_count++) {
        const char *name = dr_arena_strdup(r->arena, dr_keyseq_service(seq, p->service_count));
        p->service[p->service_count] = name;
    }
    p->service[count] = "*"; /* a job for all services is checked under this name */
    r->guarded =
        (struct dr_names){.count = count == 0 && !p->marked ? 1 : count, .name = p->service};
}

/* The keys that the sequence reads are only noted as known here. */
static void note_keys(struct dr_jr *jr, struct dr_request *r)
{
    static const char *const keys[] = {
        "services", "applications", "metrics",    "users",          "layout",        "from",
        "to",       "overlapping",  "planned_on", "service_totals", DR_STATS_WRAPPER};
    bool must_exist = false;
    uint64_t version = 0;
    const json_t *value = nullptr;
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        (void)dr_jr_any(jr, keys[i], false, &value);
    }
    (void)dr_jr_u64(jr, DR_KEYSEQ_VERSION_KEY, false, DR_KEYSEQ_VERSION, DR_KEYSEQ_VERSION,
                    &version);
    (void)dr_jr_bool(jr, "must_exist", false, &must_exist);
    dr_redis_stats_of(r)->partition_keys = PARTITION_KEYS_DEFAULT;
    dr_request_read_keys(jr, r, "marked zero_values overwrite partition_keys");
}

/* 3scale's ids are numbers, and clients send them as such. */
static void spell_out_ids(json_t *job)
{
    for (size_t l = 0; l < sizeof lists / sizeof lists[0]; l++) {
        json_t *list = json_object_get(job, lists[l]);
        for (size_t i = 0; i < json_array_size(list); i++) {
            const json_t *id = json_array_get(list, i);
            if (json_is_integer(id)) {
                (void)json_array_set_new(list, i,
                                         json_sprintf("%lld", (long long)json_integer_value(id)));
            }
        }
    }
}

/* 3scale's clients delete a service by sending its applications in several requests, so theirs take
 * the totals too. A stored job has its version, and keeps its meaning. */
static bool means_only_callers(const json_t *job)
{
    return json_object_get(job, "service_totals") == nullptr &&
           json_object_get(job, DR_STATS_WRAPPER) == nullptr &&
           json_object_get(job, DR_KEYSEQ_VERSION_KEY) == nullptr &&
           dr_json_get_length(job, "applications") + dr_json_get_length(job, "users") > 0;
}

static enum dr_code read_selection(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    DR_AUTO(keyseq) struct dr_keyseq *seq = nullptr;
    r->json = json_deep_copy(jr->object);
    if (means_only_callers(r->json)) {
        DR_TRY(dr_json_set(r->json, "service_totals", json_false(), err));
    }
    DR_TRY(dr_redis_stats_unwrap(r->json, jr->path, err));
    spell_out_ids(r->json);
    DR_TRY(dr_json_set(r->json, DR_KEYSEQ_VERSION_KEY, json_integer(DR_KEYSEQ_VERSION), err));
    DR_TRY(normalise_time(jr->path, "to", r->json, err));
    DR_TRY(normalise_time(jr->path, "from", r->json, err));
    DR_TRY(dr_keyseq_create(r->json, jr->path, &seq, err));
    copy_services(r, seq);
    return DR_OK;
}

static const char *make_stats_target(const struct dr_request *r)
{
    const struct dr_redis_stats *p = r->details;
    if (p->marked) {
        return "marked services";
    }
    if (p->service_count == 0) {
        return dr_arena_strdup(r->arena, "all services");
    }
    if (p->service_count > TARGET_NAMES_MAX) {
        return dr_arena_printf(r->arena, "%u services", p->service_count);
    }
    const char *text = dr_arena_printf(
        r->arena, "%s %s", p->service_count == 1 ? "service" : "services", p->service[0]);
    for (uint32_t i = 1; i < p->service_count; i++) {
        text = dr_arena_printf(r->arena, "%s, %s", text, p->service[i]);
    }
    return text;
}

enum dr_code dr_redis_stats_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    note_keys(jr, r);
    DR_TRY(jr->rc);
    DR_TRY(dr_redis_read_database(jr, r, err));
    DR_TRY(read_strategy(jr, r->details, err));
    DR_TRY(read_log(jr, r, err));
    DR_TRY(read_selection(jr, r, err));
    r->target = make_stats_target(r);
    return DR_OK;
}

/* --- marked services ------------------------------------------------------------------------- */

/* The names of the set, sorted (a set has no order, but equal jobs shall make equal plans), once.
 */
static enum dr_code list_marked(const json_t *marked, struct dr_arena *a, const char ***name_out,
                                size_t *count_out, struct dr_err *err)
{
    const size_t size = json_array_size(marked);
    const char **name = dr_arena_array(a, size + 1, sizeof *name);
    *name_out = name;
    *count_out = 0;
    for (size_t i = 0; i < size; i++) {
        name[i] = json_string_value(json_array_get(marked, i));
        if (name[i] == nullptr) {
            return dr_fail(err, DR_CORRUPT, "survey: a marked service is not a string");
        }
    }
    qsort(name, size, sizeof *name, dr_compare_texts);
    for (size_t i = 0; i < size; i++) {
        if (*count_out == 0 || strcmp(name[*count_out - 1], name[i]) != 0) {
            name[(*count_out)++] = name[i];
        }
    }
    return DR_OK;
}

/* Services that the job names beside "marked" must be marked, or undo would mark them. */
static enum dr_code check_marked(const struct dr_redis_stats *p, const char **name, size_t count,
                                 struct dr_err *err)
{
    for (uint32_t i = 0; i < p->service_count; i++) {
        if (bsearch(&p->service[i], name, count, sizeof *name, dr_compare_texts) == nullptr) {
            return dr_fail(err, DR_REFUSED,
                           "service %s is not marked for deletion; leave out ‹marked› or the "
                           "service",
                           p->service[i]);
        }
    }
    return DR_OK;
}

static enum dr_code take_marked(struct dr_request *r, const char **name, size_t count,
                                struct dr_err *err)
{
    DR_AUTO(keyseq) struct dr_keyseq *seq = nullptr;
    DR_AUTO(json) json_t *json = json_copy(r->json);
    json_t *list = json_array();
    DR_TRY(dr_json_set(json, "services", list, err));
    for (size_t i = 0; i < count; i++) {
        DR_TRY(dr_json_add(list, json_string(name[i]), err));
    }
    DR_TRY(dr_keyseq_create(json, "marked set", &seq, err));
    copy_services(r, seq);
    return dr_json_set(r->json, "services", json_incref(list), err);
}

/* As JSON, so that control characters do not reach a terminal. */
static const char *quote(struct dr_request *r, const char *name)
{
    char text[256] = "";
    DR_AUTO(json) json_t *j = json_string(name);
    (void)json_dumpb(j, text, sizeof text - 1, JSON_ENCODE_ANY | JSON_ENSURE_ASCII);
    return dr_arena_strdup(r->arena, text);
}

/* A set may hold anything. Names that cannot be ids are left out and stay marked; only if no other
 * name is left does the job fail. */
static enum dr_code take_usable(struct dr_request *r, const char **name, size_t count,
                                struct dr_err *err)
{
    struct dr_redis_stats *p = r->details;
    size_t kept = 0;
    enum dr_code rc = take_marked(r, name, count, err);
    if (rc != DR_INPUT) {
        return rc;
    }
    for (size_t i = 0; i < count; i++) {
        rc = take_marked(r, &name[i], 1, err);
        if (rc == DR_OK) {
            name[kept++] = name[i];
        } else if (rc != DR_INPUT) {
            return rc;
        } else if (p->skipped_count++ == 0) {
            p->skipped = quote(r, name[i]);
        }
    }
    return kept == 0 ? rc : take_marked(r, name, kept, err);
}

/* No service is marked, so nothing is due, unless the set may be on a server that is down. */
static enum dr_code take_none(struct dr_request *r, const json_t *extra, struct dr_err *err)
{
    const char *down = json_string_value(json_array_get(json_object_get(extra, "down"), 0));
    if (down != nullptr && !dr_json_get_flag(extra, "cluster")) {
        return dr_fail(
            err, DR_UNREACHABLE,
            "%s does not answer and may hold the set of marked services; try again when it is back",
            down);
    }
    dr_redis_stats_of(r)->service_count = 0;
    return DR_OK;
}

static enum dr_code resolve_marked(struct dr_request *r, const json_t *extra, struct dr_err *err)
{
    struct dr_redis_stats *p = r->details;
    const json_t *unreadable = json_object_get(extra, "unreadable");
    const char **name = nullptr;
    size_t count = 0;
    DR_TRY(list_marked(json_object_get(extra, "marked"), r->arena, &name, &count, err));
    p->skipped_count = (uint32_t)json_array_size(unreadable);
    if (p->skipped_count > 0 && count == 0) {
        return dr_fail(err, DR_INPUT, "marked set: it holds only names that are not valid text");
    }
    if (p->skipped_count > 0) {
        p->skipped = quote(r, json_string_value(json_array_get(unreadable, 0)));
    }
    if (count == 0) {
        return take_none(r, extra, err);
    }
    return p->service_count > 0 ? check_marked(p, name, count, err)
                                : take_usable(r, name, count, err);
}

/* 3scale writes a blank in a key as "+". Only a new job gets here, so a stored one keeps its keys.
 */
static enum dr_code add_encoded_names(json_t *names, struct dr_err *err)
{
    const size_t count = json_array_size(names);
    for (size_t i = 0; i < count; i++) {
        const char *name = json_string_value(json_array_get(names, i));
        if (name == nullptr || strchr(name, ' ') == nullptr) {
            continue;
        }
        DR_AUTO(free) char *encoded = dr_strdup(name);
        for (char *at = encoded; *at != '\0'; at++) {
            *at = *at == ' ' ? '+' : *at;
        }
        DR_TRY(dr_json_add(names, json_string(encoded), err));
    }
    return DR_OK;
}

enum dr_code dr_redis_stats_resolve(struct dr_request *r, const struct dr_survey *s,
                                    struct dr_err *err)
{
    static const char *const named[] = {"applications", "metrics", "users"};
    const char *text = s->extra == nullptr ? "{}" : s->extra;
    DR_AUTO(json) json_t *extra = nullptr;
    DR_TRY(dr_json_parse("survey", text, strlen(text), &extra, err));
    json_t *servers = json_object_get(extra, "planned_on"); /* see adapters/redis/proof.c */
    if (servers != nullptr) {
        DR_TRY(dr_json_set(r->json, "planned_on", json_incref(servers), err));
    }
    for (size_t i = 0; i < sizeof named / sizeof named[0]; i++) {
        DR_TRY(add_encoded_names(json_object_get(r->json, named[i]), err));
    }
    if (dr_redis_stats_of(r)->marked) {
        DR_TRY(resolve_marked(r, extra, err));
    }
    return DR_OK;
}

bool dr_redis_stats_unmarks(const struct dr_request *r)
{
    static const char *const narrowing[] = {"applications", "metrics", "users", "from"};
    for (size_t i = 0; i < sizeof narrowing / sizeof narrowing[0]; i++) {
        if (json_object_get(r->json, narrowing[i]) != nullptr) {
            return false;
        }
    }
    return dr_redis_stats_of(r)->marked && !dr_redis_stats_of(r)->zero_values;
}

/* --- the kind -------------------------------------------------------------------------------- */

/* Named applications already mean "no users", and named users "no applications", so there an empty
 * list selects the same as a missing one. Anywhere else a missing list means all. */
static enum dr_code guard_list(const struct dr_request *r, const char *key, const char *counterpart,
                               struct dr_err *err)
{
    const json_t *list = json_object_get(r->json, key);
    if (list == nullptr || json_array_size(list) > 0 ||
        (counterpart != nullptr && dr_json_get_length(r->json, counterpart) > 0)) {
        return DR_OK;
    }
    return dr_fail(err, DR_INPUT,
                   "job.%s: the list is empty, which never means all; name at least one, or leave "
                   "the list out",
                   key);
}

enum dr_code dr_redis_stats_guard(const struct dr_request *r, struct dr_err *err)
{
    static const struct {
        const char *key, *counterpart;
    } guarded[] = {{"services", nullptr},
                   {"applications", "users"},
                   {"metrics", nullptr},
                   {"users", "applications"}};
    for (size_t i = 0; i < sizeof guarded / sizeof guarded[0]; i++) {
        DR_TRY(guard_list(r, guarded[i].key, guarded[i].counterpart, err));
    }
    DR_TRY(guard_time(r, "to", err));
    return guard_time(r, "from", err);
}
