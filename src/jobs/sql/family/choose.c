/* SPDX-License-Identifier: Apache-2.0 */
/* Narrows the walk of a rollback to the chosen rows of a restore, with all that belonged to them.
 *
 *     spread   from the chosen rows to their children, until a pass finds no more
 *     count    the result, and note which other archived rows it depends on
 *     look     for those in the database; a row must not hang under a missing or a newer parent
 *
 * A row belongs to a parent if a purge of that parent alone would have deleted it. Only hashes of
 * the chosen rows are kept. The rows of erased people are spread in the same way, and left out.
 * Worker threads, or the planning thread. */
#include <string.h>

#include "jobs/sql/family/run_private.h"

#include "engine/privacy/erasure/sieve.h"
#include "engine/undo/undo.h"

static const struct dr_choice *choice_of(const struct family_run *r)
{
    return r->env->undo->choice;
}

static bool has_parent_in(struct family_run *r, const struct dr_set *parents,
                          const struct family_section *s, const struct dr_sql_row *row)
{
    for (const struct family_reference *ref = s->parents; ref != nullptr; ref = ref->next) {
        if (family_counts_get(parents, family_parent_hash(&r->db, s, ref, row)) > 0 &&
            (s->reset != nullptr || !dr_json_get_flag(ref->link, "resets"))) {
            return true;
        }
    }
    return false;
}

/* A reference comes back with the row that it pointed to, or with the row that held it. */
static bool is_reset_chosen(struct family_run *r, const struct family_section *s,
                            struct dr_sql_row *row)
{
    const struct dr_choice *c = choice_of(r);
    const bool has_parent = has_parent_in(r, &r->chosen.parents, s, row);
    const bool is_own = family_counts_get(&r->chosen.rows, family_row_identity(s, row)) > 0;
    if (c->aim.is_copy) {
        return has_parent && is_own;
    }
    return !c->is_partial || has_parent || (is_own && !family_is_orphan(&r->restorer, s, row));
}

static bool is_chosen(struct family_run *r, const struct dr_chosen_frame *f,
                      const struct family_section *s, size_t i)
{
    if (choice_of(r) == nullptr) {
        return true;
    }
    if (s->reset != nullptr) {
        return is_reset_chosen(r, s, &s->row[i]);
    }
    return !choice_of(r)->is_partial || dr_choice_has_item(f, s->first_item + i) ||
           has_parent_in(r, &r->chosen.parents, s, &s->row[i]);
}

static const struct dr_chosen_frame *frame_of(const struct family_run *r,
                                              const struct family_entry *e)
{
    return choice_of(r) == nullptr ? nullptr
                                   : dr_choice_frame(choice_of(r), r->lease->step_id, e->number);
}

/* Also a reference to such a row, which stays reset. */
static bool is_erased(struct family_run *r, const struct family_entry *e,
                      const struct family_section *s, size_t i)
{
    const struct family_chosen *c = &r->chosen;
    return c->erased.frame_count > 0 &&
           (dr_choice_has_item(dr_choice_frame(&c->erased, r->lease->step_id, e->number),
                               s->first_item + i) ||
            has_parent_in(r, &c->erased_parents, s, &s->row[i]));
}

/* Leaves out the other rows, and sections that are empty then. */
static void sieve(struct family_run *r, const struct family_entry *e, struct family_sections *all)
{
    const struct dr_chosen_frame *f = frame_of(r, e);
    bool is_joined = false;
    size_t sections = 0;
    for (size_t n = 0; n < all->count; n++) {
        struct family_section s = all->at[n];
        size_t rows = 0;
        for (size_t i = 0; i < s.count; i++) {
            if (is_chosen(r, f, &s, i) && !is_erased(r, e, &s, i)) {
                s.row[rows++] = s.row[i];
            }
        }
        s.count = rows;
        s.is_joined = is_joined && s.is_joined;
        is_joined = rows > 0 || s.is_joined;
        all->at[sections] = s;
        sections += rows > 0;
    }
    all->count = sections;
}

