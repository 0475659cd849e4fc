/* SPDX-License-Identifier: Apache-2.0 */
/* Reads how a place finds its items, and refuses templates that could reach somebody else's. Any
 * thread. */
#include <assert.h>
#include <ctype.h>
#include <string.h>

#include "base/array.h"
#include "base/str.h"
#include "engine/privacy/subject/map_private.h"

constexpr int CHOICES_MAX = 100;

struct lookup_reader {
    struct map_reader *reader;
    struct dr_subject_place *place;
    size_t room;
    struct dr_subject_lookup *lookup; /* the last one */
    bool has_source;
    size_t choice; /* which combination of the lists under "when" it has */
};

static enum dr_code refuse(const struct lookup_reader *l, const struct dr_subject_term *t,
                           const char *what)
{
    return dr_fail(l->reader->err, DR_INPUT, "%s: %s", t->where, what);
}

/* ---- templates ---- */

static enum dr_code add_piece(const struct lookup_reader *l, struct dr_subject_term *t,
                              const char *text, bool is_reference)
{
    if (t->piece_count == DR_SUBJECT_PIECES_MAX) {
        return refuse(l, t, "the template has too many values");
    }
    const char *copy = dr_arena_strdup(l->reader->map->arena, text);
    t->piece[t->piece_count++] = (struct dr_subject_piece){copy, is_reference};
    return DR_OK;
}

bool dr_subject_map_resolve(const struct dr_subject_map *m, const char *name,
                            const struct dr_subject_place **source_out, const char **path_out)
{
    *source_out = nullptr;
    *path_out = name;
    for (uint32_t i = 0; i < m->place_count; i++) {
        const size_t len = strlen(m->place[i]->name);
        if (strncmp(name, m->place[i]->name, len) == 0 && name[len] == '.' &&
            name[len + 1] != '\0' && name + len >= *path_out) {
            *source_out = m->place[i];
            *path_out = name + len + 1;
        }
    }
    return *source_out != nullptr || dr_json_lists(json_object_get(m->json, "identities"), name);
}

static enum dr_code add_reference(struct lookup_reader *l, struct dr_subject_term *t,
                                  const char *name)
{
    const struct dr_subject_place *source;
    const char *path;
    if (!dr_subject_map_resolve(l->reader->map, name, &source, &path)) {
        return dr_fail(l->reader->err, DR_INPUT,
                       "%s: \"%.100s\" is neither an identity nor ENTRY.FIELD of an entry in this "
                       "map",
                       t->where, name);
    }
    if (l->has_source && source != l->lookup->source) {
        return refuse(l, t,
                      "values that are used together must all be identities, or all come from one "
                      "entry; for alternatives, write a list");
    }
    l->has_source = true;
    l->lookup->source = source;
    return add_piece(l, t, path, true);
}

/* "{{" and "}}" are braces. */
static enum dr_code read_template(struct lookup_reader *l, struct dr_subject_term *t,
                                  const char *at)
{
    DR_AUTO(str) struct dr_str text = {};
    for (; *at != '\0'; at++) {
        if ((*at != '{' && *at != '}') || at[1] == *at) {
            at += *at == '{' || *at == '}';
            dr_str_addc(&text, *at);
            continue;
        }
        const size_t len = strcspn(at + 1, "{}");
        if (*at == '}' || at[len + 1] != '}') {
            return refuse(l, t, "a brace is not paired; write {{ and }} for braces in a key");
        }
        DR_TRY(text.len > 0 ? add_piece(l, t, text.data, false) : DR_OK);
        dr_str_clear(&text);
        dr_str_addn(&text, at + 1, len);
        DR_TRY(add_reference(l, t, dr_str_text(&text)));
        dr_str_clear(&text);
        at += len + 1;
    }
    if (text.len > 0) {
        DR_TRY(add_piece(l, t, text.data, false));
    }
    return DR_OK;
}

static bool is_separator(char c)
{
    return !isalnum((unsigned char)c) && (unsigned char)c < 0x80 && strchr("*?[]\\", c) == nullptr;
}

