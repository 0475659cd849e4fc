/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the values of an archived item of any store, in the text form in which a record has hashed
 * them (record.h). Pure.
 *
 * A path may lead to several values, such as the elements of an array. So each function here shows
 * the values to `take` until that returns true, and returns whether it did. */
#include <string.h>
#include <strings.h>

#include "archive/rows/cell.h"
#include "base/base64.h"
#include "base/json_form.h"
#include "base/words.h"
#include "engine/privacy/subject/store.h"
#include "engine/privacy/tombstones/item_private.h"
#include "store/description.h"

constexpr size_t NUMBER_BYTES = 40;
constexpr size_t UUID_BYTES = 16;
constexpr size_t BINARY_BYTES_MAX = 512;

enum dr_code erasure_item_fini(struct erasure_item *item, struct dr_err *err)
{
    const bool has_failed = item->has_failed;
    json_decref(item->document);
    json_decref(item->fitting);
    dr_str_fini(&item->text);
    return has_failed ? dr_fail_text(err) : DR_OK;
}

/* ---- JSON ---- */

/* MongoDB's {"base64", "subType"}: a UUID with its hyphens, and anything else as \x and digits. */
static bool take_binary(const json_t *binary, erasure_take take, void *arg)
{
    const char *encoded = dr_json_get_text(binary, "base64");
    if (encoded == nullptr) {
        return false;
    }
    uint8_t bytes[BINARY_BYTES_MAX];
    const size_t count = dr_base64_decode(encoded, bytes, sizeof bytes);
    if (count == 0) {
        return false;
    }
    const bool is_uuid = count == UUID_BYTES && dr_json_has_text(binary, "subType", "04");
    char text[2 * BINARY_BYTES_MAX + NUMBER_BYTES] = "\\x";
    size_t length = is_uuid ? 0 : strlen(text);
    for (size_t i = 0; i < count; i++) {
        const bool has_hyphen = is_uuid && (i == 4 || i == 6 || i == 8 || i == 10);
        length += (size_t)snprintf(text + length, sizeof text - length, "%s%02x",
                                   has_hyphen ? "-" : "", bytes[i]);
    }
    return take(arg, text, length);
}

/* The length of a number without a fraction that has only zeros, so that 42.0 is 42. */
static size_t length_without_zero_fraction(const char *text)
{
    const char *point = strchr(text, '.');
    if (point != nullptr && point[1 + strspn(point + 1, "0")] == '\0') {
        return (size_t)(point - text);
    }
    return strlen(text);
}

/* A scalar of Extended JSON, such as {"$oid": TEXT}. */
static bool take_wrapped(const json_t *value, erasure_take take, void *arg)
{
    static const char *const wrappers[] = {"$oid", "$numberInt", "$numberLong", "$numberDouble",
                                           "$numberDecimal"};
    for (size_t i = 0; i < sizeof wrappers / sizeof wrappers[0]; i++) {
        const char *text = dr_json_get_text(value, wrappers[i]);
        if (text != nullptr) {
            return take(arg, text, length_without_zero_fraction(text));
        }
    }
    return take_binary(json_object_get(value, "$binary"), take, arg);
}

bool erasure_json_value(const json_t *value, erasure_take take, void *arg)
{
    if (json_is_string(value)) {
        return take(arg, json_string_value(value), json_string_length(value));
    }
    char text[NUMBER_BYTES];
    if (json_is_integer(value)) {
        (void)snprintf(text, sizeof text, "%lld", (long long)json_integer_value(value));
    } else if (json_is_real(value)) {
        (void)snprintf(text, sizeof text, "%.17g", json_real_value(value));
    } else if (json_is_boolean(value)) {
        dr_copy_text(text, sizeof text, json_is_true(value) ? "true" : "false");
    } else {
        return take_wrapped(value, take, arg);
    }
    return take(arg, text, strlen(text));
}