static void aim(const struct dr_aim *to, struct family_section *s)
{
    if (to->schema != nullptr) {
        s->shape.is_elsewhere |= strcmp(s->shape.schema, to->schema) != 0;
        s->shape.schema = to->schema;
    }
    if (to->table != nullptr) {
        s->shape.is_elsewhere |= strcmp(s->shape.table, to->table) != 0;
        s->shape.table = to->table;
        s->parents = s->children = nullptr;
    }
}

/* A dry run has not created the missing tables, which would take every row. */
static bool awaits_table(struct family_run *r, const struct family_section *s)
{
    return r->env->undo->creates_tables &&
           family_location(&r->restorer, &s->shape).table == nullptr;
}

/* Such a row stays pending, so that the loader says whether it is there. */
static void mark_withheld(struct family_run *r, const struct family_entry *e,
                          const struct family_section *s)
{
    const bool has_table = family_location(&r->restorer, &s->shape).table != nullptr;
    for (size_t i = 0; i < s->count; i++) {
        const struct dr_reject *why = dr_undo_withheld(r->env->undo, e->number, s->first_item + i);
        if (why != nullptr && s->row[i].outcome == DR_ROW_PENDING) {
            s->row[i].reject = *why;
            s->row[i].outcome = has_table ? DR_ROW_PENDING : DR_ROW_REJECTED;
        }
    }
}

uint64_t family_choose_rows(struct family_run *r, const struct family_entry *e,
                            struct family_sections *all)
{
    uint64_t awaiting = 0;
    size_t kept = 0;
    for (size_t n = 0; n < all->count && dr_undo_withholds(r->env->undo, e->number); n++) {
        mark_withheld(r, e, &all->at[n]);
    }
    if (r->chosen.is_ready || r->chosen.erased.frame_count > 0) {
        sieve(r, e, all);
    }
    if (!r->chosen.is_ready) {
        return 0;
    }
    for (size_t n = 0; n < all->count; n++) {
        struct family_section *s = &all->at[n];
        aim(&choice_of(r)->aim, s);
        if (awaits_table(r, s)) {
            awaiting += s->reset == nullptr ? s->count : 0;
        } else {
            all->at[kept++] = *s;
        }
    }
    all->count = kept;
    return awaiting;
}

bool family_is_frame_chosen(const struct family_run *r, uint64_t n)
{
    return !r->chosen.is_ready || family_counts_get(&r->chosen.frames, n + 1) > 0;
}

/* ---- spreading ---- */

static void spread_from(struct family_run *r, const struct family_section *s,
                        const struct dr_sql_row *row)
{
    for (const struct family_reference *ref = s->children; ref != nullptr; ref = ref->next) {
        family_counts_set(&r->db, &r->chosen.parents, family_reference_hash(ref, row), 1);
    }
    if (json_object_get(r->state.changed, s->shown) != nullptr) {
        family_counts_set(&r->db, &r->chosen.rows, family_row_identity(s, row), 1);
    }
}

/* Rows of one table may form a chain in either order, so the direction alternates. */
static bool spread_in_frame(struct family_run *r, const struct family_entry *e)
{
    const struct dr_chosen_frame *f = frame_of(r, e);
    const struct family_sections all = family_frame_sections(r, e);
    size_t known = SIZE_MAX;
    for (bool is_down = true; family_ok(&r->db) && known != r->chosen.parents.count;
         is_down = !is_down) {
        known = r->chosen.parents.count;
        for (size_t n = all.count; n-- > 0;) {
            const struct family_section *s = &all.at[n];
            for (size_t k = 0; s->reset == nullptr && k < s->count; k++) {
                const size_t i = is_down ? k : s->count - 1 - k;
                if (is_chosen(r, f, s, i)) {
                    spread_from(r, s, &s->row[i]);
                }
            }
        }
    }
    return true;
}

/* Children are usually in the same or an older frame. Late ones are in a newer frame. */
static void spread(struct family_run *r)
{
    const struct dr_choice *c = choice_of(r);
    const bool has_resets = json_object_size(r->state.changed) > 0;
    size_t known = SIZE_MAX;
    if (c->aim.table != nullptr || !(c->is_partial || (c->aim.is_copy && has_resets))) {
        return;
    }
    while (family_ok(&r->db) && known != r->chosen.parents.count) {
        known = r->chosen.parents.count;
        family_each_frame(r, spread_in_frame);
    }
}