/* A value must be set apart from whatever else varies: another value, or a wildcard. */
static enum dr_code check_bounds(const struct lookup_reader *l, const struct dr_subject_term *t)
{
    const bool is_pattern = l->lookup->by == DR_SUBJECT_BY_PATTERN;
    for (uint32_t i = 0; i < t->piece_count; i++) {
        const struct dr_subject_piece *p = &t->piece[i];
        if (p->is_reference) {
            if (i > 0 && p[-1].is_reference) {
                return refuse(l, t, "put a separator between two values, or 4 and 21 are 42 and 1");
            }
            continue;
        }
        const char *first = is_pattern ? strpbrk(p->text, "*?[") : nullptr;
        const char *end = p->text + strlen(p->text);
        bool is_bounded =
            i == 0 || first == nullptr || (first > p->text && is_separator(p->text[0]));
        if (first != nullptr && i + 1 < t->piece_count) {
            while (isalnum((unsigned char)end[-1])) { /* *:u{id} is bounded, but *u{id} is not */
                end--;
            }
            is_bounded = is_bounded && is_separator(end[-1]);
        }
        if (!is_bounded || (is_pattern && i + 1 < t->piece_count && end[-1] == '\\')) {
            return refuse(l, t,
                          "for the id 4, this pattern would also match the keys of 42 or 14; put "
                          "a separator between the value and the wildcard, as in user:{id}:*");
        }
    }
    return DR_OK;
}

/* A prefix is a folder, so that users/4 does not reach users/42. */
static enum dr_code close_prefix(const struct lookup_reader *l, struct dr_subject_term *t)
{
    const struct dr_subject_piece *last = &t->piece[t->piece_count - 1];
    if (last->is_reference) {
        return add_piece(l, t, "/", false);
    }
    return last->text[strlen(last->text) - 1] == '/'
               ? DR_OK
               : refuse(l, t, "a prefix must end with a value or with /");
}

/* ---- terms ---- */

static enum dr_code read_long_form(const struct lookup_reader *l, const json_t *value,
                                   struct dr_subject_term *t, const char **text_out)
{
    static const char *const types[] = {"any", "string", "integer", "objectid", "uuid", "hex"};
    struct dr_jr jr;
    const char *type = types[DR_SUBJECT_ANY];
    if (json_object_get(value, "from") == nullptr) {
        return refuse(l, t,
                      "expected an identity, ENTRY.FIELD, a template in quotes, or {from: ..., as: "
                      "...}");
    }
    dr_jr_init(&jr, value, "value", l->reader->err);
    (void)dr_jr_string(&jr, "from", true, text_out);
    (void)dr_jr_string(&jr, "as", false, &type);
    (void)dr_jr_bool(&jr, "ignore_case", false, &t->ignores_case);
    const enum dr_code rc = dr_jr_finish(&jr);
    if (rc != DR_OK) {
        dr_yaml_locate(l->reader->document, value, "value", l->reader->err);
        return rc;
    }
    while (t->type < DR_SUBJECT_HEX && strcmp(types[t->type], type) != 0) {
        t->type++;
    }
    if (t->ignores_case && !l->place->traits->can_ignore_case) {
        return dr_fail(l->reader->err, DR_INPUT, "%s: \"ignore_case\" works in %s", t->where,
                       map_list_stores(l->reader, "SQL", MAP_IGNORES_CASE));
    }
    return strcmp(types[t->type], type) == 0
               ? DR_OK
               : refuse(l, t, "\"as\" must be string, integer, objectid, uuid or hex");
}

/* `key` is the field's name in `node`, or else the name of the list that holds `value`. */
static enum dr_code add_term(struct lookup_reader *l, const json_t *node, const char *key,
                             struct dr_subject_term **out)
{
    const bool is_field = l->lookup->by == DR_SUBJECT_BY_FIELDS;
    const char *where = map_where(l->reader, node, key);
    const char *mistake = nullptr;
    if (l->lookup->term_count == DR_SUBJECT_TERMS_MAX) {
        mistake = "at most 8 fields can be compared at once";
    } else if (key[0] == '\0' ||
               (!l->place->traits->is_sql && (key[0] == '$' || strstr(key, ".$") != nullptr))) {
        mistake = "expected the name of a field";
    }
    for (uint32_t i = 0; is_field && i < l->lookup->term_count; i++) {
        mistake = strcmp(l->lookup->term[i].field, key) == 0 ? "it is compared twice" : mistake;
    }
    if (mistake != nullptr) {
        (void)dr_fail(l->reader->err, DR_INPUT, "%s: %s", where, mistake);
        return DR_INPUT;
    }
    *out = &l->lookup->term[l->lookup->term_count++];
    **out = (struct dr_subject_term){.field = is_field ? key : nullptr, .where = where};
    return DR_OK;
}

