/* SPDX-License-Identifier: Apache-2.0 */
/* Puts one frame back through the loader: the deleted sections from last to first, which brings
 * parents before their children, and then the references that were reset. */
#include "jobs/sql/family/restore_private.h"

void family_restorer_init(struct family_restorer *x, struct family_db *db,
                          const struct dr_restore *restore)
{
    *x = (struct family_restorer){.db = db, .restore = *restore};
    if (family_ok(db)) {
        x->loader = dr_sql_loader_create(db->server);
        x->reset_columns = json_object();
    }
}

void family_restorer_fini(struct family_restorer *x)
{
    struct dr_set *const sets[] = {&x->lost,       &x->present, &x->missing,      &x->assumed,
                                   &x->reset_rows, &x->twins,   &x->family_twins, &x->awaited,
                                   &x->studied,    &x->inserted};
    for (size_t i = 0; i < sizeof sets / sizeof sets[0]; i++) {
        dr_set_fini(sets[i]);
    }
    dr_sql_loader_destroy(x->loader);
    json_decref(x->reset_columns);
    json_decref(x->purged);
    json_decref(x->earlier);
}

static const char **columns_of(struct family_db *db, const json_t *end)
{
    const json_t *names = json_object_get(end, "columns");
    const char **name = family_alloc(db, json_array_size(names), sizeof *name);
    for (size_t i = 0; i < json_array_size(names); i++) {
        name[i] = json_string_value(json_array_get(names, i));
    }
    return name;
}

/* Adds the links that the database does not enforce. */
static void add_relations(struct family_restorer *x, struct dr_sql_load *request)
{
    struct dr_sql_foreign_key *k = family_alloc(x->db, json_array_size(x->links), sizeof *k);
    request->relation = k;
    DR_JSON_EACH (link, x->links) {
        const json_t *child = json_object_get(link, "child");
        const json_t *parent = json_object_get(link, "parent");
        if (!dr_json_get_flag(link, "enforced") && !dr_json_get_flag(link, "resets") &&
            json_object_size(json_object_get(link, "when")) == 0) {
            k[request->relation_count++] = (struct dr_sql_foreign_key){
                .child_schema = dr_json_get_text(child, "schema"),
                .child_table = dr_json_get_text(child, "table"),
                .child_column = columns_of(x->db, child),
                .parent_schema = dr_json_get_text(parent, "schema"),
                .parent_table = dr_json_get_text(parent, "table"),
                .parent_column = columns_of(x->db, parent),
                .columns.count = (uint32_t)dr_json_get_length(child, "columns")};
        }
    }
}

struct loading {
    struct family_restorer *restorer;
    const struct family_sections *group;
};

/* Whether an earlier frame of the dry run would have put back the parent that these columns name.
 */
static bool expects_parent(void *arg, const struct dr_sql_row *row, struct dr_sql_columns columns)
{
    const struct loading *l = arg;
    const struct family_section *s = l->group->at;
    while (row < s->row || row >= s->row + s->count) {
        s++;
    }
    return family_has_assumed_parent(l->restorer, s, row, &columns);
}

static void load(struct family_restorer *x, const struct family_sections *group,
                 bool expects_parents)
{
    struct family_db *db = x->db;
    struct loading loading = {x, group};
    struct dr_sql_load request = {.part = family_alloc(db, group->count, sizeof *request.part),
                                  .restore = &x->restore,
                                  .arena = db->x.arena,
                                  .follows_parents = !x->is_void && !x->checks_at_once,
                                  .expects_parents = expects_parents,
                                  .expects_parent = expects_parent,
                                  .arg = &loading,
                                  .orphans = x->orphans,
                                  .is_rehearsal = x->is_rehearsal,
                                  .disables_triggers = x->disables_triggers,
                                  .earlier = x->earlier,
                                  .had_triggers = x->had_triggers};
    for (size_t i = group->count; i-- > 0;) {
        const struct family_section *s = &group->at[i];
        request.purged = s->children != nullptr ? x->purged : request.purged;
        request.part[request.part_count++] =
            (struct dr_sql_part){&s->shape, s->row, s->row == nullptr ? 0 : s->count};
    }
    if (x->restore.mode == DR_RESTORE_COMPARE) { /* its sections have no links */
        request.purged = x->purged;
    } else if (request.purged != nullptr) {
        add_relations(x, &request);
    }
    if (family_is_connected(db)) {
        db->x.rc = dr_sql_load(x->loader, &request, &db->err);
    }
}

