/* SPDX-License-Identifier: Apache-2.0 */
/* Erases one batch of families: parent rows with all their descendants.
 *
 * The application should not see half a family, but transactions must be short, and a family's size
 * is not known beforehand. So a batch that is too large, or meets a lock or a kept row, is rolled
 * back and tried with fewer keys. That wastes the attempt, but only a family that is larger than a
 * batch is ever committed in parts. Locked families are left to a later pass. After the last pass,
 * a sweep deletes orphans in the same way. */
#include "jobs/sql/family/run_private.h"

#include <inttypes.h>

#include "base/json_build.h"
#include "sql/parse/facts.h"
#include "sql/text/sqltext.h"

constexpr int ROOTS_FIRST = 16;
constexpr int ROWS_MAX = 100000;
constexpr int SHRINK_FACTOR = 4;
constexpr int TRIPS_PER_TABLE = 8;
constexpr int FILL_PERCENT = 85; /* of the budget, since families differ in size */
constexpr int PATIENT_PASS = 2;  /* from this pass on, locked chosen rows are waited for */
constexpr int TRIES_BEFORE_WAITING = 3;
constexpr int SWEEP_SAVE_EVERY = 64; /* batches that found nothing */

static uint64_t clamp(uint64_t n, uint64_t max)
{
    return n > max ? max : n > 0 || max == 0 ? n : 1;
}

static uint64_t size_batch(struct family_run *r, const struct dr_budget *budget)
{
    r->bytes_max = budget->bytes_max;
    r->rows_max =
        clamp(clamp(budget->bytes_max / (r->bytes_per_row + 1), ROWS_MAX), budget->items_max);
    r->roots_max = r->roots_max == 0 ? ROOTS_FIRST : r->roots_max;
    if (r->state.is_begun) {
        return 1;
    }
    return r->rows_per_root == 0
               ? r->roots_max
               : clamp(r->rows_max * FILL_PERCENT / 100 / r->rows_per_root, r->roots_max);
}

static bool is_patient(const struct family_run *r)
{
    return r->state.pass >= PATIENT_PASS || r->state.is_begun;
}

/* Waiting for a child while holding its parent can deadlock the application, so it is the last
 * resort. */
static bool waits_for_locks(const struct family_run *r)
{
    return r->state.pass >= PATIENT_PASS + TRIES_BEFORE_WAITING ||
           r->lease->tries >= TRIES_BEFORE_WAITING;
}

/* Locks the rows that the job still selects. A subquery may look at children that are already
 * gone, so it is not asked again about a family that is partly erased. IS TRUE keeps the
 * optimizer to the key's index. */
static struct family_rows lock_roots(struct family_run *r, const struct family_rows *keys)
{
    struct family_db *db = &r->db;
    struct family_table *t = keys->table;
    bool is_skipping = db->has_skip_locked && !is_patient(r);
    const bool has_subquery = dr_sql_has_subquery(db->x.dialect, t->seed);
    const char *seed = r->state.is_begun && has_subquery ? "1 = 1" : t->seed;
    dr_sql_enter_zone(&db->x, r->model->zone);
    struct family_rows locked =
        family_handles(db, t,
                       dr_sql_format(&db->x, "%s AND (%s) IS TRUE", family_by_key(db, keys),
                                     family_erasable(db, t, seed)),
                       is_skipping ? " FOR UPDATE SKIP LOCKED" : db->x.syntax->delete_lock);
    /* The subquery has not seen the child of a writer that this statement waited for. */
    if (db->x.dialect != DR_SQL_SQLITE && locked.count > 0 && has_subquery && !r->state.is_begun &&
        json_object_get(r->job, "keep_newest") == nullptr) {
        locked = family_handles(
            db, t, dr_sql_format(&db->x, "%s AND (%s) IS TRUE", family_by_key(db, &locked), seed),
            "");
    }
    dr_sql_leave_zone(&db->x, r->model->zone);
    if (is_skipping && locked.count < keys->count && family_keys_matching(r, keys) > locked.count) {
        r->state.needs_pass = true;
    }
    return locked;
}

/* PostgreSQL. Rows are chosen in the job's time zone and archived in UTC, so they are locked first,
 * and then deleted by their positions. */
static void erase_keyless(struct family_run *r, struct family_table *t)
{
    struct family_db *db = &r->db;
    const char *due = family_erasable(db, t, t->seed);
    dr_sql_enter_zone(&db->x, r->model->zone);
    const struct dr_sql_rows found = dr_sql_query(
        &db->x,
        "WITH due AS (SELECT tableoid AS part, ctid AS place FROM %s WHERE %s LIMIT %" PRIu64
        " FOR UPDATE) "
        "SELECT string_agg(term, ' OR '), (SELECT count(*) FROM due) FROM (SELECT format('tableoid "
        "= %%s AND ctid = ANY (%%L)', part, array_agg(place)) AS term "
        "FROM (TABLE due LIMIT %" PRIu64 ") batch GROUP BY part) terms",
        t->quoted, due, r->rows_max + 1, r->rows_max);
    dr_sql_leave_zone(&db->x, r->model->zone);
    if (found.count == 0) {
        return;
    }
    const uint64_t count = (uint64_t)found.at[0][1].number;
    family_set(db, db->x.syntax->use_indexes);
    const uint64_t deleted =
        found.at[0][0].text == nullptr ? 0 : family_delete_where(r, t, found.at[0][0].text);
    if (deleted < count && deleted < r->rows_max) {
        dr_sql_fail(&db->x, DR_CONFLICT,
                    "locked rows of %s were not deleted; check for triggers that prevent it",
                    t->shown);
    } else if (deleted < count && r->stop == FAMILY_GOING) {
        r->stop = FAMILY_FULL;
    }
}

