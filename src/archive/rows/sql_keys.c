/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the keys that people type into canonical ones, and a row's key into such a text. Pure. */
#include "archive/rows/rows_private.h"

#include <string.h>
#include <unistr.h>

#include "base/hex.h"

constexpr int KEY_PARTS_MAX = 32;
constexpr int MEANINGS_MAX = 4096;
constexpr int HINTS_MAX = 10000;

/* The canonical bytes that one column of a key may have. */
struct choices {
    struct dr_set of[KEY_PARTS_MAX];
    uint32_t parts;
    bool has_failed;
};

static void choices_fini(struct choices *c)
{
    for (uint32_t i = 0; i < c->parts; i++) {
        dr_set_fini(&c->of[i]);
    }
}

/* Only a column that can hold a float is searched for the float nearest to a number. */
static void add_choices(struct choices *c, uint32_t part, const struct rows_rule *rule,
                        const struct rows_literal *literal)
{
    DR_AUTO(str) struct dr_str key = {};
    const bool contains_reals =
        rule->reading == ROWS_AS_FLOAT || (rule->is_loose && literal->meaning[0].class != ROWS_INT);
    for (uint32_t i = 0; i < literal->count; i++) {
        if (literal->meaning[i].class == ROWS_REAL && i > 0 && !contains_reals) {
            continue;
        }
        dr_str_clear(&key);
        rows_typed_add_key(&literal->meaning[i], &key);
        c->has_failed =
            c->has_failed || dr_set_try_add(&c->of[part], key.data, key.len, nullptr) != DR_OK;
    }
}

/* It stops counting above `limit`. */
static size_t count_combinations(const struct choices *c, size_t limit)
{
    size_t count = 1;
    for (uint32_t i = 0; i < c->parts && count <= limit; i++) {
        count *= c->of[i].count;
    }
    return count;
}

static enum dr_code add_combinations(const struct choices *c, size_t count, struct rows_keys *keys,
                                     struct dr_err *err)
{
    DR_AUTO(str) struct dr_str key = {};
    bool has_failed = c->has_failed;
    for (size_t n = 0; !has_failed && n < count; n++) {
        size_t rest = n;
        dr_str_clear(&key);
        for (uint32_t i = 0; i < c->parts && c->of[i].count > 0; i++) {
            size_t bytes = 0;
            const char *part = dr_set_key(&c->of[i], rest % c->of[i].count, &bytes);
            rest /= c->of[i].count;
            dr_str_addn(&key, part, bytes);
        }
        has_failed = !rows_keys_add(keys, key.data, key.len);
    }
    return has_failed ? dr_fail_nomem(err) : DR_OK;
}

enum dr_code rows_sql_keys_hint(const struct rows_form *form, struct rows_match *match,
                                struct dr_err *err)
{
    const struct dr_sql_columns *key = &form->archived.shape.key;
    struct choices c = {.parts = key->count <= KEY_PARTS_MAX ? key->count : 0};
    for (uint32_t i = 0; i < c.parts; i++) {
        for (uint32_t t = 0; t < match->term_count; t++) {
            const struct rows_term *term = &match->term[t];
            const bool fixes =
                term->column == key->at[i] && (term->op == DR_F_EQ || term->op == DR_F_IN);
            for (uint32_t k = 0; fixes && k < term->count; k++) {
                add_choices(&c, i, &form->rule[term->column], &term->literal[k]);
            }
        }
    }
    const size_t count = c.parts == 0 ? 0 : count_combinations(&c, HINTS_MAX);
    match->has_hints = count > 0 && count <= HINTS_MAX;
    enum dr_code rc = add_combinations(&c, match->has_hints ? count : 0, match->keys, err);
    choices_fini(&c);
    return rc;
}

/* ---- typed keys ---- */

static enum dr_code refuse_parts(const struct rows_form *form, const char *text, struct dr_err *err)
{
    const struct dr_sql_shape *shape = &form->archived.shape;
    DR_AUTO(str) struct dr_str list = {};
    for (uint32_t i = 0; i < shape->key.count; i++) {
        rows_list_name(&list, shape->column[shape->key.at[i]].name);
    }
    return dr_fail(err, DR_INPUT,
                   "key \"%.200s\": the key of %.200s has %" PRIu32
                   " columns%s%s; write their values with commas between them, or as a JSON array",
                   text, form->table->shown.shown, rows_form_key_parts(form),
                   list.len > 0 ? ": " : "", dr_str_text(&list));
}

