/* SPDX-License-Identifier: Apache-2.0 */
/* Turns piles into Parquet, and copies parts as bytes. */
#include "archive/tier/file.h"

#include <string.h>
#include <xxhash.h>

enum { MIB = 1024 * 1024, MAGIC_BYTES = 4, FOOTER_BYTES_MAX = 64 * MIB, DRAIN_BYTES_MIN = MIB / 8 };

/* DuckDB's own size of a row group, which is what it skips and what it gives to one thread. */
static const struct parquet_limits limits = {.group_rows = 122880, .group_bytes = 6UL * MIB};

/* ---- the file that is being written ---- */

struct output {
    const struct dr_tier_io *io;
    struct dr_tier_file *file;
    json_t *columns;
    uint32_t column_count; /* without DR_TIER_RAW_COLUMN */
    struct parquet_field *field;
    struct parquet_writer *writer;
    struct dr_tier_upload *upload;
    struct dr_str pending;
    XXH3_state_t *hash; /* of the bytes since it was reset */
};

static void dr_auto_output(struct output *o)
{
    parquet_destroy(o->writer);
    dr_free(o->field);
    json_decref(o->columns);
    dr_tier_upload_destroy(o->upload);
    dr_str_fini(&o->pending);
    (void)XXH3_freeState(o->hash);
}

static enum dr_code go_on(const struct dr_tier_io *io, struct dr_err *err)
{
    return io->go_on == NULL ? DR_OK : io->go_on(io->arg, err);
}

static enum dr_code write_bytes(struct output *o, const void *data, size_t bytes,
                                struct dr_err *err)
{
    o->file->bytes += bytes;
    return dr_tier_upload_write(o->upload, data, bytes, err);
}

static enum dr_code flush(struct output *o, struct dr_err *err)
{
    (void)XXH3_64bits_update(o->hash, o->pending.data, o->pending.len);
    DR_TRY(write_bytes(o, o->pending.data, o->pending.len, err));
    dr_str_clear(&o->pending);
    return DR_OK;
}

/* Small columns wait for the next, which saves writes. */
static enum dr_code drain(void *output, struct dr_err *err)
{
    struct output *o = output;
    return o->pending.len >= DRAIN_BYTES_MIN ? flush(o, err) : DR_OK;
}

static uint64_t take_checksum(struct output *o)
{
    const uint64_t checksum = XXH3_64bits_digest(o->hash);
    (void)XXH3_64bits_reset(o->hash);
    return checksum;
}

static enum dr_code begin_file(struct output *o, struct dr_err *err)
{
    o->columns = dr_json_parse_stored(o->file->columns, strlen(o->file->columns));
    const uint32_t count = o->column_count = (uint32_t)json_array_size(o->columns);
    o->field = dr_calloc(count + 1, sizeof *o->field);
    for (uint32_t i = 0; i < count; i++) {
        const json_t *column = json_array_get(o->columns, i);
        o->field[i] =
            (struct parquet_field){dr_json_get_string(column, "name"),
                                   dr_tier_parse_type(dr_json_get_string(column, "type"))};
    }
    o->field[count] = (struct parquet_field){DR_TIER_RAW_COLUMN, {.kind = PARQUET_STRING}};
    o->writer = parquet_create(o->field, count + 1, limits, &o->pending);
    o->hash = XXH3_createState();
    if (o->writer == NULL || o->hash == NULL) {
        return dr_fail_nomem(err);
    }
    parquet_set_drain(o->writer, drain, o);
    (void)XXH3_64bits_reset(o->hash);
    o->file->bytes = 0;
    DR_TRY(dr_tier_upload_create(o->io->place, o->file->name, &o->upload, err));
    DR_TRY(flush(o, err));
    (void)take_checksum(o);
    return DR_OK;
}

static enum dr_code end_file(struct output *o, struct dr_err *err)
{
    DR_TRY(parquet_finish(o->writer, &o->pending, err));
    DR_TRY(flush(o, err));
    o->file->checksum = take_checksum(o);
    DR_TRY(go_on(o->io, err));
    return dr_tier_upload_finish(o->upload, err);
}

/* ---- a pile ---- */

static const struct parquet_type bytes_type = {.kind = PARQUET_BINARY};

/* Where a column of the file gets its values. */
struct source {
    int column; /* of the archived table; -1: it is NULL */
    struct parquet_type type;
};

