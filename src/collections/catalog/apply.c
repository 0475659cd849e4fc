/* SPDX-License-Identifier: Apache-2.0 */
/* Applies an entry: returns the new state, or the old one with a reason. Pure, so all peers that
 * apply the same entries hold the same state. A bad entry is reported in the result and never stops
 * the log; the return code is for failures of this machine. */
#include <inttypes.h>
#include <string.h>

#include "collections/catalog/catalog_private.h"

constexpr size_t APPLY_BLOCK_BYTES = 64 * 1024;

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
    {},
};

static dr_apply_op *find_named(const struct dr_apply_named *list, const char *op)
{
    while (list->op != nullptr && strcmp(list->op, op) != 0) {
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
    a->after = nullptr;
    if (rc == DR_OK && a->result->changed) {
        dr_apply_clone(a);
    }
    if (a->after != nullptr) {
        dr_apply_after(a)->section_state = spare;
        spare = c->section_state; /* the reference that the clone took */
    }
    if (spare != nullptr) {
        c->section->unref(spare);
    }
    return rc;
}

static enum dr_code apply_parsed(struct dr_apply *a, const json_t *entry)
{
    uint64_t version = 0;
    const char *op = nullptr;
    dr_jr_init(&a->fields, entry, "entry", &a->input_err);
    (void)dr_jr_u64(&a->fields, "v", true, 1, (uint64_t)INT64_MAX, &version);
    if (a->fields.rc == DR_OK && version > DR_CATALOG_FORMAT) {
        dr_apply_refuse(a, DR_UNSUPPORTED,
                        "the entry has format %" PRIu64
                        ", this peer understands up to %d: update it",
                        version, DR_CATALOG_FORMAT);
        return DR_OK;
    }
    (void)dr_jr_string(&a->fields, "op", true, &op);
    if (a->fields.rc != DR_OK) {
        dr_apply_refuse(a, DR_INPUT, "%s", a->input_err.msg);
        return DR_OK;
    }
    const struct dr_section *section = dr_apply_before(a)->section;
    dr_apply_op *apply = find_named(operations, op);
    if (apply != nullptr) {
        return apply(a);
    }
    apply = section == nullptr ? nullptr : find_named(section->operations, op);
    if (apply != nullptr) {
        return apply_to_section(a, apply);
    }
    dr_apply_refuse(a, DR_UNSUPPORTED, "unknown operation \"%.64s\": update this peer", op);
    return DR_OK;
}

static enum dr_code apply_text(struct dr_apply *a, const char *entry, size_t bytes)
{
    DR_AUTO(json) json_t *parsed = nullptr;
    enum dr_code rc = bytes > DR_ENTRY_BYTES_MAX
                          ? dr_fail(&a->input_err, DR_INPUT,
                                    "an entry of %zu bytes; at most %d "
                                    "are accepted",
                                    bytes, DR_ENTRY_BYTES_MAX)
                          : dr_entry_parse(entry, bytes, &parsed, &a->input_err);
    if (rc != DR_OK) {
        dr_apply_refuse(a, DR_INPUT, "entry: %s", a->input_err.msg);
        return DR_OK;
    }
    return apply_parsed(a, parsed);
}

enum dr_code dr_catalog_apply(const struct dr_catalog *c, uint64_t index, const char *entry,
                              size_t bytes, struct dr_catalog **out, struct dr_apply_result *result,
                              struct dr_err *err)
{
    *out = nullptr;
    memset(result, 0, sizeof *result);
    struct dr_apply a = {.before = c, .index = index, .result = result, .err = err};
    a.arena = dr_arena_create(APPLY_BLOCK_BYTES);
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
        a.after = nullptr;
        json_decref(result->value);
        result->value = nullptr;
    }
    result->changed = a.after != nullptr;
    *out = a.after != nullptr ? a.after : dr_catalog_ref(c);
    return DR_OK;
}
