/* SPDX-License-Identifier: Apache-2.0 */
/* Converts each value to its column's type. One that does not fit is kept as text in
 * DR_TIER_RAW_COLUMN. Its own column then has it without its last digits, or else NULL. */
#include <string.h>

#include "archive/tier/encoder_private.h"

constexpr int MIB = 1024 * 1024;

/* DuckDB's own size of a row group, which is what it skips and what it gives to one thread. */
static const struct parquet_limits limits = {.group_rows = 122880, .group_bytes = 6UL * MIB};

/* ---- the writer ---- */

enum dr_code tier_parquet_init(struct tier_parquet *p, const char *columns, struct dr_err *err)
{
    *p = (struct tier_parquet){.columns = dr_json_parse_stored(columns, strlen(columns))};
    const uint32_t count = (uint32_t)json_array_size(p->columns);
    p->column_count = count;
    p->field = dr_calloc(count + 1, sizeof *p->field);
    for (uint32_t i = 0; i < count; i++) {
        const json_t *column = json_array_get(p->columns, i);
        p->field[i] =
            (struct parquet_field){dr_json_get_string(column, "name"),
                                   dr_tier_parse_type(dr_json_get_string(column, "type"))};
    }
    p->field[count] = (struct parquet_field){DR_TIER_RAW_COLUMN, {.kind = PARQUET_STRING}};
    p->writer = parquet_create(p->field, count + 1, limits, &p->pending);
    if (p->writer == nullptr) {
        return dr_fail_nomem(err);
    }
    return DR_OK;
}

void tier_parquet_fini(struct tier_parquet *p)
{
    parquet_destroy(p->writer);
    dr_free(p->field);
    json_decref(p->columns);
    dr_str_fini(&p->pending);
}

/* ---- rows ---- */

static const struct parquet_type bytes_type = {.kind = PARQUET_BINARY};

/* Where a column of the file gets its values. */
struct source {
    int column; /* of the archived table; -1: it is NULL */
    struct parquet_type type;
};

struct encoder {
    struct tier_parquet *parquet;
    const struct dr_tier_io *io;
    const struct dr_tier_table *table;
    struct dr_cells cells;
    struct source *source;
    struct dr_value *value;
    json_t *raw; /* of the current row, or NULL */
    uint64_t raw_values;
    size_t bytes_since_asked;
};

static void dr_auto_encoder(struct encoder *e)
{
    dr_cells_fini(&e->cells);
    dr_free(e->source);
    dr_free(e->value);
    json_decref(e->raw);
}

static void find_sources(struct encoder *e)
{
    const struct dr_tier_table *t = e->table;
    const uint32_t count = e->parquet->column_count;
    e->source = dr_calloc(count + 1, sizeof *e->source);
    for (uint32_t i = 0; i < count; i++) {
        e->source[i] = (struct source){-1, e->parquet->field[i].type};
    }
    for (uint32_t i = 0; i < t->archived->shape.column_count; i++) {
        if (t->index[i] != DR_TIER_OMITTED) {
            struct source *s = &e->source[t->index[i]];
            s->column = (int)i;
            s->type.notation =
                parquet_notation_of(t->archived->engine, &t->archived->shape.column[i]);
            s->type = t->mask[i] != nullptr ? bytes_type : s->type; /* a mask gives UTF-8 */
        }
    }
}

static void keep_raw(struct encoder *e, uint32_t field, uint32_t column)
{
    DR_AUTO(str) struct dr_str text = {};
    dr_cell_add_text(e->table->archived, column, &e->value[column], &text);
    if (e->raw == nullptr) {
        e->raw = json_object();
    }
    (void)json_object_set_new(e->raw, e->parquet->field[field].name,
                              json_stringn_nocheck(dr_str_text(&text), text.len));
    e->raw_values++;
}

static void add_raw(struct encoder *e)
{
    struct tier_parquet *p = e->parquet;
    if (e->raw == nullptr) {
        parquet_add_value(p->writer, p->column_count, nullptr, &p->pending);
        return;
    }
    DR_AUTO(str) struct dr_str text = {};
    struct parquet_value converted;
    dr_json_append(&text, e->raw);
    const struct dr_value value = {.type = DR_V_TEXT, .data = text.data, .len = text.len};
    (void)parquet_convert(&bytes_type, &e->cells, 0, &value, &converted);
    parquet_add_value(p->writer, p->column_count, &converted, &p->pending);
    json_decref(e->raw);
    e->raw = nullptr;
}

static enum dr_code encode_row(void *arg, const void *record, size_t bytes, struct dr_err *err)
{
    struct encoder *e = arg;
    struct tier_parquet *p = e->parquet;
    uint32_t count = e->table->archived->shape.column_count;
    DR_TRY(dr_values_decode(record, bytes, e->value, count, &count, err));
    DR_TRY(parquet_begin_row(p->writer, bytes, &p->pending, err));
    for (uint32_t i = 0; i < p->column_count; i++) {
        const struct source *s = &e->source[i];
        const uint32_t column = (uint32_t)s->column;
        struct parquet_value converted;
        bool has_value = s->column >= 0 && e->value[column].type != DR_V_NULL;
        if (has_value &&
            !parquet_convert(&s->type, &e->cells, column, &e->value[column], &converted)) {
            keep_raw(e, i, column);
            has_value = parquet_approximate(&s->type, &e->value[column], &converted);
        }
        parquet_add_value(p->writer, i, has_value ? &converted : nullptr, &p->pending);
    }
    add_raw(e);
    DR_TRY(parquet_end_row(p->writer, &p->pending, err));
    e->bytes_since_asked += bytes;
    if (e->bytes_since_asked < MIB || e->io->go_on == nullptr) {
        return DR_OK;
    }
    e->bytes_since_asked = 0;
    return e->io->go_on(e->io->arg, err);
}

enum dr_code tier_encode_pile(struct tier_parquet *p, const struct dr_tier_rows *rows,
                              const struct dr_tier_io *io, uint64_t *raw_values, struct dr_err *err)
{
    const struct dr_archived_table *archived = rows->table->archived;
    DR_AUTO(encoder) struct encoder e = {.parquet = p, .io = io, .table = rows->table};
    dr_cells_init(&e.cells, archived);
    e.value = dr_calloc(archived->shape.column_count + 1, sizeof *e.value);
    find_sources(&e);
    DR_TRY(dr_tier_piles_read(rows->piles, rows->pile, encode_row, &e, err));
    *raw_values += e.raw_values;
    return parquet_end_group(p->writer, &p->pending, err);
}

enum dr_code tier_pack_rows(const struct dr_tier_rows *rows, struct dr_str *pack_out,
                            uint64_t *raw_values, struct dr_err *err)
{
    DR_AUTO(free) char *columns = dr_json_text(json_object_get(rows->table->layout, "columns"));
    DR_AUTO(tier_parquet) struct tier_parquet p = {};
    DR_TRY(tier_parquet_init(&p, columns, err));
    DR_TRY(tier_encode_pile(&p, rows, &(struct dr_tier_io){}, raw_values, err));
    DR_TRY(parquet_finish(p.writer, &p.pending, err));
    *pack_out = p.pending;
    p.pending = (struct dr_str){};
    return DR_OK;
}