/* ---- counting ---- */

/* Call for each frame, newest first. */
static bool is_void(struct family_run *r, const struct family_entry *e)
{
    const bool has_rows = dr_json_get_length(e->manifest, "sections") > 0;
    if (family_state_progress(json_object_get(e->manifest, "after")) > r->chosen.progress) {
        return true;
    }
    r->chosen.progress =
        family_state_progress(json_object_get(e->manifest, has_rows ? "before" : "after"));
    return false;
}

static void note_needs(struct family_run *r, const struct family_section *s,
                       const struct dr_sql_row *row)
{
    struct family_chosen *c = &r->chosen;
    for (const struct family_reference *ref = s->parents; ref != nullptr; ref = ref->next) {
        const uint64_t hash = family_parent_hash(&r->db, s, ref, row);
        if (family_counts_get(&c->parents, hash) == 0 && dr_json_get_flag(ref->link, "purged")) {
            family_counts_set(&r->db, &c->needed, hash, 1);
        }
    }
    if (s->reset != nullptr && json_object_get(r->state.deleted, s->shown) != nullptr) {
        family_counts_set(&r->db, &c->needed, family_row_identity(s, row), 1);
    }
}

static void count_section(struct family_run *r, struct family_section *s, bool is_counted)
{
    const struct dr_choice *c = choice_of(r);
    const char *name = dr_sql_format(&r->db.x, "%s.%s", s->shape.schema, s->shape.table);
    const uint64_t total = dr_json_get_count(c->counts, name) + s->count;
    for (size_t i = 0; c->is_partial && !c->aim.is_copy && i < s->count; i++) {
        note_needs(r, s, &s->row[i]);
    }
    if (c->counts != nullptr && is_counted && s->reset == nullptr) {
        json_t *count = json_integer((json_int_t)total);
        family_have(&r->db, json_object_set_new(c->counts, name, count) == 0);
    }
    const uint64_t kind = s->reset == nullptr ? s->identity.salt : ~s->identity.salt;
    if (r->restorer.restore.mode == DR_RESTORE_COMPARE &&
        family_counts_add(&r->db, &r->chosen.compared, kind)) {
        aim(&c->aim, s);
        family_restore_compare(&r->restorer, &(struct family_sections){s, 1});
    }
}

static bool count_frame(struct family_run *r, const struct family_entry *e)
{
    const bool is_counted = !is_void(r, e);
    struct family_sections all = family_frame_sections(r, e);
    sieve(r, e, &all);
    if (all.count > 0) {
        family_counts_set(&r->db, &r->chosen.frames, e->number + 1, 1);
    }
    for (size_t n = 0; n < all.count; n++) {
        count_section(r, &all.at[n], is_counted);
    }
    return true;
}

/* ---- looking ---- */

static bool is_needed(const struct family_run *r, const struct family_section *s,
                      const struct dr_sql_row *row)
{
    bool is_wanted = family_counts_get(&r->chosen.needed, family_row_identity(s, row)) > 0;
    for (const struct family_reference *ref = s->children; ref != nullptr; ref = ref->next) {
        is_wanted =
            is_wanted || family_counts_get(&r->chosen.needed, family_reference_hash(ref, row)) > 0;
    }
    return is_wanted;
}

static void note_deleted(struct family_run *r, const struct family_section *s,
                         const struct dr_sql_row *row)
{
    family_counts_set(&r->db, &r->restorer.lost, family_row_identity(s, row), FAMILY_LOST_UNCHOSEN);
    for (const struct family_reference *ref = s->children; ref != nullptr; ref = ref->next) {
        family_counts_set(&r->db, &r->restorer.lost, family_reference_hash(ref, row),
                          FAMILY_LOST_UNCHOSEN);
    }
}

