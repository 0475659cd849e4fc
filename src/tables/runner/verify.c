/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a shard's copies range by range while writes continue. A range that differs is narrowed
 * and compared again. A differing row whose key is in the log is only late, because the entry
 * commits with the write. Without an entry it is a real difference.
 *
 * Only new copies get the log here. On a holder in use, a copied row could overwrite a newer write.
 */
#include "base/backoff.h"
#include "base/fault.h"
#include "shard_admin/rows.h"
#include "tables/runner/fleet_private.h"

constexpr int TRIES_MAX = 20;
constexpr int SHRINK_BY = 8;
constexpr int GROW_BY = 2;
constexpr int64_t PAUSE_MS = 5; /* for a writer between two holders; longer each time */
constexpr int FOLLOW_EVERY = 4;
constexpr int FOLLOW_ROWS = 1000;
constexpr int FOLLOW_ENOUGH = 100;
constexpr int LEFT_MAX = 1000;

struct verify {
    struct fleet *f;
    const struct dr_table_command *c;
    struct dr_store *source;
    struct dr_store *const *target; /* as in c->to */
    uint32_t fresh_count;
    struct dr_store *fresh[DR_TABLE_NAMES_MAX]; /* not in use yet */
    struct dr_budget budget;                    /* items_max: rows of the range */
    struct dr_cursor *cursor;
    struct dr_shard_compared seen;
    uint64_t rows; /* of the finished ranges */
    uint64_t left; /* of the log */
    int tries;     /* of this range */
};

static enum dr_code find_fresh(struct verify *v, struct dr_err *err)
{
    DR_AUTO(json) json_t *record = nullptr;
    DR_TRY(fleet_read_record(v->f, v->c->shard.table, &record, err));
    for (uint32_t i = 0; i < v->c->to.count; i++) {
        if (!dr_record_is_holder(record, v->c->shard.name, v->c->to.name[i])) {
            v->fresh[v->fresh_count++] = v->target[i];
        }
    }
    return DR_OK;
}

static bool has_holders_in_use(const struct verify *v)
{
    return v->fresh_count < v->c->to.count;
}

/* Applies the log until little is left or time is up. Under writes it never stays empty. */
static enum dr_code drain(struct verify *v, struct dr_err *err)
{
    struct dr_budget budget = v->budget;
    dr_mono_ms until = dr_mono_now() + (dr_mono_ms)budget.ms_max;
    budget.items_max = FOLLOW_ROWS;
    v->left = 0;
    while (v->fresh_count > 0) {
        uint64_t applied = 0;
        DR_TRY(dr_shard_follow(v->source, v->fresh, v->fresh_count, &v->c->shard, &budget, &applied,
                               &v->left, err));
        if (v->left <= FOLLOW_ENOUGH || dr_mono_now() >= until) {
            break;
        }
    }
    return dr_fault_pass("fleet.verify.followed", err);
}

static enum dr_code compare(struct verify *v, struct dr_store *const *target, uint32_t count,
                            struct dr_err *err)
{
    enum dr_code rc = dr_shard_compare(v->source, target, count, &v->c->shard, &v->budget,
                                       v->cursor, &v->seen, err);
    v->seen.is_different = v->seen.is_different && !v->seen.is_logged;
    return rc;
}

/* ---- what still differs ---- */

static bool is_fresh(const struct verify *v, const struct dr_store *s)
{
    for (uint32_t i = 0; i < v->fresh_count; i++) {
        if (v->fresh[i] == s) {
            return true;
        }
    }
    return false;
}

/* The first node that differs, a new one rather than a holder; NULL: it has just become equal. */
static enum dr_code find_culprit(struct verify *v, const char **node_out, bool *fresh_out,
                                 struct dr_err *err)
{
    DR_AUTO(free) struct dr_cursor *cursor = dr_calloc(1, sizeof *cursor);
    *node_out = nullptr;
    *fresh_out = false;
    for (uint32_t i = 0; !*fresh_out && i < v->c->to.count; i++) {
        struct dr_shard_compared one;
        *cursor = *v->cursor;
        DR_TRY(dr_shard_compare(v->source, &v->target[i], 1, &v->c->shard, &v->budget, cursor, &one,
                                err));
        if (one.is_different && !one.is_logged) {
            *fresh_out = is_fresh(v, v->target[i]);
            *node_out = *node_out == nullptr || *fresh_out ? v->c->to.name[i] : *node_out;
        }
    }
    return DR_OK;
}