/* DR_STOPPED if the batch must be tried with fewer keys. */
static enum dr_code judge_batch(const struct family_run *r)
{
    const bool is_part = r->stop == FAMILY_FULL && r->is_alone && r->rows_max > 0;
    return !family_ok(&r->db) || r->stop == FAMILY_GOING || is_part ? r->db.x.rc : DR_STOPPED;
}

static enum dr_code erase_families(void *run, struct dr_err *err)
{
    struct family_run *r = run;
    const struct family_rows *keys = r->roots;
    r->has_begun = true;
    r->stop = FAMILY_GOING;
    r->is_alone = keys->count == 1;
    r->locked_roots = (struct family_rows){};
    /* Its DELETE has no LIMIT. A time limit stands in for one, and a batch that overflows is rolled
     * back. */
    r->skips_precount = r->db.x.is_pg && !r->is_alone && !r->has_met_obstacle;
    if (keys->table->key.count == 0 && dr_json_get_flag(r->job, "allow_no_key")) {
        erase_keyless(r, keys->table);
        return judge_batch(r);
    }
    if (keys->table->key.count == 0) {
        family_purge_where(r, keys->table, family_erasable(&r->db, keys->table, keys->table->seed));
        return judge_batch(r);
    }
    struct family_rows locked = {};
    if (!r->state.is_sweeping) {
        r->locked_roots = locked = lock_roots(r, keys);
    }
    family_set(&r->db, waits_for_locks(r) ? nullptr : r->db.x.syntax->brief_wait);
    family_indexes_prefer(r->model);
    family_originals_read(r, &locked);
    family_set(&r->db, r->skips_precount ? "SET LOCAL statement_timeout = 500" : nullptr);
    family_purge_rows(r, locked);
    if (keys->table->has_nullable_key && locked.count < keys->count && !r->state.is_sweeping) {
        family_purge_null_keys(r, keys->table,
                               family_erasable(&r->db, keys->table, keys->table->seed));
    }
    family_set(&r->db, r->skips_precount ? "SET LOCAL statement_timeout = 0" : nullptr);
    r->skips_precount = false;
    if (locked.count < keys->count) { /* the application may have deleted a chosen row itself */
        family_orphans_erase(r, keys);
    }
    return judge_batch(r);
}

static void advance(struct family_run *r, size_t count)
{
    if (r->state.is_sweeping) {
        r->state.offset += (json_int_t)count;
    } else {
        family_keys_advance(r, count);
    }
}

/* Adds the frame's rows to the state, and returns how many were deleted. */
static uint64_t count_frame(struct family_run *r)
{
    uint64_t deleted = 0;
    DR_JSON_EACH (section, r->frame.sections) {
        const char *table = dr_json_get_text(section, "shown");
        bool is_deleted = json_object_get(section, "reset") == nullptr;
        json_t **counts = is_deleted ? &r->state.deleted : &r->state.changed;
        uint64_t rows = dr_json_get_count(section, "rows");
        uint64_t total = dr_json_get_count(*counts, table) + rows;
        dr_json_put(counts, table, json_integer((json_int_t)total));
        deleted += is_deleted ? rows : 0;
    }
    r->state.done += (json_int_t)deleted;
    return deleted;
}

static enum dr_code check_batch(void *run, struct dr_err *err)
{
    family_check_definitions(run);
    family_originals_complete(run);
    return judge_batch(run);
}

static enum dr_code archive_batch(void *run, struct dr_err *err)
{
    struct family_run *r = run;
    const size_t roots = r->roots->count;
    const struct family_frame *f = &r->frame;
    r->state.is_begun = r->stop == FAMILY_FULL;
    if (!r->state.is_begun) {
        advance(r, roots);
    }
    r->report->items = count_frame(r);
    r->report->read = f->rows;
    r->report->trips = TRIPS_PER_TABLE * r->model->table_count;
    r->report->unindexed = family_indexes_missing(r->model);
    r->report->bytes = f->bytes;
    r->report->is_full = 2 * f->rows >= r->rows_max;
    const enum dr_code rc = family_journal_sync(r, err);
    r->roots_max = clamp(2 * r->roots_max, FAMILY_KEYS_PER_FRAME);
    r->rows_per_root = (f->rows + roots - 1) / roots;
    uint64_t bytes_per_row = f->rows == 0 ? 0 : f->bytes / f->rows;
    r->bytes_per_row = bytes_per_row > r->bytes_per_row / 2 ? bytes_per_row : r->bytes_per_row / 2;
    return rc;
}

