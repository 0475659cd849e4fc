/* SPDX-License-Identifier: Apache-2.0 */
/* Switches a shard to its new holders, and back. A failure before the catalog changes undoes
 * everything; after that the step only goes forward. Both directions can be repeated after a crash
 * at any line.
 *
 * No acknowledged write is lost, because a writer must reach all holders of its map. The old
 * holders are fenced before the log is applied to its end, the new holders equal the source before
 * the catalog names them, and holders that leave stay fenced.
 *
 * A large shard was compared beforehand (verify.c). Under the fence only its first row is checked,
 * which detects a TRUNCATE that left no log entry. */
#include <inttypes.h>
#include <string.h>

#include "base/fault.h"
#include "tables/runner/fleet_private.h"

constexpr int BATCH_ROWS = 1000;
constexpr size_t BATCH_BYTES = 64 << 20;
constexpr int64_t UNFENCE_WAIT_MS = 10000;
constexpr int64_t LOCK_MS_MIN = 50;
constexpr int ALL_MAX = 2 * DR_TABLE_NAMES_MAX;

/* The holders that the catalog names now. */
enum location { LOCATION_FROM, LOCATION_TO };

struct turn {
    struct fleet *f;
    const struct dr_table_command *c;
    bool is_back;
    const char *home;   /* the step's node, from which the copy was made */
    const char *source; /* whose log is followed; NULL: nothing new is made, nothing is followed */
    bool is_source_first; /* it is the first holder afterwards as well: its log serves both ways */
    uint64_t rows_most;   /* of any node */
    uint32_t all_count;   /* nodes that answer, the source left out */
    const char *all[ALL_MAX];
    struct dr_table_names gone; /* leaving holders that do not answer */
    dr_mono_ms until;           /* when writes must resume; 0 while they are not blocked */
};

/* ---- the catalog ---- */

static bool are_holders(const json_t *holders, const struct dr_table_names *names)
{
    if (json_array_size(holders) != names->count) {
        return false;
    }
    for (uint32_t i = 0; i < names->count; i++) {
        const char *name = json_string_value(json_array_get(holders, i));
        if (name == nullptr || strcmp(name, names->name[i]) != 0) {
            return false;
        }
    }
    return true;
}

/* The old holders that were alive at planning time. A dead one has outdated rows and must not
 * become a holder again. */
static struct dr_table_names living_of(const struct dr_table_command *c)
{
    struct dr_table_names living = {};
    for (uint32_t i = 0; i < c->from.count; i++) {
        if (!dr_table_names_has(&c->dead, c->from.name[i])) {
            living.name[living.count++] = c->from.name[i];
        }
    }
    return living;
}

static enum dr_code read_location(struct fleet *f, const struct dr_table_command *c,
                                  enum location *out, struct dr_err *err)
{
    json_t *record = nullptr;
    const json_t *holders = nullptr;
    struct dr_table_names living = living_of(c);
    *out = LOCATION_FROM;
    DR_TRY(fleet_read_record(f, c->shard.table, &record, err));
    DR_JSON_EACH (one, json_object_get(record, "shards")) {
        if (strcmp(dr_json_get_string(one, "table"), c->shard.name) == 0 &&
            dr_json_get_count(one, "shard") == c->number) {
            holders = json_object_get(one, "holders");
        }
    }
    enum dr_code rc = DR_OK;
    if (strcmp(dr_json_get_string(record, "uuid"), c->shard.owner) != 0 ||
        strcmp(dr_json_get_string(record, "operation"), c->shard.operation) != 0) {
        rc = dr_fail(err, DR_CONFLICT, "table %s is no longer locked by this operation: %s",
                     c->shard.table,
                     dr_json_get_string(record, "operation")[0] == '\0'
                         ? "nobody holds it"
                         : dr_json_get_string(record, "operation"));
    } else if (are_holders(holders, &c->to)) {
        *out = LOCATION_TO;
    } else if (!are_holders(holders, &c->from) && !are_holders(holders, &living)) {
        rc = dr_fail(err, DR_CONFLICT, "the nodes of shard %s changed after planning; plan again",
                     c->shard.name);
    }
    json_decref(record);
    return rc;
}