struct encoder {
    struct output *output;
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
    const uint32_t count = e->output->column_count;
    e->source = dr_calloc(count + 1, sizeof *e->source);
    for (uint32_t i = 0; i < count; i++) {
        e->source[i] = (struct source){-1, e->output->field[i].type};
        e->source[i].type.parses_text = strcmp(t->archived->engine, "sqlite") != 0;
    }
    for (uint32_t i = 0; i < t->archived->shape.column_count; i++) {
        if (t->index[i] != DR_TIER_OMITTED) {
            struct source *s = &e->source[t->index[i]];
            s->column = (int)i;
            s->type = t->mask[i] != NULL ? bytes_type : s->type; /* a mask gives UTF-8 */
        }
    }
}

static void keep_raw(struct encoder *e, uint32_t field, uint32_t column)
{
    DR_AUTO(str) struct dr_str text = {0};
    dr_cell_add_text(e->table->archived, column, &e->value[column], &text);
    e->raw = e->raw != NULL ? e->raw : json_object();
    (void)json_object_set_new(e->raw, e->output->field[field].name,
                              json_stringn_nocheck(dr_str_text(&text), text.len));
    e->raw_values++;
}

static void add_raw(struct encoder *e)
{
    struct output *o = e->output;
    if (e->raw == NULL) {
        parquet_add_value(o->writer, o->column_count, NULL, &o->pending);
        return;
    }
    DR_AUTO(str) struct dr_str text = {0};
    struct parquet_value converted;
    dr_json_append(&text, e->raw);
    const struct dr_value value = {.type = DR_V_TEXT, .data = text.data, .len = text.len};
    (void)parquet_convert(&bytes_type, &e->cells, 0, &value, &converted);
    parquet_add_value(o->writer, o->column_count, &converted, &o->pending);
    json_decref(e->raw);
    e->raw = NULL;
}

static enum dr_code encode_row(void *arg, const void *record, size_t bytes, struct dr_err *err)
{
    struct encoder *e = arg;
    struct output *o = e->output;
    uint32_t count = e->table->archived->shape.column_count;
    DR_TRY(dr_values_decode(record, bytes, e->value, count, &count, err));
    DR_TRY(parquet_begin_row(o->writer, bytes, &o->pending, err));
    for (uint32_t i = 0; i < o->column_count; i++) {
        const struct source *s = &e->source[i];
        const uint32_t column = (uint32_t)s->column;
        struct parquet_value converted;
        bool has_value = s->column >= 0 && e->value[column].type != DR_V_NULL;
        if (has_value &&
            !parquet_convert(&s->type, &e->cells, column, &e->value[column], &converted)) {
            keep_raw(e, i, column);
            has_value = false;
        }
        parquet_add_value(o->writer, i, has_value ? &converted : NULL, &o->pending);
    }
    add_raw(e);
    DR_TRY(parquet_end_row(o->writer, &o->pending, err));
    DR_TRY(o->pending.len > 0 ? flush(o, err) : DR_OK);
    e->bytes_since_asked += bytes;
    if (e->bytes_since_asked < MIB) {
        return DR_OK;
    }
    e->bytes_since_asked = 0;
    return go_on(o->io, err);
}

enum dr_code dr_tier_write_pile(const struct dr_tier_io *io, const struct dr_tier_table *table,
                                const struct dr_tier_piles *piles, const struct dr_tier_pile *pile,
                                struct dr_tier_file *file, uint64_t *raw_values, struct dr_err *err)
{
    DR_AUTO(output) struct output o = {.io = io, .file = file};
    DR_AUTO(encoder) struct encoder e = {.output = &o, .table = table};
    DR_TRY(begin_file(&o, err));
    dr_cells_init(&e.cells, table->archived);
    e.value = dr_calloc(table->archived->shape.column_count + 1, sizeof *e.value);
    find_sources(&e);
    DR_TRY(dr_tier_piles_read(piles, pile, encode_row, &e, err));
    DR_TRY(parquet_end_group(o.writer, &o.pending, err));
    DR_TRY(flush(&o, err));
    file->part->checksum = take_checksum(&o);
    file->part->groups = parquet_group_count(o.writer);
    *raw_values += e.raw_values;
    return end_file(&o, err);
}

/* ---- a file that exists ---- */

struct input {
    const struct dr_tier_io *io;
    const struct dr_tier_file *file;
    char *footer;
    struct parquet_group *group;
    size_t group_count;
    XXH3_state_t *hash;
};

