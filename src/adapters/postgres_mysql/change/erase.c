/* SPDX-License-Identifier: Apache-2.0 */
/* Erases a batch in one short transaction: lock the rows without waiting (locks.c), compare them
 * with what was read, delete the unchanged ones, commit. Where DELETE can return its rows, it runs
 * first and the comparison decides between commit and rollback.
 *
 * A batch that was read in key order is named as one range, unless it is sparse. Any other is a
 * list of keys.
 *
 * Locked rows are retried briefly, because their holder is often about to commit. */
#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "adapters/postgres_mysql/sql_private.h"
#include "base/backoff.h"
#include "base/fault.h"
#include "store/relational.h"

enum { LOCK_TRIES_MAX = 5, LOCK_WAIT_MS = 20, RETRY_ROWS_FIRST = 256, UNLOCKED_RETRY_MS = 2000 };
enum { SPAN_KEYS_PER_ROW = 8 }; /* passing over so many rows costs more than looking one up */

static enum dr_code refuse_code(const struct sql_store_change *c, struct dr_err *err)
{
    return c->range->mask != NULL
               ? DR_OK
               : dr_sql_guard_delete(c->table->described, c->range->allows_triggers,
                                     !c->walk.may_cascade, err);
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

/* Reports a failure as DR_STALE if the table's definition has changed. */
static enum dr_code explain_failure(struct sql_store_change *c, enum dr_code rc, struct dr_err *err)
{
    struct dr_err other = {0};
    const bool may_be_stale = rc == DR_NOT_FOUND || rc == DR_INPUT || rc == DR_UNSUPPORTED;
    return may_be_stale && check_epoch(c, &other) == DR_STALE
               ? dr_fail(err, DR_STALE, "%s", other.msg)
               : rc;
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
    if (c->tally != NULL) {
        c->tally->is_undone = t->is_undone && t->before_commit == NULL &&
                              c->table->is_transactional &&
                              !c->table->described->has_foreign_partition;
    }
    if (c->is_abandoned) {
        dr_err_clear(err);
        return DR_OK;
    }
    return t->is_rehearsal ? rc : explain_failure(c, rc, err);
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

/* An index on a virtual column makes a DELETE compute it too. */
bool sql_store_may_delete_by_expression(const struct sql_store_change *c)
{
    const char *zone = c->walk.spec.zone;
    return zone_of_triggers(c) == NULL &&
           (zone == NULL || strcmp(zone, c->store->info->zone) == 0 ||
            !dr_sql_table_reads_zone(c->table->described, DR_SQL_ON_DELETE | DR_SQL_ON_UPDATE));
}

/* ---- a range of the key ---- */

/* Whether one statement may name all of the batch, and hold the expression. */
static bool is_plain_batch(const struct sql_store_change *c)
{
    bool is_plain = c->table->key_count > 0 && c->batch->count > 1 && c->table->is_transactional &&
                    !c->walk.checks_references && c->range->mask == NULL &&
                    sql_store_may_delete_by_expression(c);
    for (uint64_t i = 0; is_plain && i < c->batch->count; i++) {
        is_plain = !c->is_double[i];
    }
    return is_plain;
}

/* Whether the batch can be expressed as one range of the key. */
static bool is_span(const struct sql_store_change *c)
{
    const struct sql_store_table *t = c->table;
    uint64_t count = c->batch->count;
    bool is_plain = c->range->access == DR_BY_SCAN && c->walk.is_by_key && !c->walk.spec.is_slice &&
                    is_plain_batch(c);
    for (uint32_t k = 0; is_plain && !c->store->is_pg && k + 1 < t->key_count; k++) {
        is_plain = dr_value_compare(&c->key[k], &c->key[(count - 1) * t->key_count + k]) == 0;
    }
    /* A DELETE reads the other rows in the range too. MySQL's would wait for them, and deadlock
     * with their writer. Only PostgreSQL's would take the index that found a sparse batch. */
    const bool is_integer = is_plain && t->key_count == 1 && c->key[0].type == DR_V_INT;
    const uint64_t width = is_integer ? (uint64_t)c->key[count - 1].i - (uint64_t)c->key[0].i : 0;
    const bool allows_gaps = c->store->is_pg || (!c->store->info->is_mysql && !c->batch->is_sparse);
    is_plain = is_plain &&
               (allows_gaps ? width / count < SPAN_KEYS_PER_ROW : is_integer && width == count - 1);
    /* MySQL cannot delete from a table that the condition reads. */
    return is_plain && (c->store->is_pg || !sql_store_has_subquery(&c->walk));
}

static void add_side(struct sql_store_change *c, struct dr_sql_script *q,
                     const struct dr_value *key, uint32_t from, const char *sign)
{
    const struct sql_store_table *t = c->table;
    for (uint32_t k = from; k < t->key_count; k++) {
        dr_str_addf(&q->text, "%s%s", k == from ? "(" : ", ", t->column[t->key[k]].quoted);
    }
    dr_str_addf(&q->text, ") %s (", sign);
    for (uint32_t k = from; k < t->key_count; k++) {
        dr_str_add(&q->text, k == from ? "" : ", ");
        sql_store_add_value(q, &t->column[t->key[k]], &key[k]);
    }
    dr_str_addc(&q->text, ')');
}

static void add_span(struct sql_store_change *c, struct dr_sql_script *q, bool *is_first)
{
    const struct sql_store_table *t = c->table;
    const struct dr_value *first = c->key;
    const struct dr_value *last = &c->key[(c->batch->count - 1) * t->key_count];
    uint32_t equal = 0;
    sql_store_add_and(q, is_first);
    /* PostgreSQL ends an index scan by the first column of a row comparison only. */
    for (; equal + 1 < t->key_count && dr_value_compare(&first[equal], &last[equal]) == 0;
         equal++) {
        sql_store_add_equal(q, &t->column[t->key[equal]], &first[equal]);
        dr_str_add(&q->text, " AND ");
    }
    if (equal + 1 < t->key_count) {
        add_side(c, q, first, equal, ">=");
        dr_str_add(&q->text, " AND ");
        add_side(c, q, last, equal, "<=");
    } else {
        const struct sql_store_column *column = &t->column[t->key[equal]];
        sql_store_add_compare(q, column, ">=", &first[equal]);
        dr_str_add(&q->text, " AND ");
        sql_store_add_compare(q, column, "<=", &last[equal]);
    }
    sql_store_add_selection(q, &c->walk, is_first);
}

/* Whether exactly the batch was seen, unchanged. */
static bool is_whole(const struct sql_store_change *c)
{
    for (uint64_t i = 0; i < c->batch->count; i++) {
        if (c->state[i] != SQL_STORE_SAME) {
            return false;
        }
    }
    return c->unexpected_rows == 0;
}

static enum dr_code lock_span(struct sql_store_change *c, struct dr_err *err)
{
    bool is_first = true;
    c->unexpected_rows = 0;
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(c->store, &c->walk, err);
    sql_store_add_look(c, &q);
    sql_store_add_from(&q, &c->walk);
    add_span(c, &q, &is_first);
    sql_store_add_order(&q, &c->walk, false);
    return dr_sql_each(&q, sql_store_take_look, c, " LIMIT %" PRIu64 "%s", c->batch->count + 1,
                       sql_store_lock_words(c));
}

static enum dr_code delete_span(struct sql_store_change *c, struct dr_err *err)
{
    bool is_first = true;
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(c->store, &c->walk, err);
    dr_str_addf(&q.text, "DELETE FROM %s", c->table->from);
    add_span(c, &q, &is_first);
    sql_store_add_delete_order(&q, c->table, c->batch->count + 1); /* one extra reveals a new row */
    DR_TRY(dr_sql_send(&q, NULL, NULL));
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
static bool asks_selection(const struct sql_store_change *c)
{
    return !c->has_values || c->walk.spec.reads_other_rows;
}

/* Whether the batch may be deleted before it is compared. InnoDB would lock what a subquery of the
 * selection reads. */
static bool may_delete_first(const struct sql_store_change *c)
{
    return sql_store_can_delete_first(c->store, c->table) &&
           (is_span(c) ||
            (is_plain_batch(c) && !dr_sql_table_fires(c->table->described, DR_SQL_ON_DELETE) &&
             (!asks_selection(c) || c->store->is_pg || !sql_store_has_subquery(&c->walk))));
}

/* Deletes the batch and looks at what came back. Rows that others hold end the statement at once,
 * or after a moment. */
static enum dr_code delete_and_look(struct sql_store_change *c, struct dr_err *err)
{
    const uint64_t count = c->batch->count;
    const bool is_range = is_span(c);
    const uint64_t each = is_range ? count : sql_store_keys_each(c);
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(c->store->db, NULL, err);
    q.zone = is_range || asks_selection(c) ? c->walk.spec.zone : NULL;
    c->unexpected_rows = 0;
    for (uint64_t from = 0; from < count; from += each) {
        const uint64_t upto = count - from < each ? count : from + each;
        bool is_first = true;
        sql_store_add_delete(c, &q);
        if (is_range) {
            add_span(c, &q, &is_first);
        } else {
            sql_store_add_and(&q, &is_first);
            sql_store_add_keys(&q, c->table, c->key, c->sorted, from, upto);
        }
        if (!is_range && asks_selection(c)) {
            sql_store_add_selection(&q, &c->walk, &is_first);
        }
        sql_store_add_delete_order(&q, c->table, upto - from + 1); /* one extra reveals a new row */
        dr_str_add(&q.text, " RETURNING ");
        sql_store_add_looked_columns(c, &q);
        DR_TRY(dr_sql_send(&q, sql_store_take_look, c));
    }
    return DR_OK;
}

/* Deletes without locking first, which in PostgreSQL would write every row twice. Rolls back unless
 * exactly the batch was deleted; the caller then locks the rows. */
static enum dr_code delete_first(void *arg, struct dr_err *err)
{
    const enum dr_code rc = delete_and_look(arg, err);
    DR_TRY(sql_store_abandon_if(arg, rc == DR_BUSY || (rc == DR_OK && !is_whole(arg))));
    return rc;
}

/* Where deleting first is the only way, it waits longer. */
static unsigned first_wait_ms(const struct sql_store_change *c)
{
    return sql_store_lock_obstacle(c->table) == NULL ? SQL_STORE_BRIEF_MS : SQL_STORE_PATIENT_MS;
}

/* ---- rows by name ---- */

static enum dr_code delete_some(struct sql_store_change *c, const uint64_t *pick, uint64_t count,
                                struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(c->store->db, NULL, err);
    q.zone = zone_of_triggers(c);
    sql_store_add_delete(c, &q);
    dr_str_add(&q.text, " WHERE ");
    sql_store_add_keys(&q, c->table, c->key, pick, 0, count);
    sql_store_add_delete_order(&q, c->table, count);
    const enum dr_code rc = dr_sql_send(&q, NULL, NULL);
    const bool has_new_child = rc == DR_CONFLICT && c->walk.checks_references;
    c->has_yielded = c->table->skips_locks ? rc == DR_BUSY || has_new_child
                                           : rc == DR_BUSY && can_skip_waits(c->store);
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
    if (c->range->mask != NULL) {
        return sql_store_mask_same(c, pick, count, err);
    }
    uint64_t each = sql_store_keys_each(c);
    uint64_t *same = dr_arena_alloc(c->arena, (count + 1) * sizeof *same);
    const uint64_t found = sql_store_pick(c, SQL_STORE_SAME, pick, count, same);
    for (uint64_t from = 0; from < found; from += each) {
        DR_TRY(delete_some(c, same + from, found - from < each ? found - from : each, err));
    }
    return DR_OK;
}

/* ---- one transaction ---- */

static void mark_undeleted(const struct sql_store_change *c)
{
    for (uint64_t i = 0; i < c->batch->count; i++) {
        c->batch->item[i].has_stayed = c->is_double[i] || c->state[i] != SQL_STORE_SAME;
    }
}

static enum dr_code lock_picked(void *arg, struct dr_err *err)
{
    struct sql_store_change *c = arg;
    DR_TRY(c->uses_span ? lock_span(c, err) : DR_OK);
    c->uses_span = c->uses_span && is_whole(c);
    if (c->uses_span) {
        return DR_OK;
    }
    DR_TRY(sql_store_replace_locks(c, err));
    return sql_store_look_at(c, c->pick, c->pick_count, SQL_STORE_LOOK_LOCK, err);
}

static enum dr_code change_picked(void *arg, struct dr_err *err)
{
    struct sql_store_change *c = arg;
    if (c->uses_span) {
        return delete_span(c, err);
    }
    DR_TRY(dr_fault_pass("store.sql.erase.looked", err));
    DR_TRY(sql_store_change_same(c, c->pick, c->pick_count, err));
    mark_undeleted(c);
    const bool tells = dr_range_hooks(c->range).before_partial_commit != NULL &&
                       (c->table->is_transactional || c->range->is_moved);
    return tells ? c->range->hooks->before_partial_commit(c->range->hooks->arg, err) : DR_OK;
}

static enum dr_code commit_elsewhere(void *arg, struct dr_err *err)
{
    const struct sql_store_change *c = arg;
    mark_undeleted(c);
    return c->range->hooks->before_commit(c->range->hooks->arg, err);
}

/* Tries one statement for a whole batch. Once that is abandoned, it names rows by their keys. */
static enum dr_code erase_picked(struct sql_store_change *c, bool is_whole_batch,
                                 struct dr_err *err)
{
    /* After a failed take, rows are likely to be locked again. */
    const bool locks = !is_whole_batch || !may_delete_first(c) || c->is_abandoned ||
                       (c->store->takes_skipped > 0 && c->table->may_lock);
    struct dr_sql_transaction t = {
        .lock_wait_ms = locks ? 0 : first_wait_ms(c),
        .read_takes_locks = locks,
        .read = locks ? lock_picked : NULL,
        .change = locks ? change_picked : delete_first,
        .before_commit = dr_range_hooks(c->range).before_commit != NULL ? commit_elsewhere : NULL,
        .begun = c->is_abandoned ? NULL : "store.sql.erase.begun",
        .changed = "store.sql.erase.deleted"};
    c->uses_span = is_whole_batch && !c->is_abandoned && !may_delete_first(c) && is_span(c);
    return sql_store_transact(c, &t, err);
}

/* One transaction, counted. The items of one that failed or gave way count as locked. */
static enum dr_code try_erase(struct sql_store_change *c, const uint64_t *pick, uint64_t count,
                              bool is_whole_batch, struct dr_err *err)
{
    c->has_yielded = false;
    c->pick = pick;
    c->pick_count = count;
    enum dr_code rc = erase_picked(c, is_whole_batch, err);
    if (c->is_abandoned) {
        rc = erase_picked(c, is_whole_batch, err);
    }
    c->tally->is_undone &= is_whole_batch && !c->has_yielded; /* or rows are committed apart */
    for (uint64_t i = 0; i < count; i++) {
        c->state[pick[i]] = rc == DR_OK ? c->state[pick[i]] : SQL_STORE_LOCKED;
        c->tally->erased += c->state[pick[i]] == SQL_STORE_SAME;
    }
    if (c->has_yielded) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

/* Retries the locked items. The rest of the batch is already committed, so the only failure that is
 * reported is a commit with an unknown outcome. */
static enum dr_code erase_locked(struct sql_store_change *c, uint64_t *pick, struct dr_err *err)
{
    uint64_t count = sql_store_pick(c, SQL_STORE_LOCKED, c->sorted, c->batch->count, pick);
    uint64_t each = c->has_yielded ? RETRY_ROWS_FIRST : count;
    const dr_mono_ms until = dr_mono_now() + UNLOCKED_RETRY_MS;
    for (int i = 0; i < LOCK_TRIES_MAX && count > 0; i++) {
        bool has_yielded = false;
        (void)dr_wait_ms((uint64_t)LOCK_WAIT_MS << i, NULL, NULL);
        for (uint64_t from = 0; from < count; from += each) {
            struct dr_err other = {0};
            if (c->table->skips_locks && dr_mono_now() > until) {
                return DR_OK; /* each try waits for a moment; the next pass finds the rest */
            }
            enum dr_code rc =
                try_erase(c, pick + from, count - from < each ? count - from : each, false, &other);
            if (rc != DR_OK) { /* before_commit may have changed something elsewhere */
                const bool is_unknown =
                    rc == DR_UNKNOWN || dr_range_hooks(c->range).before_commit != NULL;
                return is_unknown ? dr_fail(err, DR_UNKNOWN, "%s", other.msg) : DR_OK;
            }
            has_yielded = has_yielded || c->has_yielded;
        }
        each = has_yielded ? (each + 3) / 4 : each; /* so that one busy row holds back no other */
        count = sql_store_pick(c, SQL_STORE_LOCKED, c->sorted, c->batch->count, pick);
    }
    return DR_OK;
}

static enum dr_code erase_keys(struct sql_store_change *c, struct dr_err *err)
{
    uint64_t *pick = dr_arena_alloc(c->arena, (c->batch->count + 1) * sizeof *pick);
    const uint64_t count = sql_store_pick(c, SQL_STORE_ABSENT, c->sorted, c->batch->count, pick);
    DR_TRY(try_erase(c, pick, count, true, err));
    DR_TRY(erase_locked(c, pick, err));
    mark_undeleted(c);
    for (uint64_t i = 0; i < c->batch->count; i++) {
        c->tally->changed += !c->is_double[i] &&
                             (c->state[i] == SQL_STORE_CHANGED || c->state[i] == SQL_STORE_LOCKED);
    }
    /* An item that is listed twice counts as absent the second time. */
    c->tally->absent = c->batch->count - c->tally->erased - c->tally->changed;
    return DR_OK;
}

static enum dr_code ask_to_commit(void *arg, struct dr_err *err)
{
    struct sql_store_change *c = arg;
    return sql_store_abandon_if(c, !c->range->hooks->may_commit(c->range->hooks->arg));
}

/* See dr_commit_hooks.may_commit. */
static enum dr_code erase_whole(struct sql_store_change *c, struct dr_err *err)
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

/* On PostgreSQL the short lock timeout is enough, and locking first would need the UPDATE
 * privilege. */
static enum dr_code delete_keys(struct sql_store_change *c, struct dr_err *err)
{
    const uint64_t count = c->batch->count;
    bool must_lock = !c->store->is_pg || c->walk.checks_references || c->range->mask != NULL;
    for (uint64_t i = 0; i < count; i++) {
        c->state[i] = SQL_STORE_SAME;
    }
    DR_TRY(must_lock ? sql_store_look_at(c, c->sorted, count, SQL_STORE_LOOK_LOCK, err) : DR_OK);
    mark_undeleted(c);
    return sql_store_change_same(c, c->sorted, count, err);
}

enum dr_code sql_store_delete_for_rehearsal(struct sql_store *s, const struct dr_range *r,
                                            const struct dr_batch *batch, struct dr_err *err)
{
    DR_AUTO(change) struct sql_store_change c = {0};
    struct dr_tally unused;
    DR_TRY(sql_store_change_init(&c, s, r, batch, &unused, err));
    DR_TRY(refuse_code(&c, err));
    DR_TRY(sql_store_ask_locking(s, c.table, err)); /* being rolled back, it needs no snapshot */
    return c.table->key_count == 0 ? sql_store_keyless_delete(&c, err) : delete_keys(&c, err);
}

static enum dr_code erase_batch(struct sql_store *s, const struct dr_range *r,
                                const struct dr_batch *batch, struct dr_tally *tally,
                                struct dr_err *err)
{
    DR_AUTO(change) struct sql_store_change c = {0};
    DR_TRY(explain_failure(&c, sql_store_change_init(&c, s, r, batch, tally, err), err));
    DR_TRY(refuse_code(&c, err));
    DR_TRY(explain_failure(&c, sql_store_ask_locking(s, c.table, err), err));
    if (c.has_values) {
        DR_TRY(sql_store_select_restorable(s, &c.walk, err));
    }
    return dr_range_hooks(r).may_commit != NULL ? erase_whole(&c, err)
           : c.table->key_count == 0            ? sql_store_keyless_erase(&c, err)
                                                : erase_keys(&c, err);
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
