/* SPDX-License-Identifier: Apache-2.0 */
/* States: an array of references to frozen collections, a table of aliases, a table of peers. A
 * change copies the array and shares everything else. Counters are atomic, the rest is immutable
 * once shown to others, so any thread may read, and drop, any state. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "collections/catalog/catalog_private.h"

static int compare_aliases(const void *a, const void *b)
{
    return strcmp(((const struct dr_alias *)a)->name, ((const struct dr_alias *)b)->name);
}

void dr_alias_table_unref(struct dr_alias_table *t)
{
    if (t != nullptr && dr_refs_drop(&t->refs)) {
        dr_arena_destroy(t->arena);
        dr_free(t);
    }
}

enum dr_code dr_alias_table_create(const struct dr_alias *alias, uint32_t count,
                                   struct dr_alias_table **out, struct dr_err *err)
{
    *out = nullptr;
    enum dr_code rc = DR_OK;
    struct dr_alias_table *t = dr_calloc(1, sizeof *t);
    t->refs = 1;
    t->count = count;
    t->arena = dr_arena_create(512);
    t->alias = dr_arena_array(t->arena, count + 1, sizeof *t->alias);
    for (uint32_t i = 0; i < count; i++) {
        t->alias[i].name = dr_arena_strdup(t->arena, alias[i].name);
        t->alias[i].collection = dr_arena_strdup(t->arena, alias[i].collection);
    }
    qsort(t->alias, count, sizeof *t->alias, compare_aliases);
    for (uint32_t i = 1; i < count; i++) {
        if (strcmp(t->alias[i].name, t->alias[i - 1].name) == 0) {
            rc = dr_fail(err, DR_INPUT, "the alias `%s` is listed twice", t->alias[i].name);
            dr_alias_table_unref(t);
            return rc;
        }
    }
    *out = t;
    return DR_OK;
}

const struct dr_alias *dr_alias_table_find(const struct dr_alias_table *t, const char *name)
{
    const struct dr_alias wanted = {.name = name};
    return bsearch(&wanted, t->alias, t->count, sizeof *t->alias, compare_aliases);
}

static int compare_peers(const void *a, const void *b)
{
    uint64_t x = ((const struct dr_peer *)a)->id;
    uint64_t y = ((const struct dr_peer *)b)->id;
    return x < y ? -1 : x > y ? 1 : 0;
}

void dr_peer_table_unref(struct dr_peer_table *t)
{
    if (t != nullptr && dr_refs_drop(&t->refs)) {
        dr_free(t);
    }
}

enum dr_code dr_peer_table_create(const struct dr_peer *peer, uint32_t count,
                                  struct dr_peer_table **out, struct dr_err *err)
{
    *out = nullptr;
    struct dr_peer_table *t = dr_calloc(1, sizeof *t + count * sizeof t->peer[0]);
    t->refs = 1;
    t->count = count;
    if (count > 0) {
        memcpy(t->peer, peer, count * sizeof *peer);
    }
    qsort(t->peer, count, sizeof t->peer[0], compare_peers);
    for (uint32_t i = 1; i < count; i++) {
        if (t->peer[i].id == t->peer[i - 1].id) {
            dr_peer_table_unref(t);
            return dr_fail(err, DR_INPUT, "a peer stands there twice");
        }
    }
    *out = t;
    return DR_OK;
}

enum dr_code dr_catalog_create(const struct dr_section *section, struct dr_catalog **out,
                               struct dr_err *err)
{
    *out = nullptr;
    DR_AUTO(catalog) struct dr_catalog *c = dr_calloc(1, sizeof *c);
    c->refs = 1;
    c->section = section;
    DR_TRY(dr_alias_table_create(nullptr, 0, &c->aliases, err));
    DR_TRY(dr_peer_table_create(nullptr, 0, &c->peers, err));
    *out = c;
    c = nullptr;
    return DR_OK;
}

struct dr_catalog *dr_catalog_ref(const struct dr_catalog *c)
{
    struct dr_catalog *same = (struct dr_catalog *)c; /* only the counter is written */
    dr_refs_take(&same->refs);
    return same;
}

void dr_catalog_unref(struct dr_catalog *c)
{
    if (c == nullptr || !dr_refs_drop(&c->refs)) {
        return;
    }
    for (uint32_t i = 0; i < c->count; i++) {
        dr_collection_unref(c->collection[i]);
    }
    dr_free(c->collection);
    dr_alias_table_unref(c->aliases);
    dr_peer_table_unref(c->peers);
    if (c->section_state != nullptr) {
        c->section->unref(c->section_state);
    }
    dr_free(c);
}

