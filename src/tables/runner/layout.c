/* SPDX-License-Identifier: Apache-2.0 */
/* Works on whole layouts: copies rows from one to another, applies the logs, and compares both. */
#include <string.h>

#include "shard_admin/layout.h"
#include "tables/runner/fleet_private.h"

constexpr size_t ARENA_BYTES = 16 * 1024;
constexpr int BATCH_ROWS = 10000;
constexpr size_t BATCH_BYTES = 64 << 20;
constexpr int LEFT_ENOUGH = 100;
constexpr int64_t CATCH_UP_MS = 60000; /* after that, a pause or a stop gets its turn */
constexpr int COMPARED_ROWS = 50000;
constexpr int COMPARE_TRIES = 5;
constexpr int SHRINK_BY = 8;
/* of each shard: so many that an emptied shard would have had some */
constexpr int FIRST_ROWS = 32;
constexpr int64_t UNFENCE_WAIT_MS = 10000;

/* Two layouts whose nodes are open. */
struct transfer {
    struct fleet *f;
    const struct dr_shard_id *id;
    const json_t *from_json, *to_json;
    struct dr_arena *arena;
    struct dr_shard_layout from, to;
};

static const char *holder_at(const json_t *layout, uint32_t shard, size_t copy)
{
    return json_string_value(json_array_get(dr_layout_holders(layout, shard), copy));
}

const char *table_layout_down_node(const json_t *record, const json_t *layout)
{
    for (uint32_t s = 0; s < dr_layout_count(layout); s++) {
        for (size_t i = 0; holder_at(layout, s, i) != nullptr; i++) {
            if (dr_record_is_down(record, holder_at(layout, s, i))) {
                return holder_at(layout, s, i);
            }
        }
    }
    return nullptr;
}

static enum dr_code open_layout(struct transfer *t, const json_t *record, const json_t *layout,
                                struct dr_shard_layout *out, struct dr_err *err)
{
    const char *down = table_layout_down_node(record, layout);
    if (down != nullptr) {
        return dr_fail(err, DR_REFUSED, "node %s is down; start the job again after the rollback",
                       down);
    }
    out->route =
        strcmp(dr_json_get_string(record, "routing"), "front") == 0 ? nullptr : dr_table_route;
    out->shard_count = dr_layout_count(layout);
    out->shard = dr_arena_array(t->arena, out->shard_count, sizeof *out->shard);
    for (uint32_t s = 0; s < out->shard_count; s++) {
        const uint32_t count = (uint32_t)json_array_size(dr_layout_holders(layout, s));
        struct dr_shard_location *location = dr_arena_array(t->arena, count, sizeof *location);
        char *name = dr_arena_alloc(t->arena, DR_LAYOUT_NAME_BYTES);
        dr_layout_name(layout, s, name);
        out->shard[s] = (struct dr_shard_copies){.count = count, .location = location};
        for (uint32_t i = 0; i < count; i++) {
            location[i].id = *t->id;
            location[i].id.name = name;
            DR_TRY(fleet_open_node(t->f, t->id->table, holder_at(layout, s, i), &location[i].store,
                                   err));
        }
    }
    return DR_OK;
}

/* close_transfer must follow in any case. */
static enum dr_code open_transfer(struct transfer *t, struct dr_err *err)
{
    DR_AUTO(json) json_t *record = nullptr;
    t->arena = dr_arena_create(ARENA_BYTES);
    DR_TRY(fleet_read_record(t->f, t->id->table, &record, err));
    if (strcmp(dr_json_get_string(record, "uuid"), t->id->owner) != 0 ||
        strcmp(dr_json_get_string(record, "operation"), t->id->operation) != 0) {
        return dr_fail(err, DR_CONFLICT, "table %s is no longer locked by this operation",
                       t->id->table);
    }
    DR_TRY(open_layout(t, record, t->from_json, &t->from, err));
    return open_layout(t, record, t->to_json, &t->to, err);
}

static void note_layout(struct fleet *f, const json_t *layout, enum dr_code rc)
{
    for (uint32_t s = 0; s < dr_layout_count(layout); s++) {
        for (size_t i = 0; holder_at(layout, s, i) != nullptr; i++) {
            (void)fleet_note(f, holder_at(layout, s, i), rc);
        }
    }
}

static enum dr_code close_transfer(struct transfer *t, enum dr_code rc)
{
    if (rc != DR_OK) { /* whichever node it was */
        note_layout(t->f, t->from_json, rc);
        note_layout(t->f, t->to_json, rc);
    }
    dr_arena_destroy(t->arena);
    return rc;
}

