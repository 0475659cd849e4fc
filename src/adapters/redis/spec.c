/* SPDX-License-Identifier: Apache-2.0 */
/* The job's settings that concern this adapter. Parsed once for all calls that carry
 * the same text: a step makes thousands of them. */
#include <string.h>

#include "adapters/redis/redis_private.h"

void redis_spec_destroy(struct redis_spec *p)
{
    if (p == nullptr) {
        return;
    }
    if (p->keys.destroy != nullptr) {
        p->keys.destroy(p->keys.state);
    }
    for (uint32_t i = 0; i < p->type_count; i++) {
        dr_free(p->type[i]);
    }
    dr_arena_destroy(p->arena);
    dr_free(p->log_path);
    dr_free(p->text);
    dr_free(p);
}

bool redis_spec_has_type(const struct redis_spec *p, const char *type)
{
    for (uint32_t i = 0; i < p->type_count; i++) {
        if (strcmp(p->type[i], type) == 0) {
            return true;
        }
    }
    return false;
}

bool redis_spec_has_collections(const struct redis_spec *p)
{
    return p->type_count > 1 || !redis_spec_has_type(p, "string");
}

static void add_type(struct redis_spec *p, const char *type)
{
    p->type[p->type_count] = dr_strdup(type);
    p->type_count++;
}

static enum dr_code read_types(struct redis_spec *p, const json_t *types, struct dr_err *err)
{
    static const char *known = " string list set zset hash stream ";
    if (types == nullptr) {
        add_type(p, "string");
        return DR_OK;
    }
    p->are_types_given = true;
    if (!json_is_array(types) || json_array_size(types) == 0 ||
        json_array_size(types) > REDIS_TYPES_MAX) {
        return dr_fail(err, DR_INPUT, "types: a list of 1 to %d type names", REDIS_TYPES_MAX);
    }
    for (size_t i = 0; i < json_array_size(types); i++) {
        const char *type = json_string_value(json_array_get(types, i));
        const char *at = type == nullptr || type[0] == '\0' ? nullptr : strstr(known, type);
        if (at == nullptr || at[-1] != ' ' || at[strlen(type)] != ' ') {
            return dr_fail(err, DR_INPUT,
                           "types: expected string, list, set, zset, hash or stream");
        }
        if (!redis_spec_has_type(p, type)) {
            add_type(p, type);
        }
    }
    return DR_OK;
}

static void read_planned(const json_t *job, const char *key, char out[REDIS_HASH_BYTES])
{
    const char *hash = dr_json_get_text(json_object_get(job, "planned_on"), key);
    dr_copy_text(out, REDIS_HASH_BYTES, hash == nullptr ? "" : hash);
}

/* "other" stands for the types of modules. */
static void add_all_types(struct redis_spec *p)
{
    static const char *const all[] = {"string", "list", "set", "zset", "hash", "stream", "other"};
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        add_type(p, all[i]);
    }
}

static uint64_t read_number(const json_t *object, const char *key)
{
    const json_int_t number = dr_json_get_integer(object, key);
    return number > 0 ? (uint64_t)number : 0;
}

static enum dr_code read_conditions(struct redis_spec *p, const json_t *job, struct dr_err *err)
{
    const json_t *expiry = json_object_get(job, "planned_expiry");
    p->no_ttl = dr_json_get_flag(job, "no_ttl");
    p->idle_s = read_number(job, "idle");
    p->larger_than = read_number(job, "larger_than");
    p->expiry_from_ms = (int64_t)read_number(expiry, "from_ms");
    p->expiry_spread_ms = read_number(expiry, "spread_ms");
    if (json_object_get(job, "expire") != nullptr &&
        (p->expiry_from_ms == 0 || p->expiry_spread_ms == 0)) {
        return dr_fail(err, DR_CORRUPT,
                       "redis: the job sets an expiry, but its plan names no time");
    }
    return redis_age_read(p, job, err);
}

static enum dr_code read_spec(struct redis_spec *p, const json_t *job, struct dr_err *err)
{
    const char *log_path = dr_json_get_text(job, "log_deleted");
    p->zero_values = dr_json_get_flag(job, "zero_values");
    p->overwrite = dr_json_get_flag(job, "overwrite");
    read_planned(job, "slots", p->planned_slots);
    read_planned(job, "servers", p->planned_servers);
    if (log_path != nullptr) {
        p->log_path = dr_strdup(log_path);
    }
    const json_t *types = json_object_get(job, "types");
    if (types == nullptr) {
        types = json_object_get(json_object_get(job, "layout"), "types");
    }
    DR_TRY(dr_key_selection_open(job, &p->keys, err));
    if (types == nullptr && p->keys.is_general) {
        add_all_types(p);
    } else {
        DR_TRY(read_types(p, types, err));
    }
    return p->keys.is_general ? read_conditions(p, job, err) : DR_OK;
}

enum dr_code redis_spec_use(struct redis_store *s, const char *text, struct redis_spec **out,
                            struct dr_err *err)
{
    DR_AUTO(json) json_t *job = nullptr;
    *out = nullptr;
    if (text == nullptr) {
        return dr_fail(err, DR_INPUT, "redis: a walk needs the job's description of the keys");
    }
    if (s->spec != nullptr && !s->spec->is_spent && strcmp(s->spec->text, text) == 0) {
        *out = s->spec;
        return DR_OK;
    }
    DR_TRY(dr_json_parse("job", text, strlen(text), &job, err));
    struct redis_spec *p = dr_calloc(1, sizeof *p);
    p->text = dr_strdup(text);
    enum dr_code rc = read_spec(p, job, err);
    if (rc != DR_OK) {
        redis_spec_destroy(p);
        return rc;
    }
    redis_spec_destroy(s->spec);
    s->spec = p;
    *out = p;
    return DR_OK;
}
