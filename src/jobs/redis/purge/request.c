/* SPDX-License-Identifier: Apache-2.0 */
/* Reads, guards and completes a job of these kinds. No state. */
#include "jobs/redis/purge/kind.h"

#include <stdlib.h>
#include <string.h>

#include "base/json_build.h"
#include "base/words.h"
#include "data/warning.h"
#include "engine/plan/nightly.h"
#include "engine/request/age.h"
#include "engine/request/parse.h"
#include "jobs/redis/purge/names.h"
#include "jobs/redis/purge/servers.h"

constexpr int TYPES_MAX = 6;
constexpr int SPREAD_DIVISOR = 10;
constexpr int64_t SPREAD_MS_MIN = 5000;
constexpr int KEY_BYTES_MAX = 64 * 1024;
/* Redis keeps idle times in 24 bits of seconds, which is 194 days. */
constexpr int IDLE_DAYS_MAX = 180;
constexpr int EXPIRE_DAYS_MAX = 36500;
/* What the survey looks at. A dry run may take longer, since it exists for these figures. */
constexpr int CENSUS_KEYS = 10000;
constexpr int CENSUS_KEYS_DRY = 2000000;
constexpr size_t CENSUS_LISTED_BYTES = 2 * 1024 * 1024;

static bool is_expiring(const struct dr_request *r)
{
    return r->kind == &dr_redis_expire_kind;
}

/* A missing list is "no such condition", so an empty one or an empty entry is never accepted. */
static enum dr_code check_list(struct dr_jr *jr, const char *key, size_t count_max)
{
    const json_t *list = nullptr;
    if (!dr_jr_array(jr, key, false, count_max, &list)) {
        return jr->rc;
    }
    bool is_good = json_array_size(list) > 0;
    for (size_t i = 0; is_good && i < json_array_size(list); i++) {
        const size_t bytes = json_string_length(json_array_get(list, i));
        is_good = bytes > 0 && bytes <= KEY_BYTES_MAX;
    }
    return is_good ? DR_OK
                   : dr_fail(jr->err, DR_INPUT,
                             "%s.%s: at least one entry is needed, each a string of 1 to %d bytes",
                             jr->path, key, KEY_BYTES_MAX);
}

static enum dr_code check_types(struct dr_jr *jr)
{
    DR_TRY(check_list(jr, "types", TYPES_MAX));
    const json_t *types = json_object_get(jr->object, "types");
    for (size_t i = 0; i < json_array_size(types); i++) {
        const char *type = json_string_value(json_array_get(types, i));
        if (strchr(type, ' ') != nullptr ||
            !dr_is_listed(type, "string list set zset hash stream")) {
            return dr_fail(jr->err, DR_INPUT,
                           "%s.types: \"%.40s\" is not string, list, set, zset, hash or stream",
                           jr->path, type);
        }
    }
    return DR_OK;
}

/* Stores the span in whole seconds, for the adapter. */
static enum dr_code read_span(struct dr_jr *jr, struct dr_request *r, const char *key,
                              uint64_t days_max, uint64_t *ms_out)
{
    uint64_t seconds = 0;
    if (!dr_jr_span(jr, key, false, DR_SECOND_MS, 1, days_max * DR_DAY_MS / DR_SECOND_MS,
                    &seconds)) {
        return jr->rc;
    }
    *ms_out = seconds * DR_SECOND_MS;
    return dr_json_set(r->json, key, json_integer((json_int_t)seconds), jr->err);
}

static enum dr_code read_conditions(struct dr_jr *jr, struct dr_request *r)
{
    struct dr_redis_purge *d = r->details;
    uint64_t bytes = 0;
    bool no_ttl = false;
    (void)dr_jr_bool(jr, "no_ttl", false, &no_ttl);
    if (dr_jr_size(jr, "larger_than", false, 1, INT64_MAX, &bytes)) {
        DR_TRY(dr_json_set(r->json, "larger_than", json_integer((json_int_t)bytes), jr->err));
    }
    DR_TRY(check_types(jr));
    DR_TRY(read_span(jr, r, "idle", IDLE_DAYS_MAX, &d->idle_ms));
    if (!is_expiring(r)) {
        return DR_OK;
    }
    DR_TRY(read_span(jr, r, "expire", EXPIRE_DAYS_MAX, &d->expire_ms));
    d->spread_ms = d->expire_ms / SPREAD_DIVISOR;
    d->spread_ms = d->spread_ms > SPREAD_MS_MIN ? d->spread_ms : SPREAD_MS_MIN;
    if (d->expire_ms == 0) {
        return dr_fail(jr->err, DR_INPUT, "%s.expire is missing", jr->path);
    }
    return read_span(jr, r, "spread", EXPIRE_DAYS_MAX, &d->spread_ms);
}

static enum dr_code read_age(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    const struct dr_redis_purge *d = r->details;
    DR_TRY(dr_age_read(jr, r, DR_AGE_MAYBE_COLUMN | DR_AGE_PLAIN_TYPES, err));
    if (r->age == nullptr) {
        return DR_OK;
    }
    r->age->type = r->age->type == DR_TIME_DATE ? DR_TIME_TEXT : r->age->type;
    return d->idle_ms == 0 ? DR_OK
                           : dr_fail(err, DR_INPUT,
                                     "%s.older_than: reading a key's time would end its idle time; "
                                     "leave out ‹idle›",
                                     jr->path);
}