static json_t *make_entry(const struct dr_table_command *c, const struct dr_table_names *from,
                          const struct dr_table_names *to)
{
    return json_pack("{s:i, s:s, s:s, s:s, s:s, s:I, s:o, s:o}", "v", 1, "op", "table_switch",
                     "name", c->shard.table, "uuid", c->shard.owner, "operation",
                     c->shard.operation, "shard", (json_int_t)c->number, "from",
                     dr_table_names_json(from), "to", dr_table_names_json(to));
}

/* Finds the shard's holders for certain. Only then may a fence be removed. */
static enum dr_code find_location(struct fleet *f, const struct dr_table_command *c,
                                  enum location *out, struct dr_err *err)
{
    DR_TRY(read_location(f, c, out, err));
    if (*out == LOCATION_TO) {
        return DR_OK;
    }
    DR_TRY(table_settle_proposals(f, make_entry(c, &c->from, &c->from), err));
    return read_location(f, c, out, err);
}

static bool has_turned(void *arg)
{
    const struct turn *t = arg;
    enum location location = LOCATION_FROM;
    return read_location(t->f, t->c, &location, nullptr) == DR_OK &&
           location == (t->is_back ? LOCATION_FROM : LOCATION_TO);
}

static enum dr_code agree(struct turn *t, bool *is_open_out, struct dr_err *err)
{
    const struct dr_table_command *c = t->c;
    struct dr_table_names living = living_of(c);
    json_t *entry = t->is_back ? make_entry(c, &c->to, &living) : make_entry(c, &c->from, &c->to);
    return table_agree(t->f, entry, has_turned, t, is_open_out, err);
}

/* ---- nodes ---- */

static enum dr_code open_node(struct turn *t, const char *node, struct dr_store **out,
                              struct dr_err *err)
{
    return fleet_open_node(t->f, t->c->shard.table, node, out, err);
}

static enum dr_code fence(struct turn *t, const char *node, bool is_on, uint32_t wait_ms,
                          struct dr_err *err)
{
    struct dr_store *s = nullptr;
    DR_TRY(open_node(t, node, &s, err));
    return fleet_note(t->f, node, dr_shard_fence(s, &t->c->shard, is_on, wait_ms, err));
}

/* While writers are held, a lock may be waited for only as long as the fence has left. */
static struct dr_shard_id shard_in_time(const struct turn *t)
{
    struct dr_shard_id id = t->c->shard;
    if (t->until != 0) {
        dr_mono_ms left = t->until - dr_mono_now();
        id.lock_ms = left < LOCK_MS_MIN ? LOCK_MS_MIN : (uint32_t)left;
    }
    return id;
}

static enum dr_code soft_drop(struct turn *t, const char *node, bool is_on, struct dr_err *err)
{
    struct dr_store *s = nullptr;
    enum dr_code rc = open_node(t, node, &s, err);
    const struct dr_shard_id id = shard_in_time(t);
    return rc == DR_OK ? fleet_note(t->f, node, dr_shard_soft_drop(s, &id, is_on, err)) : rc;
}

static enum dr_code capture(struct turn *t, const char *node, bool is_on, struct dr_err *err)
{
    struct dr_store *s = nullptr;
    enum dr_code rc = open_node(t, node, &s, err);
    const struct dr_shard_id id = shard_in_time(t);
    return rc == DR_OK ? fleet_note(t->f, node, dr_shard_capture(s, &id, is_on, err)) : rc;
}

static enum dr_code is_captured(struct turn *t, const char *node, bool *out, struct dr_err *err)
{
    struct dr_store *s = nullptr;
    struct dr_shard_facts facts = {};
    *out = false;
    DR_TRY(open_node(t, node, &s, err));
    enum dr_code rc = fleet_note(t->f, node, dr_shard_facts(s, &t->c->shard, &facts, err));
    *out = rc == DR_OK && facts.is_captured && facts.is_owned;
    t->rows_most = facts.rows > t->rows_most ? facts.rows : t->rows_most;
    return rc;
}

/* Whether the shard leaves this node in the switch. */
static bool is_leaving(const struct turn *t, const char *node)
{
    return dr_table_names_has(&t->c->from, node) && !dr_table_names_has(&t->c->to, node);
}

static bool is_gone(const struct turn *t, const char *node)
{
    return dr_table_names_has(&t->gone, node);
}

/* Connects to all nodes before writers are held. Only a leaving holder may be dead, and not on the
 * way back. */
