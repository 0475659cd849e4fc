/* SPDX-License-Identifier: Apache-2.0 */
/* Named sets of values or of their hashes, each with a time, in the order of insertion. A zeroed
 * struct is empty, and a NULL set reads as empty. A set remains after its last removal. Pure. */
#pragma once

#include "base/clock.h"
#include "base/set.h"

struct erasure_sets {
    struct erasure_set {
        struct erasure_set *next;
        size_t count;
        struct dr_set members; /* private */
        char name[];
    } *first;
};
struct erasure_member {
    const char *text;
    size_t bytes, next;
    dr_wall_ms time;
};

// NOLINTBEGIN(bugprone-macro-parentheses): the first argument is declared
#define DR_EACH_SET(s, sets) for (struct erasure_set *s = (sets)->first; s != nullptr; s = s->next)
#define DR_EACH_MEMBER(m, set) for (struct erasure_member m = {}; erasure_set_next(set, &m);)
// NOLINTEND(bugprone-macro-parentheses)
bool erasure_set_next(const struct erasure_set *set, struct erasure_member *m);
/* A known member keeps the later time. */
void erasure_set_put(struct erasure_set *set, const char *text, size_t bytes, dr_wall_ms time);
void erasure_set_add(struct erasure_set *set, const char *text); /* with the time 0 */
bool erasure_set_has(const struct erasure_set *set, const char *text);
/* Returns whether it was a member. May be called inside DR_EACH_MEMBER, but invalidates its text.
 */
bool erasure_set_remove(struct erasure_set *set, const char *text);

struct erasure_set *erasure_sets_findn(const struct erasure_sets *s, const char *name,
                                       size_t bytes);
struct erasure_set *erasure_sets_find(const struct erasure_sets *s, const char *name);
struct erasure_set *erasure_sets_open(struct erasure_sets *s, const char *name); /* may add it */
bool erasure_sets_have(const struct erasure_sets *s, const char *name, const char *text);
/* Returns 0 if the text is not a member. */
dr_wall_ms erasure_sets_time(const struct erasure_sets *s, const char *name, const char *text);
void erasure_sets_merge(struct erasure_sets *s, const struct erasure_sets *more);
/* Removes the members of `gone` from the set with the same name. */
void erasure_sets_remove(struct erasure_sets *s, const struct erasure_set *gone);
void erasure_sets_fini(struct erasure_sets *s); /* leaves it empty */
#define dr_auto_sets erasure_sets_fini