void family_restore_compare(struct family_restorer *x, const struct family_sections *all)
{
    for (size_t i = 0; i < all->count; i++) {
        if (all->at[i].reset != nullptr) {
            family_resets_compare(x, &all->at[i]);
        } else {
            load(x, &(struct family_sections){&all->at[i], 1}, false);
        }
    }
}

void family_restore_list(struct family_restorer *x, const struct family_section *s,
                         struct dr_sql_row *row)
{
    struct dr_sql_shape keyed = s->shape;
    if (x->is_void) { /* these rows were never deleted, so they may have changed */
        return;
    }
    keyed.key = s->identity.columns;
    if (row->reject.key == nullptr) {
        row->reject.key =
            row->value == nullptr ? "null" : dr_sql_row_key(&keyed, row->value, x->db->x.arena);
    }
    DR_AUTO(json) json_t *marks = json_array();
    if (family_have(x->db, row->reject.key != nullptr)) {
        if (s->reset == nullptr) {
            family_lose(x, s, row, marks);
        }
        x->list(x->arg, s, &row->reject, marks);
    }
}

/* Of a void frame, only what is missing and is known to have been deleted may come back: a keyed
 * row unless a newer copy stayed out, and a row without a key only after a keyed one. */
static bool is_doubtful(const struct family_restorer *x, const struct family_section *s,
                        const struct dr_sql_row *row)
{
    return s->identity.columns.count == 0
               ? x->written == 0
               : family_counts_get(&x->lost, family_reference_hash(&s->identity, row)) > 0;
}

/* Keeps the loader from writing orphans. It still says whether they are there. */
static void prepare(struct family_restorer *x, struct family_section *s, bool expects_parents)
{
    if (x->follows_damage || expects_parents) {
        family_find_parents(x, s, x->follows_damage);
    }
    family_twins_set(x, s);
    family_resets_find_restored(x, s);
    for (size_t i = 0; i < s->count; i++) {
        struct dr_sql_row *row = &s->row[i];
        if (s->before != nullptr && row->outcome == DR_ROW_SAME && !x->has_written_root) {
            s->before[i].outcome = DR_ROW_SAME; /* an earlier run has put it back and mended it */
        }
        row->is_held = row->outcome == DR_ROW_PENDING &&
                       (family_is_orphan(x, s, row) || (x->is_void && is_doubtful(x, s, row)));
    }
}

static bool has_assumed_parents(struct family_restorer *x, const struct family_sections *group)
{
    for (size_t n = 0; n < group->count && x->assumed.count > 0; n++) {
        for (size_t i = 0; i < group->at[n].count; i++) {
            if (family_has_assumed_parent(x, &group->at[n], &group->at[n].row[i], nullptr)) {
                return true;
            }
        }
    }
    return false;
}

static bool refers_to_itself(const struct family_sections *group)
{
    for (const struct family_reference *up = group->at->parents; up != nullptr; up = up->next) {
        for (const struct family_reference *down = group->at->children; down != nullptr;
             down = down->next) {
            if (up->salt == down->salt) {
                return true;
            }
        }
    }
    return group->count > 1;
}

/* The loader cannot tell whether a missing parent is a conflict. */
static bool may_be_orphan(const struct dr_sql_row *row, bool is_ring)
{
    return row->outcome == DR_ROW_PENDING || (row->outcome == DR_ROW_RESTORED && is_ring) ||
           (row->outcome == DR_ROW_REJECTED && row->reject.cause == DR_REJECT_PARENT_MISFIT);
}