static void dr_auto_input(struct input *in)
{
    dr_free(in->footer);
    dr_free(in->group);
    (void)XXH3_freeState(in->hash);
}

static enum dr_code fail_changed(const struct input *in, struct dr_err *err)
{
    return dr_fail(err, DR_CORRUPT, "%s/%s has changed since it was written",
                   dr_tier_place_name(in->io->place), in->file->name);
}

static enum dr_code read_footer(struct input *in, struct dr_err *err)
{
    const struct dr_tier_file *f = in->file;
    uint8_t tail[PARQUET_TAIL_BYTES];
    DR_TRY(
        dr_tier_place_read(in->io->place, f->name, f->bytes - sizeof tail, tail, sizeof tail, err));
    const size_t bytes = parquet_footer_bytes(tail) + sizeof tail;
    if (bytes > f->bytes || bytes > FOOTER_BYTES_MAX) {
        return fail_changed(in, err);
    }
    in->footer = dr_malloc(bytes);
    DR_TRY(dr_tier_place_read(in->io->place, f->name, f->bytes - bytes, in->footer, bytes, err));
    if (XXH3_64bits(in->footer, bytes) != f->checksum) {
        return fail_changed(in, err);
    }
    return parquet_read_groups(in->footer, bytes, &in->group, &in->group_count, err);
}

/* Checks a part's bytes, and appends them to `to` unless that is NULL. */
static enum dr_code read_part(struct input *in, const struct dr_tier_part *part,
                              const struct parquet_group *first, struct output *to,
                              struct dr_err *err)
{
    const struct parquet_group *last = first + part->groups - 1;
    const uint64_t upto = last->offset + last->bytes;
    const size_t piece_bytes = upto - first->offset < 4UL * MIB ? upto - first->offset : 4UL * MIB;
    DR_AUTO(free) char *piece = dr_malloc(piece_bytes);
    (void)XXH3_64bits_reset(in->hash);
    for (uint64_t at = first->offset; at < upto; at += piece_bytes) {
        const size_t bytes = upto - at < piece_bytes ? upto - at : piece_bytes;
        DR_TRY(go_on(in->io, err));
        DR_TRY(dr_tier_place_read(in->io->place, in->file->name, at, piece, bytes, err));
        (void)XXH3_64bits_update(in->hash, piece, bytes);
        DR_TRY(to == NULL ? DR_OK : write_bytes(to, piece, bytes, err));
    }
    for (const struct parquet_group *group = first; to != NULL && group <= last; group++) {
        parquet_adopt_group(to->writer, group);
    }
    return XXH3_64bits_digest(in->hash) == part->checksum ? DR_OK : fail_changed(in, err);
}

static enum dr_code read_parts(const struct dr_tier_io *io, const struct dr_tier_file *file,
                               struct output *to, struct dr_err *err)
{
    DR_AUTO(input) struct input in = {.io = io, .file = file, .hash = XXH3_createState()};
    size_t at = 0;
    if (in.hash == NULL) {
        return dr_fail_nomem(err);
    }
    DR_TRY(read_footer(&in, err));
    for (size_t i = 0; i < file->part_count; i++) {
        const struct dr_tier_part *part = &file->part[i];
        if (part->groups == 0 || part->groups > in.group_count - at) {
            return fail_changed(&in, err);
        }
        DR_TRY(part->is_dropped ? DR_OK : read_part(&in, part, &in.group[at], to, err));
        at += part->groups;
    }
    return at == in.group_count ? DR_OK : fail_changed(&in, err);
}

enum dr_code dr_tier_copy_parts(const struct dr_tier_io *io, struct dr_tier_file *const *from,
                                size_t count, struct dr_tier_file *file, struct dr_err *err)
{
    DR_AUTO(output) struct output o = {.io = io, .file = file};
    DR_TRY(begin_file(&o, err));
    for (size_t i = 0; i < count; i++) {
        DR_TRY(read_parts(io, from[i], &o, err));
    }
    return end_file(&o, err);
}

enum dr_code dr_tier_verify_file(const struct dr_tier_io *io, const struct dr_tier_file *file,
                                 struct dr_err *err)
{
    char magic[MAGIC_BYTES];
    DR_TRY(dr_tier_place_read(io->place, file->name, 0, magic, sizeof magic, err));
    if (memcmp(magic, "PAR1", sizeof magic) != 0) {
        return fail_changed(&(struct input){.io = io, .file = file}, err);
    }
    return read_parts(io, file, NULL, err);
}
