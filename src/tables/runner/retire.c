/* SPDX-License-Identifier: Apache-2.0 */
/* Drops replaced copies, and cleans up what an operation left on a node. A copy that the catalog
 * names as a holder is never dropped. */
#include <string.h>

#include "base/fault.h"
#include "tables/runner/fleet_private.h"

/* ---- whose is it ---- */

static bool is_of(const json_t *record, const char *key, const char *text)
{
    return strcmp(dr_json_get_string(record, key), text) == 0;
}

/* Whether this operation is dropping the whole table, holders included. */
static bool is_dropping(const json_t *record, const struct dr_table_command *c)
{
    return is_of(record, "state", "dropping") && is_of(record, "operation", c->shard.operation);
}

enum dr_code table_is_made_by(struct dr_store *s, const struct dr_shard_id *id, bool *out,
                              struct dr_err *err)
{
    struct dr_shard_record *r = nullptr;
    uint32_t count = 0;
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(4096);
    *out = false;
    DR_TRY(dr_shard_records(s, a, &r, &count, err));
    for (uint32_t i = 0; i < count; i++) {
        *out =
            *out || (strcmp(r[i].name, id->name) == 0 && strcmp(r[i].owner, id->owner) == 0 &&
                     strcmp(r[i].operation, id->operation) == 0 && strcmp(r[i].role, "log") != 0);
    }
    return DR_OK;
}

enum dr_code fleet_is_in_use(struct dr_store *s, const struct dr_table_command *c,
                             const json_t *record, bool *out, struct dr_err *err)
{
    struct dr_shard_facts facts = {};
    bool is_new = false;
    *out = false;
    DR_TRY(table_is_made_by(s, &c->shard, &is_new, err));
    if (is_new || is_dropping(record, c)) {
        return DR_OK;
    }
    DR_TRY(dr_shard_state(s, &c->shard, &facts, err));
    return facts.exists && facts.is_owned ? dr_identity_is_holder(record, s, &c->shard, out, err)
                                          : DR_OK;
}

/* ---- retire ---- */

static enum dr_code check_retire(const json_t *record, const struct dr_table_command *c,
                                 struct dr_err *err)
{
    if (!is_of(record, "uuid", c->shard.owner) || !is_of(record, "operation", c->shard.operation)) {
        return dr_fail(err, DR_CONFLICT, "table %s is no longer locked by this operation",
                       c->shard.table);
    }
    for (uint32_t i = 0; !is_dropping(record, c) && i < c->drop.count; i++) {
        if (dr_record_is_holder(record, c->shard.name, c->drop.name[i])) {
            return dr_fail(err, DR_REFUSED, "shard %s: the catalog names %s as a holder",
                           c->shard.name, c->drop.name[i]);
        }
    }
    return DR_OK;
}

/* The shard of an earlier layout has no holders. Each one of the current layout must have its
 * table instead, which the steps that close their logs have checked. */
static bool is_superseded(const json_t *record, const struct dr_table_command *c)
{
    return dr_record_shard(record, c->shard.name) == nullptr;
}

/* The tables of the earlier layout may then be all that is left of its rows. */
static bool has_lost_shard(const json_t *record)
{
    const json_t *shards = json_object_get(record, "shards");
    for (size_t i = 0; i < json_array_size(shards); i++) {
        const json_t *holders = json_object_get(json_array_get(shards, i), "holders");
        if (dr_record_is_down(record, json_string_value(json_array_get(holders, 0)))) {
            return true;
        }
    }
    return false;
}

static enum dr_code close_log(struct fleet *f, const struct dr_table_command *c, const char *node,
                              struct dr_shard_facts *facts, struct dr_err *err)
{
    struct dr_store *s = nullptr;
    DR_TRY(fleet_open_node(f, c->shard.table, node, &s, err));
    DR_TRY(dr_shard_state(s, &c->shard, facts, err));
    if (dr_shard_has_log(facts)) {
        DR_TRY(dr_shard_capture(s, &c->shard, false, err));
    }
    if (facts->exists && facts->is_owned) {
        /* Removes a fence that a reader allowed only to be switched off. */
        DR_TRY(dr_shard_fence(s, &c->shard, false, DR_SHARD_FENCE_WAIT_MS, err));
    }
    return DR_OK;
}

