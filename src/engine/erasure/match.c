/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether an item of any store is at a place of an erased person. Pure. */
#include <string.h>
#include <strings.h>

#include "archive/cell.h"
#include "base/json_build.h"
#include "engine/erasure/erasure_private.h"

enum { NAME_BYTES = 512, NUMBER_BYTES = 40, UUID_BYTES = 16 };

static const char *member(const json_t *object, const char *key)
{
    return json_string_value(json_object_get(object, key));
}

bool erasure_place_is_kept(const json_t *place)
{
    const char *action = member(place, "action");
    return action != NULL && strcmp(action, "keep") == 0;
}

bool erasure_place_has_table(const json_t *place, const struct dr_archived_table *table)
{
    const char *name = member(place, "table");
    const char *schema = table->shape.schema != NULL ? table->shape.schema : "";
    const size_t bytes = strlen(schema);
    if (name == NULL) {
        return table->kind != DR_ARCHIVED_SQL_ROW && table->kind != DR_ARCHIVED_DOCUMENT &&
               table->kind != DR_ARCHIVED_POINT;
    }
    return strcmp(name, table->shape.table) == 0 ||
           (strncmp(name, schema, bytes) == 0 && name[bytes] == '.' &&
            strcmp(name + bytes + 1, table->shape.table) == 0);
}

enum dr_code erasure_item_fini(struct erasure_item *item, struct dr_err *err)
{
    const bool is_short = item->is_short || item->text.is_short;
    json_decref(item->document);
    dr_str_fini(&item->text);
    return is_short ? dr_fail_nomem(err) : DR_OK;
}

/* ---- values ---- */

static bool take_uuid(const json_t *binary, erasure_take take, void *arg)
{
    uint8_t bytes[UUID_BYTES];
    char text[NUMBER_BYTES];
    size_t length = 0;
    const char *encoded = member(binary, "base64");
    if (encoded == NULL || dr_base64_decode(encoded, bytes, sizeof bytes) != sizeof bytes) {
        return false;
    }
    for (size_t i = 0; i < sizeof bytes; i++) {
        const bool has_hyphen = i == 4 || i == 6 || i == 8 || i == 10;
        length += (size_t)snprintf(text + length, sizeof text - length, "%s%02x",
                                   has_hyphen ? "-" : "", bytes[i]);
    }
    return take(arg, text, length);
}

/* Also of Extended JSON. 42.0 is 42. */
static bool take_scalar(const json_t *value, erasure_take take, void *arg)
{
    static const char *const wrappers[] = {"$oid", "$numberInt", "$numberLong", "$numberDouble",
                                           "$numberDecimal"};
    char number[NUMBER_BYTES];
    if (json_is_string(value)) {
        return take(arg, json_string_value(value), json_string_length(value));
    }
    if (json_is_integer(value)) {
        (void)snprintf(number, sizeof number, "%lld", (long long)json_integer_value(value));
    } else if (json_is_real(value)) {
        (void)snprintf(number, sizeof number, "%.17g", json_real_value(value));
    } else {
        dr_copy_text(number, sizeof number, json_is_true(value) ? "true" : "false");
    }
    if (json_is_number(value) || json_is_boolean(value)) {
        return take(arg, number, strlen(number));
    }
    for (size_t i = 0; i < sizeof wrappers / sizeof wrappers[0]; i++) {
        const char *text = member(value, wrappers[i]);
        const char *point = text == NULL ? NULL : strchr(text, '.');
        if (text != NULL) {
            const bool is_whole = point != NULL && point[1 + strspn(point + 1, "0")] == '\0';
            return take(arg, text, is_whole ? (size_t)(point - text) : strlen(text));
        }
    }
    return take_uuid(json_object_get(value, "$binary"), take, arg);
}

/* Any element of an array counts. The parser limits the depth. */
// NOLINTNEXTLINE(misc-no-recursion)
static bool take_path(const json_t *value, const char *path, erasure_take take, void *arg)
{
    char name[NAME_BYTES];
    for (size_t i = 0; i < json_array_size(value); i++) {
        if (take_path(json_array_get(value, i), path, take, arg)) {
            return true;
        }
    }
    if (value == NULL || json_is_array(value) || path[0] == '\0') {
        return value != NULL && take_scalar(value, take, arg);
    }
    const size_t bytes = strcspn(path, ".");
    dr_copy_text(name, bytes < sizeof name ? bytes + 1 : sizeof name, path);
    return take_path(json_object_get(value, name), path + bytes + (path[bytes] == '.'), take, arg);
}

/* SQLite and MariaDB ignore the case of a name. NULL if the row has no such value. */
static const struct dr_value *find_column(const struct dr_archived_row *row, const char *name,
                                          uint32_t *column_out)
{
    const struct dr_sql_shape *shape = &row->table->shape;
    const struct dr_value *found = NULL;
    for (uint32_t i = 0; i < shape->column_count; i++) {
        const char *own = shape->column[i].name;
        if (strcmp(own, name) == 0 || (found == NULL && strcasecmp(own, name) == 0)) {
            found = &row->value[i];
            *column_out = i;
        }
    }
    return found == NULL || found->type == DR_V_NULL ? NULL : found;
}

static json_t *parse_column(struct erasure_item *item, const char *name)
{
    uint32_t column = 0;
    json_error_t error;
    const struct dr_value *v = find_column(item->row, name, &column);
    if (v == NULL || v->type != DR_V_TEXT) {
        return NULL;
    }
    json_t *value = json_loadb(v->data, v->len, JSON_DECODE_ANY | JSON_ALLOW_NUL, &error);
    if (value == NULL && json_error_code(&error) == json_error_numeric_overflow) {
        value = json_loadb(v->data, v->len,
                           JSON_DECODE_ANY | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, &error);
    }
    item->is_short |= value == NULL && json_error_code(&error) == json_error_out_of_memory;
    return value;
}

