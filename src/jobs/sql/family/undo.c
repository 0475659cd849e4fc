/* SPDX-License-Identifier: Apache-2.0 */
/* A round of the rollback: walks the journal from its newest frame to its oldest, with one
 * transaction for each frame. A frame can be put back any number of times.
 *
 * The progress in the frames must join up. A frame that claims more than the next one starts from
 * is void, and a gap is what the damaged frames in between have deleted. So the counts add up to
 * the deleted rows without anything being read from a damaged frame. */
#include "jobs/sql/family/run_private.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/fault.h"
#include "base/hash.h"
#include "engine/archive_registry/certificate.h"
#include "engine/step/verdict.h"
#include "engine/tier/tier.h"
#include "engine/undo/later.h"
#include "sql/rows/orphans.h"

constexpr int TRIED_ROWS_MAX = 5000;
constexpr int TRIED_FRAMES_MAX = 50;
constexpr int SPLIT_FACTOR = 4;

static bool is_writing(const struct family_run *r)
{
    return r->env->undo->restore.mode == DR_RESTORE_WRITE;
}

static bool is_copying(const struct family_run *r)
{
    return r->env->undo->choice != nullptr && r->env->undo->choice->aim.is_copy;
}

/* ---- the list ---- */

static void list_row(void *arg, const struct family_section *s, const struct dr_reject *reject,
                     json_t *marks)
{
    struct family_run *r = arg;
    json_t *more = s->reset != nullptr ? json_pack("{s:b}", "reference", true)
                                       : json_pack("{s:O*}", "hashes", marks);
    dr_undo_list_with(r->env->undo, r->walk.position, s->shown, reject, more);
    json_decref(more);
    r->walk.rejected[dr_reject_disposition(reject->cause)]++;
}

/* The list is also the memory of the rows that stayed out before this lease. */
static void recall_line(void *arg, const json_t *line)
{
    struct family_run *r = arg;
    const json_t *hashes = json_object_get(line, "hashes");
    const char *disposition = dr_json_get_text(line, "fate");
    bool is_conflict = disposition != nullptr &&
                       strcmp(disposition, dr_disposition_name(DR_DISPOSITION_CONFLICT)) == 0;
    for (size_t i = 0; i < json_array_size(hashes); i++) {
        const char *text = json_string_value(json_array_get(hashes, i));
        family_counts_set(&r->db, &r->restorer.lost,
                          text == nullptr ? 0 : strtoull(text, nullptr, 16),
                          1 + (is_conflict ? DR_DISPOSITION_CONFLICT : DR_DISPOSITION_MISFIT));
    }
}

static void list_damage(struct family_run *r, const char *table, uint64_t rows)
{
    dr_undo_list_damage(r->env->undo, r->walk.position, table, rows,
                        "the part of the archive that held these rows is damaged or missing");
    r->walk.rejected[DR_DISPOSITION_DAMAGED] += rows;
}

/* ---- frames ---- */

/* Format 1 has no links in its frames, so today's are used. */
static const json_t *links_of(struct family_run *r, const json_t *manifest)
{
    const json_t *links = json_object_get(manifest, "links");
    if (links == nullptr && r->walk.todays_links == nullptr && family_ok(&r->db)) {
        struct family_model *m = family_model_create_bare(&r->db, r->job);
        r->walk.todays_links = m == nullptr ? nullptr : family_links_json(m, r->job);
        family_links_rename_back(&r->db, r->walk.todays_links, r->env->undo->restore.fit);
        family_model_destroy(m);
    }
    return links != nullptr ? links : r->walk.todays_links;
}

