/* SPDX-License-Identifier: Apache-2.0 */
/* The erase step's archive segment, which is also its journal.
 *
 * Each transaction syncs one frame before it commits. The frame's schema describes its rows. The
 * key of its first item is a manifest in JSON: the progress before and after, and some witnesses.
 * Only the last frame can be in doubt, unless the server has failed over. A frame whose transaction
 * did not commit is void: the next frame starts from the progress before it. */
#include "jobs/sql/family/run_private.h"

#include <inttypes.h>
#include <string.h>

#include "archive/remote/remote.h"
#include "archive/writer/writer.h"
#include "base/fault.h"
#include "base/hash.h"
#include "base/json_build.h"
#include "sql/rows/orphans.h"

#define STATE_FORMAT "{sI sI sI sI sI sb sb sb sO sO sI sI sb}"
/* clang-format off */
#define STATE_FIELDS(FIELD) \
    "pass", FIELD(pass), "frame", FIELD(frame), "offset", FIELD(offset), "done", FIELD(done), \
    "started_at", FIELD(started_at), "undo", FIELD(is_undo), "begun", FIELD(is_begun), \
    "again", FIELD(needs_pass), "deleted", FIELD(deleted), "changed", FIELD(changed), \
    "first", FIELD(first_frame), "orphans", FIELD(orphans), "sweep", FIELD(is_sweeping)
/* clang-format on */
#define VALUE(name) (s->name)
#define ADDRESS(name) (&s->name)

json_t *family_state_json(struct family_run *r)
{
    const struct family_state *s = &r->state;
    DR_AUTO(json) json_t *shared = json_pack(STATE_FORMAT, STATE_FIELDS(VALUE));
    json_t *copy = json_deep_copy(shared);
    family_have(&r->db, copy != nullptr);
    return copy;
}

uint64_t family_state_progress(const json_t *state)
{
    uint64_t rows = dr_json_get_count(state, "done");
    DR_JSON_MEMBERS (table, count, json_object_get(state, "changed")) {
        rows += (uint64_t)json_integer_value(count);
    }
    return rows;
}

/* NULL is the start. */
static void load_state(struct family_run *r, json_t *stored)
{
    struct family_state *s = &r->state;
    json_decref(s->deleted);
    json_decref(s->changed);
    *s = (struct family_state){.started_at = dr_wall_now(),
                               .first_frame = (json_int_t)r->frame_count};
    if (stored == nullptr) {
        s->deleted = json_object();
        s->changed = json_object();
    } else if (json_unpack(stored, STATE_FORMAT, STATE_FIELDS(ADDRESS)) != 0) {
        dr_sql_fail(&r->db.x, DR_CORRUPT, "the progress in the archive cannot be read");
    }
}

/* ---- reading ---- */

static struct dr_archive_known known_of(const struct dr_lease *l)
{
    return (struct dr_archive_known){l->checkpoint.archive_frames, l->checkpoint.archive_bytes,
                                     l->query};
}

void family_segment_read(struct family_run *r, enum family_step step,
                         struct dr_archive_reader **out)
{
    const struct dr_archive_known known =
        step == r->step ? known_of(r->lease) : (struct dr_archive_known){};
    struct dr_archive_location location = r->env->archive;
    location.step_id = r->lease->step_id - r->step + step;
    dr_archive_read_close(*out);
    *out = nullptr;
    if (family_ok(&r->db)) {
        r->db.x.rc = dr_archive_read_open(&location, &known, out, &r->db.err);
    }
}

static json_t *parse(struct family_db *db, const char *text, size_t bytes)
{
    json_t *parsed = nullptr;
    if (family_ok(db)) {
        db->x.rc = dr_json_parse_upto("archive", text, bytes, bytes, &parsed, &db->err);
    }
    return parsed;
}

struct family_entry family_journal_read(struct family_run *r, uint64_t n)
{
    struct family_db *db = &r->db;
    struct family_entry e = {.number = n};
    if (family_ok(db) &&
        n >= dr_archive_frame_count(r->reader)) { /* appended since it was opened */
        db->x.rc = r->writer == nullptr ? DR_OK : dr_remote_flush(r->writer, &db->err);
        family_segment_read(r, FAMILY_ERASE, &r->reader);
    }
    if (family_ok(db)) {
        db->x.rc = dr_archive_read(r->reader, n, &e.item, &e.item_count, &db->err);
    }
    if (family_ok(db) && e.item_count > 0) {
        const char *text = dr_archive_schema(r->reader);
        DR_AUTO(json) json_t *schema = text == nullptr ? nullptr : parse(db, text, strlen(text));
        e.manifest = parse(db, e.item->key, e.item->key_len);
        family_have(db, schema == nullptr || json_object_update(e.manifest, schema) == 0);
    }
    if (!family_ok(db) || json_object_get(e.manifest, "after") == nullptr) {
        dr_sql_fail(&db->x, DR_CORRUPT, "frame %" PRIu64 " of the archive has no manifest", n);
        json_decref(e.manifest);
        e = (struct family_entry){};
    }
    return e;
}