const char *erasure_split_path(const char *path, char name_out[ERASURE_NAME_BYTES])
{
    const char *end = path + strcspn(path, ".");
    size_t bytes = (size_t)(end - path);
    if (bytes > 2 && memcmp(end - 2, "[]", 2) == 0) {
        bytes -= 2;
    }
    dr_copy_text(name_out, bytes < ERASURE_NAME_BYTES ? bytes + 1 : ERASURE_NAME_BYTES, path);
    return *end == '.' ? end + 1 : end;
}

/* The scalars at a dotted path. Any element of an array counts. The parser limits the depth. */
// NOLINTNEXTLINE(misc-no-recursion)
static bool take_path(const json_t *value, const char *path, erasure_take take, void *arg)
{
    if (value == nullptr) {
        return false;
    }
    if (json_is_array(value)) {
        DR_JSON_EACH (element, value) {
            if (take_path(element, path, take, arg)) {
                return true;
            }
        }
        return false;
    }
    if (path[0] == '\0') {
        return erasure_json_value(value, take, arg);
    }
    const json_t *member = json_object_get(value, path); /* a name may have dots */
    if (member != nullptr) {
        return take_path(member, "", take, arg);
    }
    char name[ERASURE_NAME_BYTES];
    const char *rest = erasure_split_path(path, name);
    return take_path(json_object_get(value, name), rest, take, arg);
}

/* ---- columns ---- */

/* An SQLite archive of format 1 only numbers its columns. The place knows their names. */
static bool lacks_column_names(const struct dr_sql_shape *shape)
{
    return shape->column_count > 0 && shape->column[0].type == nullptr &&
           strcmp(shape->column[0].name, "column_1") == 0;
}

/* Whether an archived column is `name` in another case, which SQLite and MariaDB ignore, or after
 * the renaming by an option of the undo. */
static bool is_called_like(const struct erasure_item *item, const char *archived, const char *name)
{
    const struct dr_sql_shape *shape = &item->row->table->shape;
    if (strcasecmp(archived, name) == 0) {
        return true;
    }
    if (item->fit == nullptr || shape->schema == nullptr) {
        return false;
    }
    const struct dr_fit_location location = {item->fit, shape->schema, shape->table, nullptr};
    const char *renamed = dr_fit_column_name(&location, archived);
    return renamed != nullptr && strcasecmp(renamed, name) == 0;
}

/* An exact name wins over a similar one. In the archive of an update, the column with the new value
 * comes after the one with the old value. */
const struct dr_value *erasure_item_column(const struct erasure_item *item, const char *name,
                                           uint32_t *column_out)
{
    const struct dr_sql_shape *shape = &item->row->table->shape;
    const size_t listed_count = lacks_column_names(shape) ? item->columns.count : 0;
    const struct dr_sql_column *found = nullptr;
    for (uint32_t i = 0; i < shape->column_count; i++) {
        const struct dr_sql_column *column = &shape->column[i];
        const char *archived = column->name;
        if (i < listed_count && item->columns.name[i] != nullptr) {
            archived = item->columns.name[i];
        }
        bool is_better = false;
        if (column->after != nullptr) {
            is_better =
                item->is_after && found != nullptr && strcmp(column->after, found->name) == 0;
        } else if (strcmp(archived, name) == 0) {
            is_better = true;
        } else if (found == nullptr) {
            is_better = is_called_like(item, archived, name);
        }
        if (is_better) {
            found = column;
            *column_out = i;
        }
    }
    if (found == nullptr) {
        return nullptr;
    }
    const struct dr_value *value = &item->row->value[*column_out];
    return value->type != DR_V_NULL ? value : nullptr;
}

/* The JSON in a column, as a new reference; or NULL. */
static json_t *parse_column(struct erasure_item *item, const char *name)
{
    uint32_t column = 0;
    const struct dr_value *v = erasure_item_column(item, name, &column);
    if (v == nullptr || v->type != DR_V_TEXT) {
        return nullptr;
    }
    return dr_json_of_span((struct dr_json_span){v->data, v->len});
}

/* The path begins with a JSON column. */
static bool take_from_json(struct erasure_item *item, const char *path, erasure_take take,
                           void *arg)
{
    char name[ERASURE_NAME_BYTES];
    const char *rest = erasure_split_path(path, name);
    DR_AUTO(json) json_t *value = parse_column(item, name);
    return take_path(value, rest, take, arg);
}