/* Removes the move's logs, and checks that a holder has the shard, so that the last copy is never
 * dropped. */
static enum dr_code close_logs(struct fleet *f, const json_t *record,
                               const struct dr_table_command *c, struct dr_err *err)
{
    bool is_safe = false;
    enum dr_code rc = DR_OK;
    DR_JSON_EACH (holder, json_object_get(dr_record_shard(record, c->shard.name), "holders")) {
        struct dr_shard_facts facts = {};
        const char *node = json_string_value(holder);
        rc = close_log(f, c, node, &facts, err);
        if (fleet_note(f, node, rc) != DR_OK) {
            return rc;
        }
        is_safe = is_safe || (facts.exists && facts.is_owned);
    }
    return is_safe || is_dropping(record, c) || is_superseded(record, c) ||
                   (c->drop.count == 0 && !is_of(record, "what", "reshard"))
               ? DR_OK
               : dr_fail(err, DR_REFUSED,
                         "shard %s: no holder has its table; what was to be dropped may be the "
                         "last copy",
                         c->shard.name);
}

/* Drops the copy whether it is held or not. A node that missed the switch has not renamed it. */
static enum dr_code drop_all(struct dr_store *s, const struct dr_table_command *c,
                             const json_t *record, struct dr_err *err)
{
    struct dr_shard_facts facts = {};
    bool is_in_use = false;
    enum dr_code rc = dr_shard_state(s, &c->shard, &facts, err);
    bool has_copy = rc == DR_OK && facts.exists && facts.is_owned;
    if (has_copy && !is_dropping(record, c)) {
        rc = dr_identity_is_holder(record, s, &c->shard, &is_in_use, err);
    }
    DR_TRY(rc);
    if (has_copy && !is_in_use) {
        DR_TRY(dr_shard_drop(s, &c->shard, false, err));
    }
    return dr_shard_drop(s, &c->shard, true, err);
}

/* The shard may move back here later. The version then keeps a writer that still has the old map
 * from being acknowledged by the unfinished copy. */
static enum dr_code retire_copy(struct fleet *f, const struct dr_table_command *c,
                                const json_t *record, const char *node, struct dr_err *err)
{
    struct dr_store *s = nullptr;
    DR_TRY(dr_fault_pass("fleet.retire.drop", err));
    if (!is_dropping(record, c)) {
        DR_TRY(fleet_publish(f, &c->shard, node, err));
    }
    DR_TRY(fleet_open_node(f, c->shard.table, node, &s, err));
    return fleet_note(f, node, drop_all(s, c, record, err));
}

enum dr_code fleet_retire(struct fleet *f, const struct dr_table_command *c, struct dr_err *err)
{
    DR_AUTO(json) json_t *record = nullptr;
    struct dr_store *s = nullptr;
    DR_TRY(fleet_read_record(f, c->shard.table, &record, err));
    DR_TRY(check_retire(record, c, err));
    enum dr_code rc = DR_OK;
    if (rc == DR_OK && is_dropping(record, c) &&
        (rc = table_guard_legal(f, c->shard.table, nullptr, err)) == DR_REFUSED) {
        rc = err->code = DR_BRAKED; /* until the hold is released */
    }
    DR_TRY(rc);
    if (c->uncapture != nullptr) {
        DR_TRY(fleet_open_node(f, c->shard.table, c->uncapture, &s, err));
        DR_TRY(fleet_note(f, c->uncapture, dr_shard_capture(s, &c->shard, false, err)));
    }
    if (!is_dropping(record, c)) {
        DR_TRY(close_logs(f, record, c, err));
    }
    const bool is_kept = is_superseded(record, c) && has_lost_shard(record);
    for (uint32_t i = 0; !is_kept && i < c->drop.count; i++) {
        DR_TRY(retire_copy(f, c, record, c->drop.name[i], err));
    }
    return DR_OK;
}

/* ---- clean ---- */

/* A holder that was down may have missed the rollback of a drop or of a switch. */
static enum dr_code reopen(struct dr_store *s, const struct dr_table_command *c,
                           const json_t *record, struct dr_err *err)
{
    struct dr_shard_facts facts;
    DR_TRY(dr_shard_state(s, &c->shard, &facts, err));
    if (facts.is_soft_dropped && !facts.exists && !is_dropping(record, c)) {
        DR_TRY(dr_shard_soft_drop(s, &c->shard, false, err));
    }
    DR_TRY(dr_shard_fence(s, &c->shard, false, DR_SHARD_FENCE_WAIT_MS, err));
    return dr_shard_capture(s, &c->shard, false, err);
}

