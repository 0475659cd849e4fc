/* SPDX-License-Identifier: Apache-2.0 */
/* Opens an archive: finds its segments, its tables, and the frames that give no rows. A frame is
 * unpacked only if its index is missing or names a new form. Runs on the reader's thread. */
#include "archive/keys/keys.h"
#include "archive/rows/rows_private.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"

constexpr size_t FRAME_BYTES_MIN = 48;
constexpr int MISSING_FRAMES_MAX = 1000 * 1000;
constexpr size_t PARTS_BLOCK_BYTES = 4096;

/* What the frames of one segment tell about each other. */
struct survey {
    /* A purge with children in format 1: for each frame, the rows done after it; 0 in format 2. */
    uint64_t *progress;
};

static uint64_t count_progress(const json_t *state)
{
    uint64_t rows = rows_number(state, "done");
    DR_JSON_MEMBERS (table, count, json_object_get(state, "changed")) {
        rows += (uint64_t)json_integer_value(count);
    }
    return rows;
}

/* The progress in a frame of a purge with children, or NULL. */
static json_t *read_progress(const struct rows_cursor *c)
{
    const size_t bytes = c->count == 0 ? 0 : c->item->key_len;
    return bytes > 0 ? dr_json_parse_stored(c->item->key, bytes) : nullptr;
}

/* Format 1 has no notes, but a frame that starts from less progress voids those that had more. */
static enum dr_code follow_progress(const struct rows_cursor *c, struct survey *survey,
                                    struct dr_err *err)
{
    DR_AUTO(json) json_t *progress = nullptr;
    if (survey->progress == nullptr) {
        survey->progress = dr_try_calloc(c->segment->frames, sizeof *survey->progress);
    }
    if (survey->progress == nullptr) {
        return dr_fail_nomem(err);
    }
    progress = read_progress(c);
    if (progress == nullptr) {
        return DR_OK;
    }
    const uint64_t before = count_progress(json_object_get(progress, "before"));
    for (uint64_t n = c->frame;
         n-- > 0 && (survey->progress[n] == 0 || survey->progress[n] > before);) {
        c->segment->flags[n] |= survey->progress[n] > 0 ? ROWS_FRAME_EMPTY : 0;
    }
    if (c->schema == nullptr) {
        survey->progress[c->frame] = count_progress(json_object_get(progress, "after"));
    }
    return DR_OK;
}

/* The last readable frame of a purge with children says where its last run began. */
static enum dr_code find_first_frame(struct dr_rows *r, struct rows_cursor *c, struct dr_err *err)
{
    DR_AUTO(json) json_t *progress = nullptr;
    for (uint64_t n = c->segment->frames; c->count == 0 && n-- > 0;) {
        DR_TRY(rows_cursor_read(r, c, n, err));
    }
    progress = read_progress(c);
    c->segment->first_frame = rows_number(json_object_get(progress, "after"), "first");
    return DR_OK;
}

/* Whether the headers say of each run that it was deleted. */
static bool is_countable(const struct rows_cursor *c, const struct dr_archive_frame *frame)
{
    uint64_t rows = 0;
    for (size_t i = 0; i < c->run_count; i++) {
        rows += c->run[i].form == nullptr ? 0 : c->run[i].count;
    }
    return frame->deleted + frame->stayed == frame->count && !frame->has_returned &&
           !frame->is_rewritten && (c->run_count == 1 || frame->deleted == rows);
}

static void take_runs(struct dr_rows *r, const struct rows_cursor *c)
{
    struct rows_segment *s = c->segment;
    const struct dr_archive_frame frame = c->reader != nullptr
                                              ? dr_archive_frame_at(c->reader, c->frame)
                                              : (struct dr_archive_frame){.count = c->count};
    const bool is_counted = is_countable(c, &frame);
    bool has_rows = false;
    for (size_t i = 0; i < c->run_count; i++) {
        const struct rows_form *form = c->run[i].form;
        if (form == nullptr) {
            continue;
        }
        form->table->sure_count += !is_counted         ? 0
                                   : c->run_count == 1 ? frame.deleted
                                                       : c->run[i].count;
        form->table->needs_scan |= !is_counted;
        s->table = !s->has_rows || s->table == form->table ? form->table : nullptr;
        rows_table_note_part(form->table, s->part);
        s->has_rows = true;
        has_rows = true;
        if (c->count > 0 && c->schema == nullptr) {
            r->gaps.lacks_outcomes |= !is_counted;
            r->gaps.lacks_types |= form->decoder == nullptr;
        }
    }
    s->flags[c->frame] |= (is_counted ? ROWS_FRAME_COUNTED : 0) | (has_rows ? 0 : ROWS_FRAME_EMPTY);
}