static json_t *planned_age(dr_wall_ms now)
{
    return json_pack("{s:I, s:i}", "now_ms", (json_int_t)now, "offset_s",
                     dr_age_offset_here_s(now));
}

static json_t *planned_expiry(const struct dr_redis_purge *d, dr_wall_ms now)
{
    return json_pack("{s:I, s:I}", "from_ms", (json_int_t)d->expire_ms + now, "spread_ms",
                     (json_int_t)d->spread_ms);
}

static int compare_listed(const void *a, const void *b)
{
    const struct dr_redis_listed *x = a;
    const struct dr_redis_listed *y = b;
    return x->slot != y->slot ? (x->slot > y->slot) - (x->slot < y->slot)
                              : strcmp(x->text, y->text);
}

static enum dr_code read_listed(struct dr_request *r, const json_t *keys,
                                const struct dr_key_selection *patterns, struct dr_err *err)
{
    struct dr_redis_purge *d = r->details;
    size_t count = 0;
    d->listed = dr_arena_array(r->arena, json_array_size(keys) + 1, sizeof *d->listed);
    for (size_t i = 0; i < json_array_size(keys); i++) {
        struct dr_redis_name key;
        const char *text = dr_arena_strdup(r->arena, json_string_value(json_array_get(keys, i)));
        enum dr_code rc = dr_redis_name_parse(text, r->arena, &key, err);
        if (rc != DR_OK) {
            dr_wrap(err, "‹keys›, entry %zu", i + 1);
            return rc;
        }
        if (patterns->has(patterns->state, key.data, key.bytes)) {
            d->listed[count++] = (struct dr_redis_listed){text, dr_redis_slot(key.data, key.bytes)};
        }
    }
    qsort(d->listed, count, sizeof *d->listed, compare_listed);
    for (size_t i = 0; i < count; i++) {
        if (i == 0 || compare_listed(&d->listed[d->listed_count - 1], &d->listed[i]) != 0) {
            d->listed[d->listed_count++] = d->listed[i];
        }
    }
    return DR_OK;
}

static enum dr_code read_selection(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_redis_purge *d = r->details;
    struct dr_key_selection patterns = {};
    uint64_t count = 0;
    const json_t *keys = json_object_get(jr->object, "keys");
    d->has_list = keys != nullptr;
    d->is_listed =
        dr_jr_u64(jr, "listed_keys", false, 0, DR_REDIS_LISTED_MAX, &count) || d->has_list;
    enum dr_code rc = dr_redis_purge_select(r->json, &patterns, err);
    if (rc == DR_OK && d->has_list) {
        rc = read_listed(r, keys, &patterns, err);
    }
    if (rc == DR_OK && d->has_list) {
        rc = dr_json_set(r->json, "listed_keys", json_integer((json_int_t)d->listed_count), err);
    }
    if (patterns.destroy != nullptr) {
        patterns.destroy(patterns.state);
    }
    return rc;
}

enum dr_code dr_redis_purge_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_redis_purge *d = r->details;
    const json_t *planned = nullptr; /* what `resolve` has added */
    (void)dr_jr_object(jr, "planned_on", false, &planned);
    (void)dr_jr_object(jr, "planned_expiry", false, &planned);
    (void)dr_jr_object(jr, "planned_age", false, &planned);
    (void)dr_jr_bool(jr, "all_keys", false, &d->all_keys);
    dr_request_copy_without_keys(jr, r);
    DR_TRY(dr_redis_read_database(jr, r, err));
    DR_TRY(check_list(jr, "match", DR_REDIS_PATTERNS_MAX));
    DR_TRY(check_list(jr, "except", DR_REDIS_PATTERNS_MAX));
    DR_TRY(check_list(jr, "keys", DR_REDIS_LISTED_MAX));
    DR_TRY(read_conditions(jr, r));
    DR_TRY(read_age(jr, r, err));
    return read_selection(jr, r, err);
}

enum dr_code dr_redis_purge_guard(const struct dr_request *r, struct dr_err *err)
{
    const struct dr_redis_purge *d = r->details;
    const json_t *match = json_object_get(r->json, "match");
    if (d->is_listed != d->has_list) {
        return dr_fail(err, DR_INPUT, "\"listed_keys\" belongs to a stored job; give ‹keys›");
    }
    if (d->is_listed || d->all_keys) {
        return DR_OK;
    }
    if (match == nullptr) {
        return dr_fail(err, DR_REFUSED,
                       "no keys are named; give ‹match›, a list of keys, or ‹all_keys›: true");
    }
    for (size_t i = 0; i < json_array_size(match); i++) {
        const char *text = json_string_value(json_array_get(match, i));
        struct dr_redis_name pattern;
        DR_TRY(dr_redis_name_parse(text, r->arena, &pattern, err));
        if (dr_redis_pattern_is_catch_all(pattern)) {
            return dr_fail(err, DR_REFUSED,
                           "the pattern %.100s matches every key; if you mean that, set "
                           "‹all_keys›: true",
                           text);
        }
    }
    return DR_OK;
}