/* A part of a key in JSON, or NULL. */
static const json_t *find_part(const struct rows_form *form, const json_t *json, uint32_t i)
{
    const struct dr_sql_shape *shape = &form->archived.shape;
    const uint32_t parts = rows_form_key_parts(form);
    if (json_is_array(json)) {
        return json_array_size(json) == parts ? json_array_get(json, i) : nullptr;
    }
    const json_t *named = json_object_size(json) == parts && shape->key.count > 0
                              ? json_object_get(json, shape->column[shape->key.at[i]].name)
                              : nullptr;
    return named == nullptr && parts == 1 ? json : named;
}

/* A text that is the only column of a key may look like JSON itself. */
static bool may_be_json(const struct rows_form *form, const char *text)
{
    const enum rows_reading reading = rows_form_key_rule(form, 0).reading;
    const bool takes_any_text =
        reading == ROWS_AS_TEXT || reading == ROWS_AS_ANY || reading == ROWS_AS_BINARY;
    return rows_form_key_parts(form) == 1 && takes_any_text ? strncmp(text, "{\"$", 3) == 0
                                                            : text[0] == '[' || text[0] == '{';
}

static enum dr_code choose_parts(const struct rows_form *form, const char *text, const json_t *json,
                                 struct dr_arena *a, struct choices *c, struct dr_err *err)
{
    const char *rest = text;
    for (uint32_t i = 0; i < c->parts; i++) {
        const json_t *part = json == nullptr ? nullptr : find_part(form, json, i);
        const struct rows_rule rule = rows_form_key_rule(form, i);
        struct dr_value value = {.type = DR_V_TEXT,
                                 .data = rest,
                                 .len = c->parts == 1 ? strlen(rest) : strcspn(rest, ",")};
        struct rows_literal literal;
        if (json != nullptr ? part == nullptr : (rest[value.len] == '\0') != (i + 1 == c->parts)) {
            return refuse_parts(form, text, err);
        }
        rest += value.len + (rest[value.len] == ',');
        rest += strspn(rest, " ");
        enum dr_code rc = part == nullptr ? DR_OK : dr_value_from_json(part, a, &value, err);
        if (rc == DR_OK) {
            rc = rows_literal_make(&rule, &value, json_is_object(part), a, &literal, err);
        }
        if (rc != DR_OK) {
            dr_wrap(err, "key");
            return rc;
        }
        add_choices(c, i, &rule, &literal);
    }
    return DR_OK;
}

enum dr_code rows_sql_keys_parse(const struct rows_form *form, const char *text, struct dr_arena *a,
                                 struct rows_keys *keys, struct dr_err *err)
{
    const uint32_t parts = rows_form_key_parts(form);
    DR_AUTO(json) json_t *json = nullptr;
    if (parts == 0 || parts > KEY_PARTS_MAX) {
        return dr_fail(err, DR_INPUT, "the archive knows no key of %.200s; use a filter instead",
                       form->table->shown.shown);
    }
    if (may_be_json(form, text)) {
        json = dr_json_parse_stored(text, strlen(text));
    }
    struct choices c = {.parts = parts};
    enum dr_code rc = choose_parts(form, text, json, a, &c, err);
    const size_t count = count_combinations(&c, MEANINGS_MAX);
    if (rc == DR_OK) {
        rc = count <= MEANINGS_MAX
                 ? add_combinations(&c, count, keys, err)
                 : dr_fail(err, DR_INPUT,
                           "key \"%.200s\" can be read in too many ways; use a filter", text);
    }
    choices_fini(&c);
    return rc;
}

/* ---- a row's key ---- */

static bool is_plain(const struct dr_value *v)
{
    return v->len == 0 ||
           (memchr(v->data, 0, v->len) == nullptr && u8_check(v->data, v->len) == nullptr &&
            (v->len < 3 || memcmp(v->data, "{\"$", 3) != 0));
}

