/* SPDX-License-Identifier: Apache-2.0 */
/* Erases a batch that was read earlier. Runs on the connection's thread.
 *
 * The application may have changed a row since then, and the archive would lack that change. So a
 * deletion commits only for rows that were compared, in its own transaction, with what was read:
 *
 *   delete first:  DELETE ... RETURNING -> compare -> commit if exactly the batch came back
 *   lock first:    lock without waiting (locks.c) -> compare -> delete the unchanged rows -> commit
 *
 * The first way is tried where DELETE can return its rows. A batch that was read in key order is
 * named as one range (span.c), unless it is sparse. Any other is a list of keys. If one statement
 * does not hit exactly the batch, its transaction is abandoned and the rows are locked by their
 * keys.
 *
 * The cost is that changed and locked rows stay for the next pass. Locked rows are first retried
 * briefly, because their holder is often about to commit. */
#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "adapters/postgres_mysql/change/span_private.h"
#include "adapters/postgres_mysql/sql_private.h"
#include "base/backoff.h"
#include "base/fault.h"
#include "store/relational.h"

constexpr int LOCK_TRIES_MAX = 5;
constexpr int64_t LOCK_WAIT_MS = 20;
constexpr int RETRY_ROWS_FIRST = 256;
constexpr int64_t UNLOCKED_RETRY_MS = 2000;

/* The first attempt is for the whole batch. A retry is for some of its locked rows. */
enum attempt { FIRST_ATTEMPT, RETRY };

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* ---- guards, and the transaction ---- */

/* Refuses a DELETE whose triggers or cascades the job has not allowed. */
static enum dr_code guard_delete(const struct sql_store_change *c, struct dr_err *err)
{
    if (c->range->mask != nullptr) {
        return DR_OK;
    }
    return dr_sql_guard_delete(c->table->described, c->range->allows_triggers, !c->walk.may_cascade,
                               err);
}

static enum dr_code check_epoch(void *arg, struct dr_err *err)
{
    const struct sql_store_change *c = arg;
    uint64_t epoch = 0;
    DR_TRY(sql_store_epoch_now(c->store, c->range->collection, &epoch, err));
    if (epoch != c->range->epoch) {
        return dr_fail(
            err, DR_STALE,
            "%s: its definition has changed since the plan was made; nothing was deleted",
            c->range->collection);
    }
    return DR_OK;
}

/* Returns `rc`, or DR_STALE if a change of the table's definition explains that failure. It may ask
 * the server. */
static enum dr_code explain_failure(struct sql_store_change *c, enum dr_code rc, struct dr_err *err)
{
    const bool may_be_stale = rc == DR_NOT_FOUND || rc == DR_INPUT || rc == DR_UNSUPPORTED;
    if (!may_be_stale) {
        return rc;
    }
    struct dr_err why = {};
    const enum dr_code checked = check_epoch(c, &why);
    if (checked == DR_STALE) {
        return dr_fail_as(err, DR_STALE, &why);
    }
    return rc;
}

enum dr_code sql_store_transact(struct sql_store_change *c, struct dr_sql_transaction *t,
                                struct dr_err *err)
{
    DR_AUTO(free) char *table = dr_strdup(c->table->from); /* a scan may read the table anew */
    t->db = c->store->db;
    t->table = table;
    t->check = check_epoch;
    t->arg = c;
    t->committed = "store.sql.erase.committed";
    c->is_abandoned = false;
    const enum dr_code rc = dr_sql_transact(t, err);
    if (!t->is_rehearsal) {
        dr_free(c->store->last_table);
        c->store->last_table = dr_strdup(c->range->collection);
    }
    if (c->tally != nullptr) {
        const bool can_roll_back =
            c->table->is_transactional && !c->table->described->has_foreign_partition;
        c->tally->is_undone = t->is_undone && t->before_commit == nullptr && can_roll_back;
    }
    if (c->is_abandoned) {
        dr_err_clear(err);
        return DR_OK;
    }
    if (t->is_rehearsal) {
        return rc;
    }
    return explain_failure(c, rc, err);
}