json_t *dr_redis_purge_spec(const struct dr_request *r, size_t first, size_t count, size_t stride)
{
    static const char *const needed[] = {
        "kind",       "types",          "no_ttl", "idle",       "larger_than", "irreversible",
        "planned_on", "planned_expiry", "expire", "older_than", "planned_age"};
    const struct dr_redis_purge *d = r->details;
    json_t *spec = json_object();
    json_t *keys = json_array();
    for (size_t i = 0; i < sizeof needed / sizeof needed[0]; i++) {
        json_t *value = json_object_get(r->json, needed[i]);
        if (value != nullptr) {
            dr_json_put(&spec, needed[i], json_incref(value));
        }
    }
    for (size_t i = 0; i < count; i++) {
        dr_json_push(&keys, json_string(d->listed[first + i * stride].text));
    }
    dr_json_put(&spec, "keys", keys);
    return spec;
}

/* The job for a census of about `most` keys. A long list is represented by keys from all over it.
 */
static json_t *census_spec(const struct dr_request *r, size_t most)
{
    const struct dr_redis_purge *d = r->details;
    if (!d->is_listed) {
        return json_copy(r->json);
    }
    size_t bytes = 0;
    for (size_t i = 0; i < d->listed_count; i++) {
        bytes += strlen(d->listed[i].text) + sizeof "\"\",";
    }
    const size_t by_bytes = bytes / CENSUS_LISTED_BYTES + 1;
    const size_t stride =
        d->listed_count / most >= by_bytes ? d->listed_count / most + 1 : by_bytes;
    return dr_redis_purge_spec(r, 0, (d->listed_count + stride - 1) / stride, stride);
}

enum dr_code dr_redis_purge_survey(const struct dr_request *r, struct dr_store *store,
                                   struct dr_survey **out, struct dr_err *err)
{
    const struct dr_redis_purge *d = r->details;
    const struct dr_survey_options options = {
        .is_routine = dr_request_is_routine(r) && !d->is_listed,
        .is_dry_run = r->is_dry_run,
        .census_keys = r->is_dry_run ? CENSUS_KEYS_DRY : CENSUS_KEYS};
    DR_AUTO(json) json_t *spec = census_spec(r, options.census_keys);
    (void)json_object_del(spec, "planned_on");
    (void)json_object_del(spec, "planned_expiry");
    if (is_expiring(r)) {
        dr_json_put(&spec, "planned_expiry", planned_expiry(d, r->planned_at));
    }
    if (r->age != nullptr) {
        dr_json_put(&spec, "planned_age", planned_age(r->planned_at));
    }
    DR_AUTO(free) char *text = spec == nullptr ? nullptr : dr_json_text(spec);
    return text == nullptr ? dr_fail_text(err)
                           : dr_store_survey_with(store, text, &options, out, err);
}

static enum dr_code resolve_age(struct dr_request *r, const json_t *found, struct dr_err *err)
{
    struct dr_age *age = r->age;
    dr_age_fix(age, r->planned_at, dr_json_get_integer(found, "now_ms"));
    dr_age_note_oldest(age, dr_json_get_integer(found, "oldest_ms"), age->span);
    age->reading = age->type == DR_TIME_UNKNOWN ? "epoch numbers, and ISO 8601 texts"
                                                : dr_time_type_words(age->type);
    if (age->type < DR_TIME_SECONDS) {
        age->reading =
            dr_age_zone_words(age, age->reading, dr_age_offset_here_s(age->now), r->arena);
    }
    DR_TRY(dr_json_set(r->json, "planned_age", planned_age(age->now), err));
    if (dr_json_get_flag(found, "lacks_times")) {
        dr_warn(r->warnings, dr_warning_of_missing_field(r),
                "no key that was read has a time in %s; check the name%s",
                age->column != nullptr ? age->column : "its value",
                r->earlier_items > 0 ? "" : dr_json_get_string(found, "fields"));
    }
    return DR_OK;
}

/* Expiries count from the servers' clock, which is the one that ends them. */
enum dr_code dr_redis_purge_resolve(struct dr_request *r, const struct dr_survey *s,
                                    struct dr_err *err)
{
    const struct dr_redis_purge *d = r->details;
    DR_AUTO(json) json_t *extra = nullptr;
    r->may_select_all = true; /* a database often holds one kind of key */
    DR_TRY(dr_json_parse("survey", s->extra, strlen(s->extra), &extra, err));
    const json_int_t now_ms = dr_json_get_integer(json_object_get(extra, "census"), "now_ms");
    DR_TRY(
        dr_json_set(r->json, "planned_on", json_incref(json_object_get(extra, "planned_on")), err));
    if (is_expiring(r)) {
        DR_TRY(dr_json_set(r->json, "planned_expiry", planned_expiry(d, now_ms), err));
    }
    if (r->age != nullptr) {
        DR_TRY(resolve_age(r, json_object_get(json_object_get(extra, "census"), "age"), err));
    }
    return DR_OK;
}