static enum dr_code meet(struct turn *t, struct dr_err *err)
{
    const struct dr_table_names *both[2] = {&t->c->from, &t->c->to};
    bool is_on = false;
    for (int side = 0; side < 2; side++) {
        for (uint32_t i = 0; i < both[side]->count; i++) {
            const char *node = both[side]->name[i];
            if (side == 1 && dr_table_names_has(&t->c->from, node)) {
                continue;
            }
            if (dr_table_names_has(&t->c->dead, node)) {
                t->gone.name[t->gone.count++] = node;
                continue;
            }
            enum dr_code rc = is_captured(t, node, &is_on, err);
            if (rc == DR_UNREACHABLE && is_leaving(t, node) && !t->is_back) {
                t->gone.name[t->gone.count++] = node;
                continue;
            }
            DR_TRY(rc);
            /* The first log found; that of the first new holder only where there is no other. */
            if (is_on && side == 0 && (t->source == nullptr || t->is_source_first)) {
                t->is_source_first = strcmp(node, t->c->to.name[0]) == 0;
                t->source = node;
            }
        }
    }
    return DR_OK;
}

static bool has_new_holder(const struct dr_table_command *c)
{
    for (uint32_t i = 0; i < c->to.count; i++) {
        if (!dr_table_names_has(&c->from, c->to.name[i])) {
            return true;
        }
    }
    return false;
}

static enum dr_code choose_source(struct turn *t, struct dr_err *err)
{
    if (t->source == nullptr && !t->is_back && has_new_holder(t->c)) {
        return dr_fail(err, DR_CONFLICT,
                       "shard %s: no holder captures its changes, so new holders cannot be known "
                       "to be complete",
                       t->c->shard.name);
    }
    if (t->is_back) { /* the log of the new first holder leads back */
        t->source = t->c->to.name[0];
    }
    const struct dr_table_names *both[2] = {&t->c->from, &t->c->to};
    for (int side = 0; side < 2; side++) {
        for (uint32_t i = 0; i < both[side]->count; i++) {
            const char *node = both[side]->name[i];
            bool is_again = side == 1 && dr_table_names_has(&t->c->from, node);
            bool is_source = t->source != nullptr && strcmp(node, t->source) == 0;
            if (!is_again && !is_source && !is_gone(t, node)) {
                t->all[t->all_count++] = node;
            }
        }
    }
    return DR_OK;
}

/* The copies that the switch, or its way back, puts into use. */
static struct dr_table_names arriving(const struct turn *t)
{
    const struct dr_table_names *in_use = t->is_back ? &t->c->to : &t->c->from;
    struct dr_table_names names = {};
    for (uint32_t i = 0; i < t->all_count; i++) {
        if (!dr_table_names_has(in_use, t->all[i])) {
            names.name[names.count++] = t->all[i];
        }
    }
    return names;
}

static enum dr_code catch_up(struct turn *t, struct dr_err *err)
{
    const struct dr_table_names idle = arriving(t);
    return t->source == nullptr ? DR_OK : fleet_catch_up(t->f, &t->c->shard, t->source, &idle, err);
}

/* ---- writes are held ---- */

static enum dr_code time_left(const struct turn *t, uint32_t *out, struct dr_err *err)
{
    dr_mono_ms left = t->until - dr_mono_now();
    *out = left > 0 ? (uint32_t)left : 0;
    return left > 0 ? DR_OK
                    : dr_fail(err, DR_BUSY,
                              "shard %s: writes were blocked for %" PRIu64
                              " ms and the remaining changes did not fit into that time; writes go "
                              "on, and the switch is retried",
                              t->c->shard.name, t->c->fence_ms);
}

static enum dr_code fence_all(struct turn *t, const struct dr_table_names *names, const char *point,
                              struct dr_err *err)
{
    t->until = dr_mono_now() + (dr_mono_ms)t->c->fence_ms;
    DR_TRY(fleet_fronts_lock(t->f, &t->c->shard, t->until, err));
    for (uint32_t i = 0; i < names->count; i++) {
        uint32_t left = 0;
        if (is_gone(t, names->name[i])) {
            continue;
        }
        DR_TRY(time_left(t, &left, err));
        DR_TRY(fence(t, names->name[i], true, left, err));
        DR_TRY(dr_fault_pass(point, err));
    }
    return DR_OK;
}

