/* SPDX-License-Identifier: Apache-2.0 */
/* Reads whom a request is about. No message shows a value, since messages reach logs. Pure. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/csv.h"
#include "base/text.h"
#include "engine/draft.h"
#include "engine/privacy/subject/subject.h"

constexpr int TITLE_ROWS_MAX = 20;
constexpr size_t HEADING_BYTES = 256;
constexpr int NOT_THERE = -1;

struct people {
    const struct dr_subject_map *map;
    json_t *list;
    const char *unit; /* "line" or "person" */
    struct dr_err *err;
    long column[DR_SUBJECT_IDENTITIES_MAX]; /* of each identity in a file */
    size_t width;
};

static int identity_index(const struct dr_subject_map *m, const char *name)
{
    for (uint32_t i = 0; i < m->identity_count; i++) {
        if (strcmp(m->identity[i], name) == 0) {
            return (int)i;
        }
    }
    return NOT_THERE;
}

/* `what` is followed by the names of the identities. */
static enum dr_code refuse_with_names(const struct people *p, const char *what)
{
    DR_AUTO(str) struct dr_str names = {};
    for (uint32_t i = 0; i < p->map->identity_count; i++) {
        dr_str_addf(&names, "%s%s", i > 0 ? ", " : "", p->map->identity[i]);
    }
    return dr_fail(p->err, DR_INPUT, "%s: %s", what, dr_str_text(&names));
}

static const char *doubt_about(const char *value)
{
    const char *rest = value + strspn(value, "0123456789.,");
    if (value[strspn(value, " \t")] == '\0') {
        return "is empty";
    }
    if (rest > value && toupper((unsigned char)rest[0]) == 'E' && rest[1] == '+' &&
        rest[2 + strspn(rest + 2, "0123456789")] == '\0') {
        return "has lost digits in a spreadsheet; format its column as text";
    }
    if (strpbrk(value, "\n\r") != nullptr || strlen(value) > DR_SUBJECT_VALUE_BYTES_MAX) {
        return "must be one line of at most 1,000 bytes";
    }
    return strstr(value, "\xef\xbf\xbd") != nullptr ? "is not UTF-8; save it as \"CSV UTF-8\""
                                                    : nullptr;
}

/* Mail programs write an address as "Bob <bob@example.com>". */
static json_t *value_json(const char *identity, const char *value)
{
    const char *open = strchr(value, '<');
    const size_t bytes = open != nullptr ? strcspn(open + 1, "<> ") : 0;
    return open != nullptr && strcmp(open + 1 + bytes, ">") == 0 &&
                   memchr(open, '@', bytes) != nullptr && strcasestr(identity, "mail") != nullptr
               ? json_stringn(open + 1, bytes)
               : json_string(value);
}

static enum dr_code set_value(const struct people *p, size_t number, json_t *person,
                              const char *identity, const char *value)
{
    const char *doubt = value == nullptr ? "must be a text or a whole number" : doubt_about(value);
    if (doubt == nullptr &&
        json_object_set_new(person, identity, value_json(identity, value)) != 0) {
        doubt = "is not UTF-8; save it as \"CSV UTF-8\"";
    }
    return doubt == nullptr
               ? DR_OK
               : dr_fail(p->err, DR_INPUT, "%s %zu: %s %s", p->unit, number, identity, doubt);
}

static enum dr_code add_person(const struct people *p, json_t **out)
{
    if (json_array_size(p->list) == DR_SUBJECT_PEOPLE_MAX) {
        return dr_fail(p->err, DR_INPUT, "a request has at most %d people; split the list",
                       DR_SUBJECT_PEOPLE_MAX);
    }
    *out = json_object();
    return dr_json_add(p->list, *out, p->err);
}

static enum dr_code read_object(const struct people *p, const json_t *given)
{
    const char *name;
    json_t *value, *person = nullptr;
    DR_TRY(json_object_size(given) > 0
               ? add_person(p, &person)
               : refuse_with_names(p, "each person needs one of the map's identities"));
    json_object_foreach((json_t *)given, name, value)
    {
        DR_AUTO(json)
        json_t *text = json_is_integer(value)
                           ? json_sprintf("%" JSON_INTEGER_FORMAT, json_integer_value(value))
                           : json_incref(value);
        DR_TRY(identity_index(p->map, name) == NOT_THERE
                   ? refuse_with_names(p, "a person is named by an identity that the map lacks; "
                                          "it has")
                   : set_value(p, json_array_size(p->list), person, name, json_string_value(text)));
    }
    return DR_OK;
}