/* ---- the logs ---- */

struct round {
    uint64_t applied, left;
    bool is_blocked; /* by a unique value; `why` has the failure */
    struct dr_err why;
};

/* Applies one batch of each log. */
static enum dr_code follow_round(const struct transfer *t, uint64_t entries_max, struct round *out,
                                 struct dr_err *err)
{
    const struct dr_budget budget = {.items_max = entries_max, .bytes_max = BATCH_BYTES};
    *out = (struct round){};
    for (uint32_t s = 0; s < t->from.shard_count; s++) {
        struct dr_shard_spread x = {.from = &t->from, .to = &t->to, .shard = s, .budget = &budget};
        enum dr_code rc = dr_shard_spread_log(&x, &out->why);
        if (rc != DR_OK && rc != DR_EXISTS) {
            return dr_fail_as(err, rc, &out->why);
        }
        out->is_blocked |= rc == DR_EXISTS;
        out->applied += x.items;
        out->left += x.left;
    }
    /* The row in the way may be outdated, but then its entry is in a log that has moved on. */
    return out->is_blocked && out->applied == 0 ? dr_fail_as(err, DR_BUSY, &out->why) : DR_OK;
}

/* Goes on while the logs get shorter. Under heavy writes, they stay as long as what arrives during
 * one round. */
static enum dr_code catch_up(const struct transfer *t, dr_mono_ms until, bool *is_done_out,
                             struct dr_err *err)
{
    struct round round = {.left = UINT64_MAX};
    bool is_shrinking = true;
    enum dr_code rc = DR_OK;
    do {
        const uint64_t left_before = round.left;
        rc = follow_round(t, BATCH_ROWS, &round, err);
        is_shrinking = round.left > LEFT_ENOUGH && round.left < left_before;
        *is_done_out = rc == DR_OK && !round.is_blocked && round.left < BATCH_ROWS;
    } while (rc == DR_OK && (is_shrinking || !*is_done_out) && dr_mono_now() < until);
    return rc;
}

static enum dr_code catch_up_in_time(struct transfer *t, const struct dr_shard_id *id,
                                     struct dr_err *err)
{
    bool is_done = false;
    DR_TRY(open_transfer(t, err));
    DR_TRY(catch_up(t, dr_mono_now() + CATCH_UP_MS, &is_done, err));
    if (!is_done) {
        return dr_fail(err, DR_BUSY,
                       "table %s: changes are still to be copied before the switch; writes go on",
                       id->table);
    }
    return DR_OK;
}

enum dr_code table_layout_catch_up(struct fleet *f, const struct dr_shard_id *id,
                                   const json_t *from, const json_t *to, struct dr_err *err)
{
    struct transfer t = {.f = f, .id = id, .from_json = from, .to_json = to};
    enum dr_code rc = catch_up_in_time(&t, id, err);
    return close_transfer(&t, rc);
}

static enum dr_code check_time(const struct dr_shard_id *id, dr_mono_ms until, struct dr_err *err)
{
    return until == 0 || dr_mono_now() < until
               ? DR_OK
               : dr_fail(
                     err, DR_BUSY,
                     "table %s: the switch did not fit into --write-pause-ms; writes go on, and it "
                     "is tried again",
                     id->table);
}

static enum dr_code fail_different(const struct transfer *t, const struct dr_shard_compared *seen,
                                   struct dr_err *err)
{
    return dr_fail(
        err, DR_CONFLICT,
        "table %s: row contents differ between the old and the new tables under the keys "
        "%s, and the logs do not explain it. A TRUNCATE or a change of columns?",
        t->id->table, seen->range);
}

static enum dr_code drain_and_compare(struct transfer *t, const struct dr_shard_id *id,
                                      dr_mono_ms until, struct dr_err *err)
{
    struct round round = {.left = 1};
    struct dr_cursor start = {};
    struct dr_shard_compared seen = {};
    DR_TRY(open_transfer(t, err));
    while (round.left > 0) {
        DR_TRY(check_time(id, until, err));
        DR_TRY(follow_round(t, BATCH_ROWS, &round, err));
    }
    DR_TRY(dr_shard_compare_layouts(&t->from, &t->to, FIRST_ROWS, &start, &seen, err));
    return seen.is_different ? fail_different(t, &seen, err) : DR_OK;
}