/* A holder keeps its shard and loses only the fence and log. Any other node drops its copy, unless
 * another running operation may need it. */
static enum dr_code clean_store(struct dr_store *s, const struct dr_table_command *c,
                                const json_t *record, bool is_holder, struct dr_err *err)
{
    bool is_ours = false;
    bool is_same_table = record == nullptr || is_of(record, "uuid", c->shard.owner);
    bool is_quiet = record == nullptr || is_of(record, "operation", "") ||
                    is_of(record, "operation", c->shard.operation) || !is_same_table;
    if (is_holder) {
        return is_quiet ? reopen(s, c, record, err) : DR_OK;
    }
    DR_TRY(table_is_made_by(s, &c->shard, &is_ours, err));
    if (!is_ours && !is_quiet) {
        return DR_OK;
    }
    enum dr_code rc = drop_all(s, c, record, err);
    return rc == DR_REFUSED ? DR_OK : rc; /* it belongs to another table */
}

static enum dr_code clean_node(const struct dr_table_command *c, struct dr_store *s,
                               const json_t *record, bool is_holder, struct dr_err *err)
{
    if (c->command != nullptr) {
        return is_holder ? DR_OK : dr_store_command(s, FLEET_INNER_NODE, c->command, err);
    }
    return dr_shard_is_supported(s) ? clean_store(s, c, record, is_holder, err) : DR_OK;
}

/* Whether the record has a holder of the shard with this URL. */
static bool is_stored_at(const json_t *record, const struct dr_table_command *c)
{
    DR_JSON_EACH (one, json_object_get(record, "nodes")) {
        if (is_of(one, "url", c->url) &&
            dr_record_is_holder(record, c->shard.name, dr_json_get_string(one, "name"))) {
            return true;
        }
    }
    return false;
}

static enum dr_code clean_opened(struct fleet *f, const struct dr_table_command *c,
                                 const json_t *record, struct dr_store *s, struct dr_err *err)
{
    const struct dr_identity self = dr_identity_of(f->catalog);
    bool is_claimed = false;
    bool is_same = is_of(record, "uuid", c->shard.owner);
    DR_TRY(dr_identity_check(&self, s, &c->shard, &is_claimed, err));
    if (is_claimed && is_same && dr_shard_is_supported(s)) {
        DR_TRY(dr_shard_publish(s, &c->shard, dr_json_get_integer(record, "version"), err));
    }
    return clean_node(c, s, record, is_same && is_stored_at(record, c), err);
}

/* For a node that the catalog may have forgotten. */
static enum dr_code clean_at_url(struct fleet *f, const struct dr_table_command *c,
                                 const json_t *record, struct dr_err *err)
{
    struct dr_store *s = nullptr;
    DR_TRY(dr_shard_open(c->url, &s, nullptr, err));
    enum dr_code rc = clean_opened(f, c, record, s, err);
    dr_store_close(s);
    return rc;
}

static enum dr_code clean_by_name(struct fleet *f, const struct dr_table_command *c,
                                  const json_t *record, const char *node, struct dr_err *err)
{
    struct dr_store *s = nullptr;
    bool is_holder =
        is_of(record, "uuid", c->shard.owner) && dr_record_is_holder(record, c->shard.name, node);
    DR_TRY(fleet_publish(f, &c->shard, node, err));
    DR_TRY(fleet_open_node(f, c->shard.table, node, &s, err));
    return fleet_note(f, node, clean_node(c, s, record, is_holder, err));
}

enum dr_code fleet_clean(struct fleet *f, const struct dr_table_command *c, const char *node,
                         struct dr_err *err)
{
    DR_AUTO(json) json_t *record = nullptr;
    enum dr_code rc = fleet_read_record(f, c->shard.table, &record, err);
    if (rc == DR_OK || rc == DR_NOT_FOUND) { /* a table that is gone has no holders */
        rc = c->url != nullptr ? clean_at_url(f, c, record, err)
                               : clean_by_name(f, c, record, node, err);
    }
    return rc;
}