/* PostgreSQL writes an array as {1,2} or {"a b",c}. Each element is unquoted into the beginning of
 * `text`, which destroys it. */
static bool take_elements(struct dr_str *text, erasure_take take, void *arg)
{
    char *element = text->data;
    size_t bytes = 0;
    bool is_quoted = false;
    for (const char *at = text->data; *at != '\0'; at++) {
        const bool ends_element = !is_quoted && strchr("{,}", *at) != nullptr;
        if (ends_element) {
            if (bytes > 0 && take(arg, element, bytes)) {
                return true;
            }
            bytes = 0;
        } else if (*at == '"') {
            is_quoted = !is_quoted;
        } else {
            if (at[0] == '\\' && at[1] != '\0') {
                at++;
            }
            element[bytes++] = *at;
        }
    }
    return false;
}

/* A column's text without padding, or the elements of an array. Overwrites item->text. */
static bool take_cell(struct erasure_item *item, uint32_t column, erasure_take take, void *arg)
{
    const struct dr_archived_table *table = item->row->table;
    const char *declared = table->shape.column[column].type;
    const char *type = declared != nullptr ? declared : "";
    struct dr_str *text = &item->text;
    dr_str_clear(text);
    dr_cell_add_text(table, column, &item->row->value[column], text);
    if (strstr(type, "[]") != nullptr && dr_str_text(text)[0] == '{') {
        return take_elements(text, take, arg);
    }
    size_t bytes = text->len;
    const bool is_padded = dr_starts_with(type, "character(");
    while (is_padded && bytes > 0 && text->data[bytes - 1] == ' ') {
        bytes--;
    }
    return take(arg, dr_str_text(text), bytes);
}

/* Where an item's fields are in a JSON column, one of them may be named like the item's key. */
static bool take_field_named_like_key(struct erasure_item *item, const char *path,
                                      erasure_take take, void *arg)
{
    const struct dr_archived_table *table = item->row->table;
    if (table->kind == DR_ARCHIVED_SQL_ROW) {
        return false;
    }
    const struct dr_store_description *store = dr_store_describe_name(table->engine);
    const struct dr_store_subject *traits = store != nullptr ? store->subject : nullptr;
    if (traits == nullptr || traits->fields_member == nullptr ||
        strcmp(path, traits->key_field) != 0) {
        return false;
    }
    DR_AUTO(json) json_t *fields = parse_column(item, traits->fields_member);
    return take_path(fields, path, take, arg);
}

/* Finds the column with a value that the whole path names, with or without [] at its end. */
static bool find_named_column(const struct erasure_item *item, const char *path,
                              uint32_t *column_out)
{
    const struct dr_value *value = erasure_item_column(item, path, column_out);
    if (value != nullptr) {
        return true;
    }
    char name[ERASURE_NAME_BYTES];
    const char *rest = erasure_split_path(path, name);
    if (rest[0] != '\0') {
        return false;
    }
    return erasure_item_column(item, name, column_out) != nullptr;
}

static bool take_from_columns(struct erasure_item *item, const char *path, erasure_take take,
                              void *arg)
{
    uint32_t column = 0;
    const bool is_column = find_named_column(item, path, &column);
    if (is_column && item->row->table->shape.column[column].logical != DR_LOGICAL_JSON) {
        return take_cell(item, column, take, arg);
    }
    return take_from_json(item, path, take, arg);
}

bool erasure_item_values(struct erasure_item *item, const char *path, erasure_take take, void *arg)
{
    if (item->row->table->kind == DR_ARCHIVED_DOCUMENT) {
        if (item->document == nullptr) {
            item->document = parse_column(item, "document");
        }
        return take_path(item->document, path, take, arg);
    }
    if (take_from_columns(item, path, take, arg)) {
        return true;
    }
    return take_field_named_like_key(item, path, take, arg);
}

static bool take_any(void *arg, const char *value, size_t bytes)
{
    return bytes > 0;
}

bool erasure_item_has(struct erasure_item *item, const char *path)
{
    return erasure_item_values(item, path, take_any, nullptr);
}