enum dr_code sql_store_abandon_if(struct sql_store_change *c, bool condition)
{
    c->is_abandoned = condition;
    return condition ? DR_STOPPED : DR_OK;
}

static const char *zone_of_triggers(const struct sql_store_change *c)
{
    return dr_sql_table_zone(c->store->db, c->table->described, DR_SQL_ON_DELETE);
}

bool sql_store_may_delete_by_expression(const struct sql_store_change *c)
{
    if (zone_of_triggers(c) != nullptr) {
        return false;
    }
    const char *zone = c->walk.spec.zone;
    if (zone == nullptr || strcmp(zone, c->store->info->zone) == 0) {
        return true;
    }
    /* An index on a virtual column makes a DELETE compute it too. */
    return !dr_sql_table_reads_zone(c->table->described, DR_SQL_ON_DELETE | DR_SQL_ON_UPDATE);
}

/* ---- the whole batch at once ---- */

/* Whether exactly the batch was seen, unchanged. */
static bool saw_exactly_batch(const struct sql_store_change *c)
{
    for (uint64_t i = 0; i < c->batch->count; i++) {
        if (c->state[i] != SQL_STORE_SAME) {
            return false;
        }
    }
    return c->unexpected_rows == 0;
}

/* Locks the rows of the span, and sets c->state and c->unexpected_rows from them. */
static enum dr_code lock_span(struct sql_store_change *c, struct dr_err *err)
{
    bool is_first = true;
    c->unexpected_rows = 0;
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(c->store, &c->walk, err);
    sql_store_add_look(c, &q);
    sql_store_add_from(&q, &c->walk);
    sql_store_add_span(c, &q, &is_first);
    sql_store_add_order(&q, &c->walk, false);
    return dr_sql_each(&q, sql_store_take_look, c, " LIMIT %" PRIu64 "%s", c->batch->count + 1,
                       sql_store_lock_words(c));
}

/* Deletes the locked span. Abandons the transaction if that hits another number of rows. */
static enum dr_code delete_span(struct sql_store_change *c, struct dr_err *err)
{
    bool is_first = true;
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(c->store, &c->walk, err);
    dr_str_addf(&q.text, "DELETE FROM %s", c->table->from);
    sql_store_add_span(c, &q, &is_first);
    sql_store_add_delete_order(&q, c->table, c->batch->count + 1); /* one extra reveals a new row */
    DR_TRY(dr_sql_send(&q, nullptr, nullptr));
    return sql_store_abandon_if(c, q.count != c->batch->count);
}

/* MariaDB can switch lock waits off for one statement; MySQL cannot. */
static bool can_skip_waits(const struct sql_store *s)
{
    return !s->is_pg && !s->info->is_mysql && s->info->version >= 100300;
}

bool sql_store_can_delete_first(const struct sql_store *s, const struct sql_store_table *t)
{
    return t->is_transactional && (s->is_pg || can_skip_waits(s));
}

/* Even a locked row may have to wait, for its entry in another index. Whoever holds that entry is
 * waiting for the row, and InnoDB would end the deadlock at the application's expense. */
void sql_store_add_delete(const struct sql_store_change *c, struct dr_sql_script *q)
{
    assert(dr_sql_is_guarded());
    dr_str_addf(&q->text, "%sDELETE FROM %s",
                can_skip_waits(c->store) ? "SET STATEMENT innodb_lock_wait_timeout=0 FOR " : "",
                c->table->from);
}

/* Whether comparing the rows cannot show that they are still selected. */
static bool must_repeat_selection(const struct sql_store_change *c)
{
    return !c->has_values || c->walk.spec.reads_other_rows;
}

/* Whether the batch may be deleted before it is compared. */
static bool may_delete_first(const struct sql_store_change *c)
{
    if (!sql_store_can_delete_first(c->store, c->table)) {
        return false;
    }
    if (sql_store_is_span(c)) {
        return true;
    }
    if (!sql_store_is_plain_batch(c) || dr_sql_table_fires(c->table->described, DR_SQL_ON_DELETE)) {
        return false;
    }
    /* InnoDB would lock what a subquery of the selection reads. */
    return c->store->is_pg || !must_repeat_selection(c) || !sql_store_has_subquery(&c->walk);
}

