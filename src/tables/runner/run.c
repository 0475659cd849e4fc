/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a command: here if it is one call to one node, otherwise in the file of its verb. Any other
 * text is a command for the node's own store. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/fault.h"
#include "store/command.h"
#include "tables/manticore/copies.h"
#include "tables/runner/fleet_private.h"

/* The shard is fenced, so that no write comes between the check and the drop. */
static enum dr_code drop_empty(struct dr_store *s, const struct dr_table_command *c,
                               struct dr_err *err)
{
    struct dr_shard_facts facts;
    DR_TRY(dr_shard_facts(s, &c->shard, &facts, err));
    if (facts.exists && facts.is_owned) {
        DR_TRY(dr_shard_fence(s, &c->shard, true, DR_SHARD_FENCE_WAIT_MS, err));
        DR_TRY(dr_shard_facts(s, &c->shard, &facts, err));
    }
    if (facts.exists && facts.rows > 0) {
        enum dr_code undone = dr_shard_fence(s, &c->shard, false, DR_SHARD_FENCE_WAIT_MS, nullptr);
        return dr_fail(err, DR_REFUSED, "shard %s holds %" PRIu64 " rows%s; use drover table drop",
                       c->shard.name, facts.rows,
                       undone == DR_OK ? "" : " and its writes are still paused");
    }
    return dr_shard_drop(s, &c->shard, false, err);
}

/* A table that is recorded for another operation, or for none, was not created by this step: the
 * creation was refused. It is left alone. */
static enum dr_code drop_ours(struct dr_store *s, const struct dr_table_command *c,
                              struct dr_err *err)
{
    struct dr_shard_facts facts;
    DR_TRY(dr_shard_state(s, &c->shard, &facts, err));
    if (facts.exists && !facts.is_owned) {
        return DR_OK;
    }
    return c->is_only_empty ? drop_empty(s, c, err) : dr_shard_drop(s, &c->shard, false, err);
}

/* A shard of a new layout gets the definition of an old one. */
static enum dr_code read_model(struct fleet *f, const struct dr_table_command *c, json_t **out,
                               struct dr_err *err)
{
    struct dr_store *source = nullptr;
    struct dr_shard_id model = c->shard;
    model.name = c->like;
    DR_TRY(fleet_open_node(f, c->shard.table, c->source, &source, err));
    return fleet_note(f, c->source,
                      dr_shard_definition_as(source, &model, c->shard.name, out, err));
}

/* A further copy of a shard gets the definition that its first living holder has now. */
static enum dr_code ensure(struct fleet *f, struct dr_store *s, const char *node,
                           const struct dr_table_command *c, struct dr_err *err)
{
    DR_AUTO(json) json_t *record = json_incref(f->seen.record);
    DR_AUTO(json) json_t *definition = nullptr;
    const json_t *holders = json_object_get(dr_record_shard(record, c->shard.name), "holders");
    bool is_move = strcmp(dr_json_get_string(record, "state"), "changing") == 0 &&
                   !dr_record_is_holder(record, c->shard.name, node);
    enum dr_code rc = c->like == nullptr ? DR_OK : read_model(f, c, &definition, err);
    for (size_t i = 0; is_move && definition == nullptr && i < json_array_size(holders); i++) {
        struct dr_store *source = nullptr;
        const char *holder = json_string_value(json_array_get(holders, i));
        rc = fleet_open_node(f, c->shard.table, holder, &source, err);
        if (rc == DR_OK) {
            rc = fleet_note(f, holder, dr_shard_definition(source, &c->shard, &definition, err));
        }
    }
    DR_TRY(rc);
    if (is_move) { /* after the switch, the application would find out */
        DR_TRY(fleet_fronts_reach(f, record, &c->shard, node, err));
    }
    DR_TRY(dr_shard_ensure_as(s, &c->shard, c->columns, c->extra, definition, err));
    if (is_move) {
        DR_TRY(fleet_fronts_accept(f, record, &c->shard, node, err));
    }
    return DR_OK;
}

