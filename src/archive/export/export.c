/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the format and the tables of an export, names its files, and feeds it rows. */
#include "archive/export/export.h"

#include <assert.h>
#include <string.h>
#include <strings.h>

#include "archive/export/format_private.h"

constexpr size_t PIECE_BYTES = 256 * 1024;
constexpr size_t KEYS_BLOCK_BYTES = 4096;
/* leaves room for a number, the extension and a temporary suffix */
constexpr size_t NAME_BYTES_MAX = 200;

static const struct dr_export_format *const formats[] = {
    &dr_export_jsonl, &dr_export_csv, &dr_export_parquet, &dr_export_sql, &dr_export_bson,
};
constexpr int FORMAT_COUNT = sizeof formats / sizeof formats[0];

struct dr_export {
    struct dr_rows *rows;
    const struct dr_export_format *format;
    struct dr_export_options options;
    const struct dr_archived_table **table;
    uint32_t table_count, at; /* it has ended when they are equal */
    void *state;              /* of table[at] */
    uint64_t count;
    struct dr_rows_query query; /* a copy, for the further tables */
    struct dr_arena *arena;     /* owns its keys */
    struct dr_str piece, file_name;
    bool is_piece_given;
};

static const struct dr_export_format *find_format(const char *name)
{
    for (size_t i = 0; name != nullptr && i < FORMAT_COUNT; i++) {
        if (strcmp(name, formats[i]->name) == 0) {
            return formats[i];
        }
    }
    return nullptr;
}

enum dr_code dr_export_check_format(const char *format, bool *is_binary_out, struct dr_err *err)
{
    const struct dr_export_format *found = find_format(format);
    if (found == nullptr) {
        DR_AUTO(str) struct dr_str names = {};
        for (size_t i = 0; i < FORMAT_COUNT; i++) {
            dr_str_add(&names, i == 0 ? "" : i + 1 < FORMAT_COUNT ? ", " : " or ");
            dr_str_add(&names, formats[i]->name);
        }
        (void)dr_fail(err, DR_INPUT, "\"%.40s\" is not a format; choose %s",
                      format == nullptr ? "" : format, dr_str_text(&names));
        return DR_INPUT;
    }
    if (is_binary_out != nullptr) {
        *is_binary_out = found->is_binary;
    }
    return DR_OK;
}

bool dr_export_contains_several_tables(const char *format)
{
    const struct dr_export_format *found = find_format(format);
    return found != nullptr && found->head != nullptr;
}

/* ---- names ---- */

/* Letters of other scripts are kept, but not U+0080 to U+00BF and U+2000 to U+2FFF, which have
 * control characters and the marks that reverse the direction of text. */
static bool is_letter(unsigned char lead)
{
    return lead > 0xc2 && lead != 0xe2;
}

