/* SPDX-License-Identifier: Apache-2.0 */
/* One batch of a rollback: reads the newest frame that is not yet back and reverses its sections,
 * last one first, in one transaction. That brings parents back before their children. */
#include "jobs/sql_family/run_private.h"

#include <string.h>

#include "engine/operation/certificate.h"
#include "engine/undo/conflicts.h"

static bool is_of_rollback(const json_t *manifest)
{
    return fam_flag(json_object_get(manifest, "after"), "undo");
}

/* Reads the conflicts that this rollback met before it was interrupted. */
static void read_lost(struct fam_run *r)
{
    const struct dr_archive_item *item = NULL;
    uint64_t count = 0;
    bool is_ours = true;
    bool is_void = false;
    for (uint64_t n = r->frame_count; is_ours && n-- > 0;) {
        json_t *manifest = fam_journal_read(r, n, &item, &count);
        const json_t *lost = is_void ? NULL : json_object_get(manifest, "lost");
        for (size_t i = 0; i < json_array_size(lost); i++) {
            fam_hashes_add(&r->db, &r->lost, (uint64_t)json_integer_value(json_array_get(lost, i)));
        }
        is_ours = is_of_rollback(manifest);
        is_void = fam_flag(manifest, "voids");
        json_decref(manifest);
    }
}

void fam_undo_open(struct fam_run *r)
{
    r->db.rc = dr_certificate_withdraw(r->env->data_dir, r->lease->op_id, &r->db.err);
    if (r->state.is_undo) {
        read_lost(r);
    } else {
        r->state.is_undo = true;
        r->state.frame = (json_int_t)r->frame_count;
    }
}

static void decode_rows(struct fam_db *db, struct fam_section *s,
                        const struct dr_archive_item *item, uint64_t count)
{
    struct dr_value *stored = fam_alloc(db, s->columns.count, sizeof *stored);
    for (uint64_t i = 0; stored != NULL && fam_ok(db) && i < count; i++) {
        uint32_t width = 0;
        db->rc = dr_values_decode(item[i].value, item[i].value_len, stored,
                                  (uint32_t)s->columns.count, &width, &db->err);
        struct dr_value *row = fam_alloc(db, s->rows.table->all.count, sizeof *row);
        for (size_t k = 0; row != NULL && k < s->columns.count; k++) {
            row[s->columns.at[k]->number] = stored[k];
        }
        fam_rows_add(db, &s->rows, row);
    }
}

/* Without this check, every row would be given up as a conflict. */
static void check_new_columns(struct fam_db *db, const struct fam_section *s)
{
    const struct fam_table *t = s->rows.table;
    for (size_t i = 0; i < t->all.count; i++) {
        const struct fam_column *c = t->all.at[i];
        if (!c->is_nullable && !c->is_generated && !c->is_rowid &&
            strcmp(c->fallback, "NULL") == 0 && !fam_columns_have(&s->columns, c)) {
            fam_fail(db, DR_CONFLICT, "%s.%s is new and NOT NULL; give it a default, then retry",
                     t->shown, c->name);
        }
    }
}

/* Columns are matched by name: a new one gets its default, a lost one is a failure. */
static struct fam_section *read_section(struct fam_run *r, const json_t *described,
                                        const struct dr_archive_item *item)
{
    struct fam_db *db = &r->db;
    const json_t *names = json_object_get(described, "columns");
    struct fam_table *t =
        fam_table_find(r->model, fam_string(described, "schema"), fam_string(described, "table"));
    struct fam_section *s = fam_alloc(db, 1, sizeof *s);
    if (t == NULL || s == NULL) {
        fam_fail(db, DR_NOT_FOUND, "the table %s is gone; create it again, then retry",
                 fam_string(described, "shown"));
        return NULL;
    }
    s->rows = (struct fam_rows){.table = t, .is_whole = true};
    for (size_t i = 0; i < json_array_size(names); i++) {
        fam_columns_add(db, &s->columns,
                        fam_column_need(db, t, json_string_value(json_array_get(names, i))));
    }
    if (json_object_get(described, "reset") == NULL) {
        check_new_columns(db, s);
    }
    decode_rows(db, s, item, fam_count(described, "rows"));
    return fam_ok(db) ? s : NULL;
}

static void reverse_frame(struct fam_run *r, const json_t *sections,
                          const struct dr_archive_item *item, uint64_t count)
{
    struct fam_section *joined = NULL;
    for (size_t i = json_array_size(sections); i-- > 0;) {
        const json_t *described = json_array_get(sections, i);
        if (fam_count(described, "rows") > count) {
            fam_fail(&r->db, DR_CORRUPT, "a frame of the archive has fewer rows than it lists");
            return;
        }
        count -= fam_count(described, "rows");
        struct fam_section *s = read_section(r, described, item + count);
        if (s == NULL) {
            return;
        }
        s->next = joined;
        joined = fam_flag(described, "joined") ? s : NULL;
        if (json_object_get(described, "reset") != NULL) {
            fam_restore_changed(r, s, json_object_get(described, "reset"));
        } else if (joined == NULL) {
            fam_restore_deleted(r, s);
        }
    }
}

/* Orphans come back before their parents, so a parent that exists now is somebody else. */
static void find_new_parents(struct fam_run *r, const json_t *manifest)
{
    const json_t *before = json_object_get(manifest, "before");
    json_int_t offset = (json_int_t)fam_count(before, "offset");
    uint64_t count = fam_count(json_object_get(manifest, "after"), "offset") - (uint64_t)offset;
    struct fam_rows parents =
        fam_deleted_parents(r, fam_count(before, "frame"), &offset, count > 0 ? count : 1);
    if (parents.count > 0) {
        fam_restore_note_taken(r, &parents);
    }
}

/* The state has the list's length, so a frame that is repeated overwrites its lines. */
static void save_conflicts(struct fam_run *r)
{
    if (fam_ok(&r->db)) {
        r->db.rc = dr_conflicts_write(r->env->data_dir, r->lease->op_id,
                                      (uint64_t)r->state.listed_bytes, &r->conflicts, &r->db.err);
    }
    r->state.listed_bytes += (json_int_t)r->conflicts.len;
    dr_str_clear(&r->conflicts);
}

bool fam_undo_batch(struct fam_run *r, struct dr_step_report *report)
{
    struct fam_state *s = &r->state;
    const struct dr_archive_item *item = NULL;
    json_int_t undone = s->undone;
    if (s->frame == 0) {
        return true;
    }
    json_t *manifest = fam_journal_read(r, (uint64_t)s->frame - 1, &item, &report->read);
    fam_journal_begin(r);
    const json_t *sections = json_object_get(manifest, "sections");
    if (json_array_size(sections) > 0 && fam_flag(json_object_get(manifest, "before"), "sweep")) {
        find_new_parents(r, manifest); /* reads another frame, so `item` must be read again */
        json_decref(fam_journal_read(r, (uint64_t)s->frame - 1, &item, &report->read));
    }
    reverse_frame(r, sections, item, report->read);
    save_conflicts(r);
    dr_free(r->taken.slot);
    r->taken = (struct fam_hashes){0};
    s->frame = is_of_rollback(manifest) ? 0 : s->frame - 1; /* an earlier rollback did the rest */
    s->is_void = fam_flag(manifest, "voids");
    s->undone = s->undone < s->done ? s->undone : s->done;
    fam_journal_commit(r);
    report->items = (uint64_t)(s->undone - undone);
    json_decref(manifest);
    return s->frame == 0;
}