/* A hold begins when this step is reached, however long the moves took. Its end is kept in the
 * catalog, where `table grace-period` can change it. Closing it there makes sure that a hold which
 * was prolonged is never ended by its old date. */
static enum dr_code grace_until(struct fleet *f, const struct dr_table_command *c,
                                struct dr_err *err)
{
    DR_AUTO(json) json_t *record = nullptr;
    dr_wall_ms now = dr_wall_now();
    if (c->shard.table == nullptr) {
        return dr_store_wait_until(c->until, now, err);
    }
    enum dr_code rc = fleet_read_record(f, c->shard.table, &record, err);
    int64_t noted = dr_record_grace_end(json_object_get(record, "options"), c->shard.operation);
    int64_t end = now + (int64_t)c->grace_s * 1000;
    int64_t until = noted != DR_HOLD_NONE ? noted : end > c->until ? end : c->until;
    if (until <= now) {
        until = DR_HOLD_OVER;
    }
    if (rc == DR_OK && until != noted) {
        DR_AUTO(json)
        json_t *entry =
            json_pack("{s:i,s:s,s:s,s:s,s:s,s:I,s:I}", "v", 1, "op", "table_hold", "name",
                      c->shard.table, "uuid", c->shard.owner, "operation", c->shard.operation,
                      "from", (json_int_t)noted, "until", (json_int_t)until);
        rc = entry == nullptr ? dr_fail_text(err) : f->catalog->change(f->catalog->arg, entry, err);
    }
    if (rc == DR_CONFLICT) {
        return DR_BUSY;
    }
    return rc == DR_OK ? dr_store_wait_until(until, now, err) : rc;
}

static enum dr_code adopt(struct fleet *f, const char *node, const struct dr_table_command *c,
                          struct dr_err *err)
{
    DR_AUTO(json) json_t *record = nullptr;
    struct dr_store *s = nullptr;
    DR_TRY(dr_identity_adopt(f->catalog, err));
    const struct dr_identity self = dr_identity_of(f->catalog);
    DR_TRY(fleet_read_record(f, c->shard.table, &record, err));
    /* By the record just read, without asking whose the table is. */
    DR_TRY(fleet_open_node(f, nullptr, node, &s, err));
    return fleet_note(f, node, dr_shard_claim(s, &c->shard, self.text, err));
}

/* Notes that cannot be removed do no harm, so a failure does not keep the table in the catalog. */
static void forget_on_nodes(struct fleet *f, const json_t *entry)
{
    const char *table = dr_json_get_string(entry, "name");
    const char *uuid = dr_json_get_string(entry, "uuid");
    const struct dr_shard_id id = {.name = table, .table = table, .owner = uuid, .operation = uuid};
    DR_AUTO(json) json_t *record = nullptr;
    const char *op = dr_json_get_string(entry, "op");
    const bool is_gone = strcmp(op, "table_remove") == 0 || strcmp(op, "table_release") == 0;
    if ((!is_gone && strcmp(op, "table_end") != 0) ||
        fleet_read_record(f, table, &record, nullptr) != DR_OK ||
        strcmp(dr_json_get_string(record, "routing"), "front") != 0) {
        return;
    }
    DR_JSON_EACH (one, json_object_get(record, "nodes")) {
        const char *node = dr_json_get_string(one, "name");
        struct dr_store *s = nullptr;
        if ((is_gone || dr_json_get_flag(one, "leaving")) && !dr_record_is_down(record, node) &&
            fleet_open_node(f, nullptr, node, &s, nullptr) == DR_OK) {
            (void)fleet_note(f, node, dr_shard_forget(s, &id, nullptr));
            fleet_close_node(f, node); /* which remembers the claim */
        }
    }
}

/* A move's copy is a holder by now if its switch was not taken back (down.c). If the only holder is
 * down, it may be all that is left of the shard. */