/* A writer died between two holders. The switch repairs that in a small shard, so only the new
 * copies are compared for this range. */
static enum dr_code leave_to_cutover(struct verify *v, const char *node, struct dr_err *err)
{
    struct dr_shard_facts facts;
    DR_TRY(dr_shard_facts(v->source, &v->c->shard, &facts, err));
    if (facts.rows > FLEET_DIGEST_ROWS_MAX || v->fresh_count == 0) {
        return dr_fail(
            err, DR_CONFLICT,
            "shard %s: row contents differ: node %s, a holder that stays, does not have what "
            "node %s has under the keys %s. A writer that died between the two? Write "
            "these rows once more to all holders",
            v->c->shard.name, node, v->c->source, v->seen.range);
    }
    return compare(v, v->fresh, v->fresh_count, err);
}

static enum dr_code judge(struct verify *v, struct dr_err *err)
{
    const char *node = nullptr;
    bool is_new = false;
    DR_TRY(find_culprit(v, &node, &is_new, err));
    if (node == nullptr) {
        return DR_OK;
    }
    if (!is_new) {
        return leave_to_cutover(v, node, err);
    }
    return dr_fail(
        err, DR_CONFLICT,
        "shard %s: row contents differ: node %s does not have what node %s has under the keys "
        "%s, and nothing of it is in the log. A TRUNCATE or a change of columns?",
        v->c->shard.name, node, v->c->source, v->seen.range);
}

/* ---- one batch ---- */

/* Narrows a differing range, applies the log now and then, and gives writers time to reach the next
 * holder. */
static enum dr_code look_closer(struct verify *v, struct dr_err *err)
{
    uint64_t rows = v->seen.rows / SHRINK_BY;
    v->budget.items_max = rows == 0                          ? 1
                          : v->seen.rows > DR_SHARD_ROWS_MAX ? DR_SHARD_ROWS_MAX
                                                             : rows;
    if (v->tries++ % FOLLOW_EVERY == FOLLOW_EVERY - 1) {
        DR_TRY(drain(v, err));
    }
    if (has_holders_in_use(v)) {
        (void)dr_wait_ms((uint64_t)v->tries * PAUSE_MS, nullptr, nullptr);
    }
    return v->tries >= TRIES_MAX ? judge(v, err) : DR_OK;
}

static void go_on(struct verify *v, uint64_t items_max)
{
    uint64_t rows = v->budget.items_max * GROW_BY;
    v->rows += v->seen.rows;
    v->tries = 0;
    uint64_t left = v->rows < items_max ? items_max - v->rows : 0; /* 0: the batch ends */
    v->budget.items_max = rows < left ? rows : left;
}

/* Compares ranges until the batch's budget is used. */
static enum dr_code compare_some(struct verify *v, uint64_t items_max, struct dr_err *err)
{
    dr_mono_ms until = dr_mono_now() + (dr_mono_ms)v->budget.ms_max;
    bool is_first = true;
    do {
        DR_TRY(compare(v, v->target, v->c->to.count, err));
        if (is_first) {
            DR_TRY(dr_fault_pass("fleet.verify.compared", err));
        }
        is_first = false;
        while (v->seen.is_different && v->tries < TRIES_MAX) {
            DR_TRY(look_closer(v, err));
            if (v->tries < TRIES_MAX) {
                DR_TRY(compare(v, v->target, v->c->to.count, err));
            }
        }
        if (v->seen.is_different) {
            return DR_OK;
        }
        go_on(v, items_max);
    } while (!v->seen.is_end && v->rows < items_max && dr_mono_now() < until);
    return DR_OK;
}

enum dr_code fleet_verify(struct fleet *f, const struct dr_table_command *c,
                          struct dr_store *source, struct dr_store *const *target,
                          const struct dr_budget *budget, struct dr_cursor *cursor,
                          struct dr_step_report *out, struct dr_err *err)
{
    struct verify v = {
        .f = f, .c = c, .source = source, .target = target, .budget = *budget, .cursor = cursor};
    uint64_t items_max = budget->items_max == 0 ? 1 : budget->items_max;
    v.budget.items_max = items_max;
    DR_TRY(find_fresh(&v, err));
    DR_TRY(drain(&v, err));
    DR_TRY(compare_some(&v, items_max, err));
    out->read = v.rows;
    /* The end of the log has to be short enough for the fence. */
    out->is_done = v.seen.is_end && !v.seen.is_different && v.left <= LEFT_MAX;
    return DR_OK;
}