/* ---- files ---- */

/* 2 if the cell is the identity's name, 1 for a longer form such as "E-mail address", or 0. */
static int heading_rank(const char *cell, const char *identity)
{
    static const char *const endings[] = {"", "address", "addresses", "number"};
    char heading[HEADING_BYTES];
    for (size_t i = 0; i < sizeof endings / sizeof endings[0]; i++) {
        (void)snprintf(heading, sizeof heading, "%s%s", identity, endings[i]);
        if (dr_csv_is_heading(cell, heading)) {
            return i == 0 ? 2 : 1;
        }
    }
    return 0;
}

/* Sets the columns if the row names an identity, and none twice. */
static bool is_header(struct people *p, const struct dr_csv *c, const char *only)
{
    size_t found = 0;
    for (uint32_t k = 0; k < p->map->identity_count; k++) {
        const char *name = p->map->identity[k];
        int best = 0;
        bool is_twice = false;
        p->column[k] = NOT_THERE;
        for (size_t i = 0; i < c->count && (only == nullptr || strcmp(only, name) == 0); i++) {
            const int rank = heading_rank(dr_csv_cell(c, i), name);
            if (rank > 0 && rank >= best) {
                is_twice = rank == best;
                best = rank;
                p->column[k] = (long)i;
                found++;
            }
        }
        if (is_twice) {
            return false;
        }
    }
    p->width = c->count;
    return found > 0;
}

static void rewind_to(struct dr_csv *c, const struct dr_csv *start, char separator)
{
    const struct dr_str cells = c->cells;
    *c = *start;
    c->cells = cells;
    c->separator = separator;
}

/* Title rows may stand above a header of several columns. A single heading must come first. */
static bool find_header(struct people *p, struct dr_csv *c, const struct dr_csv *start,
                        const char *separators, const char *only)
{
    for (; *separators != '\0'; separators++) {
        rewind_to(c, start, *separators);
        for (int row = 0; row < TITLE_ROWS_MAX && dr_csv_next(c); row++) {
            if (is_header(p, c, only) && (c->count > 1 || (row == 0 && separators[1] == '\0'))) {
                return true;
            }
        }
    }
    return false;
}

static enum dr_code begin_without_header(struct people *p, struct dr_csv *c,
                                         const struct dr_csv *start, const char *separators,
                                         const char *identity)
{
    if (identity == nullptr && p->map->identity_count > 1) {
        return refuse_with_names(p, "the file has no header; add one, or give --identity, with "
                                    "one of the map's identities");
    }
    for (uint32_t k = 0; k < p->map->identity_count; k++) {
        p->column[k] =
            identity == nullptr || strcmp(identity, p->map->identity[k]) == 0 ? 0 : NOT_THERE;
    }
    p->width = 1;
    do { /* a bar is common in ids, so only a header can make it the separator */
        separators += *separators == '|' && separators[1] != '\0';
        rewind_to(c, start, *separators++);
    } while (!(dr_csv_next(c) && c->count > 1) && *separators != '\0');
    rewind_to(c, start, c->separator);
    return DR_OK;
}

static enum dr_code read_cell(const struct people *p, size_t line, const char *identity,
                              const char *cell, json_t **person)
{
    const char *point = cell + strspn(cell, "0123456789");
    if (point > cell && (strcmp(point, ".0") == 0 || strcmp(point, ".00") == 0)) {
        return dr_fail(p->err, DR_INPUT,
                       "line %zu: %s ends in \"%s\"; format its column as whole numbers", line,
                       identity, point);
    }
    DR_TRY(*person == nullptr ? add_person(p, person) : DR_OK);
    return set_value(p, line, *person, identity, cell);
}

static enum dr_code read_row(const struct people *p, const struct dr_csv *c)
{
    json_t *person = nullptr;
    if (c->filled > p->width) {
        return dr_fail(p->err, DR_INPUT,
                       "line %zu has %zu cells instead of %zu; name the columns in a header, and "
                       "put a value with \"%c\" in double quotes",
                       c->line, c->filled, p->width, c->separator);
    }
    for (uint32_t k = 0; k < p->map->identity_count; k++) {
        const char *cell = p->column[k] == NOT_THERE ? "" : dr_csv_cell(c, (size_t)p->column[k]);
        if (person == nullptr && heading_rank(cell, p->map->identity[k]) > 0) {
            return DR_OK; /* files that were joined repeat their header */
        }
        if (*cell != '\0') {
            DR_TRY(read_cell(p, c->line, p->map->identity[k], cell, &person));
        }
    }
    return person != nullptr
               ? DR_OK
               : dr_fail(p->err, DR_INPUT, "line %zu has no identity; fill it in or remove it",
                         c->line);
}