static void look_for(struct family_run *r, struct family_section *s)
{
    family_begin(&r->db);
    family_resets_find_restored(&r->restorer, s);
    family_look(&r->restorer, &(struct dr_sql_part){&s->shape, s->row, s->count});
    family_rollback(&r->db);
    for (size_t i = 0; i < s->count; i++) {
        struct dr_sql_row *row = &s->row[i];
        if (row->outcome == DR_ROW_PENDING) {
            note_deleted(r, s, row);
        } else if (row->outcome == DR_ROW_REJECTED) {
            family_lose(&r->restorer, s, row, nullptr);
        }
    }
}

static bool look_in_frame(struct family_run *r, const struct family_entry *e)
{
    const struct dr_chosen_frame *f = frame_of(r, e);
    if (is_void(r, e)) {
        return true;
    }
    const struct family_sections all = family_frame_sections(r, e);
    for (size_t n = 0; n < all.count; n++) {
        struct family_section *s = &all.at[n];
        size_t rows = 0;
        for (size_t i = 0; s->reset == nullptr && i < s->count; i++) {
            if (is_needed(r, s, &s->row[i]) && !is_chosen(r, f, s, i)) {
                s->row[rows++] = s->row[i];
            }
        }
        s->count = rows;
        if (rows > 0) {
            look_for(r, s);
        }
    }
    return true;
}

/* ---- erased people ---- */

static bool spread_erased(struct family_run *r, const struct family_entry *e)
{
    const struct dr_chosen_frame *f = frame_of(r, e);
    const bool is_counted = !is_void(r, e);
    const struct family_sections all = family_frame_sections(r, e);
    for (size_t n = all.count; n-- > 0;) {
        const struct family_section *s = &all.at[n];
        for (size_t i = 0; s->reset == nullptr && i < s->count; i++) {
            if (!is_erased(r, e, s, i)) {
                continue;
            }
            r->chosen.left_out += is_counted && is_chosen(r, f, s, i);
            for (const struct family_reference *ref = s->children; ref != nullptr;
                 ref = ref->next) {
                family_counts_set(&r->db, &r->chosen.erased_parents,
                                  family_reference_hash(ref, &s->row[i]), 1);
            }
        }
    }
    return true;
}

static void leave_out_erased(struct family_run *r, uint64_t progress)
{
    struct family_chosen *c = &r->chosen;
    size_t known = SIZE_MAX;
    while (family_ok(&r->db) && c->erased.frame_count > 0 && known != c->erased_parents.count) {
        known = c->erased_parents.count;
        c->progress = progress;
        c->left_out = 0;
        family_each_frame(r, spread_erased);
    }
    if (family_ok(&r->db)) {
        r->db.x.rc = dr_erasure_count_left_out(r->env, r->lease, c->left_out, &r->db.err);
    }
}

void family_choose(struct family_run *r)
{
    const uint64_t progress =
        r->walk.state == nullptr ? UINT64_MAX : family_state_progress(r->walk.state);
    if (family_ok(&r->db)) {
        r->db.x.rc =
            dr_erasure_find_left_out(r->env, r->lease, r->reader, &r->chosen.erased, &r->db.err);
        r->restorer.restore.mentions = r->env->undo->restore.mentions;
    }
    if (choice_of(r) != nullptr) {
        r->restorer.schema = choice_of(r)->aim.schema;
        spread(r);
    }
    leave_out_erased(r, progress);
    if (choice_of(r) == nullptr) {
        return;
    }
    r->chosen.progress = progress;
    family_each_frame(r, count_frame);
    if (r->chosen.needed.count > 0 && r->restorer.restore.mode != DR_RESTORE_COMPARE) {
        r->chosen.progress = progress;
        family_each_frame(r, look_in_frame);
    }
    r->chosen.is_ready = true;
}

void family_choose_fini(struct family_chosen *c)
{
    struct dr_set *const sets[] = {&c->parents, &c->rows,     &c->needed,
                                   &c->frames,  &c->compared, &c->erased_parents};
    dr_choice_fini(&c->erased);
    for (size_t i = 0; i < sizeof sets / sizeof sets[0]; i++) {
        dr_set_fini(sets[i]);
    }
}