struct family_entry family_journal_try(struct family_run *r, uint64_t n)
{
    bool was_ok = family_ok(&r->db);
    struct family_entry e = family_journal_read(r, n);
    if (was_ok && r->db.x.rc == DR_CORRUPT) {
        (void)family_result(&r->db, nullptr);
    }
    return e;
}

bool family_journal_inspect(struct family_run *r)
{
    struct family_entry e = {};
    family_segment_read(r, FAMILY_ERASE, &r->reader);
    r->frame_count = family_ok(&r->db) ? dr_archive_frame_count(r->reader) : 0;
    uint64_t n = r->frame_count;
    while (e.manifest == nullptr && n > 0 && family_ok(&r->db)) {
        e = r->lease->is_undo ? family_journal_try(r, --n) : family_journal_read(r, --n);
    }
    bool has_end = e.manifest != nullptr && n + 1 == r->frame_count;
    load_state(r, json_object_get(e.manifest, "after"));
    r->state.first_frame = e.manifest == nullptr ? 0 : r->state.first_frame;
    r->history = dr_json_get_integer(e.manifest, "history");
    json_decref(e.manifest);
    return has_end && family_ok(&r->db);
}

/* ---- writing ---- */

static void release_frame(struct family_run *r)
{
    json_decref(r->frame.sections);
    json_decref(r->frame.tables);
    json_decref(r->frame.witnesses);
    json_decref(r->frame.orphans);
    json_decref(r->frame.originals.groups);
    dr_set_fini(&r->frame.originals.by_key);
    json_decref(r->before);
    r->before = nullptr;
}

void family_frame_begin(struct family_run *r)
{
    release_frame(r);
    r->frames_begun++;
    r->frame = (struct family_frame){
        .sections = json_array(), .tables = json_array(), .witnesses = json_array()};
}

static bool touches(const json_t *link, const json_t *entry)
{
    const char *schema = dr_json_get_text(entry, "schema");
    const char *table = dr_json_get_text(entry, "table");
    return family_end_is(json_object_get(link, "child"), schema, table) ||
           family_end_is(json_object_get(link, "parent"), schema, table);
}

json_t *family_frame_schema(struct family_run *r)
{
    const struct family_frame *f = &r->frame;
    json_t *links = json_array();
    if (json_array_size(f->tables) > 0 && r->model->links == nullptr) {
        r->model->links = family_links_json(r->model, r->job);
    }
    const json_t *all = json_array_size(f->tables) > 0 ? r->model->links : nullptr;
    for (size_t i = 0; i < json_array_size(all); i++) {
        size_t k = 0;
        while (k < json_array_size(f->tables) &&
               !touches(json_array_get(all, i), json_array_get(f->tables, k))) {
            k++;
        }
        if (k < json_array_size(f->tables)) {
            dr_json_push(&links, json_incref(json_array_get(all, i)));
        }
    }
    json_t *schema = family_ok(&r->db) && f->tables != nullptr
                         ? dr_sql_schema_json(r->db.server, json_incref(f->tables))
                         : nullptr;
    dr_json_put(&schema, "sections", json_incref(f->sections));
    dr_json_put(&schema, "links", links);
    if (f->orphans != nullptr) {
        dr_json_put(&schema, DR_SQL_ORPHANS, json_incref(f->orphans));
    }
    family_have(&r->db, schema != nullptr);
    return schema;
}

/* `twins` may be NULL. A frame without rows has one empty item, which is noted as not deleted. */
static void put_frame(struct family_run *r, json_t *twins)
{
    struct family_db *db = &r->db;
    struct family_frame *f = &r->frame;
    struct dr_archive_item alone = {.value = ""};
    struct dr_archive_item *item = f->item_count == 0 ? &alone : f->item;
    DR_AUTO(json) json_t *schema = family_frame_schema(r);
    json_t *manifest =
        json_pack("{s:O, s:o, s:O, s:I, s:O*, s:b, s:b, s:O*}", "before", r->before, "after",
                  family_state_json(r), "witnesses", f->witnesses, "history", r->history, "twins",
                  twins, "verdicts", true, "triggers",
                  f->rows > 0 && family_fires_triggers(r->model), "originals", f->originals.groups);
    DR_AUTO(free) char *text = manifest == nullptr ? nullptr : dr_json_text_in_order(manifest);
    DR_AUTO(free) char *schema_text = schema == nullptr ? nullptr : dr_json_text_in_order(schema);
    if (family_have(db, text != nullptr && schema_text != nullptr) && family_ok(db)) {
        item->key = text;
        item->key_len = (uint32_t)strlen(text);
        db->x.rc = dr_archive_put(r->writer, schema_text, item,
                                  f->item_count == 0 ? 1 : f->item_count, &db->err);
        item->key = "";
        item->key_len = 0;
        r->frame_count += family_ok(db);
    }
    if (family_ok(db) && f->item_count == 0) {
        dr_archive_note_all(r->writer, r->frame_count - 1, DR_ARCHIVE_CERTAIN, DR_ARCHIVE_STAYED);
    }
    json_decref(manifest);
}