/* Deletes the batch, and sets c->state and c->unexpected_rows from the rows that come back. A row
 * that another session holds ends it with DR_BUSY, at once or after a moment. */
static enum dr_code delete_and_compare(struct sql_store_change *c, struct dr_err *err)
{
    const uint64_t count = c->batch->count;
    const bool as_span = sql_store_is_span(c);
    const bool has_selection = as_span || must_repeat_selection(c);
    const uint64_t per_statement = as_span ? count : sql_store_keys_each(c);
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(c->store->db, nullptr, err);
    q.zone = has_selection ? c->walk.spec.zone : nullptr;
    c->unexpected_rows = 0;
    for (uint64_t from = 0; from < count; from += per_statement) {
        const uint64_t rows = smaller(count - from, per_statement);
        bool is_first = true;
        sql_store_add_delete(c, &q);
        if (as_span) {
            sql_store_add_span(c, &q, &is_first);
        } else {
            sql_store_add_and(&q, &is_first);
            sql_store_add_keys(&q, c->table, c->key, c->sorted, from, from + rows);
            if (has_selection) {
                sql_store_add_selection(&q, &c->walk, &is_first);
            }
        }
        sql_store_add_delete_order(&q, c->table, rows + 1); /* one extra reveals a new row */
        dr_str_add(&q.text, " RETURNING ");
        sql_store_add_looked_columns(c, &q);
        DR_TRY(dr_sql_send(&q, sql_store_take_look, c));
    }
    return DR_OK;
}

/* Deletes without locking first, which in PostgreSQL would write every row twice. Abandons the
 * transaction if a row is in use, or if not exactly the batch was deleted. */
static enum dr_code delete_first(void *arg, struct dr_err *err)
{
    struct sql_store_change *c = arg;
    const enum dr_code rc = delete_and_compare(c, err);
    const bool has_mismatch = rc == DR_OK && !saw_exactly_batch(c);
    DR_TRY(sql_store_abandon_if(c, rc == DR_BUSY || has_mismatch));
    return rc;
}

/* Where deleting first is the only way, it waits longer. */
static unsigned first_wait_ms(const struct sql_store_change *c)
{
    return sql_store_lock_obstacle(c->table) == nullptr ? SQL_STORE_BRIEF_MS : SQL_STORE_PATIENT_MS;
}

/* ---- rows by their keys ---- */

/* Whether a DELETE has only given way to another session, so that its rows can be tried again. */
static bool has_given_way(const struct sql_store_change *c, enum dr_code rc)
{
    if (c->table->skips_locks) {
        const bool has_new_child = rc == DR_CONFLICT && c->walk.checks_references;
        return rc == DR_BUSY || has_new_child;
    }
    return rc == DR_BUSY && can_skip_waits(c->store);
}

/* One DELETE for the picked items. Sets c->has_yielded. DR_CONFLICT if it hits another number of
 * rows. */
static enum dr_code delete_some(struct sql_store_change *c, const uint64_t *pick, uint64_t count,
                                struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(c->store->db, nullptr, err);
    q.zone = zone_of_triggers(c);
    sql_store_add_delete(c, &q);
    dr_str_add(&q.text, " WHERE ");
    sql_store_add_keys(&q, c->table, c->key, pick, 0, count);
    sql_store_add_delete_order(&q, c->table, count);
    const enum dr_code rc = dr_sql_send(&q, nullptr, nullptr);
    c->has_yielded = has_given_way(c, rc);
    DR_TRY(rc);
    if (q.count != count) {
        return dr_fail(err, DR_CONFLICT,
                       "%s: %" PRIu64 " rows were deleted where %" PRIu64
                       " were locked; something on the server changes what DELETE does, so it was "
                       "rolled back",
                       c->table->shown, q.count, count);
    }
    return DR_OK;
}