void dr_apply_clone(struct dr_apply *a)
{
    const struct dr_catalog *c = a->before;
    if (a->after != nullptr) {
        return;
    }
    struct dr_catalog *copy = dr_calloc(1, sizeof *copy);
    copy->refs = 1;
    copy->index = a->index;
    copy->room = c->count + 1;
    copy->collection = dr_calloc(copy->room, sizeof(struct dr_catalog_collection *));
    for (uint32_t i = 0; i < c->count; i++) {
        copy->collection[i] = dr_collection_ref(c->collection[i]);
    }
    copy->count = c->count;
    dr_refs_take(&c->aliases->refs);
    copy->aliases = c->aliases;
    dr_refs_take(&c->peers->refs);
    copy->peers = c->peers;
    copy->section = c->section;
    copy->section_state = c->section_state;
    if (c->section_state != nullptr) {
        c->section->ref(c->section_state);
    }
    a->after = copy;
}

bool dr_catalog_position(const struct dr_catalog *c, const char *name, uint32_t *at_out)
{
    uint32_t from = 0;
    uint32_t upto = c->count;
    while (from < upto) {
        uint32_t middle = from + (upto - from) / 2;
        int order = strcmp(c->collection[middle]->info.name, name);
        if (order == 0) {
            *at_out = middle;
            return true;
        }
        if (order < 0) {
            from = middle + 1;
        } else {
            upto = middle;
        }
    }
    *at_out = from;
    return false;
}

void dr_catalog_put(struct dr_catalog *c, struct dr_catalog_collection *collection)
{
    uint32_t at = 0;
    if (dr_catalog_position(c, collection->info.name, &at)) {
        dr_collection_unref(c->collection[at]);
        c->collection[at] = collection;
        return;
    }
    assert(c->count < c->room);
    memmove(c->collection + at + 1, c->collection + at,
            (c->count - at) * sizeof(struct dr_catalog_collection *));
    c->collection[at] = collection;
    c->count++;
}

void dr_catalog_take_out(struct dr_catalog *c, uint32_t at)
{
    assert(at < c->count);
    dr_collection_unref(c->collection[at]);
    c->count--;
    memmove(c->collection + at, c->collection + at + 1,
            (c->count - at) * sizeof(struct dr_catalog_collection *));
}

const struct dr_catalog_collection *dr_catalog_collection(const struct dr_catalog *c, uint32_t i)
{
    assert(i < c->count);
    return c->collection[i];
}

const void *dr_catalog_section(const struct dr_catalog *c)
{
    return c->section_state;
}

uint64_t dr_catalog_index(const struct dr_catalog *c)
{
    return c->index;
}

uint32_t dr_catalog_collection_count(const struct dr_catalog *c)
{
    return c->count;
}

const struct dr_collection_info *dr_catalog_collection_at(const struct dr_catalog *c, uint32_t i)
{
    return i < c->count ? &c->collection[i]->info : nullptr;
}

const struct dr_collection_info *dr_catalog_find(const struct dr_catalog *c, const char *name)
{
    uint32_t at = 0;
    const struct dr_alias *alias = dr_alias_table_find(c->aliases, name);
    return dr_catalog_position(c, alias != nullptr ? alias->collection : name, &at)
               ? &c->collection[at]->info
               : nullptr;
}

uint32_t dr_catalog_alias_count(const struct dr_catalog *c)
{
    return c->aliases->count;
}

struct dr_alias dr_catalog_alias_at(const struct dr_catalog *c, uint32_t i)
{
    assert(i < c->aliases->count);
    return c->aliases->alias[i];
}

uint32_t dr_catalog_peer_count(const struct dr_catalog *c)
{
    return c->peers->count;
}

const struct dr_peer *dr_catalog_peer_at(const struct dr_catalog *c, uint32_t i)
{
    return i < c->peers->count ? &c->peers->peer[i] : nullptr;
}

const struct dr_peer *dr_catalog_peer(const struct dr_catalog *c, uint64_t id)
{
    const struct dr_peer key = {.id = id};
    return bsearch(&key, c->peers->peer, c->peers->count, sizeof key, compare_peers);
}

enum dr_code dr_catalog_check_compatible(const struct dr_catalog *before,
                                         const struct dr_catalog *after, struct dr_err *err)
{
    for (uint32_t i = 0; i < before->count; i++) {
        const struct dr_collection_info *old = &before->collection[i]->info;
        uint32_t at = 0;
        if (!dr_catalog_position(after, old->name, &at) ||
            strcmp(after->collection[at]->info.uuid, old->uuid) != 0) {
            continue; /* deleted or replaced, so there is nothing to compare */
        }
        DR_TRY(dr_catalog_check_method(old->name, old->method, after->collection[at]->info.method,
                                       err));
    }
    return DR_OK;
}

uint64_t dr_catalog_cluster_id(const struct dr_catalog *c)
{
    for (uint32_t i = 0; i < c->peers->count; i++) {
        if (c->peers->peer[i].folder.id != 0) {
            return c->peers->peer[i].folder.cluster_id;
        }
    }
    return 0;
}
