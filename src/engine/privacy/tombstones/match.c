/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether an item of any store is at a place of an erased person. Pure. */
#include <string.h>
#include <strings.h>

#include "archive/rows/cell.h"
#include "base/words.h"
#include "engine/privacy/subject/guess.h"
#include "engine/privacy/subject/store.h"
#include "engine/privacy/tombstones/tombstones.h"
#include "store/description.h"

enum { NAME_BYTES = 512, NUMBER_BYTES = 40, UUID_BYTES = 16, BINARY_BYTES_MAX = 256 };

bool erasure_place_has_table(const struct erasure_place *place,
                             const struct dr_archived_table *table)
{
    const char *name = place->table;
    const char *schema = table->shape.schema != NULL ? table->shape.schema : "";
    const size_t bytes = strlen(schema);
    if (name == NULL) {
        return table->kind == DR_ARCHIVED_KEY || table->kind == DR_ARCHIVED_OBJECT;
    }
    return erasure_place_is_named(place, table->shape.table) ||
           erasure_place_is_named(place, table->shown) ||
           (strncmp(name, schema, bytes) == 0 && name[bytes] == '.' &&
            strcmp(name + bytes + 1, table->shape.table) == 0);
}

enum dr_code erasure_item_fini(struct erasure_item *item, struct dr_err *err)
{
    const bool has_failed = item->has_failed;
    json_decref(item->document);
    json_decref(item->fitting);
    dr_str_fini(&item->text);
    return has_failed ? dr_fail_text(err) : DR_OK;
}

/* ---- values ---- */

static bool take_binary(const json_t *binary, erasure_take take, void *arg)
{
    uint8_t bytes[BINARY_BYTES_MAX];
    char text[2 * BINARY_BYTES_MAX + NUMBER_BYTES] = "\\x";
    const char *encoded = dr_json_get_text(binary, "base64");
    const char *subtype = dr_json_get_text(binary, "subType");
    const size_t count = encoded == NULL ? 0 : dr_base64_decode(encoded, bytes, sizeof bytes);
    const bool is_uuid = count == UUID_BYTES && subtype != NULL && strcmp(subtype, "04") == 0;
    size_t length = is_uuid ? 0 : strlen(text);
    for (size_t i = 0; i < count; i++) {
        const bool has_hyphen = is_uuid && (i == 4 || i == 6 || i == 8 || i == 10);
        length += (size_t)snprintf(text + length, sizeof text - length, "%s%02x",
                                   has_hyphen ? "-" : "", bytes[i]);
    }
    return count > 0 && take(arg, text, length);
}

/* Also of Extended JSON. 42.0 is 42. */
bool erasure_json_value(const json_t *value, erasure_take take, void *arg)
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
        const char *text = dr_json_get_text(value, wrappers[i]);
        const char *point = text == NULL ? NULL : strchr(text, '.');
        if (text != NULL) {
            const bool is_whole = point != NULL && point[1 + strspn(point + 1, "0")] == '\0';
            return take(arg, text, is_whole ? (size_t)(point - text) : strlen(text));
        }
    }
    return take_binary(json_object_get(value, "$binary"), take, arg);
}

/* Copies the first name of a path without the [] that it may have, and returns the rest. */
static const char *split_path(const char *path, char name[NAME_BYTES])
{
    const size_t bytes = strcspn(path, ".");
    const size_t own = bytes > 2 && memcmp(path + bytes - 2, "[]", 2) == 0 ? bytes - 2 : bytes;
    dr_copy_text(name, own < NAME_BYTES ? own + 1 : NAME_BYTES, path);
    return path + bytes + (path[bytes] == '.');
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
        return value != NULL && erasure_json_value(value, take, arg);
    }
    if (json_object_get(value, path) != NULL) { /* a name may have dots */
        return take_path(json_object_get(value, path), "", take, arg);
    }
    const char *rest = split_path(path, name);
    return take_path(json_object_get(value, name), rest, take, arg);
}