enum dr_code sql_store_change_same(struct sql_store_change *c, const uint64_t *pick, uint64_t count,
                                   struct dr_err *err)
{
    assert(dr_sql_is_guarded());
    if (c->range->mask != nullptr) {
        return sql_store_mask_same(c, pick, count, err);
    }
    const uint64_t per_statement = sql_store_keys_each(c);
    uint64_t *same = dr_arena_array(c->arena, count + 1, sizeof *same);
    const uint64_t found = sql_store_pick(c, SQL_STORE_SAME, pick, count, same);
    for (uint64_t from = 0; from < found; from += per_statement) {
        const uint64_t rows = smaller(found - from, per_statement);
        DR_TRY(delete_some(c, same + from, rows, err));
    }
    return DR_OK;
}

/* ---- one transaction ---- */

/* Sets has_stayed in each of the batch's items, from c->state. */
static void mark_undeleted(const struct sql_store_change *c)
{
    for (uint64_t i = 0; i < c->batch->count; i++) {
        c->batch->item[i].has_stayed = c->is_double[i] || c->state[i] != SQL_STORE_SAME;
    }
}

/* Locks the rows, and sets their c->state. If the span is no longer exactly the batch, it clears
 * c->uses_span and locks by keys. */
static enum dr_code lock_picked(void *arg, struct dr_err *err)
{
    struct sql_store_change *c = arg;
    if (c->uses_span) {
        DR_TRY(lock_span(c, err));
        if (saw_exactly_batch(c)) {
            return DR_OK;
        }
        c->uses_span = false;
    }
    DR_TRY(sql_store_replace_locks(c, err));
    return sql_store_look_at(c, c->pick, c->pick_count, SQL_STORE_LOOK_LOCK, err);
}

/* Deletes or masks the locked rows that are unchanged. Unless they are a span, it sets has_stayed,
 * and lets the caller's hook know that the commit may be partial. A span may abandon the
 * transaction. */
static enum dr_code change_picked(void *arg, struct dr_err *err)
{
    struct sql_store_change *c = arg;
    if (c->uses_span) {
        return delete_span(c, err);
    }
    DR_TRY(dr_fault_pass("store.sql.erase.looked", err));
    DR_TRY(sql_store_change_same(c, c->pick, c->pick_count, err));
    mark_undeleted(c);
    const struct dr_commit_hooks hooks = dr_range_hooks(c->range);
    const bool needs_notice = c->table->is_transactional || c->range->is_moved;
    if (hooks.before_partial_commit == nullptr || !needs_notice) {
        return DR_OK;
    }
    return hooks.before_partial_commit(hooks.arg, err);
}

static bool has_commit_hook(const struct sql_store_change *c)
{
    return dr_range_hooks(c->range).before_commit != nullptr;
}

/* Sets has_stayed, which the hook reads. */
static enum dr_code call_commit_hook(void *arg, struct dr_err *err)
{
    const struct sql_store_change *c = arg;
    mark_undeleted(c);
    return c->range->hooks->before_commit(c->range->hooks->arg, err);
}

/* One transaction for c->pick. The first attempt may name the batch as a whole, and may then end
 * with c->is_abandoned. Called again after that, it locks the rows by their keys. */
static enum dr_code erase_picked(struct sql_store_change *c, enum attempt attempt,
                                 struct dr_err *err)
{
    const bool tries_whole_batch = attempt == FIRST_ATTEMPT && !c->is_abandoned;
    const bool can_delete_first = tries_whole_batch && may_delete_first(c);
    /* After a failed take, rows are likely to be locked again. */
    const bool expects_locks = c->store->takes_skipped > 0 && c->table->may_lock;
    c->uses_span = tries_whole_batch && !can_delete_first && sql_store_is_span(c);

    struct dr_sql_transaction t = {.changed = "store.sql.erase.deleted"};
    if (!c->is_abandoned) {
        t.begun = "store.sql.erase.begun";
    }
    if (can_delete_first && !expects_locks) {
        t.lock_wait_ms = first_wait_ms(c);
        t.change = delete_first;
    } else {
        t.read_takes_locks = true;
        t.read = lock_picked;
        t.change = change_picked;
    }
    if (has_commit_hook(c)) {
        t.before_commit = call_commit_hook;
    }
    return sql_store_transact(c, &t, err);
}