/* Records r->state without a transaction. */
static void put_state(struct family_run *r, json_t *twins)
{
    family_frame_begin(r);
    r->before = family_state_json(r);
    put_frame(r, twins);
}

/* Notes that frame `n` has committed. The rows that it only changed were not deleted. */
static void note_committed(struct family_run *r, uint64_t n, enum dr_archive_certainty certainty,
                           const json_t *sections, struct dr_archive_item *item, uint64_t count)
{
    uint64_t at = 0;
    for (size_t i = 0; item != nullptr && i < json_array_size(sections); i++) {
        const json_t *s = json_array_get(sections, i);
        enum dr_archive_outcome outcome =
            json_object_get(s, "reset") == nullptr ? DR_ARCHIVE_DELETED : DR_ARCHIVE_STAYED;
        for (uint64_t k = dr_json_get_flag(s, "stored") ? dr_json_get_count(s, "rows") : 0;
             k > 0 && at < count; k--) {
            item[at++].outcome = outcome;
        }
    }
    if (at > 0) {
        dr_archive_note(r->writer, n, certainty, item, count);
    }
}

/* Tells the queue that no frame is in doubt. */
static void acknowledge(struct family_run *r)
{
    if (family_ok(&r->db)) {
        r->lease->checkpoint.archive_frames = r->frame_count;
        r->lease->checkpoint.archive_bytes = dr_archive_length(r->writer);
    }
}

enum dr_code family_journal_sync(void *run, struct dr_err *err)
{
    struct family_run *r = run;
    struct family_db *db = &r->db;
    family_witness_complete(r);
    if (family_ok(db)) {
        db->x.rc = dr_fault_pass("family.changed", &db->err);
    }
    dr_remote_set_wait(r->writer, DR_REMOTE_BRIEFLY); /* the rows are locked */
    put_frame(r, nullptr);
    dr_remote_set_wait(r->writer, DR_REMOTE_PATIENTLY);
    return family_ok(db) ? r->env->still_mine(r->env->arg, err) : db->x.rc;
}

void family_journal_transact(struct family_run *r, struct dr_sql_transaction *t)
{
    struct family_db *db = &r->db;
    struct family_frame *f = &r->frame;
    family_frame_begin(r);
    r->before = family_state_json(r);
    family_transact(db, t);
    if (family_ok(db)) {
        db->x.rc = dr_fault_pass("family.committed", &db->err);
    }
    if (family_ok(db)) {
        note_committed(r, r->frame_count - 1, DR_ARCHIVE_CERTAIN, f->sections, f->item,
                       f->item_count);
    }
    acknowledge(r);
}

void family_journal_seal(struct family_run *r)
{
    if (family_ok(&r->db)) {
        dr_archive_seal(r->writer);
    }
    acknowledge(r);
}

void family_journal_close(struct family_run *r)
{
    dr_archive_close(r->writer);
    dr_archive_read_close(r->reader);
    release_frame(r);
    json_decref(r->state.deleted);
    json_decref(r->state.changed);
}

/* ---- frames in doubt ---- */

static bool is_in_doubt(const struct family_run *r)
{
    return r->lease->checkpoint.archive_frames < r->frame_count && !r->state.is_undo;
}

bool family_journal_is_last_void(struct family_run *r)
{
    family_witness_judge(r);
    struct family_entry e =
        is_in_doubt(r) ? family_journal_read(r, r->frame_count - 1) : (struct family_entry){};
    const bool is_void =
        e.manifest != nullptr &&
        (family_witness_has_voided(r, e.number) ||
         !family_witness_says_committed(&r->db, json_object_get(e.manifest, "witnesses")) ||
         family_witness_finds_all(r, e.number));
    if (is_void) {
        load_state(r, json_object_get(e.manifest, "before"));
    }
    json_decref(e.manifest);
    return is_void;
}