/* Percent-encodes what is not safe in a file's name. False if the name had to be shortened. */
static bool add_name(const char *name, bool is_ascii, struct dr_str *out)
{
    static const char safe[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_";
    const size_t from = out->len;
    bool is_kept = false;
    for (const char *at = name; *at != '\0'; at++) {
        const unsigned char c = (unsigned char)*at;
        if ((c & 0xc0) != 0x80) { /* a character begins */
            if (out->len - from >= NAME_BYTES_MAX) {
                return false;
            }
            is_kept = strchr(safe, c) != nullptr || (at > name && (c == '.' || c == '-')) ||
                      (!is_ascii && is_letter(c));
        }
        dr_str_addf(out, is_kept ? "%c" : "%%%02X", c);
    }
    return *name != '\0';
}

static void add_file_name(const struct dr_rows *rows, const struct dr_archived_table *table,
                          const char *name, bool is_ascii, struct dr_str *out)
{
    bool is_distinct = add_name(name, is_ascii, out);
    uint32_t at = 0;
    for (; at < dr_rows_table_count(rows) && dr_rows_table_at(rows, at) != table; at++) {
        is_distinct =
            is_distinct && strcasecmp(dr_rows_table_at(rows, at)->shown, table->shown) != 0;
    }
    if (!is_distinct) {
        dr_str_addf(out, "~%u", at + 1);
    }
}

void dr_export_add_path(const struct dr_rows *rows, const struct dr_archived_table *table,
                        const char *format, struct dr_str *out)
{
    const struct dr_export_format *found = find_format(format);
    assert(found != nullptr);
    if (found->add_path != nullptr) {
        found->add_path(rows, table, out);
    } else {
        add_file_name(rows, table, table->shown, false, out);
    }
    dr_str_addf(out, ".%s", found->name);
}

enum dr_code dr_export_companions(const struct dr_rows *rows, const struct dr_rows_query *query,
                                  const struct dr_export_options *options, json_t **out,
                                  struct dr_err *err)
{
    const struct dr_export_format *found = find_format(options->format);
    assert(found != nullptr);
    *out = json_object();
    return found->companions == nullptr ? DR_OK : found->companions(rows, query, options, out, err);
}

/* ---- the export ---- */

bool dr_export_has_table(const struct dr_rows_query *query, const struct dr_archived_table *table)
{
    if (table->first_part != nullptr) {
        return dr_rows_is_selected(table);
    }
    if (query->table != nullptr) {
        return table == query->table;
    }
    return table->is_root || (query->filter == nullptr && query->key_count == 0);
}

static enum dr_code refuse_several(const struct dr_export *x, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str names = {};
    for (uint32_t i = 0; i < x->table_count && names.len < DR_ERR_BYTES; i++) {
        dr_str_addf(&names, "%s%s", i > 0 ? ", " : "", x->table[i]->shown);
    }
    (void)dr_fail(err, DR_INPUT, "a %s file holds one table, and the archive has %u: %.600s",
                  x->format->name, x->table_count, dr_str_text(&names));
    return DR_INPUT;
}

/* A line of JSON names its own columns, so the parts' changes of one table can share a file. */
static bool fits_in_lines(const struct dr_export *x)
{
    bool fits = x->format == &dr_export_jsonl && dr_rows_has_parts(x->rows);
    for (uint32_t i = 1; fits && i < x->table_count; i++) {
        fits = dr_rows_are_namesakes(x->table[0], x->table[i]);
    }
    return fits;
}

static enum dr_code choose_tables(struct dr_export *x, const struct dr_rows_query *query,
                                  struct dr_err *err)
{
    const uint32_t count = dr_rows_table_count(x->rows);
    x->table = dr_calloc(count + 1, sizeof(const struct dr_archived_table *));
    for (uint32_t i = 0; i < count; i++) {
        if (dr_export_has_table(query, dr_rows_table_at(x->rows, i))) {
            x->table[x->table_count++] = dr_rows_table_at(x->rows, i);
        }
    }
    if (x->table_count > 1 && x->format->head == nullptr && !fits_in_lines(x)) {
        return refuse_several(x, err);
    }
    if (x->table_count == 0 && x->format->needs_table) {
        return dr_fail(err, DR_INPUT, "the archive has no rows, and %s needs their columns",
                       x->format->name);
    }
    if (x->table_count == 1) {
        add_file_name(x->rows, x->table[0], x->table[0]->shown, true, &x->file_name);
    } else {
        dr_str_add(&x->file_name, "archive");
    }
    dr_str_addf(&x->file_name, ".%s", x->format->name);
    return DR_OK;
}

static enum dr_code begin_table(struct dr_export *x, struct dr_err *err)
{
    struct dr_rows_query query = x->query;
    query.table = x->table[x->at];
    query.with_namesakes = false;
    DR_TRY(dr_rows_select(x->rows, &query, err));
    DR_TRY(x->format->begin(query.table, x->rows, &x->options, &x->state, &x->piece, err));
    return dr_rows_select(x->rows, &query, err);
}

static enum dr_code end_table(struct dr_export *x, struct dr_err *err)
{
    enum dr_code rc = x->format->end == nullptr ? DR_OK : x->format->end(x->state, &x->piece, err);
    x->format->destroy(x->state);
    x->state = nullptr;
    DR_TRY(rc);
    if (++x->at < x->table_count) {
        return begin_table(x, err);
    }
    dr_str_add(&x->piece, x->format->tail == nullptr ? "" : x->format->tail);
    return DR_OK;
}

static enum dr_code start(struct dr_export *x, const struct dr_rows_query *query,
                          struct dr_err *err)
{
    DR_TRY(dr_rows_select(x->rows, query, err));
    DR_TRY(choose_tables(x, query, err));
    if (x->table_count == 0) {
        return DR_OK;
    }
    if (x->format->head != nullptr) {
        DR_TRY(x->format->head(x->table, x->table_count, x->rows, &x->piece, err));
    }
    return begin_table(x, err);
}

static void keep_query(struct dr_export *x, const struct dr_rows_query *query)
{
    x->arena = dr_arena_create(KEYS_BLOCK_BYTES);
    const char **key = dr_arena_array(x->arena, query->key_count + 1, sizeof *key);
    for (size_t i = 0; i < query->key_count; i++) {
        key[i] = dr_arena_strdup(x->arena, query->key[i]);
    }
    x->query = *query;
    x->query.key = key;
    x->query.filter = json_incref((json_t *)query->filter);
}

enum dr_code dr_export_open(struct dr_rows *rows, const struct dr_rows_query *query,
                            const struct dr_export_options *options, struct dr_export **out,
                            struct dr_err *err)
{
    *out = nullptr;
    const struct dr_export_format *format = find_format(options->format);
    if (format == nullptr) {
        return dr_export_check_format(options->format, nullptr, err);
    }
    struct dr_export *x = dr_malloc(sizeof *x);
    *x = (struct dr_export){.rows = rows, .format = format, .options = *options};
    keep_query(x, query);
    x->options.format = format->name;
    enum dr_code rc = start(x, query, err);
    if (rc != DR_OK) {
        dr_export_close(x);
        return rc;
    }
    *out = x;
    return DR_OK;
}

static enum dr_code fill_piece(struct dr_export *x, struct dr_err *err)
{
    while (x->at < x->table_count && x->piece.len < PIECE_BYTES) {
        const struct dr_archived_row *row = nullptr;
        DR_TRY(dr_rows_next(x->rows, &row, err));
        x->count += row != nullptr;
        DR_TRY(row != nullptr ? x->format->add(x->state, row, &x->piece, err) : end_table(x, err));
    }
    return DR_OK;
}

enum dr_code dr_export_next(struct dr_export *x, const void **data_out, size_t *bytes_out,
                            struct dr_err *err)
{
    if (x->is_piece_given) {
        dr_str_clear(&x->piece);
    }
    x->is_piece_given = true;
    enum dr_code rc = fill_piece(x, err);
    *data_out = dr_str_text(&x->piece);
    *bytes_out = rc == DR_OK ? x->piece.len : 0;
    return rc;
}

uint64_t dr_export_count(const struct dr_export *x)
{
    return x->count;
}

const char *dr_export_media_type(const struct dr_export *x)
{
    return x->format->media_type;
}

const char *dr_export_file_name(const struct dr_export *x)
{
    return dr_str_text(&x->file_name);
}

void dr_export_close(struct dr_export *x)
{
    if (x == nullptr) {
        return;
    }
    x->format->destroy(x->state);
    dr_str_fini(&x->piece);
    dr_str_fini(&x->file_name);
    json_decref((json_t *)x->query.filter);
    dr_arena_destroy(x->arena);
    dr_free(x->table);
    dr_free(x);
}
