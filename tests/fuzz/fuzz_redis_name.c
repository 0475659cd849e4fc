/* SPDX-License-Identifier: Apache-2.0 */
/* A pattern, a space and a key, as a job writes them. Any bytes come back from their quoted form,
 * the index of patterns matches what the pattern does, and an escaped key matches itself only. */
#include "fuzz/harness.h"
#include "jobs/redis/purge/names.h"

static void check_quoted(const struct fuzz_input *in)
{
    struct dr_str quoted = {};
    struct dr_redis_name name;
    struct dr_err err = {};
    dr_redis_name_add_quoted((const char *)in->data, in->bytes, &quoted);
    must_succeed(dr_redis_name_parse(quoted.data, in->arena, &name, &err), &err);
    must(name.bytes == in->bytes && memcmp(name.data, in->data, in->bytes) == 0);
    dr_str_fini(&quoted);
}

static bool matches(const struct fuzz_input *in, struct dr_redis_name pattern, const char *key,
                    size_t bytes)
{
    const struct dr_redis_patterns *index = dr_redis_patterns_index(&pattern, 1, in->arena);
    const bool is_match = dr_redis_pattern_matches(pattern, key, bytes);
    must(index != nullptr && dr_redis_patterns_match(index, key, bytes) == is_match);
    return is_match;
}

static void check_escaped(const struct fuzz_input *in, struct dr_redis_name key)
{
    struct dr_str text = {};
    for (size_t i = 0; i < key.bytes; i++) {
        dr_str_addn(&text, (const char[]){'\\', key.data[i]}, 2);
    }
    const struct dr_redis_name pattern = {dr_str_text(&text), text.len};
    must(matches(in, pattern, key.data, key.bytes) &&
         !matches(in, pattern, key.data, key.bytes + 1));
    dr_str_fini(&text);
}

FUZZ_HARNESS(redis_name, 5000)
{
    struct dr_redis_name pattern, key;
    struct dr_err err = {};
    char *rest = dr_arena_strdup(in->arena, in->text);
    const char *first = strsep(&rest, " ");
    check_quoted(in);
    if (rest == nullptr || !is_ok(dr_redis_name_parse(first, in->arena, &pattern, &err), &err) ||
        !is_ok(dr_redis_name_parse(rest, in->arena, &key, &err), &err)) {
        return false;
    }
    check_escaped(in, key);
    return matches(in, pattern, key.data, key.bytes);
}
