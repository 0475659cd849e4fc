/* SPDX-License-Identifier: Apache-2.0 */
/* Opens an archive for reading, and describes its tables and rows as JSON. Any thread. */
#include "engine/archive_view/view.h"

#include <inttypes.h>
#include <string.h>

#include "archive/rows/cell.h"
#include "base/json_build.h"
#include "engine/operation/parts.h"
#include "engine/operation/selection.h"
#include "engine/operation/show.h"
#include "engine/operation/stored.h"
#include "engine/privacy/erasure/sieve.h"

constexpr size_t CELL_BYTES_MAX = 2000;
constexpr size_t POSITION_BYTES = 96;
/* What JSON takes in memory for each value, beside its bytes. */
constexpr size_t VALUE_OVERHEAD_BYTES = 16;

static enum dr_code sift(struct dr_queue *q, const struct dr_op *op, struct dr_rows **rows,
                         struct dr_err *err)
{
    const enum dr_code rc = q == nullptr ? DR_OK : dr_erasure_sift(q, op, *rows, err);
    if (rc != DR_OK) {
        dr_rows_close(*rows);
        *rows = nullptr;
    }
    return rc;
}

enum dr_code dr_archive_view_open(struct dr_queue *q, const struct dr_op *op, struct dr_rows **out,
                                  struct dr_err *err)
{
    DR_TRY(dr_parts_are_one(op) ? dr_archive_view_open_parts(q, op, out, err)
                                : dr_archive_view_open_whole(q, op, out, err));
    return sift(q, op, out, err);
}

enum dr_code dr_archive_view_open_bare(struct dr_queue *q,
                                       const struct dr_archive_location *location,
                                       struct dr_rows **out, struct dr_err *err)
{
    DR_TRY(dr_rows_open(location, nullptr, out, err));
    return sift(q, nullptr, out, err);
}

json_t *dr_archive_view_about(struct dr_queue *q, const struct dr_op *op)
{
    DR_AUTO(json) json_t *selection = dr_selection_json(q, op);
    return json_pack("{s:I, s:s, s:o, s:s, s:O?, s:o}", "operation", (json_int_t)op->id, "kind",
                     op->kind, "target", dr_show_text_json(op->target), "status",
                     dr_op_status_name(op->status), "note", json_object_get(selection, "note"),
                     "ended_at", dr_json_time(op->ended_at));
}

json_t *dr_archive_view_about_bare(const struct dr_archive_location *location)
{
    static const char *const names[] = {"kind", "target", "status", "note", "ended_at"};
    struct dr_manifest m = {};
    struct dr_err ignored = {}; /* the reader reports a missing manifest */
    const json_t *facts = dr_manifest_load(location, &m, &ignored) == DR_OK ? m.facts : nullptr;
    json_t *about = json_pack("{s:I}", "operation", (json_int_t)location->op_id);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        json_t *value = json_object_get(facts, names[i]);
        dr_json_put(&about, names[i], json_is_string(value) ? json_incref(value) : json_null());
    }
    dr_manifest_fini(&m);
    return about;
}

/* --- queries ---------------------------------------------------------------------------------- */

static json_t *position_json(const struct dr_archived_position *p)
{
    return json_sprintf("%" PRId64 ".%" PRIu64 ".%" PRIu64 ".%" PRIu64, p->step_id, p->frame,
                        p->item, p->part);
}

static enum dr_code parse_position(const char *text, struct dr_archived_position *out,
                                   struct dr_err *err)
{
    char copy[POSITION_BYTES];
    uint64_t number[4] = {};
    char *rest = copy;
    bool is_valid = strlen(text) < sizeof copy;
    dr_copy_text(copy, sizeof copy, text);
    for (size_t i = 0; is_valid && i < 4; i++) {
        is_valid = rest != nullptr && dr_parse_u64(strsep(&rest, "."), &number[i]);
    }
    if (!is_valid || rest != nullptr || number[0] > INT64_MAX) {
        return dr_fail(err, DR_INPUT, "\"after\" must be the \"next\" of an earlier answer");
    }
    *out = (struct dr_archived_position){(int64_t)number[0], number[1], number[2], number[3]};
    return DR_OK;
}

enum dr_code dr_archive_view_query(const struct dr_rows *rows, const struct dr_archive_view *look,
                                   struct dr_rows_query *out, struct dr_err *err)
{
    json_t *filter = nullptr;
    *out = (struct dr_rows_query){
        .key = look->key, .key_count = look->key_count, .from = look->from, .upto = look->upto};
    if (look->table != nullptr) {
        DR_TRY(dr_rows_choose_table(rows, look->table, out, err));
    }
    if (look->after != nullptr) {
        DR_TRY(parse_position(look->after, &out->after, err));
    }
    if (look->filter != nullptr) {
        DR_TRY(dr_json_parse("filter", look->filter, strlen(look->filter), &filter, err));
        out->filter = filter;
    }
    return DR_OK;
}