/* Erases the picked items in one commit, and adds them to the tally. After a failure they all count
 * as locked. If the DELETE only gave way, c->has_yielded is set and the result is DR_OK. */
static enum dr_code try_erase(struct sql_store_change *c, const uint64_t *pick, uint64_t count,
                              enum attempt attempt, struct dr_err *err)
{
    c->has_yielded = false;
    c->pick = pick;
    c->pick_count = count;
    enum dr_code rc = erase_picked(c, attempt, err);
    if (c->is_abandoned) {
        rc = erase_picked(c, attempt, err);
    }
    if (attempt == RETRY || c->has_yielded) { /* the batch's rows are committed separately */
        c->tally->is_undone = false;
    }
    for (uint64_t i = 0; i < count; i++) {
        if (rc != DR_OK) {
            c->state[pick[i]] = SQL_STORE_LOCKED;
        } else if (c->state[pick[i]] == SQL_STORE_SAME) {
            c->tally->erased++;
        }
    }
    if (c->has_yielded) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

/* ---- one batch ---- */

/* The rest of the batch is already committed, so a retry that has failed is only reported if it may
 * have changed something. The hook may have done so elsewhere. */
static enum dr_code report_failed_retry(const struct sql_store_change *c, enum dr_code rc,
                                        const struct dr_err *why, struct dr_err *err)
{
    if (rc == DR_UNKNOWN || has_commit_hook(c)) {
        return dr_fail_as(err, DR_UNKNOWN, why);
    }
    return DR_OK;
}

/* Sleeps and retries the locked items a few times, with a commit for each group. Overwrites `pick`.
 * Fails only with DR_UNKNOWN. */
static enum dr_code retry_locked(struct sql_store_change *c, uint64_t *pick, struct dr_err *err)
{
    uint64_t count = sql_store_pick(c, SQL_STORE_LOCKED, c->sorted, c->batch->count, pick);
    uint64_t group_rows = c->has_yielded ? RETRY_ROWS_FIRST : count;
    const dr_mono_ms until = dr_mono_now() + UNLOCKED_RETRY_MS;
    for (int i = 0; i < LOCK_TRIES_MAX && count > 0; i++) {
        bool has_yielded = false;
        (void)dr_wait_ms((uint64_t)LOCK_WAIT_MS << i, nullptr, nullptr);
        for (uint64_t from = 0; from < count; from += group_rows) {
            if (c->table->skips_locks && dr_mono_now() > until) {
                return DR_OK; /* each try waits for a moment; the next pass finds the rest */
            }
            struct dr_err why = {};
            const uint64_t rows = smaller(count - from, group_rows);
            const enum dr_code rc = try_erase(c, pick + from, rows, RETRY, &why);
            if (rc != DR_OK) {
                return report_failed_retry(c, rc, &why, err);
            }
            has_yielded = has_yielded || c->has_yielded;
        }
        if (has_yielded) { /* so that one busy row holds back no other */
            group_rows = (group_rows + 3) / 4;
        }
        count = sql_store_pick(c, SQL_STORE_LOCKED, c->sorted, c->batch->count, pick);
    }
    return DR_OK;
}

/* Erases a batch of a table with a key. Fills the tally, and sets has_stayed. */
static enum dr_code erase_keys(struct sql_store_change *c, struct dr_err *err)
{
    uint64_t *pick = dr_arena_array(c->arena, c->batch->count + 1, sizeof *pick);
    /* Every item counts as absent until its row is seen, so this picks each key once. */
    const uint64_t count = sql_store_pick(c, SQL_STORE_ABSENT, c->sorted, c->batch->count, pick);
    DR_TRY(try_erase(c, pick, count, FIRST_ATTEMPT, err));
    DR_TRY(retry_locked(c, pick, err));
    mark_undeleted(c);
    for (uint64_t i = 0; i < c->batch->count; i++) {
        const bool is_left = c->state[i] == SQL_STORE_CHANGED || c->state[i] == SQL_STORE_LOCKED;
        if (is_left && !c->is_double[i]) {
            c->tally->changed++;
        }
    }
    /* An item that is listed twice counts as absent the second time. */
    c->tally->absent = c->batch->count - c->tally->erased - c->tally->changed;
    return DR_OK;
}

static enum dr_code ask_to_commit(void *arg, struct dr_err *err)
{
    struct sql_store_change *c = arg;
    const bool may_commit = c->range->hooks->may_commit(c->range->hooks->arg);
    return sql_store_abandon_if(c, !may_commit);
}

/* For dr_commit_hooks.may_commit: erases the whole batch in one quick transaction, or else counts
 * all of it as changed. */
static enum dr_code erase_all_or_nothing(struct sql_store_change *c, struct dr_err *err)
{
    struct dr_sql_transaction t = {
        .lock_wait_ms = first_wait_ms(c), .change = delete_first, .before_commit = ask_to_commit};
    if (may_delete_first(c)) {
        DR_TRY(sql_store_transact(c, &t, err));
        c->tally->erased = c->is_abandoned ? 0 : c->batch->count;
    }
    c->tally->changed = c->batch->count - c->tally->erased;
    return DR_OK;
}

/* Deletes, masks or updates the batch in the caller's transaction, and sets has_stayed. An update
 * then empties and refills the batch. */
static enum dr_code rehearse_keys(struct sql_store_change *c, struct dr_err *err)
{
    const uint64_t count = c->batch->count;
    /* For a plain DELETE on PostgreSQL the short lock timeout is enough, and locking first would
     * need the UPDATE privilege. */
    const bool must_lock =
        !c->store->is_pg || c->walk.checks_references || c->range->mask != nullptr;
    for (uint64_t i = 0; i < count; i++) {
        c->state[i] = SQL_STORE_SAME;
    }
    if (must_lock) {
        DR_TRY(sql_store_look_at(c, c->sorted, count, SQL_STORE_LOOK_LOCK, err));
    }
    mark_undeleted(c);
    return sql_store_change_same(c, c->sorted, count, err);
}

enum dr_code sql_store_delete_for_rehearsal(struct sql_store *s, const struct dr_range *r,
                                            const struct dr_batch *batch, struct dr_err *err)
{
    DR_AUTO(change) struct sql_store_change c = {};
    struct dr_tally unused;
    DR_TRY(sql_store_change_init(&c, s, r, batch, &unused, err));
    DR_TRY(guard_delete(&c, err));
    DR_TRY(sql_store_ask_locking(s, c.table, err)); /* being rolled back, it needs no snapshot */
    if (c.table->key_count == 0) {
        return sql_store_keyless_delete(&c, err);
    }
    return rehearse_keys(&c, err);
}

static enum dr_code erase_batch(struct sql_store *s, const struct dr_range *r,
                                const struct dr_batch *batch, struct dr_tally *tally,
                                struct dr_err *err)
{
    DR_AUTO(change) struct sql_store_change c = {};
    enum dr_code rc = sql_store_change_init(&c, s, r, batch, tally, err);
    DR_TRY(explain_failure(&c, rc, err));
    DR_TRY(guard_delete(&c, err));
    rc = sql_store_ask_locking(s, c.table, err);
    DR_TRY(explain_failure(&c, rc, err));
    if (c.has_values) {
        DR_TRY(sql_store_select_restorable(s, &c.walk, err));
    }
    if (dr_range_hooks(r).may_commit != nullptr) {
        return erase_all_or_nothing(&c, err);
    }
    if (c.table->key_count == 0) {
        return sql_store_keyless_erase(&c, err);
    }
    return erase_keys(&c, err);
}

enum dr_code sql_store_erase(void *impl, const struct dr_range *r, const struct dr_batch *batch,
                             struct dr_tally *tally, struct dr_err *err)
{
    const enum dr_code rc = erase_batch(impl, r, batch, tally, err);
    if (rc != DR_OK) {
        *tally = (struct dr_tally){.is_undone = tally->is_undone};
        sql_store_table_forget(impl, r->collection);
    }
    return rc;
}