static void add_hex(const char *tag, const struct dr_value *v, struct dr_str *out)
{
    dr_str_addf(out, "{\"%s\":\"", tag);
    dr_str_add_hex(out, v->data, v->len);
    dr_str_add(out, "\"}");
}

/* Makes *text what people would type for the value. False if only its bytes can name it, as for a
 * word in SQLite's column of numbers. */
static bool find_text(const struct rows_rule *rule, struct rows_room *room, struct dr_value *text)
{
    const bool is_converted =
        text->type == DR_V_BLOB && rule->table->shape.column[rule->column].charset != nullptr;
    const bool takes_any = rule->reading == ROWS_AS_TEXT || rule->reading == ROWS_AS_ANY;
    struct rows_typed typed;
    rows_typed_read(rule, rule->reading, text, room, &typed);
    if (is_converted) {
        *text =
            (struct dr_value){.type = DR_V_TEXT, .data = typed.bytes.data, .len = typed.bytes.len};
    }
    return text->type == DR_V_TEXT && is_plain(text) &&
           (takes_any || typed.class != ROWS_BYTES || room->text.len > 0);
}

static void add_part(const struct dr_archived_table *table, uint32_t column,
                     const struct dr_value *v, bool is_alone, struct dr_str *out)
{
    const struct rows_rule rule = rows_rule_of(table, column);
    char digits[ROWS_DIGITS_BYTES];
    struct rows_room room = {};
    struct dr_value text = *v;
    DR_AUTO(json) json_t *string = nullptr;
    if (v->type == DR_V_INT || v->type == DR_V_REAL) {
        const struct rows_span number =
            v->type == DR_V_INT ? rows_print_integer(v->i, digits) : rows_print_real(v->r, digits);
        const char *quote = is_alone || v->type == DR_V_INT ? "" : "\"";
        dr_str_addf(out, "%s%.*s%s", quote, (int)number.len, number.data, quote);
    } else if (!find_text(&rule, &room, &text) ||
               (!is_alone && (string = json_stringn(text.data, text.len)) == nullptr)) {
        add_hex(v->type == DR_V_BLOB ? "$blob" : "$text", v, out);
    } else if (is_alone) {
        dr_str_addn(out, text.data, text.len);
    } else {
        dr_json_append(out, string);
    }
    rows_room_fini(&room);
}

static void add_parts(const struct dr_archived_table *table, const struct dr_value *value,
                      const uint32_t *at, uint32_t count, struct dr_str *out)
{
    for (uint32_t i = 0; i < count; i++) {
        if (value[at == nullptr ? i : at[i]].type == DR_V_NULL) {
            return;
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        dr_str_add(out, count == 1 ? "" : i == 0 ? "[" : ",");
        add_part(table, at == nullptr ? 0 : at[i], &value[at == nullptr ? i : at[i]], count == 1,
                 out);
    }
    dr_str_add(out, count > 1 ? "]" : "");
}

/* Format 1 has the values of the key, but not its columns. */
static void add_old_key(const struct dr_archive_item *item, struct dr_str *out)
{
    struct dr_sql_column column = {.name = ""};
    const struct dr_archived_table untyped = {.engine = "",
                                              .shape = {.column_count = 1, .column = &column}};
    struct rows_scratch s = {};
    const uint32_t count = rows_scratch_decode(&s, item->key, item->key_len, DR_KEY_PARTS_MAX);
    add_parts(&untyped, s.value, nullptr, count, out);
    rows_scratch_fini(&s);
}

void dr_rows_add_key(const struct dr_archived_row *row, struct dr_str *out)
{
    const struct dr_archived_table *table = row->table;
    const struct dr_value *first = &row->value[0];
    if (table->kind == DR_ARCHIVED_SQL_ROW && row->schema == nullptr &&
        table->shape.key.count == 0) {
        add_old_key(row->item, out);
    } else if (table->kind == DR_ARCHIVED_SQL_ROW) {
        add_parts(table, row->value, table->shape.key.at, table->shape.key.count, out);
    } else if (table->kind != DR_ARCHIVED_KEY || is_plain(first)) {
        dr_str_addn(out, first->len == 0 ? "" : first->data, first->len);
    } else {
        add_hex("$blob", first, out);
    }
}
