/* SPDX-License-Identifier: Apache-2.0 */
/* Matches a key against thousands of patterns in the time of a few. Each pattern is filed under
 * the rarest run of plain characters in it, which a matching key must contain. Pure. */
#include <string.h>

#include "base/hash.h"
#include "jobs/redis/purge/names.h"

constexpr size_t RUN_BYTES_MAX = 255;
constexpr int SLOTS_PER_PATTERN = 8;

struct entry {
    struct dr_redis_name pattern;
    uint64_t hash;
    struct entry *next;
};

struct dr_redis_patterns {
    size_t slot_count;
    struct entry **slot;
    bool has_length[RUN_BYTES_MAX + 1];
    size_t length_max;
    bool is_anchored; /* every run begins its pattern */
};

struct run {
    uint64_t hash;
    size_t bytes;
    bool is_first;
};

/* Reads the run at *at, which may be empty, and the wildcard after it. A class ends the search. */
static struct run next_run(struct dr_redis_name pattern, const char **at)
{
    const char *const end = pattern.data + pattern.bytes;
    struct run run = {DR_FNV_START, 0, *at == pattern.data};
    for (; *at < end && **at != '*' && **at != '?' && **at != '['; (*at)++) {
        *at += **at == '\\' && end - *at >= 2;
        if (run.bytes < RUN_BYTES_MAX) {
            run.hash = dr_fnv1a(run.hash, *at, 1);
            run.bytes++;
        }
    }
    *at = *at == end || **at == '[' ? end : *at + 1;
    return run;
}

static struct run rarest_run(struct dr_redis_name pattern, const uint32_t *uses, size_t slot_count)
{
    struct run best = {DR_FNV_START, 0, true};
    for (const char *at = pattern.data; at < pattern.data + pattern.bytes;) {
        const struct run run = next_run(pattern, &at);
        if (run.bytes > 0 &&
            (best.bytes == 0 || uses[run.hash % slot_count] * 2 < uses[best.hash % slot_count])) {
            best = run;
        }
    }
    return best;
}

struct dr_redis_patterns *dr_redis_patterns_index(const struct dr_redis_name *pattern, size_t count,
                                                  struct dr_arena *a)
{
    const size_t slots = count * SLOTS_PER_PATTERN + 1;
    struct dr_redis_patterns *p = dr_arena_alloc(a, sizeof *p);
    struct entry **slot = dr_arena_array(a, slots, sizeof(struct entry *));
    struct entry *entry = dr_arena_array(a, count, sizeof *entry);
    uint32_t *uses = dr_arena_array(a, slots, sizeof *uses);
    memset(slot, 0, slots * sizeof(struct entry *));
    memset(uses, 0, slots * sizeof *uses);
    *p = (struct dr_redis_patterns){.slot_count = slots, .slot = slot, .is_anchored = true};
    for (size_t i = 0; i < count; i++) {
        for (const char *at = pattern[i].data; at < pattern[i].data + pattern[i].bytes;) {
            uses[next_run(pattern[i], &at).hash % slots]++;
        }
    }
    for (size_t i = 0; i < count; i++) {
        const struct run run = rarest_run(pattern[i], uses, slots);
        entry[i] = (struct entry){pattern[i], run.hash, slot[run.hash % slots]};
        slot[run.hash % slots] = &entry[i];
        p->has_length[run.bytes] = true;
        p->length_max = run.bytes > p->length_max ? run.bytes : p->length_max;
        p->is_anchored = p->is_anchored && run.is_first;
    }
    return p;
}

static bool matches_under(const struct dr_redis_patterns *p, uint64_t hash, const char *key,
                          size_t bytes)
{
    for (const struct entry *e = p->slot[hash % p->slot_count]; e != nullptr; e = e->next) {
        if (e->hash == hash && dr_redis_pattern_matches(e->pattern, key, bytes)) {
            return true;
        }
    }
    return false;
}

bool dr_redis_patterns_match(const struct dr_redis_patterns *p, const char *key, size_t bytes)
{
    for (size_t from = 0; from < bytes && (from == 0 || !p->is_anchored); from++) {
        uint64_t hash = DR_FNV_START;
        for (size_t len = 1; len <= p->length_max && from + len <= bytes; len++) {
            hash = dr_fnv1a(hash, key + from + len - 1, 1);
            if (p->has_length[len] && matches_under(p, hash, key, bytes)) {
                return true;
            }
        }
    }
    return p->has_length[0] && matches_under(p, DR_FNV_START, key, bytes);
}