void dr_archive_view_query_fini(struct dr_rows_query *query)
{
    json_decref((json_t *)query->filter);
    query->filter = nullptr;
}

/* --- tables ----------------------------------------------------------------------------------- */

json_t *dr_archive_view_table_json(const struct dr_archived_table *table, uint64_t rows)
{
    static const char *const logical[] = {
#define X(name, text) text,
        DR_LOGICAL_MAP(X)
#undef X
    };
    const struct dr_sql_shape *shape = &table->shape;
    json_t *key = json_array();
    json_t *columns = json_array();
    for (uint32_t i = 0; i < shape->key.count; i++) {
        dr_json_push(&key, dr_show_text_json(shape->column[shape->key.at[i]].name));
    }
    for (uint32_t i = 0; i < shape->column_count; i++) {
        const struct dr_sql_column *c = &shape->column[i];
        dr_json_push(&columns,
                     json_pack("{s:o, s:o, s:s}", "name", dr_show_text_json(c->name), "type",
                               dr_show_text_json(c->type), "logical", logical[c->logical]));
    }
    json_t *j =
        json_pack("{s:o, s:o, s:b, s:o, s:o, s:I, s:s}", "table", dr_show_text_json(table->shown),
                  "engine", dr_show_text_json(table->engine), "root", table->is_root, "key", key,
                  "columns", columns, "rows", (json_int_t)rows, "action", dr_rows_action(table));
    if (table->first_part != nullptr) {
        dr_json_put(&j, "first_part", json_string(table->first_part));
        dr_json_put(&j, "part_count", json_integer(table->part_count));
    }
    return j;
}

enum dr_code dr_archive_view_tables(struct dr_rows *rows, json_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *list = json_array();
    *out = nullptr;
    for (uint32_t i = 0; i < dr_rows_table_count(rows); i++) {
        const struct dr_archived_table *table = dr_rows_table_at(rows, i);
        uint64_t count = 0;
        DR_TRY(dr_rows_count(rows, table, &count, err));
        dr_json_push(&list, dr_archive_view_table_json(table, count));
    }
    *out = json_incref(list);
    return list == nullptr ? dr_fail_text(err) : DR_OK;
}

/* --- rows ------------------------------------------------------------------------------------- */

static json_t *cell_json(const struct dr_archived_row *row, uint32_t column, struct dr_str *text)
{
    if (row->value[column].type == DR_V_NULL) {
        return json_null();
    }
    dr_str_clear(text);
    dr_cell_add_text(row->table, column, &row->value[column], text);
    if (text->len > CELL_BYTES_MAX) {
        text->len = CELL_BYTES_MAX;
        while (((unsigned char)text->data[text->len] & 0xc0) == 0x80) {
            text->len--;
        }
        dr_str_add(text, "...");
    }
    return json_stringn(dr_str_text(text), text->len);
}

static json_t *cells_json(const struct dr_archived_row *row, struct dr_str *text)
{
    json_t *cells = json_array();
    for (uint32_t i = 0; i < row->table->shape.column_count; i++) {
        dr_json_push(&cells, cell_json(row, i, text));
    }
    return cells;
}

static json_t *key_json(const struct dr_archived_row *row, struct dr_str *text)
{
    if (row->table->shape.key.count == 0) {
        return json_null();
    }
    dr_str_clear(text);
    dr_rows_add_key(row, text);
    return json_stringn(dr_str_text(text), text->len);
}

static json_t *row_text_json(const struct dr_archived_row *row, struct dr_str *text)
{
    dr_str_clear(text);
    dr_cell_add_row_json(row, text);
    return json_stringn(text->data, text->len);
}

static json_t *row_json(const struct dr_archived_row *row, bool wants_cells, bool wants_text)
{
    DR_AUTO(str) struct dr_str text = {};
    json_t *j = json_pack("{s:o, s:o, s:o, s:b}", "table", dr_show_text_json(row->table->shown),
                          "key", key_json(row, &text), "deleted_at", dr_json_time(row->archived_at),
                          "uncertain", row->is_uncertain);
    dr_json_put(&j, "action", json_string(dr_rows_action(row->table)));
    if (row->part != nullptr && row->part->title != nullptr) {
        dr_json_put(&j, "part", json_string(row->part->title));
    }
    dr_json_put(&j, wants_cells ? "cells" : "row",
                wants_cells  ? cells_json(row, &text)
                : wants_text ? row_text_json(row, &text)
                             : dr_cell_row_json(row));
    return j;
}

