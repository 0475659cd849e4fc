/* SPDX-License-Identifier: Apache-2.0 */
/* Immutable tables, sets of them, and drafts with the rules that every table must satisfy. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/url.h"
#include "shard_admin/shard.h"
#include "tables/catalog/table_private.h"

constexpr size_t TABLE_BLOCK_BYTES = 1024;

static const char *const state_names[] = {
    [DR_TABLE_MAKING] = "making",
    [DR_TABLE_READY] = "ready",
    [DR_TABLE_CHANGING] = "changing",
    [DR_TABLE_DROPPING] = "dropping",
};

static const char *const engines[] = {"sqlite", "mysql", "postgres", "manticore"};

const char *dr_table_state_name(enum dr_table_state s)
{
    return state_names[s];
}

bool dr_table_state_parse(const char *name, enum dr_table_state *out)
{
    for (unsigned i = 0; i < sizeof state_names / sizeof state_names[0]; i++) {
        if (strcmp(state_names[i], name) == 0) {
            *out = (enum dr_table_state)i;
            return true;
        }
    }
    return false;
}

bool dr_table_has_front(const struct dr_table_info *t)
{
    for (uint32_t i = 0; i < t->node_count; i++) {
        if (t->node[i].is_front) {
            return true;
        }
    }
    return false;
}

void dr_table_stem(const char *table, uint32_t generation, char out[DR_TABLE_STEM_BYTES])
{
    const char suffix[] = {'_', 'g', (char)('0' + generation), '\0'};
    (void)snprintf(out, DR_TABLE_STEM_BYTES, "%s",
                   dr_shard_stem(table, generation == 0 ? "" : suffix).text);
}

/* --- counting --- */

static struct dr_table *table_ref(const struct dr_table *t)
{
    struct dr_table *same = (struct dr_table *)t; /* only the counter is written */
    dr_refs_take(&same->refs);
    return same;
}

void dr_table_unref(struct dr_table *t)
{
    if (t != nullptr && dr_refs_drop(&t->refs)) {
        dr_arena_destroy(t->arena);
        dr_free(t);
    }
}

const struct dr_table *dr_table_of(const struct dr_table_info *info)
{
    return (const struct dr_table *)((const char *)info - offsetof(struct dr_table, info));
}

void dr_table_set_ref(void *state)
{
    struct dr_table_set *set = state;
    dr_refs_take(&set->refs);
}

void dr_table_set_unref(void *state)
{
    struct dr_table_set *set = state;
    if (set == nullptr || !dr_refs_drop(&set->refs)) {
        return;
    }
    for (uint32_t i = 0; i < set->count; i++) {
        dr_table_unref(set->table[i]);
    }
    dr_free(set);
}

