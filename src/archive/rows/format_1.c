/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the forms of a frame without a schema from its first item and the segment's context. One
 * statement read a frame's rows, so they are all alike. One thread per object. */
#include "archive/rows/rows_private.h"
#include "base/words.h"
#include "store/description.h"

#include <string.h>

constexpr int VALUES_MAX = 40000;
constexpr size_t COLLECTED_KEY_BYTES_MAX = 8;

const char *rows_engine_of(const char *url)
{
    static const char *const engines[][2] = {{"sqlite", "sqlite"},
                                             {"postgres", "postgresql"},
                                             {"mariadb", "mariadb"},
                                             {"mysql", "mysql"}};
    for (size_t i = 0; i < sizeof engines / sizeof engines[0]; i++) {
        if (dr_starts_with(url, engines[i][0])) {
            return engines[i][1];
        }
    }
    return "";
}

/* With zeroed columns. */
static struct rows_form *add_run(struct rows_contents *c, const char *engine, uint32_t columns,
                                 uint64_t count)
{
    struct rows_form *form = dr_arena_alloc(c->arena, sizeof *form);
    struct dr_sql_column *column = dr_arena_array(c->arena, columns + 1, sizeof *column);
    memset(column, 0, columns * sizeof *column);
    *form = (struct rows_form){
        .archived = {.engine = engine, .shape = {.column = column, .column_count = columns}}};
    c->run[c->run_count++] = (struct rows_run){form, count};
    return form;
}

static enum dr_code refuse_malformed(struct dr_err *err)
{
    return dr_fail(err, DR_CORRUPT, "a frame of format 1 does not hold rows");
}

/* ---- the purge with children ---- */

static enum dr_code add_section(struct rows_contents *c, const json_t *section, const char *engine,
                                struct dr_err *err)
{
    const json_t *names = json_object_get(section, "columns");
    const size_t columns = json_array_size(names);
    if (columns == 0 || columns > VALUES_MAX) {
        return refuse_malformed(err);
    }
    struct rows_form *form = add_run(c, engine, (uint32_t)columns, rows_number(section, "rows"));
    struct dr_sql_shape *shape = &form->archived.shape;
    shape->schema = dr_json_get_string(section, "schema");
    shape->table = dr_json_get_string(section, "table");
    for (size_t i = 0; i < columns; i++) {
        shape->column[i].name = json_string_value(json_array_get(names, i));
        if (shape->column[i].name == nullptr) {
            return refuse_malformed(err);
        }
        shape->column[i].is_rowid =
            strcmp(shape->schema, "main") == 0 && strcmp(shape->column[i].name, "_rowid_") == 0;
    }
    rows_form_complete(form, c->arena);
    return DR_OK;
}

/* Takes the reference of `progress`. */
static enum dr_code add_family(struct rows_contents *c, json_t *progress, const char *engine,
                               struct dr_err *err)
{
    const json_t *sections = json_object_get(progress, "sections");
    rows_contents_reset(c, json_array_size(sections) + 1);
    c->schema = progress;
    c->is_family = true;
    DR_JSON_EACH (s, sections) {
        if (rows_number(s, "rows") == 0 || !dr_json_get_flag(s, "stored")) {
            continue;
        }
        if (json_object_get(s, "reset") != nullptr) {
            c->run[c->run_count++] = (struct rows_run){nullptr, rows_number(s, "rows")};
        } else {
            DR_TRY(add_section(c, s, engine, err));
        }
    }
    return DR_OK;
}

/* ---- plain rows ---- */

/* [count, names ..., values ...], and perhaps the twins. Returns the count, or 0. */
static uint32_t count_names(const struct dr_value *v, uint32_t count)
{
    const uint32_t names = (count - 1) / 2;
    bool is_good = v[0].i == names;
    for (uint32_t i = 1; is_good && i <= names; i++) {
        is_good = v[i].type == DR_V_TEXT;
    }
    return is_good ? names : 0;
}

