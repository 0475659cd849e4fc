/* SPDX-License-Identifier: Apache-2.0 */
/* Applies an entry: returns the new state, or the old one with a reason. Pure, so all peers that
 * apply the same entries hold the same state. A bad entry is reported in the result and never stops
 * the log; the return code is for failures of this machine. */
#include <inttypes.h>
#include <string.h>

#include "collections/catalog/catalog_private.h"

enum { APPLY_BLOCK_BYTES = 64 * 1024 };

static enum dr_code apply_nothing(struct dr_apply *a)
{
    (void)dr_apply_fields_end(a);
    return DR_OK;
}

static const struct dr_apply_named operations[] = {
    {"abort_resharding", dr_apply_abort_resharding},
    {"abort_transfer", dr_apply_abort_transfer},
    {"aliases", dr_apply_aliases},
    {"commit_read_hash_ring", dr_apply_commit_read},
    {"commit_write_hash_ring", dr_apply_commit_write},
    {"create_collection", dr_apply_create_collection},
    {"create_key", dr_apply_create_key},
    {"delete_collection", dr_apply_delete_collection},
    {"drop_key", dr_apply_drop_key},
    {"drop_replica", dr_apply_drop_replica},
    {"finish_resharding", dr_apply_finish_resharding},
    {"finish_transfer", dr_apply_finish_transfer},
    {"folder", dr_apply_folder},
    {"nop", apply_nothing},
    {"peer", dr_apply_peer},
    {"promote_to_custom_sharding", dr_apply_promote},
    {"remove_peer", dr_apply_remove_peer},
    {"replica_state", dr_apply_replica_state},
    {"replicas_dead", dr_apply_replicas_dead},
    {"restart_transfer", dr_apply_restart_transfer},
    {"start_resharding", dr_apply_start_resharding},
    {"start_transfer", dr_apply_start_transfer},
    {"update_collection", dr_apply_update_collection},
    {0},
};

const struct dr_collection *dr_apply_collection(struct dr_apply *a)
{
    const char *name = NULL;
    const char *uuid = NULL;
    uint32_t at = 0;
    (void)dr_jr_string(&a->fields, "name", true, &name);
    (void)dr_jr_string(&a->fields, "uuid", true, &uuid);
    if (a->fields.rc != DR_OK) {
        (void)dr_apply_refuse(a, DR_INPUT, "%s", a->input_err.msg);
        return NULL;
    }
    if (!dr_catalog_position(a->before, name, &at)) {
        (void)dr_apply_refuse(a, DR_NOT_FOUND, "Collection `%s` doesn't exist!", name);
        return NULL;
    }
    const struct dr_collection *c = dr_catalog_collection(a->before, at);
    if (strcmp(c->info.uuid, uuid) != 0) {
        (void)dr_apply_refuse(a, DR_CONFLICT,
                              "Collection `%s` was deleted and created again since this was asked "
                              "for: look at it and ask again",
                              name);
        return NULL;
    }
    return c;
}

bool dr_apply_key(struct dr_apply *a, const char *field, bool is_required, struct dr_shard_key *out)
{
    const json_t *value = NULL;
    if (!dr_jr_any(&a->fields, field, is_required, &value)) {
        return false;
    }
    a->fields.rc = dr_shard_key_from_json(value, field, out, &a->input_err);
    return a->fields.rc == DR_OK;
}

static enum dr_code freeze_draft(struct dr_apply *a, struct dr_draft *d,
                                 const struct dr_collection *old)
{
    struct dr_collection *made = NULL;
    struct dr_err why = {0};
    if (dr_draft_check(d, &why) != DR_OK) {
        return dr_apply_refuse(a, DR_INPUT, "Collection `%s`: %s", d->info.name, why.msg);
    }
    d->info.changed_at_index = a->index;
    enum dr_code rc = dr_draft_freeze(d, old, &made, a->err);
    if (rc == DR_OK) {
        rc = dr_apply_clone(a);
    }
    if (rc != DR_OK) {
        dr_collection_unref(made);
        return rc;
    }
    dr_catalog_put(a->after, made);
    return DR_OK;
}