static enum dr_code read_term(struct lookup_reader *l, const json_t *node, const char *key,
                              const json_t *value)
{
    struct dr_subject_term *t = nullptr;
    const char *text = json_string_value(value);
    DR_TRY(add_term(l, node, key, &t));
    if (text == nullptr) {
        DR_TRY(read_long_form(l, value, t, &text));
        assert(text != nullptr);
    }
    const bool is_bare = strpbrk(text, "{}") == nullptr;
    DR_TRY(is_bare && (t->field != nullptr || l->place->traits->key_field != nullptr)
               ? add_reference(l, t, text)
               : read_template(l, t, text));
    if (t->piece_count == 0 || (t->piece_count == 1 && !t->piece[0].is_reference)) {
        return refuse(l, t, "no identity reaches this; use a value, such as {users.id}");
    }
    if (l->lookup->by == DR_SUBJECT_BY_PREFIX) {
        DR_TRY(close_prefix(l, t));
    }
    return check_bounds(l, t);
}

static enum dr_code read_constant(struct lookup_reader *l, const json_t *when, const char *field)
{
    struct dr_subject_term *t = nullptr;
    const json_t *value = json_object_get(when, field);
    DR_TRY(add_term(l, when, field, &t));
    if (json_array_size(value) > 0) {
        const size_t count = json_array_size(value);
        value = json_array_get(value, l->choice % count);
        l->choice /= count;
    }
    t->is_constant = true;
    if (json_is_boolean(value)) {
        t->type = DR_SUBJECT_BOOLEAN;
        return add_piece(l, t, json_is_true(value) ? "true" : "false", false);
    }
    if (json_is_integer(value)) {
        const char *digits = dr_arena_printf(l->reader->map->arena, "%" JSON_INTEGER_FORMAT,
                                             json_integer_value(value));
        t->type = DR_SUBJECT_INTEGER;
        return add_piece(l, t, digits, false);
    }
    t->type = DR_SUBJECT_STRING;
    return json_string_length(value) > 0
               ? add_piece(l, t, json_string_value(value), false)
               : refuse(l, t, "expected a text, a whole number, true or false, or a list of them");
}

/* ---- lookups ---- */

static enum dr_code read_fields(struct lookup_reader *l, const json_t *node, const json_t *fields)
{
    const json_t *when = json_object_get(node, "when");
    if (json_object_size(fields) == 0 || (when != nullptr && !json_is_object(when))) {
        return dr_yaml_fail(l->reader->document, node,
                            json_object_size(fields) == 0 ? "find" : "when", l->reader->err,
                            "expected fields with their values, such as {user_id: users.id}");
    }
    DR_JSON_MEMBERS (field, value, fields) {
        DR_TRY(read_term(l, fields, field, value));
    }
    DR_JSON_MEMBERS (field, value, when) {
        DR_TRY(read_constant(l, when, field));
    }
    return DR_OK;
}

/* The combinations of the lists in `when`, which stands in `node`. */
static enum dr_code count_choices(struct map_reader *r, const json_t *node, const json_t *when,
                                  size_t *count_out)
{
    *count_out = 1;
    DR_JSON_MEMBERS (field, value, when) {
        *count_out *= json_array_size(value) > 0 ? json_array_size(value) : 1;
        if (*count_out > CHOICES_MAX) {
            return dr_yaml_fail(r->document, node, "when", r->err,
                                "its lists allow more than %d combinations", CHOICES_MAX);
        }
    }
    return DR_OK;
}

/* Appends a lookup without terms to the place. */
static void begin_lookup(struct lookup_reader *l, enum dr_subject_by by, size_t choice)
{
    struct dr_subject_place *p = l->place;
    struct dr_arena *a = l->reader->map->arena;
    const size_t terms = by == DR_SUBJECT_BY_FIELDS ? DR_SUBJECT_TERMS_MAX : 1;
    struct dr_subject_term *term = dr_arena_array(a, terms, sizeof *term);
    DR_ARRAY_GROW_IN(a, p->lookup, p->lookup_count, l->room);
    l->lookup = &p->lookup[p->lookup_count++];
    *l->lookup = (struct dr_subject_lookup){.by = by, .term = term};
    l->has_source = false;
    l->choice = choice;
}

/* The value of `key` is one lookup, or a list of them. Lists under "when" multiply them. */
static enum dr_code read_list(struct lookup_reader *l, const json_t *node, const char *key,
                              enum dr_subject_by by)
{
    const json_t *given = json_object_get(node, key);
    const size_t count = json_is_array(given) ? json_array_size(given) : given != nullptr;
    size_t choices = 0;
    DR_TRY(count_choices(l->reader, node, json_object_get(node, "when"), &choices));
    for (size_t i = 0; i < count * choices; i++) {
        const json_t *one = json_is_array(given) ? json_array_get(given, i / choices) : given;
        begin_lookup(l, by, i % choices);
        DR_TRY(by == DR_SUBJECT_BY_FIELDS ? read_fields(l, node, one)
                                          : read_term(l, node, key, one));
    }
    return DR_OK;
}