/* The collection is "schema.table". */
static void name_table(struct rows_form *form, const char *collection, struct dr_arena *a)
{
    const char *dot = strchr(collection, '.');
    struct dr_sql_shape *shape = &form->archived.shape;
    shape->schema =
        dot == nullptr ? "main" : dr_arena_printf(a, "%.*s", (int)(dot - collection), collection);
    shape->table = dot == nullptr ? collection : dot + 1;
}

static enum dr_code add_plain(struct rows_contents *c, const char *collection, const char *engine,
                              const struct dr_archive_item *first, struct rows_scratch *s,
                              struct dr_err *err)
{
    const uint32_t key_parts = rows_scratch_decode(s, first->key, first->key_len, DR_KEY_PARTS_MAX);
    const uint32_t count = rows_scratch_decode(s, first->value, first->value_len, VALUES_MAX);
    if (count < 2 || s->value[0].type != DR_V_INT) {
        return refuse_malformed(err);
    }
    const uint32_t names = count_names(s->value, count);
    struct rows_form *form =
        add_run(c, names == 0 ? "sqlite" : engine, names == 0 ? count - 1 : names, 0);
    form->encoding = names == 0 ? ROWS_SQL_NAMELESS : ROWS_SQL_NAMED;
    form->old_key_parts = key_parts;
    name_table(form, collection, c->arena);
    for (uint32_t i = 0; i < form->archived.shape.column_count; i++) {
        const struct dr_value *v = &s->value[1 + i];
        const char *name =
            names == 0 ? dr_arena_printf(c->arena, "column_%" PRIu32, i + 1)
                       : dr_arena_printf(c->arena, "%.*s", (int)v->len, (const char *)v->data);
        form->archived.shape.column[i].name = name;
    }
    rows_form_complete(form, c->arena);
    return DR_OK;
}

static enum dr_code add_decoded(struct rows_contents *c, const struct rows_decoder *decoder,
                                const json_t *context, struct dr_err *err)
{
    struct rows_form *form = add_run(c, "", 0, 0);
    form->hash = rows_hash(decoder->encoding, strlen(decoder->encoding));
    form->encoding = ROWS_DECODED;
    form->decoder = decoder;
    return decoder->describe(nullptr, context, c->arena, &form->archived, err);
}

static enum dr_code add_collection(struct rows_contents *c, const json_t *context, const char *url,
                                   const struct dr_archive_item *first, struct dr_err *err)
{
    struct rows_scratch scratch = {};
    const struct dr_store_description *store = dr_store_describe(url);
    if (store != nullptr && store->decoder != nullptr) {
        return add_decoded(c, store->decoder, context, err);
    }
    if (url[0] != '\0' && rows_engine_of(url)[0] == '\0') {
        return dr_fail(err, DR_UNSUPPORTED, "items of a %.*s store cannot be read as rows",
                       (int)strcspn(url, ":"), url);
    }
    enum dr_code rc = add_plain(c, dr_json_get_string(context, "collection"), rows_engine_of(url),
                                first, &scratch, err);
    rows_scratch_fini(&scratch);
    return rc;
}

enum dr_code rows_contents_guess(struct rows_contents *c, const json_t *context, const char *url,
                                 const struct dr_archive_item *first, struct dr_err *err)
{
    json_t *progress = nullptr;
    rows_contents_reset(c, 1);
    if (json_object_get(context, "collection") != nullptr) {
        return add_collection(c, context, url, first, err);
    }
    enum dr_code rc = DR_OK;
    /* The keys that a purge with children has collected have no progress, and no rows. */
    if (first->key_len > COLLECTED_KEY_BYTES_MAX) {
        rc = dr_json_parse_upto("progress", first->key, first->key_len, first->key_len, &progress,
                                err);
        if (rc != DR_OK) {
            return refuse_malformed(err);
        }
        DR_TRY(add_family(c, progress, rows_engine_of(url), err));
    }
    if (c->run_count == 0) {
        c->run[c->run_count++] = (struct rows_run){};
    }
    return DR_OK;
}