/* Applies the source's log to all other copies. Holders that stay need it too, because a refused
 * writer may have reached only some of them. */
static enum dr_code follow_to_end(struct turn *t, struct dr_err *err)
{
    struct dr_store *source = nullptr;
    struct dr_store *target[ALL_MAX];
    uint64_t applied = 0;
    uint64_t log_left = 1;
    if (t->source == nullptr || t->all_count == 0) {
        return DR_OK;
    }
    DR_TRY(open_node(t, t->source, &source, err));
    for (uint32_t i = 0; i < t->all_count; i++) {
        DR_TRY(open_node(t, t->all[i], &target[i], err));
    }
    while (log_left > 0) {
        uint32_t left = 0;
        struct dr_budget budget = {.items_max = BATCH_ROWS, .bytes_max = BATCH_BYTES};
        DR_TRY(time_left(t, &left, err));
        budget.ms_max = left;
        DR_TRY(dr_shard_follow(source, target, t->all_count, &t->c->shard, &budget, &applied,
                               &log_left, err));
    }
    return DR_OK;
}

static enum dr_code read_digest(struct turn *t, const char *node, struct dr_shard_digest *out,
                                struct dr_err *err)
{
    struct dr_store *s = nullptr;
    DR_TRY(open_node(t, node, &s, err));
    return fleet_note(t->f, node, dr_shard_digest(s, &t->c->shard, out, err));
}

/* A staying holder can differ only by unacknowledged writes. It gets the source's rows, as far as
 * time allows. Rows that only it has stay, because the source may have been truncated. */
static enum dr_code repair(struct turn *t, const char *node, struct dr_err *err)
{
    struct dr_store *source = nullptr;
    struct dr_store *target = nullptr;
    DR_AUTO(free) struct dr_cursor *cursor = dr_calloc(1, sizeof *cursor);
    bool is_end = false;
    DR_TRY(open_node(t, t->source, &source, err));
    DR_TRY(open_node(t, node, &target, err));
    while (!is_end) {
        uint32_t left = 0;
        uint64_t rows = 0;
        uint64_t bytes = 0;
        struct dr_budget budget = {.items_max = BATCH_ROWS, .bytes_max = BATCH_BYTES};
        DR_TRY(time_left(t, &left, err));
        budget.ms_max = left;
        DR_TRY(dr_shard_copy(source, &target, 1, &t->c->shard, &budget, cursor, &rows, &bytes,
                             &is_end, err));
    }
    return DR_OK;
}

static bool is_same(const struct dr_shard_digest *a, const struct dr_shard_digest *b)
{
    return a->rows == b->rows && strcmp(a->text, b->text) == 0;
}

static enum dr_code compare_one(struct turn *t, const char *node,
                                const struct dr_shard_digest *wanted, struct dr_err *err)
{
    struct dr_shard_digest have;
    bool is_staying = dr_table_names_has(&t->c->from, node) && dr_table_names_has(&t->c->to, node);
    DR_TRY(read_digest(t, node, &have, err));
    if (!is_same(&have, wanted) && is_staying) {
        DR_TRY(repair(t, node, err));
        DR_TRY(read_digest(t, node, &have, err));
    }
    return is_same(&have, wanted)
               ? DR_OK
               : dr_fail(err, DR_CONFLICT,
                         "shard %s: node %s has %" PRIu64 " rows (%.16s), node %s has %" PRIu64
                         " rows (%.16s); they must be equal before the switch%s",
                         t->c->shard.name, t->source, wanted->rows, wanted->text, node, have.rows,
                         have.text,
                         is_staying ? ". If a DELETE reached only some holders, repeat it on all"
                                    : "");
}

