/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the names that a person may have meant. Pure. */
#pragma once

#include <stddef.h>

constexpr int DR_CANDIDATES_MAX = 5;
constexpr size_t DR_CANDIDATE_BYTES = 132;

/* Optimal string alignment distance: a swap of neighbours counts one. UINT32_MAX for words of 64
 * bytes and more. */
unsigned dr_suggest_distance(const char *a, const char *b);

/* The names that are nearest to `wanted`, best first. Set `wanted`, and zero the rest. */
struct dr_candidates {
    const char *wanted;
    bool has_wanted; /* it was added itself, and is not listed */
    unsigned count;
    struct {
        unsigned distance;
        char name[DR_CANDIDATE_BYTES];
    } at[DR_CANDIDATES_MAX + 1];
    char text[(DR_CANDIDATES_MAX + 1) * (DR_CANDIDATE_BYTES + 2)];
};

/* Copies the name. Case, underscores and a qualifier before a dot do not count. */
void dr_candidates_add(struct dr_candidates *c, const char *name);
/* Whether the wanted name is missing, and one is so near that it was probably meant. */
bool dr_candidates_show_typo(const struct dr_candidates *c);
/* For the end of a message: "; nearest names: a, b", or "". Points into `c`. */
const char *dr_candidates_text(struct dr_candidates *c);
