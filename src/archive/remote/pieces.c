/* SPDX-License-Identifier: Apache-2.0 */
/* Names the objects of a segment, and works out from the names which of them make it up. Pure. */
#include "archive/remote/remote_private.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int DIGITS = 16;
constexpr int FIELDS = 6;

static const uint64_t offset_max = UINT64_C(1) << 50;

char *remote_claim_key(const char *prefix, uint64_t attempt, char key[REMOTE_KEY_BYTES])
{
    (void)snprintf(key, REMOTE_KEY_BYTES, "%s%016" PRIx64, prefix, attempt);
    return key;
}

char *remote_piece_key(const char *prefix, const struct remote_piece *p, char key[REMOTE_KEY_BYTES])
{
    (void)snprintf(key, REMOTE_KEY_BYTES,
                   "%s%016" PRIx64 "-%016" PRIx64 "-%016" PRIx64 "-%016" PRIx64 "-%016" PRIx64
                   "-%016" PRIx64,
                   prefix, p->attempt, p->from, p->upto, p->durable, p->parent, p->base);
    return key;
}

/* How many numbers the last part of the name has; 0 if it has anything else. */
static int parse_name(const char *name, uint64_t field[FIELDS])
{
    const char *at = strrchr(name, '/') == nullptr ? name : strrchr(name, '/') + 1;
    for (int i = 0; i < FIELDS && strspn(at, "0123456789abcdef") == DIGITS; i++) {
        if (at[DIGITS] != '-' && at[DIGITS] != '\0') {
            break;
        }
        field[i] = strtoull(at, nullptr, 16);
        if (at[DIGITS] == '\0') {
            return i + 1;
        }
        at += DIGITS + 1;
    }
    return 0;
}

bool remote_is_claim(const char *name)
{
    uint64_t field[FIELDS];
    return parse_name(name, field) == 1;
}

static bool is_sound(const struct remote_piece *p)
{
    return p->parent < p->attempt && p->base <= p->durable && p->durable <= p->from &&
           p->from <= p->upto && p->upto < offset_max;
}

/* Uploads overlap, so a crash can leave a piece without the one before it. That is a torn tail,
 * unless some piece says that the missing one was acknowledged. */
static uint64_t measure(const struct remote_map *m)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < m->count; i++) {
        if (m->at[i].attempt == m->attempt && m->at[i].durable > bytes) {
            bytes = m->at[i].durable;
        }
    }
    for (size_t i = 0; i < m->count; i++) {
        if (m->at[i].attempt == m->attempt && m->at[i].from <= bytes && m->at[i].upto > bytes) {
            bytes = m->at[i].upto;
        }
    }
    return bytes;
}

/* Goes from the last attempt to its parent, and so on. If a parent is lost altogether, the attempt
 * before it stands in. */
static void keep_lineage(struct remote_map *m)
{
    struct remote_piece later = {.parent = m->attempt, .base = m->bytes};
    uint64_t limit = m->bytes;
    size_t first = m->count;
    for (size_t i = m->count; i-- > 0;) {
        struct remote_piece p = m->at[i];
        if (p.attempt <= later.parent) {
            limit = later.base < limit ? later.base : limit;
            later = p;
        }
        if (p.attempt == later.attempt && p.from < limit && p.from < p.upto) {
            p.end = p.upto < limit ? p.upto : limit;
            m->stored_bytes += p.stored < p.end - p.from ? p.stored : p.end - p.from;
            limit = p.from;
            m->at[--first] = p;
        }
    }
    m->count -= first;
    memmove(m->at, m->at + first, m->count * sizeof *m->at);
}

void remote_map_make(const struct remote_object *object, size_t count, struct remote_map *out)
{
    *out = (struct remote_map){.at = dr_calloc(count + 1, sizeof *out->at)};
    for (size_t i = 0; i < count; i++) { /* names sort like their numbers */
        uint64_t f[FIELDS] = {};
        const int fields = parse_name(object[i].name, f);
        const struct remote_piece p = {.attempt = f[0],
                                       .from = f[1],
                                       .upto = f[2],
                                       .durable = f[3],
                                       .parent = f[4],
                                       .base = f[5],
                                       .stored = object[i].bytes};
        if (fields == FIELDS && is_sound(&p)) {
            out->at[out->count++] = p;
            out->attempt = p.attempt;
        }
        if (fields == 1 || fields == FIELDS) {
            out->claimed = p.attempt;
        }
    }
    out->bytes = measure(out);
    keep_lineage(out);
}
