/* SPDX-License-Identifier: Apache-2.0 */
/* What decoders share: their shape, and items that are JSON. One thread per state.
 *
 * A filter's field is a dotted path. A list matches if one of its elements does. */
#include "archive/rows/decoder.h"
#include "base/json_scan.h"
#include "base/words.h"
#include "data/filter.h"

constexpr size_t ARENA_BYTES = 4096;
constexpr int DEPTH_MAX = 160;

void rows_make_shape(const char *schema, const char *table, const struct rows_fixed_column *column,
                     uint32_t column_count, struct dr_arena *a, struct dr_sql_shape *out)
{
    const uint32_t key = 0;
    *out = (struct dr_sql_shape){
        .schema = dr_arena_strdup(a, schema),
        .table = dr_arena_strdup(a, table),
        .column_count = column_count,
        .column = dr_arena_array(a, column_count, sizeof *out->column),
        .key = {.count = 1, .at = dr_arena_memdup(a, &key, sizeof key)},
    };
    for (uint32_t i = 0; i < column_count; i++) {
        out->column[i] = (struct dr_sql_column){
            .name = column[i].name, .type = column[i].type, .logical = column[i].logical};
    }
}

struct state {
    struct dr_arena *arena;
    const struct dr_filter *filter; /* NULL: all items */
    const struct rows_json_layout *layout;
    struct dr_value *row;
    json_t *texts; /* the row's decoded strings */
    bool has_row;
};

void rows_json_destroy(void *state)
{
    struct state *s = state;
    if (s != nullptr) {
        dr_arena_destroy(s->arena);
        json_decref(s->texts);
        dr_free(s);
    }
}

enum dr_code rows_json_create(const struct rows_json_layout *layout, const json_t *filter,
                              void **state_out, struct dr_err *err)
{
    struct state *s = dr_calloc(1, sizeof *s);
    s->arena = dr_arena_create(ARENA_BYTES);
    s->layout = layout;
    s->texts = json_array();
    s->row = dr_arena_array(s->arena, layout->column_count, sizeof *s->row);
    const enum dr_code rc =
        filter == nullptr ? DR_OK : dr_filter_parse(filter, s->arena, &s->filter, err);
    *state_out = rc == DR_OK ? s : nullptr;
    if (rc != DR_OK) {
        rows_json_destroy(s);
    }
    return rc;
}

/* ---- matching ---- */

struct search {
    struct dr_filter one; /* a single term; "ne" is asked as "eq" */
    bool has_dotted_names, has_value, has_hit;
};

static const struct dr_value *give_value(void *arg, const char *field)
{
    return arg;
}

static void note_scalar(struct search *s, struct dr_json_span text)
{
    json_t *json = json_loadb(text.at, text.len, JSON_DECODE_ANY | JSON_ALLOW_NUL, nullptr);
    struct dr_value value = {.type = DR_V_INT,
                             .i = json_is_true(json) ? 1 : json_integer_value(json)};
    if (json_is_string(json)) {
        value = (struct dr_value){
            .type = DR_V_TEXT, .data = json_string_value(json), .len = json_string_length(json)};
    } else if (json_is_real(json)) {
        value = (struct dr_value){.type = DR_V_REAL, .r = json_real_value(json)};
    } else if (json == nullptr) { /* an integer above 2^63 */
        value = (struct dr_value){.type = DR_V_TEXT, .data = text.at, .len = text.len};
    }
    const struct dr_term *t = s->one.term;
    const bool is_alike =
        t->op == DR_F_IN ||
        (t->value_count > 0 && (t->value->type == DR_V_TEXT) == (value.type == DR_V_TEXT));
    s->has_hit = s->has_hit || (is_alike && dr_filter_match(&s->one, give_value, &value));
    json_decref(json);
}

static void search_path(struct search *s, struct dr_json_span value, const char *path, int depth)
{
    struct dr_json_span name, inner;
    if (value.at == nullptr || depth > DEPTH_MAX || dr_json_span_is(value, "null")) {
        return;
    }
    if (value.at[0] != '[' && path[0] == '\0') {
        s->has_value = true;
        if (value.at[0] != '{') {
            note_scalar(s, value);
        }
        return;
    }
    while (dr_json_scan_next(&value, &name, &inner)) {
        if (name.at == nullptr) {
            search_path(s, inner, path, depth + 1);
        } else if (strncmp(path, name.at, name.len) == 0 && name.len <= strlen(path) &&
                   strchr(".", path[name.len]) != nullptr &&
                   (s->has_dotted_names || memchr(path, '.', name.len) == nullptr)) {
            search_path(s, inner, path + name.len + (path[name.len] == '.'), depth + 1);
        }
    }
}

static bool matches(const struct rows_json_layout *layout, const struct dr_term *t,
                    struct dr_json_span object)
{
    const bool is_own =
        dr_is_listed(t->field, layout->own_fields) ||
        (dr_starts_with(t->field, layout->body) && t->field[strlen(layout->body)] == '.');
    struct search s = {.one = {.term_count = 1, .term = {*t}}, layout->has_dotted_names};
    s.one.term[0].op = t->op == DR_F_NE ? DR_F_EQ : t->op;
    search_path(&s, is_own ? object : dr_json_scan_member(object, layout->body), t->field, 0);
    if (t->op == DR_F_IS_NULL || t->op == DR_F_NOT_NULL) {
        return s.has_value == (t->op == DR_F_NOT_NULL);
    }
    return s.has_value && s.has_hit != (t->op == DR_F_NE);
}

enum dr_code rows_json_start(void *state, const struct dr_archive_item *item,
                             const struct dr_parts *parts, struct dr_err *err)
{
    struct state *s = state;
    const struct dr_json_span object = dr_json_scan_value(item->value, item->value_len);
    (void)json_array_clear(s->texts);
    for (size_t i = 0; i < s->layout->column_count; i++) {
        struct dr_json_span text = dr_json_scan_member(object, s->layout->column[i].name);
        bool is_null = text.at == nullptr || dr_json_span_is(text, "null");
        if (!is_null && s->layout->column[i].logical == DR_LOGICAL_TEXT) {
            json_t *string =
                json_loadb(text.at, text.len, JSON_DECODE_ANY | JSON_ALLOW_NUL, nullptr);
            text = (struct dr_json_span){json_string_value(string), json_string_length(string)};
            is_null = json_array_append_new(s->texts, string) != 0 || text.at == nullptr;
        }
        s->row[i] = (struct dr_value){.type = is_null ? DR_V_NULL : DR_V_TEXT,
                                      .data = text.at,
                                      .len = is_null ? 0 : text.len};
    }
    s->has_row = s->row[0].type != DR_V_NULL;
    if (!s->has_row) {
        return dr_fail(err, DR_CORRUPT, "an archived %s is malformed", s->layout->noun);
    }
    for (uint32_t i = 0; s->has_row && s->filter != nullptr && i < s->filter->term_count; i++) {
        s->has_row = matches(s->layout, &s->filter->term[i], object);
    }
    return DR_OK;
}

enum dr_code rows_json_next(void *state, const struct dr_value **value_out, struct dr_err *err)
{
    struct state *s = state;
    *value_out = s->has_row ? s->row : nullptr;
    s->has_row = false;
    return DR_OK;
}