/* The members of a point are its payload's, and "id" unless the payload has one. */
static const json_t *document_of(struct erasure_item *item)
{
    const bool is_point = item->row->table->kind == DR_ARCHIVED_POINT;
    if (item->document != NULL) {
        return item->document;
    }
    item->document = parse_column(item, is_point ? "payload" : "document");
    if (is_point && !json_is_object(item->document)) {
        json_decref(item->document);
        item->document = json_object();
    }
    if (is_point && json_object_get(item->document, "id") == NULL) {
        dr_json_put(&item->document, "id", parse_column(item, "id"));
    }
    return item->document;
}

bool erasure_item_values(struct erasure_item *item, const char *path, erasure_take take, void *arg)
{
    const struct dr_archived_table *table = item->row->table;
    uint32_t column = 0;
    if (table->kind == DR_ARCHIVED_DOCUMENT || table->kind == DR_ARCHIVED_POINT) {
        return take_path(document_of(item), path, take, arg);
    }
    const struct dr_value *v = find_column(item->row, path, &column);
    if (v == NULL) {
        return false;
    }
    item->is_short |= item->text.is_short;
    dr_str_clear(&item->text);
    dr_cell_add_text(table, column, v, &item->text);
    return take(arg, dr_str_text(&item->text), item->text.len);
}

/* ---- templates ---- */

struct attempt {
    struct erasure_item *item;
    const struct erasure_marks *marks;
    const char *template;
    json_t *found; /* or NULL */
};

static bool is_member(const struct attempt *a, const char *name, const char *value, size_t bytes)
{
    char hash[DR_KEYED_HASH_BYTES];
    const json_t *set = json_object_get(a->marks->sets, name);
    if (set == NULL || bytes > ERASURE_VALUE_BYTES_MAX) {
        return false;
    }
    const json_t *until =
        json_object_get(set, erasure_hash(a->marks->stored.key, value, bytes, hash));
    return until != NULL && json_integer_value(until) >= a->item->at;
}

static void note_found(const struct attempt *a, const char *name, const char *value, size_t bytes)
{
    if (json_object_get(a->found, name) == NULL) {
        (void)json_object_set_new(a->found, name, json_object());
    }
    a->item->is_short |= json_object_setn_new_nocheck(json_object_get(a->found, name), value, bytes,
                                                      json_true()) != 0;
}

static bool fits(const struct attempt *a, const char *template, const char *text, size_t bytes);

/* A hash does not say how long its value is, so each length is tried that the rest allows. */
// NOLINTNEXTLINE(misc-no-recursion)
static bool fits_identifier(const struct attempt *a, const char *template, const char *text,
                            size_t bytes)
{
    char name[NAME_BYTES];
    const size_t length = strcspn(template, "}");
    const char *rest = template + length + (template[length] == '}');
    dr_copy_text(name, length < sizeof name ? length + 1 : sizeof name, template);
    for (size_t n = rest[0] == '\0' && bytes > 0 ? bytes : 1; n <= bytes; n++) {
        const bool may_end = rest[0] == '\0' || strchr("{*?\\", rest[0]) != NULL ||
                             (n < bytes && text[n] == rest[0]);
        if (may_end && is_member(a, name, text, n) && fits(a, rest, text + n, bytes - n)) {
            if (a->found != NULL) {
                note_found(a, name, text, n);
            }
            return true;
        }
    }
    return false;
}

/* The depth is limited by the template's wildcards and identifiers. */
// NOLINTNEXTLINE(misc-no-recursion)
static bool fits(const struct attempt *a, const char *template, const char *text, size_t bytes)
{
    for (; *template != '\0' && *template != '{' && *template != '*';
         template ++, text++, bytes--) {
        const bool is_any = *template == '?';
        template += template[0] == '\\' && template[1] != '\0';
        if (bytes == 0 || (!is_any && *text != *template)) {
            return false;
        }
    }
    if (*template != '*') {
        return *template == '{' ? fits_identifier(a, template + 1, text, bytes) : bytes == 0;
    }
    for (size_t n = template[1] == '\0' ? bytes : 0; n <= bytes; n++) {
        if (fits(a, template + 1, text + n, bytes - n)) {
            return true;
        }
    }
    return false;
}

static bool take_attempt(void *arg, const char *value, size_t bytes)
{
    const struct attempt *a = arg;
    return fits(a, a->template, value, bytes);
}

static bool fits_all(struct attempt a, const json_t *match)
{
    const char *path = NULL;
    json_t *template = NULL;
    json_object_foreach((json_t *)match, path, template)
    {
        a.template = json_string_value(template);
        if (a.template == NULL || !erasure_item_values(a.item, path, take_attempt, &a)) {
            return false;
        }
    }
    return json_object_size(match) > 0;
}

bool erasure_item_fits(struct erasure_item *item, const struct erasure_marks *marks,
                       const json_t *place)
{
    const json_t *match = json_object_get(place, "match");
    const struct attempt first = {.item = item, .marks = marks};
    const struct attempt noting = {.item = item, .marks = marks, .found = item->found};
    return erasure_place_has_table(place, item->row->table) && fits_all(first, match) &&
           (item->found == NULL || fits_all(noting, match));
}
