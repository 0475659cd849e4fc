/* SPDX-License-Identifier: Apache-2.0 */
/* Reads one frame at a time with its runs, and counts the damaged ones. Runs on the reader's
 * thread. */
#include "archive/rows/rows_private.h"

#include <string.h>

#include "base/array.h"

constexpr size_t CONTENTS_BYTES_MAX = 1024; /* enough for the runs of most frames */

static void close_segment(struct rows_cursor *c)
{
    dr_archive_read_close(c->reader);
    json_decref(c->context);
    c->reader = nullptr;
    c->context = nullptr;
    c->segment = nullptr;
    c->collection = "";
    c->count = 0;
    c->contents.is_valid = false; /* a decoder's table depends on the context */
}

void rows_cursor_fini(struct rows_cursor *c)
{
    close_segment(c);
    rows_contents_fini(&c->contents);
    dr_free(c->run);
    *c = (struct rows_cursor){};
}

enum dr_code rows_cursor_open(struct dr_rows *r, struct rows_cursor *c,
                              struct rows_segment *segment, struct dr_err *err)
{
    if (c->segment == segment) {
        return DR_OK;
    }
    close_segment(c);
    if (r->given_schema == nullptr) {
        struct dr_archive_location location = segment->part->shown.location;
        const struct dr_archive_known known = {segment->known.frames, segment->known.bytes,
                                               nullptr};
        location.step_id = segment->known.id;
        DR_TRY(dr_archive_read_open(&location, &known, &c->reader, err));
        const char *context = dr_archive_context(c->reader);
        c->context = dr_json_parse_stored(context, strlen(context));
        c->collection = dr_json_get_string(c->context, "collection");
    }
    c->segment = segment;
    return DR_OK;
}

static bool has_frame(const struct rows_cursor *c, uint64_t n)
{
    return c->reader != nullptr && n < dr_archive_frame_count(c->reader);
}

static void rows_note_damage(struct dr_rows *r, const struct rows_cursor *c, uint64_t n)
{
    const struct dr_archive_frame frame =
        has_frame(c, n) ? dr_archive_frame_at(c->reader, n) : (struct dr_archive_frame){};
    if ((c->segment->flags[n] & ROWS_FRAME_DAMAGED) == 0) {
        c->segment->flags[n] |= ROWS_FRAME_DAMAGED;
        r->gaps.damaged_frames++;
        r->gaps.damaged_items += frame.count - frame.stayed;
    }
}

static enum dr_code begin_frame(const struct dr_rows *r, struct rows_cursor *c, uint64_t n,
                                struct dr_err *err)
{
    c->frame = n;
    c->count = 0;
    c->run_count = 0;
    c->archived_at = 0;
    c->has_returned = has_frame(c, n) && dr_archive_frame_at(c->reader, n).has_returned;
    return r->is_stop_asked != nullptr && atomic_load(r->is_stop_asked)
               ? dr_fail(err, DR_STOPPED, "reading the archive was stopped")
               : DR_OK;
}

enum dr_code rows_cursor_read(struct dr_rows *r, struct rows_cursor *c, uint64_t n,
                              struct dr_err *err)
{
    DR_TRY(begin_frame(r, c, n, err));
    if (r->given_schema != nullptr) {
        c->item = r->given_item;
        c->count = r->given_count;
        c->schema = r->given_schema;
        return DR_OK;
    }
    enum dr_code rc = dr_archive_read(c->reader, n, &c->item, &c->count, err);
    c->schema = dr_archive_schema(c->reader);
    if (rc == DR_OK) {
        size_t bytes = 0;
        const uint8_t *sections = dr_archive_sections(c->reader, &bytes);
        c->archived_at = rows_index_parse(sections, bytes, n).archived_at;
    } else if (rc == DR_CORRUPT || (rc == DR_NOT_FOUND && !has_frame(c, n))) {
        rows_note_damage(r, c, n);
        dr_err_clear(err);
        rc = DR_OK;
    }
    return rc;
}

