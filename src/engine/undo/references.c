/* SPDX-License-Identifier: Apache-2.0 */
/* Presents the reset sections of a segment's frames as rows. Runs on the caller's thread. */
#include "engine/undo/references.h"

static enum dr_code visit_section(const json_t *schema, const json_t *section,
                                  const struct dr_archive_item *item, uint64_t count,
                                  struct dr_archived_position first,
                                  struct dr_references_visitor visitor, struct dr_err *err)
{
    struct dr_rows *rows = nullptr;
    const size_t entry = (size_t)dr_json_get_integer(section, "entry");
    DR_AUTO(json)
    json_t *plain = json_pack("{s:s, s:O*, s:[O*]}", "encoding", "sql-row", "engine",
                              json_object_get(schema, "engine"), "tables",
                              json_array_get(json_object_get(schema, "tables"), entry));
    DR_AUTO(free) char *text = dr_json_text(plain);
    DR_AUTO(free) struct dr_archive_item *copy = dr_calloc(count, sizeof *copy);
    for (uint64_t i = 0; i < count; i++) {
        copy[i] = item[i];
        copy[i].outcome = DR_ARCHIVE_DELETED;
    }
    enum dr_code rc =
        text == nullptr ? dr_fail_text(err) : dr_rows_open_items(text, copy, count, &rows, err);
    if (rc == DR_OK && dr_rows_table_count(rows) == 1) {
        rc = visitor.visit(visitor.arg, rows, first, err);
    }
    dr_rows_close(rows);
    return rc;
}

/* Sets *is_family_out to false if the frame shows that its segment has no sections. */
static enum dr_code visit_frame(struct dr_archive_reader *reader, struct dr_archived_position at,
                                struct dr_references_visitor visitor, bool *is_family_out,
                                struct dr_err *err)
{
    const struct dr_archive_item *item = nullptr;
    uint64_t count = 0;
    enum dr_code rc = dr_archive_read(reader, at.frame, &item, &count, err);
    if (rc == DR_CORRUPT) {
        dr_err_clear(err);
        return DR_OK;
    }
    DR_TRY(rc);
    if (count == 0 || dr_archive_schema(reader) == nullptr) {
        return DR_OK;
    }
    DR_AUTO(json) json_t *schema = json_loads(dr_archive_schema(reader), 0, nullptr);
    const json_t *sections = json_object_get(schema, "sections");
    *is_family_out = schema == nullptr || sections != nullptr;
    DR_JSON_EACH (s, sections) {
        const uint64_t rows = dr_json_get_flag(s, "stored") ? dr_json_get_count(s, "rows") : 0;
        if (rows > count - at.item) {
            break;
        }
        if (rows > 0 && json_object_get(s, "reset") != nullptr) {
            DR_TRY(visit_section(schema, s, item + at.item, rows, at, visitor, err));
        }
        at.item += rows;
    }
    return DR_OK;
}

enum dr_code dr_references_each(const struct dr_archive_location *location,
                                const struct dr_archive_object *segment,
                                struct dr_references_visitor visitor, struct dr_err *err)
{
    struct dr_archive_location own = *location;
    const struct dr_archive_known known = {segment->frames, segment->bytes, nullptr};
    struct dr_archive_reader *reader = nullptr;
    struct dr_archived_position at = {.step_id = segment->id};
    bool is_family = true;
    own.step_id = segment->id;
    enum dr_code rc = dr_archive_read_open(&own, &known, &reader, err);
    if (rc == DR_CONFLICT) { /* another operation's segment, which counts as damage */
        dr_err_clear(err);
        return DR_OK;
    }
    for (; rc == DR_OK && is_family && at.frame < dr_archive_frame_count(reader); at.frame++) {
        rc = visit_frame(reader, at, visitor, &is_family, err);
    }
    dr_archive_read_close(reader);
    return rc;
}