struct family_sections family_frame_sections(struct family_run *r, const struct family_entry *e)
{
    struct family_sections all = family_sections_parse(&r->db, e->manifest);
    family_sections_fill(&r->db, &all, e->item, e->item_count);
    const json_t *links = all.count == 0 ? nullptr : links_of(r, e->manifest);
    for (size_t i = 0; links == r->walk.todays_links && i < all.count; i++) {
        const char *table = all.at[i].shown;
        uint64_t hash = dr_fnv1a(DR_FNV_START, table, strlen(table));
        if (all.at[i].reset == nullptr && family_counts_add(&r->db, &r->walk.tables_met, hash)) {
            family_follow_rename(&r->restorer, &all.at[i].shape, r->walk.todays_links,
                                 r->state.deleted);
        }
    }
    for (size_t i = 0; i < all.count; i++) {
        struct family_section *s = &all.at[i];
        family_section_link(&r->restorer, s, links);
        /* Without its mention of an erased person, a row no longer depends on that person's. */
        if (s->reset == nullptr) {
            dr_sql_clear_mentions(&(struct dr_sql_part){&s->shape, s->row, s->count},
                                  &r->restorer.restore);
        }
    }
    return all;
}

static struct family_sections sections_of(struct family_run *r, const struct family_entry *e)
{
    struct family_sections all = family_frame_sections(r, e);
    (void)family_choose_rows(r, e, &all);
    return all;
}

static bool has_flag(const struct family_entry *e, const char *state, const char *flag)
{
    return dr_json_get_flag(json_object_get(e->manifest, state), flag);
}

/* Reads a frame, and tells the restorer of the tables that it deleted from. */
static struct family_entry meet_frame(struct family_run *r, uint64_t n)
{
    const struct family_entry e = family_journal_try(r, n);
    const json_t *sections = json_object_get(e.manifest, "sections");
    for (size_t i = 0; r->restorer.earlier != nullptr && i < json_array_size(sections); i++) {
        const json_t *s = json_array_get(sections, i);
        json_t *entry =
            json_array_get(json_object_get(e.manifest, "tables"), dr_json_get_count(s, "entry"));
        const char *table = dr_json_get_text(s, "shown");
        if (table != nullptr && dr_json_get_text(entry, "table") != nullptr &&
            json_object_get(s, "reset") == nullptr) {
            family_have(&r->db, json_object_set(r->restorer.earlier, table, entry) == 0);
        }
    }
    return e;
}

void family_each_frame(struct family_run *r,
                       bool (*visit)(struct family_run *r, const struct family_entry *e))
{
    bool is_wanted = true;
    for (uint64_t n = r->frame_count;
         is_wanted && family_ok(&r->db) && n-- > (uint64_t)r->state.first_frame;) {
        struct family_entry e = meet_frame(r, n);
        dr_arena_reset(r->db.x.arena);
        is_wanted = e.manifest == nullptr || visit(r, &e);
        json_decref(e.manifest);
    }
}

/* Takes the frame's tables off the state's lists, until none is left. */
static bool compare_frame(struct family_run *r, const struct family_entry *e)
{
    struct family_sections all = family_sections_parse(&r->db, e->manifest);
    for (size_t i = 0; i < all.count; i++) {
        struct family_section *s = &all.at[i];
        if (json_object_del(s->reset == nullptr ? r->state.deleted : r->state.changed, s->shown) ==
            0) {
            family_section_link(&r->restorer, s, nullptr);
            family_restore_compare(&r->restorer, &(struct family_sections){s, 1});
        }
    }
    return json_object_size(r->state.deleted) + json_object_size(r->state.changed) > 0;
}

static bool note_resets(struct family_run *r, const struct family_entry *e)
{
    const json_t *changed = json_object_get(json_object_get(e->manifest, "after"), "changed");
    struct family_sections all = sections_of(r, e);
    for (size_t i = 0; i < all.count; i++) {
        if (all.at[i].reset != nullptr &&
            json_object_get(r->state.deleted, all.at[i].shown) != nullptr) {
            family_resets_note(&r->restorer, &all.at[i]);
        }
    }
    family_mend_note(&r->restorer, json_object_get(e->manifest, "originals"));
    return json_object_size(changed) > 0 || dr_json_get_flag(r->job, "allow_triggers");
}

static bool has_reset_and_deleted_rows(const struct family_state *s)
{
    DR_JSON_MEMBERS (table, count, s->changed) {
        if (json_object_get(s->deleted, table) != nullptr) {
            return true;
        }
    }
    return false;
}

/* ---- the walk ---- */

