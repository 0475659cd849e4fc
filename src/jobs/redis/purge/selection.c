/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the adapter which keys a job's patterns or list mean. One thread per selection. */
#include <string.h>

#include "jobs/redis/purge/names.h"

constexpr size_t BLOCK_BYTES = 16 * 1024;
constexpr int INDEXED_PATTERNS_MIN = 16;

struct names {
    struct dr_redis_name *at;
    size_t count;
};

struct selection {
    struct dr_arena *arena;
    struct names match, except, keys;
    struct dr_redis_patterns *index; /* of `match`, if it has many; else NULL */
};

static enum dr_code read_names(const json_t *job, const char *key, struct dr_arena *a,
                               struct names *out, struct dr_err *err)
{
    const json_t *list = json_object_get(job, key);
    *out = (struct names){dr_arena_array(a, json_array_size(list) + 1, sizeof *out->at), 0};
    for (; out->count < json_array_size(list); out->count++) {
        const char *text = json_string_value(json_array_get(list, out->count));
        const enum dr_code rc = text == nullptr ? dr_fail(err, DR_INPUT, "a string is needed")
                                                : dr_redis_name_parse(dr_arena_strdup(a, text), a,
                                                                      &out->at[out->count], err);
        if (rc == DR_INPUT) {
            dr_wrap(err, "‹%s›, entry %zu", key, out->count + 1);
        }
        DR_TRY(rc);
    }
    return DR_OK;
}

static bool matches_any(const struct names *patterns, const char *key, size_t bytes)
{
    for (size_t i = 0; i < patterns->count; i++) {
        if (dr_redis_pattern_matches(patterns->at[i], key, bytes)) {
            return true;
        }
    }
    return false;
}

/* The names under which the adapter keeps a big key for a moment. */
static bool is_temporary(const char *key, size_t bytes)
{
    static const char marker[] = ":drover-";
    static const struct dr_redis_name patterns[] = {
        {"*:drover-trash-*", 16}, {"*:drover-aside-*", 16}, {"*:drover-restore-*", 18}};
    const struct names list = {(struct dr_redis_name *)patterns, 3};
    return memmem(key, bytes, marker, sizeof marker - 1) != nullptr &&
           matches_any(&list, key, bytes);
}

static bool has_key(const void *state, const char *key, size_t bytes)
{
    const struct selection *s = state;
    return (s->index != nullptr ? dr_redis_patterns_match(s->index, key, bytes)
                                : s->match.count == 0 || matches_any(&s->match, key, bytes)) &&
           !matches_any(&s->except, key, bytes) && !is_temporary(key, bytes);
}

static bool is_unclear(const void *state, const char *key, size_t bytes)
{
    return false;
}

static bool generate_keys(const void *state, uint64_t offset, struct dr_arena *a,
                          struct dr_item *items, size_t *count)
{
    const struct names *keys = &((const struct selection *)state)->keys;
    const size_t left = offset < keys->count ? keys->count - (size_t)offset : 0;
    *count = *count < left ? *count : left;
    for (size_t i = 0; i < *count; i++) {
        const struct dr_redis_name *key = &keys->at[offset + i];
        items[i] = (struct dr_item){.key = key->data, .key_len = (uint32_t)key->bytes};
    }
    return true;
}

static void destroy_selection(void *state)
{
    dr_arena_destroy(((struct selection *)state)->arena);
}

/* "TEXT*" for the plain text that `count` names begin with. */
static const char *prefix_pattern(struct dr_arena *a, const struct dr_redis_name *name,
                                  size_t count)
{
    size_t shared = count == 0 ? 0 : strcspn(name[0].data, "*?[\\");
    for (size_t i = 1; i < count; i++) {
        size_t same = 0;
        while (same < shared && name[i].data[same] == name[0].data[same]) {
            same++;
        }
        shared = same;
    }
    return dr_arena_printf(a, "%.*s*", (int)shared, count == 0 ? "" : name[0].data);
}

static enum dr_code read_selection(const json_t *job, struct selection *s,
                                   struct dr_key_selection *out, struct dr_err *err)
{
    DR_TRY(read_names(job, "match", s->arena, &s->match, err));
    DR_TRY(read_names(job, "except", s->arena, &s->except, err));
    DR_TRY(read_names(job, "keys", s->arena, &s->keys, err));
    if (s->match.count >= INDEXED_PATTERNS_MIN) {
        s->index = dr_redis_patterns_index(s->match.at, s->match.count, s->arena);
    }
    const struct dr_redis_name *first = s->match.at;
    const struct names *tried = s->keys.count > 0 ? &s->keys : &s->match;
    const bool is_single = s->match.count == 1 && strlen(first->data) == first->bytes;
    *out = (struct dr_key_selection){
        .state = s,
        .pattern = is_single ? first->data : prefix_pattern(s->arena, first, s->match.count),
        .first_pattern = prefix_pattern(s->arena, tried->at, tried->count > 0),
        .takes_any_type = true,
        .is_general = true,
        .has = has_key,
        .is_unclear = is_unclear,
        .generate = generate_keys,
        .destroy = destroy_selection,
    };
    return DR_OK;
}

enum dr_code dr_redis_purge_select(const json_t *job, struct dr_key_selection *out,
                                   struct dr_err *err)
{
    struct dr_arena *arena = dr_arena_create(BLOCK_BYTES);
    struct selection *s = dr_arena_alloc(arena, sizeof *s);
    *s = (struct selection){.arena = arena};
    enum dr_code rc = read_selection(job, s, out, err);
    if (rc != DR_OK) {
        dr_arena_destroy(arena);
        *out = (struct dr_key_selection){};
    }
    return rc;
}

/* Every program that has the kinds links this file, and so has the selector. */
__attribute__((constructor)) static void register_selector(void)
{
    dr_key_selector_register("redis.purge", dr_redis_purge_select, false);
    dr_key_selector_register("redis.expire", dr_redis_purge_select, false);
}