/* The first row of a new holder is the source's first row, or both have none. */
static enum dr_code compare_begin(struct turn *t, const char *node, struct dr_err *err)
{
    struct dr_store *source = nullptr;
    struct dr_store *target = nullptr;
    struct dr_shard_compared seen = {};
    struct dr_budget budget = {.items_max = 1, .bytes_max = BATCH_BYTES};
    uint32_t left = 0;
    if (dr_table_names_has(&t->c->from, node) && dr_table_names_has(&t->c->to, node)) {
        return DR_OK; /* it was a holder all the time */
    }
    DR_AUTO(free) struct dr_cursor *cursor = dr_calloc(1, sizeof *cursor);
    DR_TRY(time_left(t, &left, err));
    budget.ms_max = left;
    DR_TRY(open_node(t, t->source, &source, err));
    DR_TRY(open_node(t, node, &target, err));
    DR_TRY(fleet_note(
        t->f, node,
        dr_shard_compare(source, &target, 1, &t->c->shard, &budget, cursor, &seen, err)));
    return !seen.is_different
               ? DR_OK
               : dr_fail(err, DR_CONFLICT,
                         "shard %s: row contents differ: node %s does not begin with the row that "
                         "node %s begins with (%s). A TRUNCATE?",
                         t->c->shard.name, node, t->source, seen.range);
}

/* Checks that each future holder has the source's rows. */
static enum dr_code compare(struct turn *t, const struct dr_table_names *names, struct dr_err *err)
{
    struct dr_shard_digest wanted = {};
    uint32_t left = 0;
    bool is_big = t->rows_most > FLEET_DIGEST_ROWS_MAX;
    if (t->source == nullptr) {
        return DR_OK;
    }
    DR_TRY(is_big ? DR_OK : read_digest(t, t->source, &wanted, err));
    for (uint32_t i = 0; i < names->count; i++) {
        const char *node = names->name[i];
        if (strcmp(node, t->source) != 0) {
            DR_TRY(is_big ? compare_begin(t, node, err) : compare_one(t, node, &wanted, err));
        }
        DR_TRY(time_left(t, &left, err));
    }
    return DR_OK;
}

/* ---- there ---- */

/* A writer with the old map is refused by a fenced holder that leaves. If there is none, or if this
 * try did not set the fences, only the map's version can refuse it. */
static bool needs_version(const struct turn *t)
{
    return t->until == 0 || t->gone.count > 0 || t->c->to.count != t->c->from.count ||
           !has_new_holder(t->c);
}

/* After the switch, the new holders take writes, and the copies that leave are renamed with their
 * fences up. A dead node's copy is cleaned up when it returns. */
static enum dr_code settle(struct turn *t, struct dr_err *err)
{
    for (uint32_t i = 0; i < t->c->to.count; i++) {
        if (needs_version(t)) {
            DR_TRY(fleet_publish(t->f, &t->c->shard, t->c->to.name[i], err));
        }
        DR_TRY(fence(t, t->c->to.name[i], false, UNFENCE_WAIT_MS, err));
        DR_TRY(dr_fault_pass("fleet.cutover.unfenced", err));
    }
    DR_TRY(fleet_fronts_follow(t->f, t->c, err));
    t->until = 0;
    for (uint32_t i = 0; i < t->c->from.count; i++) {
        const char *node = t->c->from.name[i];
        if (is_leaving(t, node)) {
            const enum dr_code rc = is_gone(t, node) ? DR_OK : soft_drop(t, node, true, err);
            DR_TRY(rc == DR_UNREACHABLE || rc == DR_NOT_FOUND ? DR_OK : rc);
            DR_TRY(dr_fault_pass("fleet.cutover.held", err));
        }
    }
    return DR_OK;
}

/* Calls the switch off and lets writes continue. If that fails, the step's retry or undo removes
 * the fences. */
static void let_go(struct turn *t, bool is_capture_ours, struct dr_err *err)
{
    struct dr_err other;
    enum dr_code rc = DR_OK;
    for (uint32_t i = 0; i < t->c->from.count; i++) {
        if (!is_gone(t, t->c->from.name[i])) {
            enum dr_code one = fence(t, t->c->from.name[i], false, UNFENCE_WAIT_MS, &other);
            rc = one == DR_OK ? rc : one;
        }
    }
    fleet_fronts_unlock(t->f);
    t->until = 0;
    if (is_capture_ours) {
        enum dr_code one = capture(t, t->c->to.name[0], false, &other);
        rc = one == DR_OK ? rc : one;
    }
    if (rc != DR_OK) {
        dr_wrap(err, "writes may still be blocked, too (%.120s)", other.msg);
    }
}