static enum dr_code survey_frame(struct dr_rows *r, uint64_t n, struct survey *survey,
                                 struct dr_err *err)
{
    struct rows_cursor *c = &r->cursor;
    struct rows_index index;
    const struct dr_archive_frame frame = dr_archive_frame_at(c->reader, n);
    if (frame.count > 0 && frame.stayed == frame.count && survey->progress == nullptr &&
        !r->is_for_undo) {
        c->segment->flags[n] |= ROWS_FRAME_EMPTY;
        return DR_OK;
    }
    DR_TRY(rows_cursor_peek(r, c, n, false, &index, err));
    if (c->run_count == 0 || survey->progress != nullptr) {
        DR_TRY(rows_cursor_load(r, c, n, true, err));
    }
    if (c->count > 0 && c->contents.is_family && !r->is_for_undo &&
        (c->schema == nullptr || survey->progress != nullptr)) {
        DR_TRY(follow_progress(c, survey, err));
    }
    take_runs(r, c);
    return DR_OK;
}

/* Another's segment, or a missing one, counts as damage if it should be there. */
static enum dr_code survey_segment(struct dr_rows *r, struct rows_segment *s, struct dr_err *err)
{
    struct rows_cursor *c = &r->cursor;
    struct survey survey = {};
    enum dr_code rc = rows_cursor_open(r, c, s, err);
    if (rc == DR_CONFLICT) {
        r->gaps.damaged_frames += s->known.frames > 0 ? s->known.frames : s->known.bytes > 0;
        r->gaps.damaged_items += s->known.items;
        dr_err_clear(err);
        return DR_OK;
    }
    DR_TRY(rc);
    if (strcmp(dr_json_get_string(c->context, "family"), "collect") == 0) {
        return DR_OK; /* a purge with children keeps only keys in that segment */
    }
    const struct dr_archive_summary summary = dr_archive_summary(c->reader);
    s->flags = dr_try_calloc(summary.frames + 1, 1);
    if (s->flags == nullptr) {
        return dr_fail_nomem(err);
    }
    s->frames = summary.frames;
    r->gaps.damaged_items += s->known.items > summary.items ? s->known.items - summary.items : 0;
    r->gaps.damaged_frames += summary.frames == 0 && summary.damaged_bytes > 0;
    if (c->collection[0] == '\0') {
        rc = find_first_frame(r, c, err);
    }
    for (uint64_t n = s->first_frame; rc == DR_OK && n < s->frames; n++) {
        rc = survey_frame(r, n, &survey, err);
    }
    dr_free(survey.progress);
    return rc;
}

static int compare_segments(const void *a, const void *b)
{
    const struct rows_segment *x = a;
    const struct rows_segment *y = b;
    return (x->known.id > y->known.id) - (x->known.id < y->known.id);
}

/* A manifest is input, and each frame that it lists costs memory. Those that the file cannot hold
 * are only counted, once `*spare` is used up. */
static void limit_frames(struct dr_rows *r, struct dr_archive_object *known,
                         const struct dr_archive_object *found, uint64_t *spare)
{
    const uint64_t held = found == nullptr ? 0 : found->bytes / FRAME_BYTES_MIN;
    const uint64_t missing = known->frames > held ? known->frames - held : 0;
    const uint64_t kept = missing < *spare ? missing : *spare;
    *spare -= kept;
    known->frames -= missing - kept;
    r->gaps.damaged_frames += missing - kept;
}

static struct rows_segment *add_segment(struct dr_rows *r, const struct rows_part *part,
                                        struct dr_archive_object known)
{
    DR_ARRAY_GROW(r->segment, r->segment_count, r->segment_room);
    r->segment[r->segment_count] = (struct rows_segment){.part = part, .known = known};
    return &r->segment[r->segment_count++];
}

/* The folder may have more than is known, while the operation runs or after a crash. Segments of
 * format 1 do not name their operation, so the caller's list is the only one for them. */
static enum dr_code list_segments(struct dr_rows *r, const struct rows_part *part,
                                  const struct dr_archive_objects *given, struct dr_err *err)
{
    const struct dr_archive_location *location = &part->shown.location;
    const struct dr_archive_objects *known = given != nullptr ? given : &r->manifest.objects;
    const size_t first = r->segment_count;
    struct dr_archive_objects found = {};
    uint64_t spare = MISSING_FRAMES_MAX;
    enum dr_code rc = given != nullptr && (location->op_uid[0] == '\0' || r->is_for_undo)
                          ? DR_OK
                          : dr_archive_list_segments(location, &found, err);
    for (size_t i = 0; i < known->count; i++) {
        struct rows_segment *s = add_segment(r, part, known->at[i]);
        if (given == nullptr) {
            limit_frames(r, &s->known, dr_archive_objects_find(&found, known->at[i].id), &spare);
        }
    }
    for (size_t i = 0; i < found.count; i++) {
        if (dr_archive_objects_find(known, found.at[i].id) == nullptr) {
            (void)add_segment(r, part, (struct dr_archive_object){.id = found.at[i].id});
        }
    }
    if (r->segment_count > first) {
        qsort(r->segment + first, r->segment_count - first, sizeof *r->segment, compare_segments);
    }
    dr_free(found.at);
    return rc;
}