enum dr_code dr_apply_finish(struct dr_apply *a, struct dr_draft *d,
                             const struct dr_collection *old)
{
    for (uint32_t i = 0; i < d->shard_count; i++) {
        d->shard[i].stable_since_index = 0;
    }
    return freeze_draft(a, d, old);
}

enum dr_code dr_apply_finish_shard(struct dr_apply *a, struct dr_draft *d,
                                   const struct dr_collection *old, uint32_t shard_id)
{
    for (uint32_t i = 0; i < d->shard_count; i++) {
        struct dr_shard *s = &d->shard[i];
        if (s->id == shard_id || d->is_resharding) { /* then a point goes to two shards */
            s->stable_since_index = 0;
        } else if (s->stable_since_index == 0) {
            s->stable_since_index = old->info.changed_at_index;
        }
    }
    return freeze_draft(a, d, old);
}

/* One shard's list of places in `peers` -> replicas by peer id. */
static enum dr_code read_replicas(struct dr_apply *a, const json_t *peers, const json_t *places,
                                  enum dr_replica_state state, struct dr_shard *s)
{
    size_t count = json_array_size(places);
    if (!json_is_array(places) || count == 0 || count > DR_REPLICAS_MAX) {
        return dr_apply_refuse(a, DR_INPUT, "entry.placement: each shard has 1 to %d replicas",
                               DR_REPLICAS_MAX);
    }
    struct dr_replica *replica = dr_arena_alloc(a->arena, count * sizeof *replica);
    if (replica == NULL) {
        return dr_fail_nomem(a->err);
    }
    for (size_t i = 0; i < count; i++) {
        const json_t *place = json_array_get(places, i);
        json_int_t at = json_integer_value(place);
        if (!json_is_integer(place) || at < 0 || (uint64_t)at >= json_array_size(peers)) {
            return dr_apply_refuse(a, DR_INPUT, "entry.placement: no such place among the peers");
        }
        uint64_t id = (uint64_t)json_integer_value(json_array_get(peers, (size_t)at));
        size_t to = i;
        for (; to > 0 && replica[to - 1].peer_id > id; to--) {
            replica[to] = replica[to - 1];
        }
        replica[to] = (struct dr_replica){.peer_id = id, .state = state};
    }
    s->replica = replica;
    s->replica_count = (uint32_t)count;
    return DR_OK;
}

enum dr_code dr_apply_placement(struct dr_apply *a, const json_t *peers, const json_t *placement,
                                enum dr_replica_state state, struct dr_shard **out,
                                uint32_t *count_out)
{
    *out = NULL;
    for (size_t i = 0; i < json_array_size(peers); i++) {
        const json_t *id = json_array_get(peers, i);
        if (!json_is_integer(id) ||
            dr_catalog_peer(a->before, (uint64_t)json_integer_value(id)) == NULL) {
            return dr_apply_refuse(a, DR_INPUT, "placement contains unknown peers: [%" PRId64 "]",
                                   (int64_t)json_integer_value(id));
        }
    }
    size_t count = json_array_size(placement);
    struct dr_shard *shard = dr_arena_alloc(a->arena, (count + 1) * sizeof *shard);
    if (shard == NULL) {
        return dr_fail_nomem(a->err);
    }
    memset(shard, 0, (count + 1) * sizeof *shard);
    for (size_t i = 0; i < count; i++) {
        enum dr_code rc = read_replicas(a, peers, json_array_get(placement, i), state, &shard[i]);
        if (rc != DR_OK || a->result->code != DR_OK) {
            return rc;
        }
    }
    *out = shard;
    *count_out = (uint32_t)count;
    return DR_OK;
}

static dr_apply_op *find_named(const struct dr_apply_named *list, const char *op)
{
    while (list->op != NULL && strcmp(list->op, op) != 0) {
        list++;
    }
    return list->apply;
}