static enum dr_code prepare(struct turn *t, bool *is_capture_ours, struct dr_err *err)
{
    DR_TRY(catch_up(t, err));
    DR_TRY(fence_all(t, &t->c->from, "fleet.cutover.fenced", err));
    DR_TRY(follow_to_end(t, err));
    DR_TRY(dr_fault_pass("fleet.cutover.followed", err));
    DR_TRY(compare(t, &t->c->to, err));
    DR_TRY(dr_fault_pass("fleet.cutover.compared", err));
    /* From here on the new first holder logs its changes, so that the way back loses nothing. */
    if (!t->is_source_first) {
        *is_capture_ours = true;
        DR_TRY(capture(t, t->c->to.name[0], true, err));
    }
    return dr_fault_pass("fleet.cutover.captured", err);
}

static enum dr_code find_source(struct turn *t, struct dr_err *err)
{
    DR_TRY(meet(t, err));
    return choose_source(t, err);
}

static enum dr_code turn_over(struct turn *t, bool *is_capture_ours, bool *is_open,
                              struct dr_err *err)
{
    DR_TRY(prepare(t, is_capture_ours, err));
    return agree(t, is_open, err);
}

enum dr_code fleet_cutover(struct fleet *f, const struct dr_table_command *c, struct dr_err *err)
{
    struct turn t = {.f = f, .c = c};
    enum location location = LOCATION_FROM;
    bool is_capture_ours = false;
    bool is_open = false;
    DR_TRY(find_location(f, c, &location, err));
    DR_TRY(dr_fault_pass("fleet.cutover.begin", err));
    if (location == LOCATION_TO) {
        return settle(&t, err);
    }
    enum dr_code rc = find_source(&t, err);
    if (rc != DR_OK) {
        let_go(&t, false, err); /* an earlier try may have died with the fences up */
        return rc;
    }
    rc = turn_over(&t, &is_capture_ours, &is_open, err);
    if (rc != DR_OK) {
        if (!is_open) {
            let_go(&t, is_capture_ours, err);
        }
        return rc;
    }
    fleet_forget_record(f);
    DR_TRY(dr_fault_pass("fleet.cutover.switched", err));
    return settle(&t, err);
}

/* ---- and back ---- */

/* A held table has no log. The old source gets its log back while it is still fenced, because the
 * switch may be run again. */
static enum dr_code restore_log(struct turn *t, struct dr_err *err)
{
    bool is_home =
        dr_table_names_has(&t->c->from, t->home) && !dr_table_names_has(&t->c->dead, t->home);
    return is_home ? capture(t, t->home, true, err) : DR_OK;
}

/* Renames an old copy back or, with `is_end`, removes its fence. A node that was dead at planning
 * time is skipped if it still is. */
