/* SPDX-License-Identifier: Apache-2.0 */
/* Ranks names by their distance from a mistyped one. Pure. */
#include "base/suggest.h"

#include <ctype.h>
#include <string.h>

#include "base/str.h"

constexpr size_t SUGGEST_BYTES_MAX = 64;
constexpr size_t STEM_BYTES_MIN = 4;

static unsigned least(unsigned a, unsigned b)
{
    return a < b ? a : b;
}

unsigned dr_suggest_distance(const char *a, const char *b)
{
    size_t m = strlen(a);
    size_t n = strlen(b);
    if (m >= SUGGEST_BYTES_MAX || n >= SUGGEST_BYTES_MAX) {
        return UINT32_MAX;
    }
    unsigned cost[3][SUGGEST_BYTES_MAX + 1] = {{}};
    for (size_t j = 0; j <= n; j++) {
        cost[0][j] = (unsigned)j;
    }
    for (size_t i = 1; i <= m; i++) {
        unsigned *row = cost[i % 3];
        const unsigned *above = cost[(i + 2) % 3];
        const unsigned *two_above = cost[(i + 1) % 3];
        row[0] = (unsigned)i;
        for (size_t j = 1; j <= n; j++) {
            unsigned differs = a[i - 1] != b[j - 1];
            row[j] = least(least(above[j] + 1, row[j - 1] + 1), above[j - 1] + differs);
            if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1]) {
                row[j] = least(row[j], two_above[j - 2] + 1);
            }
        }
    }
    return cost[m % 3][n];
}

static void simplify(const char *name, char out[SUGGEST_BYTES_MAX])
{
    const char *dot = strrchr(name, '.');
    size_t used = 0;
    memset(out, 0, SUGGEST_BYTES_MAX);
    for (name = dot != nullptr ? dot + 1 : name; *name != '\0' && used + 1 < SUGGEST_BYTES_MAX;
         name++) {
        if (strchr("_-\"`", *name) == nullptr) {
            out[used++] = (char)tolower((unsigned char)*name);
        }
    }
}

/* "created" is as near to "created_at" as one wrong letter. */
static unsigned measure(const char *wanted, const char *name)
{
    char a[SUGGEST_BYTES_MAX], b[SUGGEST_BYTES_MAX];
    simplify(wanted, a);
    simplify(name, b);
    const unsigned distance = dr_suggest_distance(a, b);
    return strlen(a) >= STEM_BYTES_MIN && strstr(b, a) != nullptr ? least(distance, 1) : distance;
}

void dr_candidates_add(struct dr_candidates *c, const char *name)
{
    bool is_left_out = strcmp(name, c->wanted) == 0;
    c->has_wanted |= is_left_out;
    for (unsigned i = 0; i < c->count; i++) {
        is_left_out |= strcmp(name, c->at[i].name) == 0;
    }
    if (is_left_out || strlen(name) >= DR_CANDIDATE_BYTES) {
        return;
    }
    const unsigned distance = measure(c->wanted, name);
    unsigned i = c->count;
    for (; i > 0 && c->at[i - 1].distance > distance; i--) {
        c->at[i] = c->at[i - 1];
    }
    c->at[i].distance = distance;
    dr_copy_text(c->at[i].name, sizeof c->at[i].name, name);
    c->count = least(c->count + 1, DR_CANDIDATES_MAX);
}

bool dr_candidates_show_typo(const struct dr_candidates *c)
{
    return !c->has_wanted && c->count > 0 && c->at[0].distance <= 1;
}

const char *dr_candidates_text(struct dr_candidates *c)
{
    const bool is_typo = dr_candidates_show_typo(c);
    size_t used = 0;
    c->text[0] = '\0';
    for (unsigned i = 0; i < c->count && (!is_typo || c->at[i].distance <= 1); i++) {
        const char *lead = i > 0 ? ", " : "; nearest names: ";
        const size_t room = sizeof c->text - used;
        dr_copy_text(c->text + used, room, lead);
        dr_copy_text(c->text + used + strlen(lead), room - strlen(lead), c->at[i].name);
        used = strlen(c->text);
    }
    return c->text;
}
