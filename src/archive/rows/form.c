/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a frame's schema as runs of items with their forms, and decodes single items. Both the
 * writer's index and the reader use it. One thread per object. */
#include "archive/rows/rows_private.h"

#include <string.h>

#include "base/bytes.h"
#include "base/words.h"
#include "store/description.h"

constexpr size_t VALUES_HEAD_BYTES = 5;

uint64_t rows_number(const json_t *object, const char *key)
{
    const json_int_t number = dr_json_get_integer(object, key);
    return number > 0 ? (uint64_t)number : 0;
}

/* ---- forms ---- */

static void add_field(struct dr_str *out, const char *text)
{
    dr_str_add(out, text == nullptr ? "" : text);
    dr_str_addc(out, '\0');
}

/* Frames' indexes store this hash, and the reader compares it with its own. */
static void describe_form(const struct rows_form *form, struct dr_str *out)
{
    const struct dr_sql_shape *shape = &form->archived.shape;
    add_field(out, form->archived.engine);
    add_field(out, shape->schema);
    add_field(out, shape->table);
    for (uint32_t i = 0; i < shape->column_count; i++) {
        const struct dr_sql_column *c = &shape->column[i];
        add_field(out, c->name);
        add_field(out, c->type);
        add_field(out, c->charset);
        dr_str_addc(out, (char)(c->logical | c->is_generated << 4 | c->is_rowid << 5));
    }
    for (uint32_t i = 0; i < shape->key.count; i++) {
        add_field(out, shape->column[shape->key.at[i]].name);
    }
    if (form->encoding != ROWS_SQL) {
        dr_str_addf(out, "%d/%" PRIu32, (int)form->encoding, form->old_key_parts);
    }
}

void rows_form_complete(struct rows_form *form, struct dr_arena *a)
{
    DR_AUTO(str) struct dr_str text = {};
    const uint32_t count = form->archived.shape.column_count;
    describe_form(form, &text);
    form->hash = rows_hash(text.data, text.len);
    form->rule = dr_arena_array(a, count + 1, sizeof *form->rule);
    for (uint32_t i = 0; i < count; i++) {
        form->rule[i] = rows_rule_of(&form->archived, i);
    }
}

/* ---- schemas ---- */

void rows_contents_fini(struct rows_contents *c)
{
    dr_arena_destroy(c->arena);
    dr_str_fini(&c->text);
    json_decref(c->schema);
    *c = (struct rows_contents){};
}

void rows_contents_reset(struct rows_contents *c, size_t runs_max)
{
    if (c->arena == nullptr) {
        c->arena = dr_arena_create(ROWS_ARENA_BYTES);
    } else {
        dr_arena_reset(c->arena);
    }
    json_decref(c->schema);
    c->schema = nullptr;
    c->run_count = 0;
    c->is_family = false;
    c->is_valid = false;
    c->run = dr_arena_array(c->arena, runs_max, sizeof *c->run);
}

static enum dr_code add_sql_run(struct rows_contents *c, uint64_t entry, uint64_t count,
                                struct dr_err *err)
{
    struct rows_form *form = dr_arena_alloc(c->arena, sizeof *form);
    *form = (struct rows_form){.archived = {.engine = dr_json_get_string(c->schema, "engine")}};
    void *rule = json_object_iter(json_object_get(c->schema, "mask"));
    form->archived.is_update =
        dr_is_same_text(json_string_value(json_object_iter_value(rule)), "computed");
    c->run[c->run_count++] = (struct rows_run){form, count};
    DR_TRY(dr_sql_shape_parse(json_array_get(json_object_get(c->schema, "tables"), entry), c->arena,
                              &form->archived.shape, err));
    rows_form_complete(form, c->arena);
    return DR_OK;
}

static enum dr_code add_sections(struct rows_contents *c, const json_t *sections,
                                 struct dr_err *err)
{
    c->is_family = true;
    DR_JSON_EACH (s, sections) {
        const uint64_t count = rows_number(s, "rows");
        if (count == 0 || !dr_json_get_flag(s, "stored")) {
            continue;
        }
        if (json_object_get(s, "reset") != nullptr) {
            c->run[c->run_count++] = (struct rows_run){nullptr, count};
        } else {
            DR_TRY(add_sql_run(c, rows_number(s, "entry"), count, err));
        }
    }
    return DR_OK;
}

static enum dr_code add_decoded_run(struct rows_contents *c, const char *encoding,
                                    const json_t *context, struct dr_err *err)
{
    const struct dr_store_description *const *store = dr_store_descriptions();
    while (*store != nullptr &&
           ((*store)->decoder == nullptr || strcmp((*store)->decoder->encoding, encoding) != 0)) {
        store++;
    }
    if (*store == nullptr) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "items in the encoding \"%.40s\" cannot be read as rows by this drover",
                       encoding);
    }
    struct rows_form *form = dr_arena_alloc(c->arena, sizeof *form);
    *form = (struct rows_form){.hash = rows_hash(c->text.data, c->text.len),
                               .encoding = ROWS_DECODED,
                               .decoder = (*store)->decoder};
    c->run[c->run_count++] = (struct rows_run){form, 0};
    return form->decoder->describe(c->schema, context, c->arena, &form->archived, err);
}