/* The note on the last frame is durable only once another frame follows it. */
static void note_last(struct family_run *r, bool is_void)
{
    uint64_t n = r->frame_count - 1;
    enum dr_archive_certainty certainty = is_in_doubt(r) ? DR_ARCHIVE_PROBABLE : DR_ARCHIVE_CERTAIN;
    struct family_entry e = family_journal_read(r, n);
    if (e.manifest != nullptr && is_void) {
        dr_archive_note_all(r->writer, n, certainty, DR_ARCHIVE_STAYED);
    } else if (e.manifest != nullptr && e.item->outcome == DR_ARCHIVE_UNKNOWN) {
        note_committed(r, n, certainty, json_object_get(e.manifest, "sections"),
                       family_alloc(&r->db, e.item_count, sizeof *e.item), e.item_count);
    }
    json_decref(e.manifest);
}

static void open_writer(struct family_run *r, enum dr_archive_damage damage)
{
    const struct dr_archive_known known = known_of(r->lease);
    if (family_ok(&r->db)) {
        r->db.x.rc = dr_archive_open(&r->env->archive, &known, damage, &r->writer, &r->db.err);
    }
}

/* The queue learns of this frame only if it settles a doubt. Otherwise a copy of the segment from
 * before the rollback is still complete. */
void family_journal_end(struct family_run *r, bool is_last_void, const struct dr_set *twins)
{
    bool was_in_doubt = is_in_doubt(r);
    DR_AUTO(json) json_t *list = family_counts_to_json(twins);
    family_have(&r->db, list != nullptr);
    open_writer(r, DR_ARCHIVE_ACCEPT_DAMAGE);
    note_last(r, is_last_void);
    r->state.is_undo = true;
    put_state(r, list);
    if (was_in_doubt) {
        family_journal_seal(r);
    }
    dr_archive_close(r->writer);
    r->writer = nullptr;
}

/* A server that has failed over may lack the last commits. Takes the state back to the newest one
 * that it has, so that those rows are erased again and counted once. */
static void void_lost_frames(struct family_run *r)
{
    bool is_lost = true;
    for (uint64_t n = r->frame_count; is_lost && n-- > (uint64_t)r->state.first_frame;) {
        struct family_entry e = family_journal_read(r, n);
        const json_t *witnesses = json_object_get(e.manifest, "witnesses");
        DR_AUTO(json) json_t *now = family_state_json(r);
        if (json_array_size(witnesses) > 0 &&
            family_state_progress(json_object_get(e.manifest, "after")) <=
                family_state_progress(now)) {
            is_lost = !family_witness_says_committed(&r->db, witnesses);
            if (is_lost) {
                load_state(r, json_object_get(e.manifest, "before"));
            }
            if (is_lost && r->writer != nullptr) {
                dr_archive_note_all(r->writer, n, DR_ARCHIVE_CERTAIN, DR_ARCHIVE_STAYED);
            }
        }
        is_lost = is_lost && family_ok(&r->db);
        json_decref(e.manifest);
    }
}

static json_int_t read_history(struct family_run *r)
{
    struct dr_store_identity now = {};
    if (family_ok(&r->db)) {
        r->db.x.rc = dr_store_identify(r->env->session.store, r->lease->node, &now, &r->db.err);
    }
    return (json_int_t)(dr_fnv1a(DR_FNV_START, now.history, strlen(now.history)) >> 1);
}

bool family_journal_has_new_history(struct family_run *r)
{
    return r->history != 0 && r->history != read_history(r);
}

bool family_journal_has_lost_commits(struct family_run *r)
{
    DR_AUTO(json) json_t *before = family_state_json(r);
    if (family_journal_has_new_history(r)) {
        void_lost_frames(r);
    }
    DR_AUTO(json) json_t *after = family_state_json(r);
    return family_state_progress(after) < family_state_progress(before);
}

void family_journal_open(struct family_run *r)
{
    open_writer(r, DR_ARCHIVE_REFUSE_DAMAGE);
    bool has_frames = family_journal_inspect(r);
    json_int_t history = read_history(r);
    bool has_failed_over = r->history != 0 && r->history != history;
    r->history = history;
    if (r->state.is_undo) { /* run again after a rollback */
        load_state(r, nullptr);
    } else if (has_frames) {
        bool needs_check = is_in_doubt(r) || has_failed_over;
        note_last(r, family_journal_is_last_void(r));
        if (has_failed_over) {
            void_lost_frames(r);
        }
        if (needs_check) {
            r->state.needs_pass = true; /* so that no row stays even if the witnesses misled */
            put_state(r, nullptr);
        }
    }
    acknowledge(r);
    if (family_ok(&r->db)) {
        r->lease->checkpoint.done = (uint64_t)r->state.done;
    }
}