enum dr_code table_layout_drain(struct fleet *f, const struct dr_shard_id *id, const json_t *from,
                                const json_t *to, dr_mono_ms until, struct dr_err *err)
{
    struct transfer t = {.f = f, .id = id, .from_json = from, .to_json = to};
    enum dr_code rc = drain_and_compare(&t, id, until, err);
    return close_transfer(&t, rc == DR_OK ? check_time(id, until, err) : rc);
}

/* ---- copy steps ---- */

/* Every range costs some queries for each table, and comparing holds no locks. Only a rate limit
 * makes a range short, or a table that grows might never be compared to its end. */
static uint64_t compared_rows(const struct dr_budget *budget)
{
    return budget->looked_max > 0 && budget->looked_max < COMPARED_ROWS ? budget->looked_max
                                                                        : COMPARED_ROWS;
}

/* A log may spell a key otherwise than its row, or be too long to list. So a range that differs is
 * compared again, shorter and after the logs have been applied. */
static enum dr_code verify_range(const struct transfer *t, const struct dr_budget *budget,
                                 struct dr_cursor *cursor, struct dr_step_report *out,
                                 struct dr_err *err)
{
    uint64_t rows_of_shard = compared_rows(budget) / t->from.shard_count;
    struct dr_shard_compared seen = {};
    for (int tries = 0; tries < COMPARE_TRIES; tries++) {
        bool is_caught_up = false;
        DR_TRY(catch_up(t, dr_mono_now() + (dr_mono_ms)budget->ms_max, &is_caught_up, err));
        DR_TRY(dr_shard_compare_layouts(&t->from, &t->to, rows_of_shard + 1, cursor, &seen, err));
        if (!seen.is_different || seen.is_logged) {
            out->read = seen.rows;
            out->is_done = seen.is_end;
            return DR_OK;
        }
        if (!is_caught_up) {
            return DR_OK; /* the next batch goes on with the logs */
        }
        rows_of_shard /= SHRINK_BY;
    }
    return fail_different(t, &seen, err);
}

static enum dr_code analyze_table(void *arg, struct dr_shard_task *task, struct dr_err *err)
{
    struct dr_shard_id id = task->location->id;
    id.lock_ms = id.lock_ms == 0 ? DR_SHARD_FENCE_WAIT_MS : id.lock_ms;
    return dr_shard_analyze(task->location->store, &id, err);
}

static enum dr_code catch_up_and_analyze(const struct transfer *t, const struct dr_budget *budget,
                                         bool *is_done_out, struct dr_err *err)
{
    size_t count = 0;
    struct dr_shard_task *task = dr_shard_list_tasks(&t->to, t->arena, &count);
    DR_TRY(catch_up(t, dr_mono_now() + (dr_mono_ms)budget->ms_max, is_done_out, err));
    return *is_done_out ? dr_shard_run_tasks(task, count, analyze_table, nullptr, err) : DR_OK;
}

enum dr_code table_layout_batch(struct fleet *f, const struct dr_table_command *c,
                                const struct dr_budget *budget, struct dr_cursor *cursor,
                                struct dr_step_report *out, struct dr_err *err)
{
    struct transfer t = {
        .f = f, .id = &c->shard, .from_json = c->from_layout, .to_json = c->to_layout};
    struct dr_shard_spread x = {
        .from = &t.from, .to = &t.to, .shard = (uint32_t)c->number, .budget = budget};
    enum dr_code rc = open_transfer(&t, err);
    if (rc == DR_OK && c->verb == DR_TC_SPREAD) {
        rc = dr_shard_spread(&x, cursor, err);
        out->items = x.items;
        out->bytes = x.bytes;
        out->is_done = x.is_end;
    } else if (rc == DR_OK && c->verb == DR_TC_SPREAD_LOG) {
        rc = catch_up_and_analyze(&t, budget, &out->is_done, err);
    } else if (rc == DR_OK) {
        rc = verify_range(&t, budget, cursor, out, err);
    }
    return close_transfer(&t, rc);
}

enum dr_code table_layout_fill(struct fleet *f, const struct dr_shard_id *id, const json_t *from,
                               const json_t *to, uint32_t shard, size_t copy, struct dr_err *err)
{
    const struct dr_budget budget = {.items_max = BATCH_ROWS, .bytes_max = BATCH_BYTES};
    struct transfer t = {.f = f, .id = id, .from_json = from, .to_json = to};
    enum dr_code rc = open_transfer(&t, err);
    for (uint32_t s = 0; rc == DR_OK && s < t.to.shard_count; s++) {
        t.to.shard[s].count = s == shard;
        t.to.shard[s].location += s == shard ? copy : 0;
    }
    for (uint32_t s = 0; rc == DR_OK && s < t.from.shard_count; s++) {
        struct dr_cursor cursor = {};
        struct dr_shard_spread x = {.from = &t.from, .to = &t.to, .shard = s, .budget = &budget};
        while (rc == DR_OK && !x.is_end) {
            rc = dr_shard_spread(&x, &cursor, err);
        }
    }
    return close_transfer(&t, rc);
}