static void add_run(struct rows_cursor *c, struct rows_run run)
{
    DR_ARRAY_GROW(c->run, c->run_count, c->run_room);
    c->run[c->run_count++] = run;
}

static enum dr_code parse_contents(const struct dr_rows *r, struct rows_cursor *c,
                                   struct dr_err *err)
{
    if (c->schema != nullptr) {
        return rows_contents_parse(&c->contents, c->schema, c->context, err);
    }
    const char *url = dr_json_get_string(c->context, "store");
    return rows_contents_guess(
        &c->contents, c->context,
        url[0] != '\0' ? url : dr_json_get_string(r->manifest.facts, "store"), c->item, err);
}

/* A form that the reader did not find when it opened the archive makes the frame unreadable. */
static enum dr_code take_runs(struct dr_rows *r, struct rows_cursor *c)
{
    for (size_t i = 0; i < c->contents.run_count; i++) {
        struct rows_run run = c->contents.run[i];
        run.count = run.count == 0 ? c->count : run.count;
        if (run.form != nullptr) {
            run.form = rows_tables_form(&r->tables, run.form->hash, c->collection);
            if (run.form == nullptr) {
                return DR_CORRUPT;
            }
        }
        add_run(c, run);
    }
    return DR_OK;
}

static enum dr_code take_contents(struct dr_rows *r, struct rows_cursor *c, bool learns,
                                  struct dr_err *err)
{
    DR_TRY(parse_contents(r, c, err));
    if (!rows_runs_fit(c->contents.run, c->contents.run_count, c->count)) {
        return DR_CORRUPT;
    }
    if (learns) {
        rows_tables_learn(&r->tables, &c->contents, c->collection);
    }
    return take_runs(r, c);
}

enum dr_code rows_cursor_load(struct dr_rows *r, struct rows_cursor *c, uint64_t n, bool learns,
                              struct dr_err *err)
{
    DR_TRY(rows_cursor_read(r, c, n, err));
    if (c->count == 0) {
        return DR_OK;
    }
    enum dr_code rc = take_contents(r, c, learns, err);
    if (rc != DR_OK) {
        c->count = 0;
        c->run_count = 0;
    }
    if (rc == DR_CORRUPT) {
        rows_note_damage(r, c, n);
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

static enum dr_code read_index(struct rows_cursor *c, size_t bytes_max, struct rows_index *out,
                               struct dr_err *err)
{
    const uint8_t *sections = nullptr;
    size_t bytes = 0;
    enum dr_code rc =
        dr_archive_read_sections(c->reader, c->frame, bytes_max, &sections, &bytes, err);
    *out = rows_index_parse(sections, bytes, c->frame);
    return rc;
}

enum dr_code rows_cursor_peek(struct dr_rows *r, struct rows_cursor *c, uint64_t n, bool with_keys,
                              struct rows_index *index_out, struct dr_err *err)
{
    *index_out = (struct rows_index){};
    DR_TRY(begin_frame(r, c, n, err));
    if (!has_frame(c, n)) {
        return DR_OK;
    }
    enum dr_code rc = read_index(c, with_keys ? SIZE_MAX : CONTENTS_BYTES_MAX, index_out, err);
    if (rc == DR_OK && !with_keys && index_out->run_count == 0) {
        rc = read_index(c, SIZE_MAX, index_out, err);
    }
    for (size_t i = 0; rc == DR_OK && i < index_out->run_count; i++) {
        uint64_t hash = 0;
        struct rows_run run = {.count = rows_index_run(index_out, i, &hash)};
        run.form = hash == 0 ? nullptr : rows_tables_form(&r->tables, hash, c->collection);
        if (run.count == 0 || (hash != 0 && run.form == nullptr)) {
            break;
        }
        add_run(c, run);
    }
    if (!rows_runs_fit(c->run, c->run_count, dr_archive_frame_at(c->reader, n).count)) {
        c->run_count = 0;
    }
    return rc;
}