static uint64_t difference(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

/* Lists the rows between the state `after` (NULL: the start) and the one that the walk has reached.
 * Rows that were only changed count if nothing else does, so that the loss is never silent. */
static void list_gap(struct family_run *r, const json_t *after)
{
    const struct family_walk *w = &r->walk;
    uint64_t rows = difference(w->done, dr_json_get_count(after, "done"));
    if (rows == 0 && w->state != nullptr) {
        rows = difference(family_state_progress(w->state), family_state_progress(after));
    } else if (rows == 0) {
        rows = w->has_damage && dr_json_get_flag(after, "begun");
    } else if (w->state != nullptr) {
        DR_JSON_MEMBERS (table, count, json_object_get(w->state, "deleted")) {
            uint64_t own = difference((uint64_t)json_integer_value(count),
                                      dr_json_get_count(json_object_get(after, "deleted"), table));
            if (own > 0 && own <= rows) {
                list_damage(r, table, own);
                rows -= own;
            }
        }
    }
    if (rows > 0) {
        list_damage(r, nullptr, rows);
    }
}

/* The queue has not heard of a damaged frame at the end, so its rows may be deleted and uncounted.
 * The number of its items stands in for them. */
static void count_unknown_tail(struct family_run *r, const json_t *after)
{
    struct dr_checkpoint *m = &r->lease->checkpoint;
    struct family_walk *w = &r->walk;
    uint64_t done = dr_json_get_count(after, "done") + w->tail_rows;
    m->done = w->done = done > m->done ? done : m->done;
}

static void pass_damaged(struct family_run *r, uint64_t n)
{
    const struct dr_archive_frame f = dr_archive_frame_at(r->reader, n);
    r->walk.has_damage = true;
    r->walk.tail_rows += f.count == 0 && n >= r->lease->checkpoint.archive_frames
                             ? 1
                             : f.deleted + (n >= r->lease->checkpoint.archive_frames
                                                ? difference(f.count, f.deleted + f.stayed)
                                                : 0);
}

/* Moves the walk to a readable frame, and tells the restorer what kind of frame it is. */
static void reach(struct family_run *r, const struct family_entry *e)
{
    struct family_walk *w = &r->walk;
    struct family_restorer *x = &r->restorer;
    json_t *after = json_object_get(e->manifest, "after");
    bool has_rows = dr_json_get_length(e->manifest, "sections") > 0;
    if (!is_copying(r)) {
        family_counts_from_json(&r->db, json_object_get(e->manifest, "twins"), &x->twins);
    }
    x->is_void =
        w->state != nullptr && family_state_progress(after) > family_state_progress(w->state);
    if (x->is_void) {
        return;
    }
    if (w->state == nullptr) {
        count_unknown_tail(r, after);
    }
    uint64_t damaged = w->rejected[DR_DISPOSITION_DAMAGED];
    list_gap(r, after);
    bool has_gap = w->rejected[DR_DISPOSITION_DAMAGED] > damaged;
    x->follows_damage |= has_gap;
    x->is_root_damaged = dr_json_get_flag(after, "begun") &&
                         (x->is_root_damaged || (has_gap && !dr_json_get_flag(w->state, "begun")));
    json_decref(w->state);
    w->state = json_incref(has_rows ? json_object_get(e->manifest, "before") : after);
    w->done = dr_json_get_count(w->state, "done");
    w->has_damage = false;
}

/* Identical rows have the same parent, so they are in several frames only if their family is, or if
 * some of them were written after it had gone, or if each is a family of its own. */
static void count_twins(struct family_run *r, const struct family_entry *e,
                        struct family_sections *all)
{
    struct family_restorer *x = &r->restorer;
    const json_t *before = json_object_get(e->manifest, "before");
    bool is_late = dr_json_get_flag(before, "sweep") || dr_json_get_count(before, "pass") > 0 ||
                   family_twins_are_scattered(r, e);
    if (x->is_void) {
        return;
    }
    if (!dr_json_get_flag(before, "begun")) {
        dr_set_fini(&x->family_twins);
    }
    if (!is_late && !dr_json_get_flag(before, "begun")) {
        return;
    }
    if (all->at == nullptr) {
        *all = sections_of(r, e);
    }
    for (size_t i = 0; i < all->count; i++) {
        family_twins_add(x, &all->at[i], is_late ? &x->twins : &x->family_twins);
    }
}

/* Orphans come back before their parents, so the parents' fate is looked up ahead. Reads another
 * frame. */
static void predict_parents(struct family_run *r, const json_t *before)
{
    struct family_entry source = family_journal_try(r, dr_json_get_count(before, "frame"));
    struct family_sections all = sections_of(r, &source);
    for (size_t n = 0; n < all.count; n++) {
        struct family_section *s = &all.at[n];
        if (s->reset != nullptr || s->children == nullptr) {
            continue;
        }
        family_resets_find_restored(&r->restorer, s);
        family_look(&r->restorer, &(struct dr_sql_part){&s->shape, s->row, s->count});
        for (size_t i = 0; i < s->count; i++) {
            if (s->row[i].outcome == DR_ROW_REJECTED ||
                (s->row[i].outcome == DR_ROW_PENDING && dr_undo_is_withheld(&s->row[i].reject))) {
                family_lose(&r->restorer, s, &s->row[i], nullptr);
            }
        }
    }
    json_decref(source.manifest);
}

/* Waits for the COMMIT of a worker that has died. No row lock can, since its rows are invisible. */
static void await_earlier_worker(struct family_run *r)
{
    struct family_db *db = &r->db;
    uint64_t id =
        dr_fnv1a((uint64_t)r->lease->step_id, &r->state.started_at, sizeof r->state.started_at);
    if (db->x.is_pg) {
        dr_sql_count(&db->x, "SELECT pg_advisory_xact_lock(%" PRId64 ")", (int64_t)(id >> 1));
    } else if (db->x.dialect == DR_SQL_MARIADB && !r->walk.lacks_named_locks && family_ok(db)) {
        bool is_ours = dr_sql_count(&db->x, "SELECT GET_LOCK('drover %" PRIx64 "', 10)", id) == 1;
        if (!family_ok(db) && dr_sqldb_is_alive(db->server)) { /* as on Galera */
            r->walk.lacks_named_locks = family_result(db, nullptr) != DR_OK;
        } else if (!is_ours) {
            dr_sql_fail(&db->x, DR_BUSY, "an earlier connection of this rollback is still at work");
        }
    }
}

static void commit(struct family_run *r)
{
    struct family_db *db = &r->db;
    if (family_ok(db)) {
        db->x.rc = dr_fault_pass("family.changed", &db->err);
    }
    if (family_ok(db)) {
        db->x.rc = r->env->still_mine(r->env->arg, &db->err);
    }
    family_commit(db);
    if (family_ok(db)) {
        db->x.rc = dr_fault_pass("family.committed", &db->err);
    }
    if (db->x.dialect == DR_SQL_MARIADB && !r->walk.lacks_named_locks) {
        dr_sql_exec(&db->x, "DO RELEASE_ALL_LOCKS()");
    }
}

/* Sets *awaiting_out to the result of family_choose_rows. */
static struct family_sections restore_chosen(struct family_run *r, const struct family_entry *e,
                                             uint64_t *awaiting_out)
{
    struct family_restorer *x = &r->restorer;
    struct family_sections all = family_frame_sections(r, e);
    const bool has_children = !is_copying(r) || r->env->undo->choice->aim.table == nullptr;
    x->links = json_object_get(e->manifest, "links");
    x->orphans = json_object_get(e->manifest, DR_SQL_ORPHANS);
    x->is_part = has_flag(e, "after", "begun");
    x->had_triggers = dr_json_get_flag(r->job, "allow_triggers") &&
                      !json_is_false(json_object_get(e->manifest, "triggers"));
    family_mend_begin(x, has_children ? json_object_get(e->manifest, "originals") : nullptr, &all);
    *awaiting_out = family_choose_rows(r, e, &all);
    family_restore(x, &all);
    x->links = x->orphans = nullptr;
    return all;
}

static void unlist(struct dr_str *lines, size_t kept_bytes)
{
    if (lines->len > kept_bytes) {
        lines->len = kept_bytes;
        lines->data[kept_bytes] = '\0';
    }
}

/* Deferred triggers are asked at the end of the frame, since they may need a whole family. If one
 * objects, the frame is done again with each row checked at once, so that the others come back. */
static struct family_sections restore_checked(struct family_run *r, const struct family_entry *e)
{
    struct family_db *db = &r->db;
    struct dr_str *lines = &r->env->undo->lines;
    const struct family_walk before = r->walk;
    const size_t listed_bytes = lines->len;
    bool may_defer = db->x.is_pg;
    uint64_t awaiting = 0;
    family_set(db, may_defer ? "SAVEPOINT frame" : nullptr);
    struct family_sections all = restore_chosen(r, e, &awaiting);
    r->walk.undone += r->restorer.is_void ? 0 : awaiting;
    r->walk.written += awaiting;
    if (!may_defer || !family_ok(db)) {
        return all;
    }
    dr_sql_exec(&db->x, "SAVEPOINT deferred");
    dr_sql_exec(&db->x, "SET CONSTRAINTS ALL IMMEDIATE");
    if (!family_is_refusal(db)) {
        family_set(db, is_writing(r) ? nullptr : "ROLLBACK TO SAVEPOINT deferred");
        dr_sql_exec(&db->x, "RELEASE SAVEPOINT frame");
        return all;
    }
    (void)family_result(db, nullptr);
    dr_sql_exec(&db->x, "ROLLBACK TO SAVEPOINT frame");
    memcpy(r->walk.rejected, before.rejected, sizeof before.rejected);
    unlist(lines, listed_bytes);
    r->restorer.checks_at_once = true;
    all = restore_chosen(r, e, &awaiting);
    r->restorer.checks_at_once = false;
    dr_sql_exec(&db->x, "RELEASE SAVEPOINT frame");
    return all;
}

static struct family_sections try_frame(struct family_run *r, uint64_t n, struct family_entry *e)
{
    if (is_writing(r)) {
        family_begin(&r->db);
        await_earlier_worker(r);
    }
    if (has_flag(e, "before", "sweep")) {
        predict_parents(r, json_object_get(e->manifest, "before"));
        json_decref(e->manifest);
        *e = family_journal_read(r, n);
    }
    struct family_sections all = restore_checked(r, e);
    family_mend(&r->restorer, &all, dr_str_text(&r->env->undo->personal));
    if (is_writing(r)) {
        commit(r);
    }
    return all;
}

/* MariaDB and MySQL may limit the size of a transaction. What triggers do can only be taken back
 * within the frame's own transaction, so such a frame is never split. */
static bool must_split(const struct family_run *r)
{
    const struct family_restorer *x = &r->restorer;
    return r->db.x.rc == DR_NOMEM && r->db.x.dialect == DR_SQL_MARIADB && is_writing(r) &&
           x->piece_rows != 1 && !x->is_void && !x->had_triggers && !x->has_triggers;
}

/* A dry run takes back what it has written. */
static bool is_in_table(const struct family_run *r, const struct dr_sql_row *row)
{
    if (!is_writing(r)) {
        return row->outcome == DR_ROW_SAME;
    }
    const struct dr_reject *reject = row->outcome == DR_ROW_REJECTED ? &row->reject : nullptr;
    return row->outcome != DR_ROW_PENDING && dr_tier_is_back(reject);
}

static void note_returns(struct family_run *r, uint64_t n, const struct family_sections *all)
{
    if (!family_ok(&r->db) || !dr_step_changes_tier(r->env, r->lease)) {
        return;
    }
    DR_AUTO(tier_returns) struct dr_tier_returns returns = dr_tier_returns_of(r->lease, n);
    for (size_t i = 0; i < all->count; i++) {
        for (size_t k = 0; all->at[i].reset == nullptr && k < all->at[i].count; k++) {
            const struct dr_sql_row *row = &all->at[i].row[k];
            if (is_in_table(r, row)) {
                dr_tier_returns_add(&returns, row->number);
            }
        }
    }
    r->db.x.rc = dr_queue_tier_add_returns(r->env->queue, &returns, &r->db.err);
}

static struct family_sections put_back(struct family_run *r, uint64_t n, struct family_entry *e)
{
    struct family_restorer *x = &r->restorer;
    const struct family_walk before = r->walk;
    const size_t listed_bytes = r->env->undo->lines.len;
    struct family_sections all = try_frame(r, n, e);
    while (must_split(r)) {
        x->piece_rows = (x->piece_rows > 0 ? x->piece_rows : e->item_count) / SPLIT_FACTOR + 1;
        (void)family_result(&r->db, nullptr);
        family_rollback(&r->db);
        family_set(&r->db, r->db.x.syntax->checks_on);
        memcpy(r->walk.rejected, before.rejected, sizeof before.rejected);
        unlist(&r->env->undo->lines, listed_bytes);
        r->walk.written += x->committed;
        all = try_frame(r, n, e);
    }
    x->piece_rows = 0;
    note_returns(r, n, &all);
    r->walk.undone += r->restorer.undone;
    r->walk.written += r->restorer.written;
    return all;
}

/* Handles the frame at the walk's position. With `is_done_already` it only learns from it. Returns
 * the number of its items. */
static uint64_t step(struct family_run *r, bool is_done_already)
{
    uint64_t n = r->frame_count - 1 - r->walk.position;
    struct family_entry e = meet_frame(r, n);
    struct family_sections all = {};
    if (e.manifest == nullptr) {
        if (family_ok(&r->db)) {
            pass_damaged(r, n);
        }
        return 0;
    }
    reach(r, &e);
    if (!family_is_frame_chosen(r, n) || (r->restorer.is_void && family_witness_has_voided(r, n))) {
        e.item_count = 0;
    } else if (dr_json_get_length(e.manifest, "sections") > 0) {
        all = is_done_already ? all : put_back(r, n, &e);
        count_twins(r, &e, &all);
    }
    json_decref(e.manifest);
    return e.item_count;
}

static bool is_at_end(const struct family_run *r)
{
    return r->walk.position + (uint64_t)r->state.first_frame >= r->frame_count;
}

/* A dry run takes several small frames in one transaction, so that children meet their parents.
 * Leaves the walk at the last of them. */
static uint64_t try_frames(struct family_run *r)
{
    uint64_t rows = 0;
    family_begin(&r->db);
    for (unsigned frames = 0;
         family_ok(&r->db) && !is_at_end(r) && rows < TRIED_ROWS_MAX && frames < TRIED_FRAMES_MAX;
         frames++) {
        dr_arena_reset(r->db.x.arena);
        rows += step(r, false);
        r->walk.position++;
    }
    r->walk.position--;
    family_rollback(&r->db);
    return rows;
}

/* The only time that a rollback writes to the journal. A purge that runs again must know of it. */
static void begin_first_round(struct family_run *r, bool is_void)
{
    const struct dr_lease *l = r->lease;
    if (l->undo_round <= (is_writing(r) ? 0U : 1U)) {
        family_twins_find_left(r);
    }
    if (is_writing(r)) {
        family_journal_end(r, is_void, &r->restorer.twins);
    }
}

static void resume(struct family_run *r)
{
    struct dr_undo *undo = r->env->undo;
    struct dr_checkpoint *m = &r->lease->checkpoint;
    while (family_ok(&r->db) && r->walk.position < m->undo_position && !is_at_end(r)) {
        dr_arena_reset(r->db.x.arena);
        (void)step(r, true);
        r->walk.position++;
    }
    dr_undo_discard(undo);
    if (m->undo_position == 0) { /* version 0.2 has left counts, but no position */
        m->undone = m->conflicts = m->misfits = m->damaged = 0;
    }
    undo->is_repeat_possible = true;
    if (family_ok(&r->db)) {
        r->db.x.rc = dr_undo_resume(undo, m->undo_position, &r->db.err);
    }
    if (family_ok(&r->db) && m->conflicts + m->misfits + m->damaged > 0) {
        r->db.x.rc = dr_undo_recall(undo, recall_line, r, &r->db.err);
    }
}

void family_undo_open(struct family_run *r)
{
    struct family_db *db = &r->db;
    struct dr_checkpoint *m = &r->lease->checkpoint;
    const bool is_restore = r->env->undo->choice != nullptr;
    const bool is_comparing = r->env->undo->restore.mode == DR_RESTORE_COMPARE;
    family_restorer_init(&r->restorer, db, &r->env->undo->restore);
    if (family_ok(db)) {
        dr_sql_loader_obey(r->restorer.loader, dr_sql_legal_gate(db->holds));
    }
    r->restorer.list = list_row;
    r->restorer.arg = r;
    r->restorer.earlier = json_object();
    r->restorer.disables_triggers =
        dr_json_get_flag(r->job, "undo_without_triggers") ||
        dr_json_get_flag(r->env->undo->restore.fit, DR_FIT_WITHOUT_TRIGGERS);
    if (family_ok(db) && is_writing(r) && !is_restore) {
        db->x.rc = dr_certificate_withdraw(r->env->queue, r->lease->op_id, &db->err);
    }
    bool has_end = family_journal_inspect(r);
    if (is_comparing && !is_restore) {
        r->restorer.purged = json_copy(r->state.deleted); /* compare_frame empties the original */
        return;
    }
    if (family_ok(db)) {
        db->x.rc = dr_step_reopen_frames(r->env, r->lease, r->reader, &db->err);
    }
    if (has_end && !r->state.is_undo && !is_restore && m->undo_position == 0) {
        begin_first_round(r, family_journal_is_last_void(r));
    } else if (has_end && !r->state.is_undo && is_restore && !is_copying(r)) {
        (void)family_journal_is_last_void(r);
        if (!is_comparing) {
            family_twins_find_left(r);
        }
    }
    r->restorer.purged = json_incref(r->state.deleted);
    r->walk.done = m->done;
    if (has_end && family_ok(db)) {
        r->walk.state = family_state_json(r);
        r->walk.done = m->done = (uint64_t)r->state.done;
    }
    if (has_reset_and_deleted_rows(&r->state) || dr_json_get_flag(r->job, "allow_triggers")) {
        family_each_frame(r, note_resets);
    }
    family_choose(r);
    if (!is_comparing) {
        resume(r);
    }
}

bool family_undo_batch(struct family_run *r, struct dr_step_report *report)
{
    struct family_walk *w = &r->walk;
    struct dr_checkpoint *m = &r->lease->checkpoint;
    bool is_last = is_at_end(r);
    if (r->env->undo->restore.mode == DR_RESTORE_COMPARE) {
        if (!r->chosen.is_ready) { /* choosing has compared */
            family_each_frame(r, compare_frame);
        }
        return true;
    }
    memset(w->rejected, 0, sizeof w->rejected);
    w->undone = w->written = 0;
    if (family_ok(&r->db)) {
        r->db.x.rc = dr_later_look(r->env, r->lease, &r->db.err);
    }
    if (!is_last) {
        report->read = is_writing(r) ? step(r, false) : try_frames(r);
    } else if (m->undo_position == w->position) { /* otherwise the last batch has been saved */
        if (w->state == nullptr) {
            count_unknown_tail(r, nullptr);
        }
        list_gap(r, nullptr);
    }
    if (family_ok(&r->db)) {
        r->db.x.rc = dr_undo_save(r->env->undo, &r->db.err);
    }
    if (!family_ok(&r->db)) {
        dr_undo_discard(r->env->undo);
        return false;
    }
    report->items = w->undone;
    r->env->undo->written += w->written;
    m->conflicts += w->rejected[DR_DISPOSITION_CONFLICT];
    m->misfits += w->rejected[DR_DISPOSITION_MISFIT];
    m->damaged += w->rejected[DR_DISPOSITION_DAMAGED];
    m->undo_position = ++w->position;
    return is_last;
}

void family_undo_close(struct family_run *r)
{
    family_restorer_fini(&r->restorer);
    family_choose_fini(&r->chosen);
    json_decref(r->walk.state);
    json_decref(r->walk.todays_links);
    dr_set_fini(&r->walk.tables_met);
}