/* The index at which the table of this name is, or would be inserted. */
static bool find_position(const struct dr_table_set *set, const char *name, uint32_t *at_out)
{
    uint32_t from = 0;
    uint32_t upto = set == nullptr ? 0 : set->count;
    while (from < upto) {
        uint32_t middle = from + (upto - from) / 2;
        int order = strcmp(set->table[middle]->info.name, name);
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

void dr_table_set_change(const struct dr_table_set *set, const char *name, struct dr_table *put,
                         struct dr_table_set **out)
{
    uint32_t at = 0;
    uint32_t old_count = set == nullptr ? 0 : set->count;
    bool is_there = find_position(set, name, &at);
    uint32_t count = old_count + (put != nullptr) - is_there;
    *out = nullptr;
    if (count == 0) {
        return;
    }
    struct dr_table_set *made =
        dr_calloc(1, sizeof *made + (size_t)count * sizeof(struct dr_table *));
    assert(set != nullptr || (at == 0 && old_count == 0));
    made->refs = 1;
    for (uint32_t i = 0; set != nullptr && i < at; i++) {
        made->table[made->count++] = table_ref(set->table[i]);
    }
    if (put != nullptr) {
        made->table[made->count++] = put;
    }
    for (uint32_t i = at + is_there; i < old_count; i++) {
        made->table[made->count++] = table_ref(set->table[i]);
    }
    assert(made->count == count);
    *out = made;
}

uint32_t dr_table_set_count(const struct dr_table_set *set)
{
    return set == nullptr ? 0 : set->count;
}

const struct dr_table_info *dr_table_set_at(const struct dr_table_set *set, uint32_t i)
{
    return i < dr_table_set_count(set) ? &set->table[i]->info : nullptr;
}

const struct dr_table_info *dr_table_set_find(const struct dr_table_set *set, const char *name)
{
    uint32_t at = 0;
    return find_position(set, name, &at) ? &set->table[at]->info : nullptr;
}

/* --- drafts --- */

enum dr_code dr_table_name_check(const char *name, struct dr_err *err)
{
    size_t bytes = strlen(name);
    bool is_good =
        bytes > 0 && bytes <= DR_TABLE_NAME_BYTES_MAX && !(name[0] >= '0' && name[0] <= '9');
    for (size_t i = 0; is_good && i < bytes; i++) {
        char c = name[i];
        is_good =
            (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_';
    }
    return is_good ? DR_OK
                   : dr_fail(err, DR_INPUT,
                             "a table's name has 1 to %d letters of A-Z, a-z, 0-9 and _, and does "
                             "not begin with a digit",
                             DR_TABLE_NAME_BYTES_MAX);
}

enum dr_code dr_table_read_placement(const json_t *list, uint32_t nodes, struct dr_arena *arena,
                                     struct dr_table_shard **out, struct dr_err *err)
{
    size_t count = json_array_size(list);
    struct dr_table_shard *shard = dr_arena_array(arena, count + 1, sizeof *shard);
    for (size_t i = 0; i < count; i++) {
        const json_t *places = json_array_get(list, i);
        size_t holders = json_array_size(places);
        if (!json_is_array(places) || holders == 0 || holders > DR_TABLE_HOLDERS_MAX) {
            return dr_fail(err, DR_INPUT, "shard %zu: expected a list of 1 to %d numbers of nodes",
                           i, DR_TABLE_HOLDERS_MAX);
        }
        uint32_t *holder = dr_arena_array(arena, holders, sizeof *holder);
        for (size_t k = 0; k < holders; k++) {
            const json_t *location = json_array_get(places, k);
            json_int_t at = json_integer_value(location);
            if (!json_is_integer(location) || at < 0 || at >= (json_int_t)nodes) {
                return dr_fail(err, DR_INPUT, "shard %zu: invalid node number", i);
            }
            holder[k] = (uint32_t)at;
        }
        shard[i] = (struct dr_table_shard){.holder_count = (uint32_t)holders, .holder = holder};
    }
    *out = shard;
    return DR_OK;
}

void dr_table_draft_begin(struct dr_table_draft *d, struct dr_arena *arena,
                          const struct dr_table *old, uint32_t extra_nodes)
{
    const struct dr_table_info *info = &old->info;
    *d = (struct dr_table_draft){
        .arena = arena, .info = *info, .options = old->options, .creator = old->creator};
    d->node = dr_arena_array(arena, (size_t)info->node_count + extra_nodes + 1, sizeof *d->node);
    d->shard = dr_arena_array(arena, (size_t)info->shard_count + 1, sizeof *d->shard);
    memcpy(d->node, info->node, info->node_count * sizeof *d->node);
    memcpy(d->shard, info->shard, info->shard_count * sizeof *d->shard);
}

struct numbered {
    struct dr_table_node node;
    uint32_t number;
};

static int compare_nodes(const void *a, const void *b)
{
    return strcmp(((const struct numbered *)a)->node.name, ((const struct numbered *)b)->node.name);
}

void dr_table_draft_sort(struct dr_table_draft *d, const bool *is_gone)
{
    uint32_t count = 0;
    struct numbered *sorted =
        dr_arena_array(d->arena, (size_t)d->info.node_count + 1, sizeof *sorted);
    uint32_t *number = dr_arena_array(d->arena, (size_t)d->info.node_count + 1, sizeof *number);
    for (uint32_t i = 0; i < d->info.node_count; i++) {
        number[i] = UINT32_MAX;
        if (is_gone == nullptr || !is_gone[i]) {
            sorted[count++] = (struct numbered){.node = d->node[i], .number = i};
        }
    }
    qsort(sorted, count, sizeof *sorted, compare_nodes);
    for (uint32_t i = 0; i < count; i++) {
        d->node[i] = sorted[i].node;
        number[sorted[i].number] = i;
    }
    d->info.node_count = count;
    for (uint32_t i = 0; i < d->info.shard_count; i++) {
        struct dr_table_shard *s = &d->shard[i];
        uint32_t *holder = dr_arena_array(d->arena, (size_t)s->holder_count + 1, sizeof *holder);
        for (uint32_t k = 0; k < s->holder_count; k++) {
            holder[k] = number[s->holder[k]];
            assert(holder[k] < count);
        }
        s->holder = holder;
    }
}

/* The scheme must be in lower case: an entry that was refused once must be refused on every replay.
 */
static bool is_of_engine(const char *url, const char *engine)
{
    const char *found = dr_url_engine(url);
    return found != nullptr && strcmp(found, engine) == 0 &&
           url[strspn(url, "abcdefghijklmnopqrstuvwxyz")] == ':';
}

static bool is_text_of(const char *text, size_t min, size_t max)
{
    size_t bytes = strlen(text);
    return bytes >= min && bytes <= max && dr_entry_is_clean_text(text, bytes);
}

static enum dr_code check_nodes(const struct dr_table_draft *d, struct dr_err *err)
{
    if (d->info.node_count == 0 || d->info.node_count > DR_TABLE_NODES_MAX) {
        return dr_fail(err, DR_INPUT, "a table has 1 to %d nodes, not %u", DR_TABLE_NODES_MAX,
                       d->info.node_count);
    }
    for (uint32_t i = 0; i < d->info.node_count; i++) {
        const struct dr_table_node *n = &d->node[i];
        if (!is_text_of(n->name, 1, DR_TABLE_NODE_BYTES_MAX)) {
            return dr_fail(err, DR_INPUT,
                           "a node's name has 1 to %d bytes and no control characters",
                           DR_TABLE_NODE_BYTES_MAX);
        }
        if (i > 0 && strcmp(d->node[i - 1].name, n->name) >= 0) {
            return dr_fail(err, DR_INPUT, "the node %s is listed twice", n->name);
        }
        if (!is_text_of(n->url, 1, DR_TABLE_URL_BYTES_MAX)) {
            return dr_fail(err, DR_INPUT, "the URL of node %s is empty, too long or not text",
                           n->name);
        }
        if (!is_of_engine(n->url, d->info.engine)) {
            return dr_fail(err, DR_REFUSED,
                           "node %s is not a %s server: all nodes of a table are of one engine",
                           n->name, d->info.engine);
        }
    }
    return DR_OK;
}

static enum dr_code check_shards(const struct dr_table_draft *d, struct dr_err *err)
{
    if (d->info.shard_count == 0 || d->info.shard_count > DR_TABLE_SHARDS_MAX) {
        return dr_fail(err, DR_INPUT, "a table has 1 to %d shards, not %u", DR_TABLE_SHARDS_MAX,
                       d->info.shard_count);
    }
    for (uint32_t i = 0; i < d->info.shard_count; i++) {
        const struct dr_table_shard *s = &d->shard[i];
        if (s->holder_count == 0 || s->holder_count > DR_TABLE_HOLDERS_MAX) {
            return dr_fail(err, DR_INPUT, "shard %u: has 1 to %d holders, not %u", i,
                           DR_TABLE_HOLDERS_MAX, s->holder_count);
        }
        for (uint32_t k = 0; k < s->holder_count; k++) {
            if (s->holder[k] >= d->info.node_count || d->node[s->holder[k]].is_front) {
                return dr_fail(err, DR_INPUT, "shard %u: one of its holders is not a node", i);
            }
            for (uint32_t other = 0; other < k; other++) {
                if (s->holder[other] == s->holder[k]) {
                    return dr_fail(err, DR_INPUT, "shard %u is placed twice on node %s", i,
                                   d->node[s->holder[k]].name);
                }
            }
        }
    }
    return DR_OK;
}

/* Nodes join or leave only during a change, and no operation holds a ready table. */
static enum dr_code check_state(const struct dr_table_draft *d, struct dr_err *err)
{
    static const char *const whats[] = {
        [DR_TABLE_MAKING] = "create",
        [DR_TABLE_READY] = "",
        [DR_TABLE_CHANGING] = "rebalance",
        [DR_TABLE_DROPPING] = "drop",
    };
    bool is_locked = d->info.state != DR_TABLE_READY;
    bool is_good =
        (strcmp(d->info.what, whats[d->info.state]) == 0 ||
         (d->info.state == DR_TABLE_CHANGING &&
          (strcmp(d->info.what, "exec") == 0 || strcmp(d->info.what, "reshard") == 0))) &&
        (is_locked ? dr_uuid_text_is_good(d->info.operation) : d->info.operation[0] == '\0');
    for (uint32_t i = 0; is_good && i < d->info.node_count; i++) {
        const struct dr_table_node *n = &d->node[i];
        is_good = !(n->is_leaving && n->is_coming) &&
                  (d->info.state == DR_TABLE_CHANGING || (!n->is_leaving && !n->is_coming));
    }
    return is_good ? DR_OK
                   : dr_fail(err, DR_INPUT, "the operation or the nodes do not fit the state %s",
                             dr_table_state_name(d->info.state));
}

enum dr_code dr_table_draft_check(const struct dr_table_draft *d, struct dr_err *err)
{
    const struct dr_table_info *info = &d->info;
    bool is_engine = false;
    for (unsigned i = 0; i < sizeof engines / sizeof engines[0]; i++) {
        is_engine = is_engine || strcmp(engines[i], info->engine) == 0;
    }
    DR_TRY(dr_table_name_check(info->name, err));
    if (!is_engine) {
        return dr_fail(err, DR_INPUT, "the engine must be sqlite, mysql, postgres or manticore");
    }
    size_t columns = strlen(info->columns);
    if (columns == 0 || columns > DR_TABLE_COLUMNS_BYTES_MAX ||
        strlen(info->extra) > DR_TABLE_EXTRA_BYTES_MAX) {
        return dr_fail(err, DR_INPUT, "--columns must be 1 to %d bytes, and --extra at most %d",
                       DR_TABLE_COLUMNS_BYTES_MAX, DR_TABLE_EXTRA_BYTES_MAX);
    }
    if (!dr_uuid_text_is_good(info->uuid) || !dr_uuid_text_is_good(d->creator)) {
        return dr_fail(err, DR_INPUT, "the UUID of the table or of its operation is invalid");
    }
    if (info->rf == 0 || info->rf > DR_TABLE_HOLDERS_MAX) {
        return dr_fail(err, DR_INPUT, "a shard has 1 to %d copies, not %u", DR_TABLE_HOLDERS_MAX,
                       info->rf);
    }
    DR_TRY(check_nodes(d, err));
    DR_TRY(check_shards(d, err));
    return check_state(d, err);
}

static void copy_lists(struct dr_table *t, const struct dr_table_draft *d)
{
    uint32_t nodes = d->info.node_count;
    uint32_t shards = d->info.shard_count;
    size_t holders = 0;
    for (uint32_t i = 0; i < shards; i++) {
        holders += d->shard[i].holder_count;
    }
    struct dr_table_node *node = dr_arena_memdup(t->arena, d->node, nodes * sizeof *node);
    struct dr_table_shard *shard = dr_arena_memdup(t->arena, d->shard, shards * sizeof *shard);
    uint32_t *holder = dr_arena_array(t->arena, holders + 1, sizeof *holder);
    for (uint32_t i = 0; i < nodes; i++) {
        node[i].name = dr_arena_strdup(t->arena, node[i].name);
        node[i].url = dr_arena_strdup(t->arena, node[i].url);
    }
    for (uint32_t i = 0; i < shards; i++) {
        memcpy(holder, shard[i].holder, shard[i].holder_count * sizeof *holder);
        shard[i].holder = holder;
        holder += shard[i].holder_count;
    }
    t->info.node = node;
    t->info.shard = shard;
}

void dr_table_draft_freeze(const struct dr_table_draft *d, struct dr_table **out)
{
    *out = nullptr;
    struct dr_table *t = dr_calloc(1, sizeof *t);
    t->refs = 1;
    t->info = d->info;
    t->arena = dr_arena_create(TABLE_BLOCK_BYTES);
    const char **text[] = {&t->info.name,      &t->info.engine, &t->info.columns, &t->info.extra,
                           &t->info.operation, &t->info.what,   &t->options,      &t->creator};
    t->options = d->options;
    t->creator = d->creator;
    for (size_t i = 0; i < sizeof text / sizeof text[0]; i++) {
        *text[i] = dr_arena_strdup(t->arena, *text[i]);
    }
    copy_lists(t, d);
    *out = t;
}