static void give_way(struct family_run *r, const struct family_rows *keys)
{
    struct family_db *db = &r->db;
    size_t roots = keys->count;
    bool is_locked = family_result(db, nullptr) == DR_BUSY;
    r->has_met_obstacle |=
        is_locked || r->stop == FAMILY_HEAVY || r->frame.rows > SHRINK_FACTOR * r->rows_max;
    dr_sql_leave_zone(&db->x, r->model->zone); /* a failure may have left either setting behind */
    family_set(db, db->x.syntax->checks_on);
    if (r->stop == FAMILY_HEAVY) {
        r->bytes_per_row = r->bytes_max / clamp(clamp(r->frame.rows, r->rows_max) / 2, ROWS_MAX);
    } else if (roots > 1) {
        r->roots_max = clamp(roots / SHRINK_FACTOR, roots);
    } else if (r->stop == FAMILY_FULL && !is_locked) {
        dr_sql_fail(&db->x, DR_BRAKED, "no more rows may be deleted");
    } else {
        r->state.needs_pass = r->state.needs_pass || is_locked;
        r->state.is_begun = false;
        if (r->state.is_sweeping && !is_locked) {
            r->state.orphans += (json_int_t)family_orphans_count(r, keys);
        }
        advance(r, 1);
    }
}

static void erase(struct family_run *r, const struct family_rows *keys,
                  struct dr_step_report *report)
{
    struct family_db *db = &r->db;
    family_set(db, db->x.syntax->long_wait); /* MariaDB's SKIP LOCKED fails when the timeout is 0 */
    r->roots = keys;
    r->report = report;
    r->has_begun = false;
    struct dr_sql_transaction t = {
        .change = erase_families, .check = check_batch, .before_commit = archive_batch, .arg = r};
    if (keys->count == 0) {
        dr_sql_fail(&db->x, DR_CORRUPT, "the archive does not match the collected keys");
    }
    family_journal_transact(r, &t);
    const bool is_cut_short = db->x.rc == DR_STOPPED && r->stop != FAMILY_GOING;
    if (r->has_begun && t.is_undone &&
        (is_cut_short || (db->x.rc == DR_BUSY && !r->state.is_begun))) {
        give_way(r, keys);
    }
}

static void save_state(struct family_run *r)
{
    r->unsaved_batches = 0;
    struct dr_sql_transaction t = {.before_commit = family_journal_sync, .arg = r};
    family_journal_transact(r, &t);
}

/* Orphans are rare, so they are looked for without a transaction first. */
static void sweep(struct family_run *r, uint64_t count_max, struct dr_step_report *report)
{
    struct family_state *s = &r->state;
    struct family_rows parents =
        family_deleted_parents(r, (uint64_t)s->frame, &s->offset, count_max);
    if (parents.count == 0) {
        s->frame++;
        s->offset = 0;
    } else if (family_orphans_count(r, &parents) > 0) {
        erase(r, &parents, report);
    } else {
        advance(r, parents.count);
        s->is_begun = false;
        r->rows_per_root = 0;
        r->roots_max = clamp(2 * r->roots_max, FAMILY_KEYS_PER_FRAME);
        if (++r->unsaved_batches == SWEEP_SAVE_EVERY) {
            save_state(r);
        }
    }
}

static bool needs_sweep(const struct family_run *r)
{
    for (size_t i = 0; i < r->model->order_count; i++) {
        if (family_may_get_orphans(r, r->model->order[i])) {
            return true;
        }
    }
    return false;
}

/* Starts the next pass or the sweep. True if neither is needed. */
static bool end_pass(struct family_run *r)
{
    struct family_state *s = &r->state;
    if (!s->needs_pass && (s->is_sweeping || !needs_sweep(r))) {
        if (s->is_sweeping) {
            save_state(r); /* for the certificate */
        }
        return true;
    }
    s->is_sweeping = !s->needs_pass;
    s->needs_pass = false;
    s->frame = s->is_sweeping ? s->first_frame : 0;
    s->orphans = 0;
    r->rows_per_root = 0;
    if (!s->is_sweeping && ++s->pass > PATIENT_PASS) {
        save_state(r);
        dr_sql_fail(&r->db.x, DR_BUSY, "the remaining rows are locked by other transactions");
    }
    return false;
}

bool family_erase_batch(struct family_run *r, const struct dr_budget *budget,
                        struct dr_step_report *report)
{
    if (r->state.is_sweeping ? (uint64_t)r->state.frame >= r->frame_count : family_keys_at_end(r)) {
        bool is_done = end_pass(r);
        if (is_done) {
            family_journal_seal(r);
        }
        return is_done;
    }
    uint64_t count_max = size_batch(r, budget);
    if (r->state.is_sweeping) {
        sweep(r, count_max, report);
    } else {
        struct family_rows keys = family_keys_next(r, count_max);
        erase(r, &keys, report);
    }
    return false;
}