static enum dr_code drop_unless_needed(struct fleet *f, struct dr_store *s, const char *node,
                                       const struct dr_table_command *c, struct dr_err *err)
{
    const json_t *record = f->seen.record;
    const json_t *holders = json_object_get(dr_record_shard(record, c->shard.name), "holders");
    const char *first = json_string_value(json_array_get(holders, 0));
    bool is_needed = dr_record_is_holder(record, c->shard.name, node) ||
                     (first != nullptr && dr_record_is_down(record, first));
    if (c->is_only_empty) {
        return drop_ours(s, c, err);
    }
    DR_TRY(is_needed ? DR_OK : fleet_is_in_use(s, c, record, &is_needed, err));
    return is_needed ? DR_OK : drop_ours(s, c, err);
}

static enum dr_code run_on_node(struct fleet *f, const char *node, const struct dr_table_command *c,
                                struct dr_err *err)
{
    struct dr_store *s = nullptr;
    DR_TRY(fleet_open_node(f, c->shard.table, node, &s, err));
    enum dr_code rc = DR_OK;
    if (c->verb == DR_TC_ENSURE) {
        rc = ensure(f, s, node, c, err);
    } else if (c->verb == DR_TC_EXEC || c->verb == DR_TC_UNEXEC) {
        rc = dr_shard_change(s, &c->shard, c->statement, c->verb == DR_TC_UNEXEC,
                             (uint32_t)c->fence_ms, err);
    } else if (c->verb == DR_TC_DROP) {
        rc = drop_unless_needed(f, s, node, c, err);
    } else if (c->verb == DR_TC_CAPTURE || c->verb == DR_TC_UNCAPTURE) {
        rc = dr_shard_capture(s, &c->shard, c->verb == DR_TC_CAPTURE, err);
    } else {
        assert(c->verb == DR_TC_SOFT_DROP || c->verb == DR_TC_UNDROP);
        rc = dr_shard_soft_drop(s, &c->shard, c->verb == DR_TC_SOFT_DROP, err);
    }
    return fleet_note(f, node, rc);
}

/* `node down` does not lock the table, so a rollback or a drop may have removed the node since. */
static enum dr_code publish(struct fleet *f, const char *node, const struct dr_table_command *c,
                            struct dr_err *err)
{
    enum dr_code rc = fleet_publish(f, &c->shard, node, err);
    bool is_forgotten = rc == DR_NOT_FOUND && dr_record_node_url(f->seen.record, node) == nullptr;
    return is_forgotten ? DR_OK : rc;
}

enum dr_code fleet_check_place(const struct dr_table_command *c, const char *node,
                               struct dr_err *err)
{
    bool is_anywhere = c->verb == DR_TC_WAIT_UNTIL || c->verb == DR_TC_GIVE_UP ||
                       (c->verb == DR_TC_CLEAN && c->url != nullptr);
    if (is_anywhere || (c->verb == DR_TC_CATALOG) == (strcmp(node, DR_TABLE_CATALOG_NODE) == 0)) {
        return DR_OK;
    }
    return dr_fail(err, DR_INPUT, "\"%s\" does not belong on node %s", dr_table_verb_name(c->verb),
                   node);
}

static bool changes_triggers(enum dr_table_verb verb)
{
    return verb == DR_TC_CAPTURE || verb == DR_TC_UNCAPTURE || verb == DR_TC_CUTOVER ||
           verb == DR_TC_CUTBACK || verb == DR_TC_SWITCH || verb == DR_TC_SWITCH_BACK ||
           verb == DR_TC_RETIRE;
}

