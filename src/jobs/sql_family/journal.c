/* SPDX-License-Identifier: Apache-2.0 */
/* The erase step's archive segment, which is also its journal.
 *
 * Each transaction syncs one frame before it commits. The key of the frame's first item is a
 * manifest in JSON: the progress before and after, the tables of the items, and some witnesses,
 * which are queries for sample rows. Only the last frame can be in doubt. Its witnesses tell
 * whether it committed; if not, a frame that "voids" it is appended. A rollback appends frames
 * without rows in the same way. */
#include "jobs/sql_family/run_private.h"

#include <inttypes.h>
#include <string.h>

#include "base/fault.h"
#include "base/hash.h"
#include "base/json_build.h"

enum { WITNESS_VALUE_BYTES_MAX = 256, WITNESS_SPACING = 8 };

#define STATE_FORMAT "{sI sI sI sI sI sI sI sb sb sb sb sO sO sI sI sI sb}"
/* clang-format off */
#define STATE_FIELDS(FIELD) \
    "pass", FIELD(pass), "frame", FIELD(frame), "offset", FIELD(offset), "done", FIELD(done), \
    "undone", FIELD(undone), "conflicts", FIELD(conflicts), "started_at", FIELD(started_at), \
    "undo", FIELD(is_undo), "begun", FIELD(is_begun), "again", FIELD(needs_pass), \
    "void", FIELD(is_void), "deleted", FIELD(deleted), "changed", FIELD(changed), \
    "first", FIELD(first_frame), "orphans", FIELD(orphans), "listed", FIELD(listed_bytes), \
    "sweep", FIELD(is_sweeping)
/* clang-format on */
#define VALUE(name) (s->name)
#define ADDRESS(name) (&s->name)

static json_t *state_to_json(const struct fam_state *s)
{
    json_t *shared = json_pack(STATE_FORMAT, STATE_FIELDS(VALUE));
    json_t *copy = json_deep_copy(shared);
    json_decref(shared);
    return copy;
}

/* NULL is the start. */
static void load_state(struct fam_run *r, json_t *stored)
{
    struct fam_state *s = &r->state;
    json_decref(s->deleted);
    json_decref(s->changed);
    *s = (struct fam_state){.started_at = dr_wall_now(), .first_frame = (json_int_t)r->frame_count};
    if (stored == NULL) {
        s->deleted = json_object();
        s->changed = json_object();
    } else if (json_unpack(stored, STATE_FORMAT, STATE_FIELDS(ADDRESS)) != 0) {
        fam_fail(&r->db, DR_CORRUPT, "the progress in the archive cannot be read");
    }
}

void fam_segment_read(struct fam_run *r, enum fam_step step, struct dr_archive_reader **out)
{
    struct dr_archive_place place = r->env->archive;
    place.step_id = r->lease->step_id - r->step + step;
    if (*out != NULL) {
        dr_archive_read_close(*out);
        *out = NULL;
    }
    if (fam_ok(&r->db)) {
        r->db.rc = dr_archive_read_open(&place, &(struct dr_archive_known){0}, out, &r->db.err);
    }
}

json_t *fam_journal_read(struct fam_run *r, uint64_t n, const struct dr_archive_item **item_out,
                         uint64_t *count_out)
{
    struct fam_db *db = &r->db;
    json_t *manifest = NULL;
    *count_out = 0;
    if (fam_ok(db) && n >= dr_archive_frame_count(r->reader)) { /* appended since it was opened */
        fam_segment_read(r, FAM_ERASE, &r->reader);
    }
    if (fam_ok(db)) {
        db->rc = dr_archive_read(r->reader, n, item_out, count_out, &db->err);
    }
    if (*count_out > 0 && fam_ok(db)) {
        const struct dr_archive_item *first = *item_out;
        db->rc = dr_json_parse_upto("archive", first->key, first->key_len, first->key_len,
                                    &manifest, &db->err);
    }
    if (json_object_get(manifest, "after") == NULL) {
        fam_fail(db, DR_CORRUPT, "frame %" PRIu64 " of the archive has no manifest", n);
    }
    return manifest;
}

static json_t *read_last(struct fam_run *r)
{
    const struct dr_archive_item *item = NULL;
    uint64_t count = 0;
    fam_segment_read(r, FAM_ERASE, &r->reader);
    r->frame_count = fam_ok(&r->db) ? dr_archive_frame_count(r->reader) : 0;
    json_t *manifest =
        r->frame_count == 0 ? NULL : fam_journal_read(r, r->frame_count - 1, &item, &count);
    load_state(r, json_object_get(manifest, "after"));
    return manifest;
}