static enum dr_code read_file(struct people *p, const char *text, const char *identity)
{
    char *clean = nullptr;
    char separators[] = DR_CSV_SEPARATORS;
    struct dr_csv c = {};
    DR_TRY(dr_text_decode("the file", text, strlen(text), &clean, p->err));
    const struct dr_csv start = dr_csv_begin(clean, separators);
    p->unit = "line";
    enum dr_code rc = DR_OK;
    if (clean[strspn(clean, "\n")] == '\0') {
        rewind_to(&c, &start, '\n');
    } else if (!find_header(p, &c, &start, separators, identity)) {
        rc = begin_without_header(p, &c, &start, separators, identity);
    }
    while (rc == DR_OK && dr_csv_next(&c)) {
        rc = read_row(p, &c);
    }
    if (rc == DR_OK && c.is_broken) {
        rc = dr_fail(p->err, DR_INPUT,
                     "line %zu: a double quote is not closed at the end of its cell", c.line);
    }
    dr_str_fini(&c.cells);
    dr_text_wipe(clean);
    return rc;
}

enum dr_code dr_subject_people_read(const struct dr_subject_map *map, const json_t *given,
                                    const char *identity, json_t **out, struct dr_err *err)
{
    struct people p = {.map = map, .list = json_array(), .unit = "person", .err = err};
    enum dr_code rc = DR_OK;
    if (identity != nullptr && identity_index(map, identity) == NOT_THERE) {
        rc = refuse_with_names(&p, "\"identity\" must be one of the map's");
    }
    if (rc == DR_OK && !json_is_array(given)) {
        rc = json_is_string(given) ? read_file(&p, json_string_value(given), identity)
                                   : read_object(&p, given);
    }
    for (size_t i = 0; rc == DR_OK && i < json_array_size(given); i++) {
        rc = read_object(&p, json_array_get(given, i));
    }
    if (rc == DR_OK && json_array_size(p.list) == 0) {
        rc = dr_fail(err, DR_INPUT, "the list is empty");
    }
    if (rc != DR_OK) {
        dr_wrap(err, "people");
        json_decref(p.list);
    }
    *out = rc == DR_OK ? p.list : nullptr;
    return rc;
}

/* ---- the command line ---- */

static enum dr_code add_word(const char *word, json_t *people, struct dr_err *err)
{
    const size_t len = strcspn(word, "=");
    json_t *last = json_array_get(people, json_array_size(people) - 1);
    if (word[len] == '\0' || len == 0) {
        return dr_fail(err, DR_USAGE,
                       "name a person as IDENTITY=VALUE, such as email=ann@example.com");
    }
    if (last == nullptr || json_object_getn(last, word, len) != nullptr) {
        last = json_object();
        DR_TRY(dr_json_add(people, last, err));
    }
    return json_object_setn_new(last, word, len, json_string(word + len + 1)) == 0
               ? DR_OK
               : dr_fail_text(err);
}

enum dr_code dr_subject_people_given(const json_t *words, const char *path, json_t **out,
                                     struct dr_err *err)
{
    const size_t count = json_is_string(words) ? 1 : json_array_size(words);
    DR_AUTO(secret) char *text = nullptr;
    *out = nullptr;
    if ((count == 0) == (path == nullptr)) {
        return dr_fail(
            err, DR_USAGE,
            "name a person, as in email=ann@example.com, or else give --people-from FILE");
    }
    if (path != nullptr) {
        DR_TRY(dr_draft_load_list(path, &text, err));
    }
    DR_AUTO(json)
    json_t *people = path == nullptr   ? json_array()
                     : text != nullptr ? dr_csv_text_json(text)
                                       : nullptr;
    if (people == nullptr) {
        return dr_fail_text(err);
    }
    for (size_t i = 0; i < count; i++) {
        DR_TRY(add_word(json_string_value(json_is_string(words) ? words : json_array_get(words, i)),
                        people, err));
    }
    *out = json_incref(people);
    return DR_OK;
}