/* ---- every table of a layout ---- */

static enum dr_code check_log(struct dr_store *s, const struct dr_shard_id *id, struct dr_err *err)
{
    struct dr_shard_facts facts;
    DR_TRY(dr_shard_state(s, id, &facts, err));
    return facts.is_captured ? DR_OK
                             : dr_fail(err, DR_CONFLICT,
                                       "the log or the triggers of %s are gone, so "
                                       "the other tables may lack its changes",
                                       id->name);
}

static enum dr_code check_gone(struct dr_store *s, const struct dr_shard_id *id, struct dr_err *err)
{
    struct dr_shard_facts facts;
    DR_TRY(dr_shard_state(s, id, &facts, err));
    return facts.exists || facts.is_soft_dropped ? dr_fail(err, DR_EXISTS, "%s is there", id->name)
                                                 : DR_OK;
}

static enum dr_code act(struct dr_store *s, const struct dr_shard_id *id,
                        enum table_layout_action action, struct dr_err *err)
{
    switch (action) {
    case TABLE_LAYOUT_FENCE:
        return dr_shard_fence(s, id, true, id->lock_ms, err);
    case TABLE_LAYOUT_UNFENCE:
        return dr_shard_fence(s, id, false, UNFENCE_WAIT_MS, err);
    case TABLE_LAYOUT_CAPTURE:
    case TABLE_LAYOUT_UNCAPTURE:
        return dr_shard_capture(s, id, action == TABLE_LAYOUT_CAPTURE, err);
    case TABLE_LAYOUT_SOFT_DROP:
    case TABLE_LAYOUT_UNDROP:
        return dr_shard_soft_drop(s, id, action == TABLE_LAYOUT_SOFT_DROP, err);
    case TABLE_LAYOUT_ARM:
        return dr_shard_arm_fence(s, id, err);
    case TABLE_LAYOUT_CHECK_LOG:
        return check_log(s, id, err);
    case TABLE_LAYOUT_CHECK_GONE:
        break;
    }
    return check_gone(s, id, err);
}

static enum dr_code act_on_node(struct fleet *f, struct dr_shard_id id, const char *node,
                                enum table_layout_action action, dr_mono_ms until,
                                struct dr_err *err)
{
    struct dr_store *s = nullptr;
    const dr_mono_ms left = until - dr_mono_now();
    DR_TRY(check_time(&id, until, err));
    if (until != 0 || id.lock_ms == 0) {
        id.lock_ms = until == 0 ? DR_SHARD_FENCE_WAIT_MS : (uint32_t)left;
    }
    DR_TRY(fleet_open_node(f, id.table, node, &s, err));
    return fleet_note(f, node, act(s, &id, action, err));
}

enum dr_code table_layout_each(struct fleet *f, const struct dr_shard_id *id, const json_t *layout,
                               enum table_layout_action action, dr_mono_ms until,
                               struct dr_err *err)
{
    const bool is_log = action == TABLE_LAYOUT_CAPTURE || action == TABLE_LAYOUT_UNCAPTURE ||
                        action == TABLE_LAYOUT_CHECK_LOG;
    const bool goes_on = action == TABLE_LAYOUT_UNFENCE;
    char name[DR_LAYOUT_NAME_BYTES];
    struct dr_shard_id one = *id;
    struct dr_err later;
    DR_AUTO(json) json_t *record = nullptr;
    enum dr_code rc = fleet_read_record(f, id->table, &record, err);
    one.name = name;
    for (uint32_t s = 0; s < dr_layout_count(layout); s++) {
        dr_layout_name(layout, s, name);
        for (size_t i = 0;
             (rc == DR_OK || goes_on) && holder_at(layout, s, i) != nullptr && (i == 0 || !is_log);
             i++) {
            const char *node = holder_at(layout, s, i);
            enum dr_code got =
                dr_record_is_down(record, node)
                    ? DR_OK
                    : act_on_node(f, one, node, action, until, rc == DR_OK ? err : &later);
            if (rc == DR_OK) {
                rc = got;
            }
        }
    }
    return rc;
}