void fam_journal_inspect(struct fam_run *r)
{
    json_decref(read_last(r));
}

static void release_frame(struct fam_run *r)
{
    json_decref(r->frame.sections);
    json_decref(r->frame.witnesses);
    json_decref(r->frame.lost);
    json_decref(r->before);
}

void fam_journal_begin(struct fam_run *r)
{
    release_frame(r);
    r->frame = (struct fam_frame){
        .sections = json_array(), .witnesses = json_array(), .lost = json_array()};
    r->before = state_to_json(&r->state);
    fam_begin(&r->db);
    if (r->lease->is_undo && r->db.sql->engine == FAM_POSTGRES) {
        /* Waits for a dead worker's COMMIT. No row lock can, since its new rows are invisible. */
        fam_number(&r->db, "SELECT pg_advisory_xact_lock(%" PRId64 ")",
                   (int64_t)(dr_fnv1a((uint64_t)r->lease->step_id, &r->state.started_at,
                                      sizeof r->state.started_at) >>
                             1));
        fam_exec(&r->db, "SET CONSTRAINTS ALL IMMEDIATE");
    }
}

static void add_equal(const struct fam_db *db, const struct fam_column *c, const struct dr_value *v,
                      struct dr_str *out)
{
    if (v->type == DR_V_NULL) {
        dr_str_addf(out, " AND %s IS NULL", c->quoted);
        return;
    }
    bool is_cast = db->sql->engine == FAM_POSTGRES && !c->is_indexed; /* json has no equality */
    dr_str_addf(out, " AND %s%s = (", c->quoted, is_cast ? "::text" : "");
    fam_add_literal(db, c, v, out);
    dr_str_addc(out, ')');
    if (is_cast) {
        dr_str_addf(out, "::%s::text", c->type);
    }
}

const char *fam_journal_lookup(struct fam_run *r, const struct fam_table *t,
                               const struct fam_columns *columns, const struct dr_value *value)
{
    struct dr_str sql = {0};
    dr_str_addf(&sql, "SELECT 1 FROM %s WHERE 1 = 1", t->quoted);
    for (size_t i = 0; i < columns->count; i++) {
        const struct fam_column *c = columns->at[i];
        const struct dr_value *v = &value[r->lease->is_undo ? c->number : i];
        bool is_plain = v->type == DR_V_NULL || v->type == DR_V_INT ||
                        (v->type != DR_V_REAL && v->len <= WITNESS_VALUE_BYTES_MAX);
        bool may_move = c->is_rowid && r->lease->is_undo;
        if (!may_move &&
            (fam_columns_have(&t->key, c) || (is_plain && !c->is_generated && !c->is_rowid))) {
            add_equal(&r->db, c, v, &sql);
        }
    }
    return fam_take(&r->db, &sql);
}

/* The witnesses are rows 1, 8, 64 and so on of those with a key. A row without one is costly to
 * find and easily mistaken, so it serves only until a better one comes. */
static bool is_witness(struct fam_frame *f, const struct fam_table *t)
{
    if (!fam_has_own_key(t)) {
        return f->rows == 1;
    }
    uint64_t n = ++f->keyed_rows;
    if (n == 1) {
        (void)json_array_clear(f->witnesses);
    }
    while (n % WITNESS_SPACING == 0) {
        n /= WITNESS_SPACING;
    }
    return n == 1;
}

void fam_journal_note(struct fam_run *r, const struct fam_table *t,
                      const struct fam_columns *columns, const struct dr_value *value)
{
    r->frame.rows++;
    if (!is_witness(&r->frame, t)) {
        return;
    }
    /* As a value, because SQLite's texts need not be UTF-8. A count of -1 is still to be made. */
    const char *sql = fam_journal_lookup(r, t, columns, value);
    const struct dr_value query = {.type = DR_V_TEXT, .data = sql, .len = strlen(sql)};
    dr_json_push(&r->frame.witnesses, json_pack("[o, i]", dr_value_to_json(&query),
                                                r->lease->is_undo || t->key.count == 0 ? -1 : 0));
}

static json_int_t ask(struct fam_db *db, const json_t *witness, const char *lock)
{
    struct dr_value query = {0};
    if (fam_ok(db)) {
        db->rc = dr_value_from_json(json_array_get(witness, 0), db->arena, &query, &db->err);
    }
    return (json_int_t)fam_query(db, NULL, NULL, "%.*s%s", (int)query.len, fam_cell(&query), lock);
}