static enum dr_code reopen(struct turn *t, const char *node, bool is_end, struct dr_err *err)
{
    enum dr_code rc =
        is_end ? fence(t, node, false, UNFENCE_WAIT_MS, err) : soft_drop(t, node, false, err);
    if (rc == DR_UNREACHABLE && dr_table_names_has(&t->c->dead, node)) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

/* Reopens the old holders once the catalog names them. Nodes that lose the shard stay fenced,
 * because writes there would be lost. */
static enum dr_code settle_back(struct turn *t, struct dr_err *err)
{
    for (uint32_t i = 0; i < t->c->from.count; i++) {
        DR_TRY(reopen(t, t->c->from.name[i], false, err));
    }
    DR_TRY(restore_log(t, err));
    DR_TRY(dr_fault_pass("fleet.cutback.captured", err));
    for (uint32_t i = 0; i < t->c->from.count; i++) {
        DR_TRY(reopen(t, t->c->from.name[i], true, err));
        DR_TRY(dr_fault_pass("fleet.cutback.unfenced", err));
    }
    DR_TRY(fleet_fronts_follow(t->f, t->c, err));
    t->until = 0;
    for (uint32_t i = 0; i < t->c->to.count; i++) { /* as in retire.c */
        DR_TRY(fleet_publish(t->f, &t->c->shard, t->c->to.name[i], err));
    }
    /* The log that led back goes last: a dump may be reading it. */
    if (strcmp(t->c->to.name[0], t->home) != 0) {
        DR_TRY(capture(t, t->c->to.name[0], false, err));
    }
    return dr_fault_pass("fleet.cutback.uncaptured", err);
}

static void unfence_new_holders(struct turn *t, struct dr_err *err)
{
    struct dr_err other;
    enum dr_code rc = DR_OK;
    for (uint32_t i = 0; i < t->c->to.count; i++) {
        enum dr_code one = fence(t, t->c->to.name[i], false, UNFENCE_WAIT_MS, &other);
        rc = one == DR_OK ? rc : one;
    }
    fleet_fronts_unlock(t->f);
    t->until = 0;
    if (rc != DR_OK) {
        dr_wrap(err, "writes may still be blocked, too (%.120s)", other.msg);
    }
}

/* The switch has not been taken back: the new holders go on. */
static void allow_rollback(struct turn *t, struct dr_err *err)
{
    struct dr_err other;
    unfence_new_holders(t, err);
    for (uint32_t i = 0; i < t->c->from.count; i++) {
        const char *node = t->c->from.name[i];
        if (is_leaving(t, node) && !is_gone(t, node) && capture(t, node, false, &other) == DR_OK) {
            (void)soft_drop(t, node, true, &other); /* it is fenced under either name */
        }
    }
}

static enum dr_code prepare_back(struct turn *t, struct dr_err *err)
{
    const struct dr_table_names living = living_of(t->c);
    const struct dr_table_names old = arriving(t);
    for (uint32_t i = 0; i < old.count; i++) {
        DR_TRY(soft_drop(t, old.name[i], false, err));
        /* Normally done already. */
        DR_TRY(fence(t, old.name[i], true, (uint32_t)t->c->fence_ms, err));
        DR_TRY(dr_fault_pass("fleet.cutback.unheld", err));
    }
    DR_TRY(catch_up(t, err));
    DR_TRY(fence_all(t, &t->c->to, "fleet.cutback.fenced", err));
    DR_TRY(follow_to_end(t, err));
    DR_TRY(dr_fault_pass("fleet.cutback.followed", err));
    DR_TRY(compare(t, &living, err));
    DR_TRY(dr_fault_pass("fleet.cutback.compared", err));
    /* This may wait for a dump, so it is done while the switch can still be called off. */
    return restore_log(t, err);
}

/* If this fails, allow_rollback must not follow, because it would hold a half-filled copy. */
static enum dr_code rebuild_missing(struct turn *t, struct dr_err *err)
{
    const struct dr_table_command *c = t->c;
    struct dr_table_names left = {};
    for (uint32_t i = 0; i < c->from.count; i++) {
        if (is_leaving(t, c->from.name[i]) && !dr_table_names_has(&c->dead, c->from.name[i])) {
            left.name[left.count++] = c->from.name[i];
        }
    }
    DR_AUTO(json)
    json_t *current = json_pack("{s:s, s:[[s]]}", "table", c->shard.name, "holders", c->to.name[0]);
    DR_AUTO(json)
    json_t *old =
        json_pack("{s:s, s:[o]}", "table", c->shard.name, "holders", dr_table_names_json(&left));
    if (current == nullptr || old == nullptr) {
        return dr_fail_text(err);
    }
    return table_rebuild_missing(t->f, &c->shard, current, old, err);
}

static enum dr_code turn_back(struct turn *t, bool *is_open, struct dr_err *err)
{
    DR_TRY(find_source(t, err));
    DR_TRY(prepare_back(t, err));
    return agree(t, is_open, err);
}

enum dr_code fleet_cutback(struct fleet *f, const struct dr_table_command *c, const char *node,
                           struct dr_err *err)
{
    struct turn t = {.f = f, .c = c, .home = node, .is_back = true};
    enum location location = LOCATION_FROM;
    bool is_open = false;
    DR_TRY(find_location(f, c, &location, err));
    DR_TRY(dr_fault_pass("fleet.cutback.begin", err));
    if (location == LOCATION_FROM) {
        return settle_back(&t, err);
    }
    enum dr_code rc = rebuild_missing(&t, err);
    if (rc != DR_OK) {
        unfence_new_holders(&t, err); /* an earlier try may have died with the fences up */
        return rc;
    }
    rc = turn_back(&t, &is_open, err);
    if (rc != DR_OK) {
        if (!is_open) {
            allow_rollback(&t, err);
        }
        return rc;
    }
    fleet_forget_record(f);
    DR_TRY(dr_fault_pass("fleet.cutback.switched", err));
    return settle_back(&t, err);
}