/* One pass over the rows. Returns whether it rejected any, or changed a cause. */
static bool reject_orphans(struct family_restorer *x, struct family_section *s, bool is_ring,
                           bool *was_written_out)
{
    bool has_changed = false;
    for (size_t i = 0; i < s->count; i++) {
        struct dr_sql_row *row = &s->row[i];
        const struct dr_sql_row before = *row;
        if (may_be_orphan(row, is_ring) && family_is_orphan(x, s, row)) {
            row->outcome = DR_ROW_REJECTED;
            has_changed |=
                before.outcome != row->outcome || before.reject.cause != row->reject.cause;
            *was_written_out |= before.outcome == DR_ROW_RESTORED;
        }
        if (row->outcome == DR_ROW_REJECTED && !x->is_void) {
            size_t known = x->lost.count;
            family_lose(x, s, row, nullptr);
            has_changed |= x->lost.count > known;
        }
    }
    return has_changed;
}

/* Returns whether an orphan was written. The other written rows are then pending again. */
static bool spread_losses(struct family_restorer *x, const struct family_sections *group,
                          bool is_ring)
{
    bool was_written = false;
    for (bool has_changed = true; has_changed && family_ok(x->db); has_changed &= is_ring) {
        has_changed = false;
        for (size_t n = 0; n < group->count; n++) {
            has_changed |= reject_orphans(x, &group->at[n], is_ring, &was_written);
        }
    }
    for (size_t n = 0; was_written && n < group->count; n++) {
        for (size_t i = 0; i < group->at[n].count; i++) {
            struct dr_sql_row *row = &group->at[n].row[i];
            row->outcome = row->outcome == DR_ROW_RESTORED ? DR_ROW_PENDING : row->outcome;
        }
    }
    return was_written;
}

static void count_rows(struct family_restorer *x, struct family_section *s, bool is_assumed)
{
    bool may_be_reset = json_object_get(x->reset_columns, s->shown) != nullptr;
    for (size_t i = 0; family_ok(x->db) && i < s->count; i++) {
        struct dr_sql_row *row = &s->row[i];
        if (row->outcome == DR_ROW_PENDING) { /* the loader held it, along a newer foreign key */
            row->outcome = DR_ROW_REJECTED;
            row->reject = (struct dr_reject){.cause = DR_REJECT_PARENT_MISFIT,
                                             .reason = "its parent was not put back"};
        }
        if (row->outcome == DR_ROW_REJECTED) {
            family_restore_list(x, s, row);
            continue;
        }
        x->undone += !x->is_void;
        x->written += row->outcome == DR_ROW_RESTORED;
        if (row->outcome == DR_ROW_RESTORED && may_be_reset) {
            family_counts_set(x->db, &x->inserted, family_row_identity(s, row), 1);
        }
        if (row->outcome != DR_ROW_RESTORED || x->restore.mode != DR_RESTORE_DRY_RUN) {
            continue;
        }
        if (may_be_reset) {
            family_counts_set(x->db, &x->assumed, family_row_identity(s, row), 1);
        }
        for (const struct family_reference *ref = s->children; ref != nullptr && is_assumed;
             ref = ref->next) {
            family_counts_set(x->db, &x->assumed, family_reference_hash(ref, row), 1);
        }
    }
}

/* Rows that were deleted together go in together. Among them the loader follows only the foreign
 * keys of today, so a load that has written an orphan is taken back and repeated without it. */
static void restore_group(struct family_restorer *x, const struct family_sections *group)
{
    bool is_ring = refers_to_itself(group);
    bool expects_parents = has_assumed_parents(x, group);
    for (size_t n = 0; n < group->count; n++) {
        prepare(x, &group->at[n], expects_parents);
    }
    family_set(x->db, is_ring ? "SAVEPOINT ring" : nullptr);
    load(x, group, expects_parents);
    while (family_ok(x->db) && spread_losses(x, group, is_ring)) {
        dr_sql_exec(&x->db->x, "ROLLBACK TO SAVEPOINT ring");
        load(x, group, expects_parents);
    }
    family_set(x->db, is_ring ? "RELEASE SAVEPOINT ring" : nullptr);
    for (size_t n = group->count; n-- > 0;) {
        family_made_settle(x, &group->at[n]);
        count_rows(x, &group->at[n], expects_parents);
    }
}