enum dr_code map_add_lookup(struct map_reader *r, const struct dr_subject_link *link,
                            struct map_comparison c, struct dr_subject_place *p)
{
    const json_t *when = c.field == link->column ? link->when : nullptr;
    struct lookup_reader l = {.reader = r, .place = p, .room = p->lookup_count};
    size_t choices = 0;
    DR_TRY(count_choices(r, link->entry, when, &choices));
    for (size_t i = 0; i < choices; i++) {
        struct dr_subject_term *t = nullptr;
        begin_lookup(&l, DR_SUBJECT_BY_FIELDS, i);
        l.lookup->source = c.source;
        l.lookup->link = link;
        DR_TRY(add_term(&l, link->entry, c.field, &t));
        t->where = link->where;
        t->ignores_case = c.ignores_case;
        DR_TRY(add_piece(&l, t, c.path, true));
        DR_JSON_MEMBERS (field, value, when) {
            DR_TRY(read_constant(&l, when, field));
        }
    }
    return DR_OK;
}

static bool is_in_elements(const struct dr_subject_place *p, const char *field)
{
    const size_t bytes = strlen(p->elements);
    return field != nullptr && strncmp(field, p->elements, bytes) == 0 &&
           strchr(".", field[bytes]) != nullptr;
}

static enum dr_code check_elements(struct map_reader *r, const json_t *node,
                                   const struct dr_subject_place *p)
{
    bool are_inside = true;
    for (const struct dr_subject_lookup *l = p->lookup; l < p->lookup + p->lookup_count; l++) {
        for (uint32_t i = 0; i < l->term_count; i++) {
            are_inside &= l->term[i].is_constant || is_in_elements(p, l->term[i].field);
        }
    }
    DR_JSON_MEMBERS (field, mask, p->mask) {
        are_inside &= is_in_elements(p, field);
    }
    const char *mistake = nullptr;
    if (!are_inside) {
        mistake = "expected the path of an array, with which every field under \"find\" and "
                  "\"mask\" begins; give other fields an entry of their own";
    } else if (p->action != DR_SUBJECT_KEEP && (p->traits->is_sql || !p->traits->can_mask)) {
        mistake = "this store can only report elements; write \"action: keep\" with a \"reason\"";
    } else if (p->action != DR_SUBJECT_KEEP && p->mask == nullptr) {
        mistake = "elements cannot be deleted; give the array or its fields a \"mask\"";
    }
    return mistake == nullptr ? DR_OK
                              : dr_yaml_fail(r->document, node, "elements", r->err, "%s", mistake);
}

enum dr_code map_read_lookups(struct map_reader *r, const json_t *node, struct dr_subject_place *p)
{
    static const char *const keys[] = {"find", "keys", "patterns", "prefixes"}; /* by `by` */
    DR_AUTO(str) struct dr_str usable = {};
    for (enum dr_subject_by by = 0; by <= DR_SUBJECT_BY_PREFIX; by++) {
        if (p->traits->finds_by[by]) {
            dr_str_addf(&usable, "%s\"%s\"", usable.len > 0 ? " or " : "", keys[by]);
        }
    }
    struct lookup_reader l = {.reader = r, .place = p};
    for (enum dr_subject_by by = 0; by <= DR_SUBJECT_BY_PREFIX; by++) {
        DR_TRY(json_object_get(node, keys[by]) == nullptr || p->traits->finds_by[by]
                   ? read_list(&l, node, keys[by], by)
                   : dr_yaml_fail(r->document, node, keys[by], r->err, "this store takes %s",
                                  dr_str_text(&usable)));
    }
    if (p->lookup_count == 0) {
        return dr_fail(r->err, DR_INPUT, "%s: no identity reaches this entry; give it %s", p->where,
                       dr_str_text(&usable));
    }
    if (json_object_get(node, "when") != nullptr &&
        p->lookup[p->lookup_count - 1].by != DR_SUBJECT_BY_FIELDS) {
        return dr_yaml_fail(r->document, node, "when", r->err, "it applies only to \"find\"");
    }
    return p->elements != nullptr ? check_elements(r, node, p) : DR_OK;
}
