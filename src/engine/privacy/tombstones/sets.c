/* SPDX-License-Identifier: Apache-2.0 */
/* A member's number is its time plus BIAS. That keeps the order of times, and leaves 0 for a member
 * that was removed. Pure. */
#include "engine/privacy/tombstones/sets.h"

#include <string.h>

constexpr uint64_t BIAS = UINT64_C(1) << 63;

bool erasure_set_next(const struct erasure_set *set, struct erasure_member *m)
{
    uint64_t number = 0;
    while (number == 0 && set != nullptr && m->next < set->members.count) {
        m->text = dr_set_key(&set->members, m->next++, &m->bytes);
        number = dr_set_get(&set->members, m->text, m->bytes);
    }
    m->time = (dr_wall_ms)(number - BIAS);
    return number != 0;
}

void erasure_set_put(struct erasure_set *set, const char *text, size_t bytes, dr_wall_ms time)
{
    uint64_t *number = dr_set_put(&set->members, text, bytes);
    set->count += *number == 0;
    *number = *number > (uint64_t)time + BIAS ? *number : (uint64_t)time + BIAS;
}

void erasure_set_add(struct erasure_set *set, const char *text)
{
    erasure_set_put(set, text, strlen(text), 0);
}

bool erasure_set_has(const struct erasure_set *set, const char *text)
{
    return set != nullptr && dr_set_get(&set->members, text, strlen(text)) != 0;
}

bool erasure_set_remove(struct erasure_set *set, const char *text)
{
    if (!erasure_set_has(set, text)) {
        return false;
    }
    DR_AUTO(free) char *copy = dr_strdup(text); /* `text` may point into the set */
    *dr_set_put(&set->members, copy, strlen(copy)) = 0;
    set->count--;
    return true;
}

struct erasure_set *erasure_sets_findn(const struct erasure_sets *s, const char *name, size_t bytes)
{
    struct erasure_set *set = s->first;
    while (set != nullptr && (strncmp(set->name, name, bytes) != 0 || set->name[bytes] != '\0')) {
        set = set->next;
    }
    return set;
}

struct erasure_set *erasure_sets_find(const struct erasure_sets *s, const char *name)
{
    return name != nullptr ? erasure_sets_findn(s, name, strlen(name)) : nullptr;
}

struct erasure_set *erasure_sets_open(struct erasure_sets *s, const char *name)
{
    struct erasure_set **at = &s->first;
    while (*at != nullptr && strcmp((*at)->name, name) != 0) {
        at = &(*at)->next;
    }
    if (*at == nullptr) {
        *at = dr_calloc(1, sizeof **at + strlen(name) + 1);
        memcpy((*at)->name, name, strlen(name) + 1);
    }
    return *at;
}

bool erasure_sets_have(const struct erasure_sets *s, const char *name, const char *text)
{
    return erasure_set_has(erasure_sets_find(s, name), text);
}

dr_wall_ms erasure_sets_time(const struct erasure_sets *s, const char *name, const char *text)
{
    const struct erasure_set *set = erasure_sets_find(s, name);
    const uint64_t number = set != nullptr ? dr_set_get(&set->members, text, strlen(text)) : 0;
    return number != 0 ? (dr_wall_ms)(number - BIAS) : 0;
}

void erasure_sets_merge(struct erasure_sets *s, const struct erasure_sets *more)
{
    DR_EACH_SET (set, more) {
        DR_EACH_MEMBER (m, set) {
            erasure_set_put(erasure_sets_open(s, set->name), m.text, m.bytes, m.time);
        }
    }
}

void erasure_sets_remove(struct erasure_sets *s, const struct erasure_set *gone)
{
    DR_EACH_MEMBER (m, gone) {
        (void)erasure_set_remove(erasure_sets_find(s, gone->name), m.text);
    }
}

void erasure_sets_fini(struct erasure_sets *s)
{
    while (s->first != nullptr) {
        DR_AUTO(free) struct erasure_set *set = s->first;
        s->first = set->next;
        dr_set_fini(&set->members);
    }
}