static enum dr_code load_manifest(struct dr_rows *r, struct rows_part *part, struct dr_err *err)
{
    struct dr_manifest manifest = {};
    const enum dr_code rc = dr_manifest_load(&part->shown.location, &manifest, err);
    part->is_done = rc == DR_OK && dr_json_has_text(manifest.facts, "status", "done");
    if (rc == DR_OK && r->manifest.facts == nullptr) {
        r->manifest = manifest;
        return DR_OK;
    }
    dr_manifest_fini(&manifest);
    if (rc == DR_NOT_FOUND || rc == DR_CORRUPT || rc == DR_CONFLICT) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

static struct rows_part *copy_part(struct dr_rows *r, const struct dr_rows_part *given)
{
    r->parts = r->parts != nullptr ? r->parts : dr_arena_create(PARTS_BLOCK_BYTES);
    struct rows_part *part =
        dr_arena_memdup(r->parts, &(struct rows_part){.shown = *given}, sizeof *part);
    if (given->title != nullptr) {
        part->shown.title = dr_arena_strdup(r->parts, given->title);
        part->shown.root = dr_arena_strdup(r->parts, given->root);
    }
    return part;
}

enum dr_code dr_rows_add_part(struct dr_rows *r, const struct dr_rows_part *given,
                              const struct dr_archive_objects *known, struct dr_err *err)
{
    struct rows_part *part = copy_part(r, given);
    const size_t first = r->segment_count;
    rows_cursor_fini(&r->cursor); /* the segments may move */
    DR_TRY(r->is_for_undo ? DR_OK : load_manifest(r, part, err));
    r->gaps.lacks_manifest = known == nullptr && r->manifest.facts == nullptr;
    r->gaps.is_unproven = r->gaps.lacks_manifest && dr_uid_is_encrypted(given->location.op_uid);
    DR_TRY(list_segments(r, part, known, err));
    for (size_t i = first; i < r->segment_count; i++) {
        struct rows_segment *s = &r->segment[i];
        s->frames_before = i == 0 ? 0 : s[-1].frames_before + s[-1].frames;
        DR_TRY(survey_segment(r, s, err));
    }
    return DR_OK;
}

static enum dr_code survey_items(struct dr_rows *r, struct dr_err *err)
{
    const struct rows_part *part = copy_part(r, &(struct dr_rows_part){});
    struct rows_segment *s = add_segment(r, part, (struct dr_archive_object){.id = 1});
    s->frames = 1;
    s->flags = dr_calloc(1, 1);
    DR_TRY(rows_cursor_open(r, &r->cursor, r->segment, err));
    DR_TRY(rows_contents_parse(&r->cursor.contents, r->given_schema, nullptr, err));
    rows_tables_learn(&r->tables, &r->cursor.contents, ""); /* also without items */
    DR_TRY(rows_cursor_load(r, &r->cursor, 0, false, err));
    take_runs(r, &r->cursor);
    return DR_OK;
}

static enum dr_code finish_tables(struct dr_rows *r, struct dr_err *err)
{
    const char *root =
        dr_json_get_string(json_object_get(r->cursor.context, "range"), "collection");
    if (root[0] == '\0') {
        root = dr_json_get_string(json_object_get(r->manifest.facts, "job"), "table");
    }
    rows_tables_finish(&r->tables, root);
    return dr_rows_select(r, &(struct dr_rows_query){}, err);
}

/* `rc` is the result of the survey. */
static enum dr_code finish(struct dr_rows *r, enum dr_code rc, struct dr_rows **out,
                           struct dr_err *err)
{
    if (rc == DR_OK) {
        rc = finish_tables(r, err);
    }
    if (rc != DR_OK) {
        dr_rows_close(r);
        return rc;
    }
    for (size_t i = 0; i < r->tables.form_count; i++) {
        r->gaps.lacks_names |= r->tables.form[i]->encoding == ROWS_SQL_NAMELESS;
    }
    *out = r;
    return DR_OK;
}

static enum dr_code open_archive(const struct dr_archive_location *location,
                                 const struct dr_archive_objects *known, bool is_for_undo,
                                 struct dr_rows **out, struct dr_err *err)
{
    struct dr_rows *r = dr_calloc(1, sizeof *r);
    *out = nullptr;
    r->location = *location;
    r->is_for_undo = is_for_undo;
    const struct dr_rows_part only = {.location = *location};
    return finish(r, dr_rows_add_part(r, &only, known, err), out, err);
}

enum dr_code dr_rows_open_parts(const struct dr_archive_location *whole,
                                enum dr_code (*add_all)(void *arg, struct dr_rows *r,
                                                        struct dr_err *err),
                                void *arg, struct dr_rows **out, struct dr_err *err)
{
    struct dr_rows *r = dr_calloc(1, sizeof *r);
    *out = nullptr;
    r->location = *whole;
    r->tables.has_parts = true;
    return finish(r, add_all(arg, r, err), out, err);
}

bool dr_rows_has_parts(const struct dr_rows *r)
{
    return r->tables.has_parts;
}

enum dr_code dr_rows_open(const struct dr_archive_location *location,
                          const struct dr_archive_objects *known, struct dr_rows **out,
                          struct dr_err *err)
{
    return open_archive(location, known, false, out, err);
}

enum dr_code dr_rows_open_for_undo(const struct dr_archive_location *location,
                                   const struct dr_archive_object *known, struct dr_rows **out,
                                   struct dr_err *err)
{
    struct dr_archive_object only = *known;
    return open_archive(location, &(struct dr_archive_objects){.at = &only, .count = 1}, true, out,
                        err);
}

enum dr_code dr_rows_open_for_rewrite(const struct dr_archive_location *location,
                                      const struct dr_archive_object *known, struct dr_rows **out,
                                      struct dr_err *err)
{
    DR_TRY(dr_rows_open_for_undo(location, known, out, err));
    (*out)->gives_stayed = true;
    return DR_OK;
}

enum dr_code dr_rows_open_items(const char *schema, const struct dr_archive_item *item,
                                uint64_t count, struct dr_rows **out, struct dr_err *err)
{
    *out = nullptr;
    if (schema == nullptr) {
        return dr_fail(err, DR_UNSUPPORTED, "the items of this store cannot be read as rows");
    }
    struct dr_rows *r = dr_calloc(1, sizeof *r);
    r->given_schema = schema;
    r->given_item = item;
    r->given_count = count;
    return finish(r, survey_items(r, err), out, err);
}

void dr_rows_close(struct dr_rows *r)
{
    if (r == nullptr) {
        return;
    }
    dr_rows_sieve_fini(&r->sieve);
    rows_walk_destroy(r);
    rows_doubts_fini(&r->doubts);
    dr_set_fini(&r->bad_items);
    rows_cursor_fini(&r->cursor);
    rows_cursor_fini(&r->side);
    dr_arena_destroy(r->tables.arena);
    for (size_t i = 0; i < r->segment_count; i++) {
        dr_free(r->segment[i].flags);
    }
    dr_free(r->segment);
    dr_arena_destroy(r->parts);
    dr_manifest_fini(&r->manifest);
    dr_free(r);
}

void dr_rows_name_store(struct dr_rows *r, const char *url)
{
    for (size_t i = 0; i < r->tables.count; i++) {
        struct dr_archived_table *table = &r->tables.at[i]->shown;
        table->engine = table->engine[0] != '\0' ? table->engine : rows_engine_of(url);
    }
}

void dr_rows_stop_when(struct dr_rows *r, const atomic_bool *is_asked)
{
    r->is_stop_asked = is_asked;
}

void dr_rows_trust_probes(struct dr_rows *r)
{
    r->trusts_probes = true;
}

void dr_rows_sieve_fini(const struct dr_rows_sieve *sieve)
{
    if (sieve->destroy != nullptr) {
        sieve->destroy(sieve->arg);
    }
}

void dr_rows_sift(struct dr_rows *r, struct dr_rows_sieve sieve)
{
    r->sieve = sieve;
}

const struct dr_archive_location *dr_rows_location(const struct dr_rows *r)
{
    return r->given_schema == nullptr ? &r->location : nullptr;
}

const json_t *dr_rows_manifest(const struct dr_rows *r)
{
    return r->manifest.facts;
}

struct dr_rows_gaps dr_rows_gaps(const struct dr_rows *r)
{
    struct dr_rows_gaps gaps = r->gaps;
    for (size_t i = 0; i < r->tables.count; i++) {
        gaps.uncertain += r->tables.at[i]->uncertain;
        gaps.left_out += r->tables.at[i]->left_out;
    }
    return gaps;
}