/* The application may have changed witnesses since. So an erase has committed only if all of them
 * are gone, and a restore only if most of them are there: repeating either is safe. */
static bool has_committed(struct fam_run *r, const json_t *witnesses)
{
    size_t agreeing = 0;
    size_t asked = 0;
    for (size_t i = 0; i < json_array_size(witnesses); i++) {
        const json_t *witness = json_array_get(witnesses, i);
        json_int_t after = json_integer_value(json_array_get(witness, 1));
        if (!r->state.is_undo || after > 0) {
            json_int_t now = ask(&r->db, witness, r->db.sql->lock);
            agreeing += r->state.is_undo ? now >= after : now <= after;
            asked++;
        }
    }
    return r->state.is_undo ? 2 * agreeing > asked : agreeing == asked;
}

static void put_frame(struct fam_run *r, bool voids)
{
    struct fam_db *db = &r->db;
    struct fam_frame *f = &r->frame;
    struct dr_archive_item alone = {.value = ""};
    struct dr_archive_item *item = f->item_count == 0 ? &alone : f->item;
    json_t *manifest = json_pack("{s:O, s:o, s:O, s:O, s:O, s:b}", "before", r->before, "after",
                                 state_to_json(&r->state), "sections", f->sections, "witnesses",
                                 f->witnesses, "lost", f->lost, "voids", voids);
    char *text = manifest == NULL ? NULL : dr_json_text_in_order(manifest);
    if (fam_have(db, text != NULL) && fam_ok(db)) {
        item->key = text;
        item->key_len = (uint32_t)strlen(text);
        db->rc =
            dr_archive_put(r->writer, NULL, item, f->item_count == 0 ? 1 : f->item_count, &db->err);
        r->frame_count++;
    }
    dr_free(text);
    json_decref(manifest);
}

/* Tells the queue that no frame is in doubt. */
static void acknowledge(struct fam_run *r)
{
    if (fam_ok(&r->db)) {
        r->lease->mark.archive_frames = r->frame_count;
        r->lease->mark.archive_bytes = dr_archive_length(r->writer);
        r->lease->mark.conflicts = (uint64_t)r->state.conflicts;
    }
}

void fam_journal_open(struct fam_run *r)
{
    struct fam_db *db = &r->db;
    struct dr_lease *l = r->lease;
    const struct dr_archive_known known = {
        .frames = l->mark.archive_frames, .bytes = l->mark.archive_bytes, .context = l->query};
    db->rc =
        dr_archive_open(&r->env->archive, &known, DR_ARCHIVE_REFUSE_DAMAGE, &r->writer, &db->err);
    json_t *last = read_last(r);
    const json_t *witnesses = json_object_get(last, "witnesses");
    if (r->state.is_undo && !l->is_undo) { /* run again after a rollback */
        load_state(r, NULL);
    } else if (l->mark.archive_frames < r->frame_count && json_array_size(witnesses) > 0) {
        fam_journal_begin(r);
        bool is_void = !has_committed(r, witnesses);
        fam_rollback(db);
        if (is_void) {
            load_state(r, json_object_get(last, "before"));
        }
        r->state.needs_pass = true; /* so that no row stays even if the witnesses misled */
        put_frame(r, is_void);
    }
    json_decref(last);
    acknowledge(r);
    if (fam_ok(db)) {
        l->mark.done = (uint64_t)r->state.done;
        l->mark.undone = (uint64_t)r->state.undone;
    }
}

void fam_journal_commit(struct fam_run *r)
{
    struct fam_db *db = &r->db;
    for (size_t i = 0; i < json_array_size(r->frame.witnesses); i++) {
        const json_t *witness = json_array_get(r->frame.witnesses, i);
        if (json_integer_value(json_array_get(witness, 1)) < 0) {
            (void)json_integer_set(json_array_get(witness, 1), ask(db, witness, ""));
        }
    }
    if (fam_ok(db)) {
        db->rc = dr_fault_pass("family.changed", &db->err);
    }
    put_frame(r, false);
    if (fam_ok(db)) {
        db->rc = r->env->still_mine(r->env->arg, &db->err);
    }
    fam_commit(db);
    if (fam_ok(db)) {
        db->rc = dr_fault_pass("family.committed", &db->err);
    }
    acknowledge(r);
}

void fam_journal_close(struct fam_run *r)
{
    if (r->writer != NULL) {
        dr_archive_close(r->writer);
    }
    if (r->reader != NULL) {
        dr_archive_read_close(r->reader);
    }
    release_frame(r);
    json_decref(r->state.deleted);
    json_decref(r->state.changed);
}