static enum dr_code run(struct fleet *f, const char *node, const struct dr_table_command *c,
                        struct dr_err *err)
{
    DR_TRY(fleet_check_place(c, node, err));
    if (fleet_meets_down(f, c, node)) {
        return fleet_run_without_down(f, c, node, err);
    }
    if (changes_triggers(c->verb)) {
        fleet_fronts_start_counter(f, &c->shard);
    }
    switch (c->verb) {
    case DR_TC_FRONT:
    case DR_TC_UNFRONT:
        return fleet_front(f, c, node, err);
    case DR_TC_PUBLISH:
        return publish(f, node, c, err);
    case DR_TC_ADOPT:
        return adopt(f, node, c, err);
    case DR_TC_CATALOG:
        forget_on_nodes(f, c->entry);
        return f->catalog->change(f->catalog->arg, c->entry, err);
    case DR_TC_CUTOVER:
        return fleet_cutover(f, c, err);
    case DR_TC_CUTBACK:
        return fleet_cutback(f, c, node, err);
    case DR_TC_SWITCH:
    case DR_TC_SWITCH_BACK:
        return table_switch_layout(f, c, err);
    case DR_TC_PLAIN:
        return table_plain_run(f, c, node, err);
    case DR_TC_WAIT_UNTIL:
        return grace_until(f, c, err);
    case DR_TC_RETIRE:
        return fleet_retire(f, c, err);
    case DR_TC_CLEAN:
        return fleet_clean(f, c, node, err);
    case DR_TC_GIVE_UP: /* a clean-up record covers what it leaves */
        return DR_OK;
    case DR_TC_COPY:
    case DR_TC_FOLLOW:
    case DR_TC_VERIFY:
    case DR_TC_SPREAD:
    case DR_TC_SPREAD_LOG:
    case DR_TC_SPREAD_VERIFY:
        return dr_fail(err, DR_INPUT, "\"%s\" is a copy step, not a command",
                       dr_table_verb_name(c->verb));
    case DR_TC_ENSURE:
    case DR_TC_DROP:
    case DR_TC_CAPTURE:
    case DR_TC_UNCAPTURE:
    case DR_TC_SOFT_DROP:
    case DR_TC_UNDROP:
    case DR_TC_EXEC:
    case DR_TC_UNEXEC:
    case DR_TC_COUNT:
        break;
    }
    return run_on_node(f, node, c, err);
}

/* The points "fleet.VERB" and "fleet.VERB.done"; the catalog's have the name of the entry instead.
 */
static enum dr_code pass_verb(const struct dr_table_command *c, const char *behind,
                              struct dr_err *err)
{
    char point[64];
    (void)snprintf(point, sizeof point, "fleet.%.32s%s",
                   c->verb == DR_TC_CATALOG ? dr_json_get_string(c->entry, "op")
                                            : dr_table_verb_name(c->verb),
                   behind);
    return dr_fault_pass(point, err);
}

/* Simulates a lost answer: the command has run, but its outcome is unknown. */
static enum dr_code lose_answer(const struct dr_table_command *c, struct dr_err *err)
{
    return pass_verb(c, ".done", err) == DR_OK
               ? DR_OK
               : dr_fail(err, DR_UNKNOWN, "fault point: the answer to \"%s\" was lost",
                         dr_table_verb_name(c->verb));
}

static enum dr_code decode_and_run(struct fleet *f, const char *node, const char *text,
                                   struct dr_table_command *c, struct dr_err *err)
{
    DR_TRY(dr_table_command_decode(text, c, err));
    if (c->fence_ms > 0 && f->tuned_fence_ms > 0) {
        c->fence_ms = f->tuned_fence_ms;
        c->shard.lock_ms = (uint32_t)c->fence_ms;
    }
    DR_TRY(pass_verb(c, "", err));
    if (c->verb == DR_TC_EXEC) {
        DR_TRY(table_guard_legal(f, c->shard.table, c->statement, err));
    }
    return run(f, node, c, err);
}