/* SQLite and MariaDB ignore the case of a name. NULL if the row has no such value. */
const struct dr_value *erasure_item_column(const struct erasure_item *item, const char *name,
                                           uint32_t *column_out)
{
    const struct dr_archived_row *row = item->row;
    const struct dr_sql_shape *shape = &row->table->shape;
    const struct dr_value *found = NULL;
    const struct dr_fit_location fit = {item->fit, shape->schema, shape->table, NULL};
    const bool is_nameless = shape->column_count > 0 && shape->column[0].type == NULL &&
                             strcmp(shape->column[0].name, "column_1") == 0;
    for (uint32_t i = 0; i < shape->column_count; i++) {
        const char *listed = i < item->columns.count ? item->columns.name[i] : NULL;
        const char *own = is_nameless && listed != NULL ? listed : shape->column[i].name;
        const char *renamed =
            item->fit == NULL || shape->schema == NULL ? NULL : dr_fit_column_name(&fit, own);
        const bool is_like =
            strcasecmp(own, name) == 0 || (renamed != NULL && strcasecmp(renamed, name) == 0);
        const char *old = shape->column[i].after;
        if (old != NULL ? item->is_after && found != NULL &&
                              strcmp(old, shape->column[*column_out].name) == 0
                        : strcmp(own, name) == 0 || (found == NULL && is_like)) {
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
    const struct dr_value *v = erasure_item_column(item, name, &column);
    if (v == NULL || v->type != DR_V_TEXT) {
        return NULL;
    }
    json_t *value = json_loadb(v->data, v->len, JSON_DECODE_ANY | JSON_ALLOW_NUL, &error);
    if (value == NULL && json_error_code(&error) == json_error_numeric_overflow) {
        value = json_loadb(v->data, v->len,
                           JSON_DECODE_ANY | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, &error);
    }
    return value;
}

/* The path begins with a JSON column. */
static bool take_from_json(struct erasure_item *item, const char *path, erasure_take take,
                           void *arg)
{
    char name[NAME_BYTES];
    const char *rest = split_path(path, name);
    DR_AUTO(json) json_t *value = parse_column(item, name);
    return take_path(value, rest, take, arg);
}

/* PostgreSQL writes an array as {1,2} or {"a b",c}. */
static bool take_elements(struct dr_str *text, erasure_take take, void *arg)
{
    char *to = text->data;
    bool is_quoted = false;
    for (const char *at = text->data; *at != '\0'; at++) {
        if (!is_quoted && strchr("{,}", *at) != NULL) {
            if (to > text->data && take(arg, text->data, (size_t)(to - text->data))) {
                return true;
            }
            to = text->data;
        } else if (*at == '"') {
            is_quoted = !is_quoted;
        } else {
            at += at[0] == '\\' && at[1] != '\0';
            *to++ = *at;
        }
    }
    return false;
}

static bool take_cell(struct erasure_item *item, uint32_t column, erasure_take take, void *arg)
{
    const struct dr_archived_table *table = item->row->table;
    const char *type =
        table->shape.column[column].type != NULL ? table->shape.column[column].type : "";
    struct dr_str *text = &item->text;
    dr_str_clear(text);
    dr_cell_add_text(table, column, &item->row->value[column], text);
    if (strstr(type, "[]") != NULL && dr_str_text(text)[0] == '{') {
        return take_elements(text, take, arg);
    }
    size_t bytes = text->len;
    const bool is_padded = dr_starts_with(type, "character(");
    while (is_padded && bytes > 0 && text->data[bytes - 1] == ' ') {
        bytes--;
    }
    return take(arg, dr_str_text(text), bytes);
}

/* A field may have the same name as the item's key. */
static bool take_same_name(struct erasure_item *item, const char *path, erasure_take take,
                           void *arg)
{
    const struct dr_archived_table *table = item->row->table;
    const struct dr_store_description *store =
        table->kind == DR_ARCHIVED_SQL_ROW ? NULL : dr_store_describe_name(table->engine);
    const struct dr_store_subject *t = store != NULL ? store->subject : NULL;
    const bool is_key = t != NULL && t->fields_member != NULL && strcmp(path, t->key_field) == 0;
    DR_AUTO(json) json_t *fields = is_key ? parse_column(item, t->fields_member) : NULL;
    return fields != NULL && take_path(fields, path, take, arg);
}

bool erasure_item_values(struct erasure_item *item, const char *path, erasure_take take, void *arg)
{
    const struct dr_archived_table *table = item->row->table;
    char name[NAME_BYTES];
    uint32_t column = 0;
    if (table->kind == DR_ARCHIVED_DOCUMENT) {
        item->document = item->document != NULL ? item->document : parse_column(item, "document");
        return take_path(item->document, path, take, arg);
    }
    const bool is_column =
        erasure_item_column(item, path, &column) != NULL ||
        (*split_path(path, name) == '\0' && erasure_item_column(item, name, &column) != NULL);
    return (is_column && table->shape.column[column].logical != DR_LOGICAL_JSON
                ? take_cell(item, column, take, arg)
                : take_from_json(item, path, take, arg)) ||
           take_same_name(item, path, take, arg);
}

/* ---- templates ---- */

static bool has_sets_for(const struct tombstones *m, const char *template)
{
    for (const char *at = template; at != NULL && *at != '\0'; at++) {
        const size_t bytes = strcspn(at + 1, "}");
        const struct erasure_set *set =
            *at == '{' ? erasure_sets_findn(&m->sets, at + 1, bytes) : NULL;
        if (*at == '{' && (set == NULL || set->count == 0) &&
            erasure_sets_findn(&m->shared, at + 1, bytes) == NULL) {
            return false;
        }
        at += *at == '{' ? bytes : at[0] == '\\' && at[1] != '\0';
    }
    return true;
}

bool erasure_place_may_fit(const struct erasure_place *place, const struct tombstones *m)
{
    DR_EACH_FIELD (f, place->match) {
        if (!has_sets_for(m, f->text)) {
            return false;
        }
    }
    return true;
}

struct attempt {
    struct erasure_item *item;
    const struct tombstones *tombstones;
    const char *template;
    bool is_part; /* of a combination, so it may be a shared value such as a tenant */
};

/* A key is the person's only while their item held it. A live item has no time. */
static bool was_held(const struct attempt *a, const char *name, const char *hash)
{
    const dr_wall_ms at = a->item->at, seen = erasure_sets_time(&a->tombstones->seen, name, hash);
    const bool is_late = seen != 0 && seen < at;
    a->item->is_late |= is_late;
    return at == 0 || (erasure_sets_time(&a->tombstones->former, name, hash) < at &&
                       !(is_late && erasure_sets_have(&a->tombstones->reused, name, hash)));
}

static bool is_member(const struct attempt *a, const char *name, const char *value, size_t bytes)
{
    char hash[DR_KEYED_HASH_BYTES];
    const struct erasure_set *set = erasure_sets_find(&a->tombstones->sets, name);
    if ((set == NULL && !a->is_part) || bytes > ERASURE_VALUE_BYTES_MAX) {
        return false;
    }
    char folded[ERASURE_VALUE_BYTES_MAX];
    if (a->tombstones->is_folded) {
        bytes = erasure_fold(value, bytes, folded);
        value = folded;
    }
    (void)erasure_hash(a->tombstones->stored.key, value, bytes, hash);
    if (a->is_part && erasure_sets_have(&a->tombstones->shared, name, hash)) {
        return true;
    }
    return erasure_set_has(set, hash) &&
           erasure_sets_time(&a->tombstones->sets, name, hash) >= a->item->at &&
           was_held(a, name, hash);
}

static void note_fit(struct erasure_item *item, const char *name, const char *value, size_t bytes)
{
    item->fitting = item->fitting != NULL ? item->fitting : json_object();
    item->has_failed |=
        json_object_set_new(item->fitting, name, json_stringn_nocheck(value, bytes)) != 0;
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
            note_fit(a->item, name, text, n);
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

bool erasure_join(const struct erasure_place *place, const json_t *values, struct dr_str *name,
                  struct dr_str *value)
{
    for (size_t i = 0; i < place->together.count; i++) {
        const char *own = place->together.name[i];
        const char *text = dr_json_get_text(values, own);
        if (text == NULL) {
            return false;
        }
        dr_str_addf(name, "%s%s", i > 0 ? "\n" : "", own);
        dr_str_addf(value, "%s%s", i > 0 ? "\n" : "", text);
    }
    return place->together.count > 0;
}

/* One person's tenant with another's id is a third person. */
static bool is_one_person(const struct attempt *a, const struct erasure_place *place)
{
    DR_AUTO(str) struct dr_str name = {0};
    DR_AUTO(str) struct dr_str value = {0};
    return !erasure_join(place, a->item->fitting, &name, &value) ||
           is_member(a, dr_str_text(&name), dr_str_text(&value), value.len);
}

static bool take_any(void *arg, const char *value, size_t bytes)
{
    return bytes > 0;
}

bool erasure_item_has(struct erasure_item *item, const char *path)
{
    return erasure_item_values(item, path, take_any, NULL);
}

/* Keys are given out again, so one of the item's other identities must be the person's too. */
static bool agrees(struct attempt *a, const struct erasure_place *place)
{
    struct erasure_item *item = a->item;
    bool has_value = false, has_record = false;
    DR_EACH_FIELD (f, place->agrees) {
        char template[NAME_BYTES];
        (void)snprintf(template, sizeof template, "{%s}", f->text);
        a->template = template;
        if (erasure_item_values(item, f->path, take_attempt, a)) {
            a->template = NULL;
            return true;
        }
        a->template = NULL;
        if (erasure_item_has(item, f->path)) {
            has_value = true;
            has_record |= erasure_sets_find(&a->tombstones->sets, f->text) != NULL;
        }
    }
    item->is_unconfirmed = has_value && !has_record;
    item->is_successor = has_record;
    return !has_record;
}

static bool take_member(void *arg, const char *value, size_t bytes)
{
    const struct attempt *a = arg;
    return is_member(a, a->template, value, bytes);
}

bool erasure_item_has_key(struct erasure_item *item, const struct tombstones *tombstones,
                          const struct erasure_place *place)
{
    const char *key = place->key;
    struct attempt a = {
        .item = item, .tombstones = tombstones, .template = erasure_text(place->gives, key)};
    item->columns = place->columns;
    return a.template != NULL && place->is_person &&
           erasure_place_has_table(place, item->row->table) &&
           erasure_item_values(item, key, take_member, &a);
}

/* Two people may have one address. Once the person's own item is known, its key decides. */
static bool has_other_key(struct attempt a, const struct erasure_place *place)
{
    char name[NAME_BYTES], hash[DR_KEYED_HASH_BYTES];
    const char *key = place->key;
    const struct erasure_set *bound = erasure_sets_find(&a.tombstones->bound, place->name);
    const json_t *value = json_object_iter_value(json_object_iter(a.item->fitting));
    if (bound == NULL || key == NULL || a.item->at == 0) {
        return false;
    }
    (void)snprintf(name, sizeof name, "%s.%s", place->name, key);
    (void)erasure_hash(a.tombstones->stored.key, json_string_value(value),
                       json_string_length(value), hash);
    a.template = name;
    return erasure_set_has(bound, hash) && erasure_sets_find(&a.tombstones->sets, name) != NULL &&
           !erasure_item_values(a.item, key, take_member, &a);
}

bool erasure_item_fits(struct erasure_item *item, const struct tombstones *tombstones,
                       const struct erasure_place *place)
{
    struct attempt a = {
        .item = item, .tombstones = tombstones, .is_part = place->together.count > 0};
    item->is_successor = item->is_unconfirmed = false;
    if (!erasure_place_has_table(place, item->row->table)) {
        return false;
    }
    (void)json_object_clear(item->fitting);
    item->columns = place->columns;
    DR_EACH_FIELD (f, place->match) {
        a.template = f->text;
        if (a.template == NULL || !erasure_item_values(item, f->path, take_attempt, &a)) {
            return false;
        }
    }
    a.is_part = false;
    return json_object_size(item->fitting) > 0 && is_one_person(&a, place) &&
           !has_other_key(a, place) && agrees(&a, place);
}

static bool is_unowned(const struct attempt *a, const char *value, size_t bytes)
{
    char hash[DR_KEYED_HASH_BYTES];
    const struct erasure_set *set =
        erasure_sets_findn(&a->tombstones->unowned, a->template + 1, strcspn(a->template + 1, "}"));
    return set != NULL && a->tombstones->nearby != NULL && a->item->at <= a->tombstones->until &&
           erasure_set_has(set, erasure_hash(a->tombstones->stored.key, value, bytes, hash));
}

static bool take_third_party(void *arg, const char *value, size_t bytes)
{
    struct attempt a = *(const struct attempt *)arg;
    while (a.tombstones != NULL && !take_attempt(&a, value, bytes) &&
           !is_unowned(&a, value, bytes)) {
        a.tombstones = a.tombstones->next;
    }
    return a.tombstones == NULL && !dr_guess_is_placeholder(value, bytes);
}

bool erasure_item_names_other(struct erasure_item *item, const struct tombstones *list,
                              const struct erasure_place *place)
{
    const bool is_combined = place->together.count > 0;
    bool names_other = erasure_place_has_table(place, item->row->table);
    DR_EACH_FIELD (f, place->match) {
        struct attempt a = {.item = item, .tombstones = list, .template = f->text};
        const erasure_take take = is_combined ? take_any : take_third_party;
        names_other = names_other && a.template != NULL &&
                      erasure_item_values(
                          item, f->path, strchr(a.template, '{') != NULL ? take : take_attempt, &a);
    }
    for (const struct tombstones *m = list; names_other && is_combined && m != NULL; m = m->next) {
        names_other = !erasure_item_fits(item, m, place);
    }
    return names_other;
}

/* item->text is the way to `value`, with a dot before each name. What is cleared ends where `path`
 * reaches `end`, which may be NULL; the way had `cut` bytes then. */
// NOLINTNEXTLINE(misc-no-recursion)
static void locate(struct attempt *a, const json_t *value, const char *path, const char *end,
                   size_t cut, json_t *paths)
{
    char name[NAME_BYTES];
    struct dr_str *way = &a->item->text;
    const size_t bytes = way->len;
    cut = path == end ? bytes : cut; /* of an array, only the element */
    for (size_t i = 0; i < json_array_size(value); i++) {
        way->len = bytes;
        dr_str_addf(way, ".%zu", i);
        locate(a, json_array_get(value, i), path, end, cut, paths);
    }
    if (json_is_object(value) && path[0] != '\0') {
        const char *rest = split_path(path, name);
        dr_str_addf(way, ".%s", name);
        locate(a, json_object_get(value, name), rest, end, cut, paths);
    } else if (path[0] == '\0' && bytes > 0 && erasure_json_value(value, take_attempt, a)) {
        a->item->has_failed |=
            json_array_append_new(paths,
                                  json_stringn(way->data + 1, (cut != 0 ? cut : bytes) - 1)) != 0;
    }
}

void erasure_item_locate(struct erasure_item *item, const struct tombstones *tombstones,
                         const struct erasure_place *place, json_t *paths)
{
    DR_EACH_FIELD (f, place->match) {
        struct attempt a = {.item = item, .tombstones = tombstones, .template = f->text};
        item->text.len = 0;
        const struct erasure_field *cleared = erasure_find(place->clears, f->path);
        const size_t end = cleared != NULL ? cleared->bytes : 0;
        DR_AUTO(json) json_t *found = json_array();
        if (cleared != NULL) {
            locate(&a, item->document, f->path,
                   end > 0 && end < strlen(f->path) ? f->path + end : NULL, 0, found);
        }
        for (size_t i = 0; i < json_array_size(found); i++) {
            const size_t before = json_array_size(paths);
            DR_EACH_FIELD (part, place->clears) { /* ".NAME": only that member is cleared */
                if (part->path[0] == '.') {
                    (void)json_array_append_new(
                        paths,
                        json_pack("s+", json_string_value(json_array_get(found, i)), part->path));
                }
            }
            if (json_array_size(paths) == before) {
                (void)json_array_append(paths, json_array_get(found, i));
            }
        }
    }
}
