/* SPDX-License-Identifier: Apache-2.0 */
/* Makes an old copy again that was dropped during the hold, so that a rollback can go on.
 *
 * While it is filled, the node's record names REBUILDING as its operation. Only the final rename to
 * the held name ends that, so a table that a crash left half filled is never taken for complete. */
#include "base/fault.h"
#include "tables/runner/fleet_private.h"

#define REBUILDING "rebuilding"

struct rebuild {
    struct fleet *f;
    struct dr_shard_id id;
    const json_t *current, *old;
    uint32_t shard;
    size_t copy;
};

static enum dr_code make_table(const struct rebuild *r, struct dr_store *s,
                               const struct dr_shard_id *marked, struct dr_err *err)
{
    char name[DR_LAYOUT_NAME_BYTES];
    struct dr_shard_id model = r->id;
    struct dr_store *source = nullptr;
    DR_AUTO(json) json_t *definition = nullptr;
    const char *node = json_string_value(json_array_get(dr_layout_holders(r->current, 0), 0));
    dr_layout_name(r->current, 0, name);
    model.name = name;
    DR_TRY(fleet_open_node(r->f, r->id.table, node, &source, err));
    DR_TRY(fleet_note(r->f, node,
                      dr_shard_definition_as(source, &model, r->id.name, &definition, err)));
    const json_t *record = r->f->seen.record;
    DR_TRY(dr_shard_ensure_as(s, marked, dr_json_get_string(record, "columns"),
                              dr_json_get_string(record, "extra"), definition, err));
    return dr_shard_fence(s, &r->id, true, DR_SHARD_FENCE_WAIT_MS, err);
}

static enum dr_code rebuild(const struct rebuild *r, struct dr_store *s,
                            const struct dr_shard_id *marked, struct dr_err *err)
{
    DR_TRY(dr_shard_drop(s, &r->id, false, err));
    DR_TRY(dr_shard_drop(s, &r->id, true, err)); /* its record may be left */
    DR_TRY(make_table(r, s, marked, err));
    DR_TRY(dr_fault_pass("fleet.rebuild.made", err));
    DR_TRY(table_layout_fill(r->f, &r->id, r->current, r->old, r->shard, r->copy, err));
    DR_TRY(dr_shard_analyze(s, &r->id, err));
    return dr_shard_soft_drop(s, &r->id, true, err);
}

static enum dr_code rebuild_on_node(const struct rebuild *r, const char *node, struct dr_err *err)
{
    struct dr_store *s = nullptr;
    struct dr_shard_facts facts = {};
    struct dr_shard_id marked = r->id;
    bool is_partial = false;
    marked.operation = REBUILDING;
    DR_TRY(fleet_open_node(r->f, r->id.table, node, &s, err));
    DR_TRY(dr_shard_facts(s, &r->id, &facts, err));
    if (facts.exists) {
        DR_TRY(table_is_made_by(s, &marked, &is_partial, err));
    }
    if (!facts.is_soft_dropped && (!facts.exists || is_partial)) {
        /* Writers with the old map must not use it. */
        DR_TRY(fleet_publish(r->f, &r->id, node, err));
        DR_TRY(rebuild(r, s, &marked, err));
    }
    return DR_OK;
}

static enum dr_code rebuild_if_missing(const struct rebuild *r, const char *node,
                                       struct dr_err *err)
{
    enum dr_code rc = rebuild_on_node(r, node, err);
    return fleet_note(r->f, node, rc);
}

enum dr_code table_rebuild_missing(struct fleet *f, const struct dr_shard_id *id,
                                   const json_t *current, const json_t *old, struct dr_err *err)
{
    char name[DR_LAYOUT_NAME_BYTES];
    struct rebuild r = {.f = f, .id = *id, .current = current, .old = old};
    enum dr_code rc = DR_OK;
    r.id.name = name;
    for (; r.shard < dr_layout_count(old); r.shard++) {
        const json_t *holders = dr_layout_holders(old, r.shard);
        dr_layout_name(old, r.shard, name);
        for (r.copy = 0; rc == DR_OK && r.copy < json_array_size(holders); r.copy++) {
            rc = rebuild_if_missing(&r, json_string_value(json_array_get(holders, r.copy)), err);
        }
    }
    return rc;
}