/* Runs an operation on the section's state, and puts the result into a new catalog. */
static enum dr_code apply_to_section(struct dr_apply *a, dr_apply_op *apply)
{
    const struct dr_catalog *c = a->before;
    a->before = c->section_state;
    enum dr_code rc = apply(a);
    void *spare = a->after;
    a->before = c;
    a->after = NULL;
    if (rc == DR_OK && a->result->changed) {
        rc = dr_apply_clone(a);
    }
    if (a->after != NULL) {
        dr_apply_after(a)->section_state = spare;
        spare = c->section_state; /* the reference that the clone took */
    }
    if (spare != NULL) {
        c->section->unref(spare);
    }
    return rc;
}

static enum dr_code apply_parsed(struct dr_apply *a, const json_t *entry)
{
    uint64_t version = 0;
    const char *op = NULL;
    dr_jr_init(&a->fields, entry, "entry", &a->input_err);
    (void)dr_jr_u64(&a->fields, "v", true, 1, (uint64_t)INT64_MAX, &version);
    if (a->fields.rc == DR_OK && version > DR_CATALOG_FORMAT) {
        return dr_apply_refuse(a, DR_UNSUPPORTED,
                               "the entry has format %" PRIu64
                               ", this peer understands up to %d: update it",
                               version, DR_CATALOG_FORMAT);
    }
    (void)dr_jr_string(&a->fields, "op", true, &op);
    if (a->fields.rc != DR_OK) {
        return dr_apply_refuse(a, DR_INPUT, "%s", a->input_err.msg);
    }
    const struct dr_section *section = dr_apply_before(a)->section;
    dr_apply_op *apply = find_named(operations, op);
    if (apply != NULL) {
        return apply(a);
    }
    apply = section == NULL ? NULL : find_named(section->operations, op);
    if (apply != NULL) {
        return apply_to_section(a, apply);
    }
    return dr_apply_refuse(a, DR_UNSUPPORTED,
                           "no operation is called \"%.64s\" here: update this peer", op);
}

static enum dr_code apply_text(struct dr_apply *a, const char *entry, size_t bytes)
{
    json_t *parsed = NULL;
    enum dr_code rc = bytes > DR_ENTRY_BYTES_MAX
                          ? dr_fail(&a->input_err, DR_INPUT,
                                    "an entry of %zu bytes; at most %d "
                                    "are accepted",
                                    bytes, DR_ENTRY_BYTES_MAX)
                          : dr_entry_parse(entry, bytes, &parsed, &a->input_err);
    if (rc == DR_NOMEM) {
        return dr_fail_nomem(a->err);
    }
    if (rc != DR_OK) {
        return dr_apply_refuse(a, DR_INPUT, "entry: %s", a->input_err.msg);
    }
    rc = apply_parsed(a, parsed);
    json_decref(parsed);
    return rc;
}

enum dr_code dr_catalog_apply(const struct dr_catalog *c, uint64_t index, const char *entry,
                              size_t bytes, struct dr_catalog **out, struct dr_apply_result *result,
                              struct dr_err *err)
{
    *out = NULL;
    memset(result, 0, sizeof *result);
    struct dr_apply a = {.before = c, .index = index, .result = result, .err = err};
    a.arena = dr_arena_create(APPLY_BLOCK_BYTES);
    if (a.arena == NULL) {
        return dr_fail_nomem(err);
    }
    enum dr_code rc = apply_text(&a, entry, bytes);
    dr_arena_destroy(a.arena);
    if (rc != DR_OK) {
        dr_catalog_unref(a.after);
        json_decref(result->value);
        memset(result, 0, sizeof *result);
        return rc;
    }
    if (result->code != DR_OK) { /* refused, perhaps with some of the work done */
        dr_catalog_unref(a.after);
        a.after = NULL;
        json_decref(result->value);
        result->value = NULL;
    }
    result->changed = a.after != NULL;
    *out = a.after != NULL ? a.after : dr_catalog_ref(c);
    return DR_OK;
}