json_t *dr_archive_view_row_json(const struct dr_archived_row *row, bool wants_cells)
{
    return row_json(row, wants_cells, false);
}

size_t dr_archive_view_row_bytes(const struct dr_archived_row *row, bool wants_cells)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < row->table->shape.column_count; i++) {
        const struct dr_value *v = &row->value[i];
        const size_t own = v->type == DR_V_TEXT || v->type == DR_V_BLOB ? v->len : 0;
        bytes +=
            VALUE_OVERHEAD_BYTES + (wants_cells && own > CELL_BYTES_MAX ? CELL_BYTES_MAX : own);
    }
    return bytes;
}

uint64_t dr_archive_view_limit(const struct dr_archive_view *look)
{
    return look->limit == 0 || look->limit > DR_LOOK_ROWS_MAX ? DR_LOOK_ROWS_MAX : look->limit;
}

/* Reads one row more than it takes, so the last page is known to be the last. */
static enum dr_code read_page(struct dr_rows *rows, const struct dr_archive_view *look,
                              json_t **list, json_t **next_out, struct dr_err *err)
{
    const uint64_t limit = dr_archive_view_limit(look);
    struct dr_archived_position last = {};
    const struct dr_archived_row *row = nullptr;
    size_t bytes = 0;
    DR_TRY(dr_rows_next(rows, &row, err));
    for (uint64_t n = 0; row != nullptr && n < limit && bytes < DR_LOOK_PAGE_BYTES; n++) {
        dr_json_push(list, row_json(row, look->wants_cells, look->wants_text));
        bytes += dr_archive_view_row_bytes(row, look->wants_cells);
        last = row->position;
        DR_TRY(dr_rows_next(rows, &row, err));
    }
    *next_out = row != nullptr ? position_json(&last) : json_null();
    return DR_OK;
}

enum dr_code dr_archive_view_rows(struct dr_rows *rows, const struct dr_archive_view *look,
                                  json_t **out, struct dr_err *err)
{
    DR_AUTO(look_query) struct dr_rows_query query = {};
    DR_AUTO(json) json_t *list = json_array();
    json_t *next = nullptr;
    *out = nullptr;
    DR_TRY(dr_archive_view_query(rows, look, &query, err));
    DR_TRY(dr_rows_select(rows, &query, err));
    DR_TRY(read_page(rows, look, &list, &next, err));
    *out = json_pack("{s:O, s:o}", "rows", list, "next", next);
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

/* --- gaps ------------------------------------------------------------------------------------- */

static void add_gap(json_t **list, const char *code, json_t *message)
{
    dr_json_push(list, json_pack("{s:s, s:o}", "code", code, "message", message));
}

json_t *dr_archive_view_gaps(const struct dr_rows *rows)
{
    const struct dr_rows_gaps gaps = dr_rows_gaps(rows);
    json_t *list = json_array();
    if (gaps.damaged_frames > 0 || gaps.damaged_items > 0) {
        add_gap(&list, DR_LOOK_DAMAGED,
                json_sprintf("the archive is damaged, so some rows are lost (unreadable batches: "
                             "%" PRIu64 ", items: at least %" PRIu64 "); restore it from a backup",
                             gaps.damaged_frames, gaps.damaged_items));
    }
    if (gaps.uncertain > 0) {
        add_gap(&list, "uncertain",
                json_string("the last batch before a crash or a lost reply was not confirmed, so "
                            "its rows may still be in the database"));
    }
    if (gaps.left_out > 0) {
        add_gap(&list, "erased",
                json_sprintf("%" PRIu64 " item%s of erased people %s left out", gaps.left_out,
                             gaps.left_out == 1 ? "" : "s", gaps.left_out == 1 ? "is" : "are"));
    }
    if (gaps.lacks_outcomes) {
        add_gap(&list, "no_outcomes",
                json_string("an archive of format 1 does not say which rows were deleted; a row "
                            "that changed during its batch may still be in the database"));
    }
    if (gaps.lacks_types) {
        add_gap(&list, "no_types",
                json_string("an archive of format 1 has no column types or keys, so decimals, "
                            "times and JSON are text"));
    }
    if (gaps.lacks_names) {
        add_gap(&list, "no_names",
                json_string("an archive of format 1 has no column names for SQLite, so columns "
                            "are numbered in the table's order"));
    }
    if (gaps.is_unproven) {
        add_gap(&list, DR_LOOK_DAMAGED,
                json_string("the manifest of this encrypted archive is missing or was changed, so "
                            "rows may be missing too; restore it from a backup"));
    } else if (gaps.lacks_manifest) {
        add_gap(&list, "no_manifest",
                json_string("the folder has no valid manifest, so a missing file would not be "
                            "noticed"));
    }
    return list;
}