enum dr_code fleet_command(void *impl, const char *node, const char *text, struct dr_err *err)
{
    struct fleet *f = impl;
    DR_AUTO(table_command) struct dr_table_command c = {};
    struct dr_store *store = nullptr;
    if (dr_copies_is_command(text)) {
        return dr_copies_run(f->catalog, text, err);
    }
    if (!dr_table_is_command(text)) {
        if (fleet_creation_meets_down(f, node)) {
            return fleet_create_without_down(node, text, err);
        }
        DR_TRY(fleet_open_node(f, nullptr, node, &store, err));
        return fleet_note(f, node, dr_store_command(store, FLEET_INNER_NODE, text, err));
    }
    enum dr_code rc = decode_and_run(f, node, text, &c, err);
    fleet_fronts_unlock(f);
    if (rc == DR_OK) {
        rc = lose_answer(&c, err);
    }
    if (rc == DR_NOT_FOUND) { /* the command may have changed the record */
        fleet_forget_record(f);
    }
    return rc;
}

/* ---- copy steps ---- */

static enum dr_code move_rows(struct fleet *f, const struct dr_table_command *c,
                              const struct dr_budget *budget, struct dr_cursor *cursor,
                              struct dr_step_report *out, struct dr_err *err)
{
    struct dr_store *source = nullptr;
    struct dr_store *target[DR_TABLE_NAMES_MAX];
    uint64_t left = 0;
    if (fleet_meets_down(f, c, c->source)) {
        DR_TRY(fleet_run_without_down(f, c, c->source, err));
    }
    DR_TRY(fleet_open_node(f, c->shard.table, c->source, &source, err));
    for (uint32_t i = 0; i < c->to.count; i++) {
        DR_TRY(fleet_open_node(f, c->shard.table, c->to.name[i], &target[i], err));
    }
    enum dr_code rc = DR_OK;
    if (c->verb == DR_TC_COPY) {
        DR_TRY(dr_shard_copy(source, target, c->to.count, &c->shard, budget, cursor, &out->items,
                             &out->bytes, &out->is_done, err));
        for (uint32_t i = 0; out->is_done && i < c->to.count; i++) {
            DR_TRY(dr_shard_analyze(target[i], &c->shard, err));
        }
    } else if (c->verb == DR_TC_VERIFY) {
        DR_TRY(fleet_verify(f, c, source, target, budget, cursor, out, err));
    } else {
        rc = dr_shard_follow(source, target, c->to.count, &c->shard, budget, &out->items, &left,
                             err);
        out->is_done = rc == DR_OK && left <= c->left_max;
    }
    return rc;
}

/* One batch of a shard that moves. */
static enum dr_code move_batch(struct fleet *f, const struct dr_table_command *c,
                               const struct dr_budget *budget, struct dr_cursor *cursor,
                               struct dr_step_report *out, struct dr_err *err)
{
    enum dr_code rc = move_rows(f, c, budget, cursor, out, err);
    (void)fleet_note(f, c->source, rc); /* whichever it was */
    for (uint32_t i = 0; i < c->to.count; i++) {
        (void)fleet_note(f, c->to.name[i], rc);
    }
    return rc;
}

enum dr_code fleet_copy(void *impl, const struct dr_step_env *env, struct dr_lease *lease,
                        const struct dr_budget *budget, struct dr_cursor *cursor,
                        struct dr_step_report *out, struct dr_err *err)
{
    DR_AUTO(table_command) struct dr_table_command c = {};
    DR_TRY(dr_table_command_decode(lease->query, &c, err));
    const bool is_move = c.verb == DR_TC_COPY || c.verb == DR_TC_FOLLOW || c.verb == DR_TC_VERIFY;
    const bool is_spread =
        c.verb == DR_TC_SPREAD || c.verb == DR_TC_SPREAD_LOG || c.verb == DR_TC_SPREAD_VERIFY;
    if (!is_move && !is_spread) {
        return dr_fail(err, DR_INPUT, "\"%s\" is not a copy step", dr_table_verb_name(c.verb));
    }
    DR_TRY(pass_verb(&c, "", err));
    enum dr_code rc =
        (is_move ? move_batch : table_layout_batch)(impl, &c, budget, cursor, out, err);
    out->read += out->items;
    DR_TRY(rc);
    return lose_answer(&c, err);
}