static void commit_piece(struct family_restorer *x)
{
    family_commit(x->db);
    x->committed = family_ok(x->db) ? x->written : x->committed;
    family_begin(x->db);
}

static struct family_section piece_of(const struct family_restorer *x, struct family_section s,
                                      size_t from)
{
    s.row += from;
    s.count = s.count - from < x->piece_rows ? s.count - from : x->piece_rows;
    return s;
}

/* Parents still come first, and a frame that is partly back can be repeated like a whole one. Rows
 * that refer to each other stay together. */
static void restore_in_pieces(struct family_restorer *x, const struct family_sections *group)
{
    if (refers_to_itself(group)) {
        restore_group(x, group);
        commit_piece(x);
        return;
    }
    for (size_t from = 0; family_ok(x->db) && from < group->at->count; from += x->piece_rows) {
        struct family_section piece = piece_of(x, *group->at, from);
        restore_group(x, &(struct family_sections){&piece, 1});
        family_twins_add(x, &piece, &x->piece_twins);
        commit_piece(x);
    }
    dr_set_fini(&x->piece_twins);
}

static void undo_resets_in_pieces(struct family_restorer *x, const struct family_sections *all)
{
    for (size_t i = all->count; i-- > 0;) {
        const struct family_section *s = &all->at[i];
        for (size_t from = 0; family_ok(x->db) && s->reset != nullptr && from < s->count;
             from += x->piece_rows) {
            struct family_section piece = piece_of(x, *s, from);
            family_resets_undo(x, &(struct family_sections){&piece, 1});
            commit_piece(x);
        }
    }
}

static void restore_deleted(struct family_restorer *x, const struct family_sections *all,
                            bool needs_present)
{
    size_t upto = all->count;
    for (size_t i = all->count; family_ok(x->db) && i-- > 0;) {
        const struct family_section *s = &all->at[i];
        if (s->reset == nullptr && needs_present) {
            family_note_present(x, s);
        }
        if (s->reset == nullptr && (!s->is_joined || i == 0)) {
            (x->piece_rows > 0 ? restore_in_pieces : restore_group)(
                x, &(struct family_sections){&all->at[i], upto - i});
        }
        upto = s->is_joined ? upto : i;
    }
}

/* The caller of a dry run takes the frame back, but later frames must count on its rows. */
static void assume_frame(struct family_restorer *x, const struct family_sections *all)
{
    for (size_t n = 0; n < all->count; n++) {
        const struct family_section *s = &all->at[n];
        for (const struct family_reference *ref = s->children;
             ref != nullptr && s->reset == nullptr; ref = ref->next) {
            for (size_t i = 0; i < s->count; i++) {
                if (s->row[i].outcome == DR_ROW_RESTORED) {
                    family_counts_set(x->db, &x->assumed, family_reference_hash(ref, &s->row[i]),
                                      1);
                }
            }
        }
    }
}

void family_restore(struct family_restorer *x, const struct family_sections *all)
{
    bool is_dry = x->restore.mode == DR_RESTORE_DRY_RUN;
    bool has_resets = false;
    x->undone = x->written = x->committed = 0;
    for (size_t i = 0; i < all->count; i++) {
        has_resets |= all->at[i].reset != nullptr;
    }
    family_made_look(x, all);
    restore_deleted(x, all, is_dry || has_resets || x->follows_damage);
    family_made_verify(x, all);
    x->has_written_root = x->is_part ? x->has_written_root : x->written > 0;
    if (has_resets && (!x->is_void || x->written > 0)) {
        (x->piece_rows > 0 ? undo_resets_in_pieces : family_resets_undo)(x, all);
    }
    if (is_dry) {
        assume_frame(x, all);
    }
    dr_set_fini(&x->present);
    dr_set_fini(&x->missing);
}