static enum dr_code add_runs(struct rows_contents *c, const json_t *context, struct dr_err *err)
{
    const json_t *sections = json_object_get(c->schema, "sections");
    const char *encoding = dr_json_get_string(c->schema, "encoding");
    enum dr_code rc = DR_OK;
    if (strcmp(encoding, "sql-row") == 0) {
        rc = sections == nullptr ? add_sql_run(c, 0, 0, err) : add_sections(c, sections, err);
    } else if (strcmp(encoding, "part") != 0) {
        rc = add_decoded_run(c, encoding, context, err);
    }
    if (c->run_count == 0) {
        c->run[c->run_count++] = (struct rows_run){};
    }
    return rc;
}

enum dr_code rows_contents_parse(struct rows_contents *c, const char *schema, const json_t *context,
                                 struct dr_err *err)
{
    json_t *parsed = nullptr;
    if (c->is_valid && strcmp(schema, dr_str_text(&c->text)) == 0) {
        return DR_OK;
    }
    c->is_valid = false;
    dr_str_clear(&c->text);
    dr_str_add(&c->text, schema);
    enum dr_code rc = dr_json_parse_upto("schema", schema, c->text.len, c->text.len, &parsed, err);
    if (rc != DR_OK) {
        json_decref(parsed);
        return rc == DR_NOMEM ? rc : dr_fail(err, DR_CORRUPT, "the schema of a frame is not JSON");
    }
    rows_contents_reset(c, dr_json_get_length(parsed, "sections") + 1);
    c->schema = parsed;
    rc = add_runs(c, context, err);
    c->is_valid = rc == DR_OK;
    return rc;
}

bool rows_runs_fit(const struct rows_run *run, size_t run_count, uint64_t items)
{
    if (run_count == 1 && run[0].count == 0) {
        return true;
    }
    for (size_t i = 0; i < run_count; i++) {
        if (run[i].count == 0 || run[i].count > items) {
            return false;
        }
        items -= run[i].count;
    }
    return items == 0;
}

/* ---- items ---- */

void rows_scratch_fini(struct rows_scratch *s)
{
    dr_free(s->value);
    rows_room_fini(&s->room);
    dr_str_fini(&s->key);
    *s = (struct rows_scratch){};
}

uint32_t rows_scratch_decode(struct rows_scratch *s, const void *data, size_t bytes,
                             uint32_t count_max)
{
    if (data == nullptr || bytes < VALUES_HEAD_BYTES) {
        return 0;
    }
    uint32_t count = (uint32_t)dr_get_le((const uint8_t *)data + 1, 4);
    if (count > count_max) {
        return 0;
    }
    if (count > s->value_room) {
        dr_free(s->value);
        s->value = dr_malloc(dr_array_bytes(count, sizeof *s->value));
        s->value_room = count;
    }
    if (s->value == nullptr || dr_values_decode(data, bytes, s->value, (uint32_t)s->value_room,
                                                &count, nullptr) != DR_OK) {
        return 0;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (s->value[i].type < DR_V_NULL || s->value[i].type > DR_V_BLOB) {
            return 0;
        }
    }
    return count;
}

const struct dr_value *rows_item_decode(const struct rows_form *form,
                                        const struct dr_archive_item *item, struct rows_scratch *s,
                                        int64_t *twins_out)
{
    const uint32_t columns = form->archived.shape.column_count;
    const uint32_t from = form->encoding == ROWS_SQL_NAMED      ? 1 + columns
                          : form->encoding == ROWS_SQL_NAMELESS ? 1
                                                                : 0;
    const uint32_t upto = from + columns;
    const uint32_t count = rows_scratch_decode(s, item->value, item->value_len, upto + 1);
    if (count == 0 || count < upto ||
        (count > upto && (s->value[upto].type != DR_V_INT || s->value[upto].i < 0))) {
        return nullptr;
    }
    if (twins_out != nullptr) {
        *twins_out = count > upto ? s->value[upto].i : 0;
    }
    return s->value + from;
}

uint32_t rows_form_key_parts(const struct rows_form *form)
{
    return form->old_key_parts + form->archived.shape.key.count;
}

struct rows_rule rows_form_key_rule(const struct rows_form *form, uint32_t part)
{
    return form->rule[form->old_key_parts > 0 ? 0 : form->archived.shape.key.at[part]];
}

bool rows_item_key(const struct rows_form *form, const struct dr_archive_item *item,
                   struct rows_scratch *s)
{
    dr_str_clear(&s->key);
    if (form->decoder != nullptr) {
        return form->decoder->add_key(item, &s->key);
    }
    const uint32_t parts = rows_form_key_parts(form);
    const bool is_old = form->old_key_parts > 0;
    const struct dr_value *value =
        parts == 0 || is_old ? nullptr : rows_item_decode(form, item, s, nullptr);
    if (is_old && rows_scratch_decode(s, item->key, item->key_len, parts) == parts) {
        value = s->value;
    }
    if (value == nullptr) {
        return false;
    }
    for (uint32_t i = 0; i < parts; i++) {
        const uint32_t column = is_old ? i : form->archived.shape.key.at[i];
        const struct rows_rule *rule = &form->rule[is_old ? 0 : column];
        struct rows_typed typed;
        if (value[column].type == DR_V_NULL) {
            return false;
        }
        rows_typed_read(rule, rule->reading, &value[column], &s->room, &typed);
        rows_typed_add_key(&typed, &s->key);
    }
    return true;
}
