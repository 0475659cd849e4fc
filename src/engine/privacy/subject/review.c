/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a store with the schema that was reviewed. Any thread.
 *
 * A map is right only for the schema that its author saw. A new column needs a decision if its
 * table has a person's rows, or if it refers to such a table. So does every changed foreign key,
 * since the search follows those, and every new table of a store without any. Elsewhere a name can
 * only add to that: a wrong guess costs a review, and deletes nothing. Each comparison reads the
 * store's whole catalog. */
#include "engine/privacy/subject/review.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "base/json_build.h"
#include "base/text.h"
#include "base/words.h"
#include "base/yaml.h"
#include "engine/privacy/subject/guess.h"
#include "engine/privacy/subject/store.h"
#include "sql/table/outline.h"
#include "store/description.h"

#define REFERS ", refers to "

constexpr size_t NAME_BYTES = 1024;
constexpr int DIGITS_IN_NAME_MAX = 3;

/* ---- the file ---- */

enum dr_code dr_review_load(const char *path, char **text_out, struct dr_err *err)
{
    DR_AUTO(free) char *beside = dr_asprintf("%s" DR_REVIEW_SUFFIX, path);
    *text_out = nullptr;
    const enum dr_code rc = dr_text_load(beside, DR_YAML_BYTES_MAX, text_out, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
    }
    return rc == DR_NOT_FOUND ? DR_OK : rc;
}

/* What has another shape than SCHEMA equals no column, and so counts as not reviewed. */
enum dr_code dr_review_parse(struct dr_subject_map *map, const char *text, struct dr_err *err)
{
    struct dr_yaml *file = nullptr;
    const char *name = dr_arena_printf(map->arena, "%s" DR_REVIEW_SUFFIX, map->name);
    if (text != nullptr && dr_yaml_parse(name, text, &file, err) != DR_OK) {
        dr_wrap(err, "correct this file, or delete it and run drover subject review");
        return DR_INPUT;
    }
    map->reviewed = file != nullptr ? json_incref(dr_yaml_root(file)) : nullptr;
    dr_yaml_destroy(file);
    return DR_OK;
}

enum dr_code dr_review_add_map(json_t *job, const char *path, struct dr_err *err)
{
    DR_AUTO(secret) char *text = nullptr;
    DR_AUTO(free) char *reviewed = nullptr;
    if (dr_text_load(path, DR_YAML_BYTES_MAX, &text, err) != DR_OK ||
        dr_review_load(path, &reviewed, err) != DR_OK) {
        return DR_INPUT;
    }
    if (json_object_update_new(
            job, json_pack("{s:s, s:s}", "map", text, "map_name", dr_text_source(path))) != 0) {
        return dr_fail(err, DR_INPUT, "%s: the map or its name is not UTF-8", dr_text_source(path));
    }
    return reviewed != nullptr ? dr_json_set(job, "map_reviewed", json_string(reviewed), err)
                               : DR_OK;
}

/* ---- what the map says ---- */

static void add_place(json_t *scope, const struct dr_subject_place *p, const char *table,
                      json_t *keys)
{
    dr_json_put(&keys, "table", json_string(table));
    dr_json_put(&keys, "database", json_string(dr_or_empty(p->database)));
    (void)json_array_append_new(json_object_get(scope, "places"), keys);
}

/* Says of each link what a place would: that it reaches a table, or that it does not. */
static void add_links(json_t *scope, const struct dr_subject_map *map,
                      const struct dr_subject_place *place)
{
    const struct dr_subject_place anywhere = {};
    for (uint32_t i = 0; i < map->link_count; i++) {
        const struct dr_subject_link *link = &map->link[i];
        if (strcmp(link->url, place->url) != 0) {
            continue;
        }
        if (link->meaning != DR_SUBJECT_OWNER && link->meaning != DR_SUBJECT_SAME_PERSON) {
            add_place(scope, &anywhere, link->table,
                      json_pack("{s:[s], s:b}", "mentions", link->column, "only_mentions", true));
        } else if (link->to_table != nullptr || link->identity != nullptr) {
            add_place(scope, &anywhere, link->goes_up ? link->to_table : link->table,
                      json_object());
        }
    }
}

json_t *dr_review_scope(const struct dr_subject_map *map, const struct dr_subject_place *place)
{
    const bool is_sql = place->traits->is_sql;
    DR_AUTO(json)
    json_t *scope =
        json_pack("{s:s, s:b, s:{}, s:[], s:O?, s:O?}", "name", place->store, "is_sql", is_sql,
                  "databases", "places", "reviewed", json_object_get(map->reviewed, place->store),
                  "not_personal", json_object_get(map->not_personal, place->store));
    for (uint32_t i = 0; i < map->place_count; i++) {
        const struct dr_subject_place *p = map->place[i];
        if (strcmp(p->store, place->store) != 0) {
            continue;
        }
        if (i < place->index || !p->traits->has_outline) {
            return nullptr;
        }
        const bool has_own = !is_sql || dr_store_describe(p->url)->identity.is_server_wide;
        (void)json_object_set(json_object_get(scope, "databases"),
                              has_own ? dr_or_empty(p->database) : "", json_true());
        if (p->link == nullptr && !p->only_gives_values) {
            add_place(scope, p, p->table,
                      json_pack("{s:O*, s:O*}", "mask", p->mask, "mentions", p->mentions));
        }
    }
    add_links(scope, map, place);
    return json_incref(scope);
}

void dr_review_add_fields(json_t *scope, const struct dr_subject_place *place,
                          const struct dr_set *fields)
{
    json_t *columns = json_array();
    for (size_t i = 0; i < fields->count; i++) {
        dr_json_push(&columns,
                     dr_outline_column(dr_set_key(fields, i, nullptr), "other", true, false, 0));
    }
    add_place(scope, place, place->table, json_pack("{s:o}", "columns", columns));
}

bool dr_review_covers(const json_t *names, const char *column)
{
    bool covers = false;
    DR_JSON_MEMBERS (name, ignored, names) {
        const size_t bytes = strlen(name);
        covers |= strncasecmp(name, column, bytes) == 0 &&
                  (column[bytes] == '\0' || column[bytes] == '.');
    }
    return covers;
}

void dr_review_cut_path(char *path)
{
    for (char *dot = strchr(path, '.'); dot != nullptr; dot = strchr(dot + 1, '.')) {
        size_t digits = 0;
        for (const char *at = dot + 1; *at != '\0' && *at != '.'; at++) {
            digits += isdigit((unsigned char)*at) != 0;
        }
        if (digits > DIGITS_IN_NAME_MAX || isdigit((unsigned char)dot[1]) || strchr(dot, '@')) {
            *dot = '\0';
            return;
        }
    }
}

/* ---- comparing ---- */

struct comparison {
    const json_t *scope;
    const char *usual; /* the default database */
    json_t *tables;    /* of the outlines. Each gains "places", and "is_reached" */
    json_t *by_name;   /* the same, by their names in a SCHEMA */
    struct dr_review *out;
    struct dr_guess_index all, reached;
    bool has_foreign_keys; /* otherwise nothing shows that a new table is unrelated */
};

/* The name of the table that `of` has under "database" and `key`. */
static const char *name_table(const struct comparison *c, const json_t *of, const char *key,
                              char name[NAME_BYTES])
{
    const char *database = dr_json_get_string(of, "database");
    const size_t bytes = strlen(c->usual);
    (void)snprintf(name, NAME_BYTES, "%s%s%s", database, database[0] != '\0' ? "." : "",
                   dr_json_get_string(of, key));
    return strncmp(name, c->usual, bytes) == 0 && name[bytes] == '.' ? name + bytes + 1 : name;
}

/* The table of a place or a foreign key, or NULL. */
static json_t *find_table(const struct comparison *c, const json_t *of)
{
    char buffer[NAME_BYTES];
    const char *wanted = name_table(c, of, "table", buffer), *name;
    json_t *exact = json_object_get(c->by_name, wanted), *table;
    json_object_foreach(exact == nullptr ? c->by_name : nullptr, name, table)
    {
        if (strcasecmp(name, wanted) == 0) {
            return table;
        }
    }
    return exact;
}

/* Whether a foreign key may make rows of the table a person's. */
static bool has_reached_parent(const struct comparison *c, const json_t *table)
{
    size_t i, k;
    json_t *link, *place;
    json_array_foreach(json_object_get(table, "parents"), i, link)
    {
        const char *column = json_string_value(json_array_get(json_object_get(link, "columns"), 0));
        bool is_mention = dr_json_get_flag(link, "is_reset");
        json_array_foreach(json_object_get(table, "places"), k, place)
        {
            is_mention |= dr_json_lists(json_object_get(place, "mentions"), dr_or_empty(column));
        }
        if (!is_mention && dr_json_get_flag(find_table(c, link), "is_reached")) {
            return true;
        }
    }
    return false;
}

static void mark_reached(const struct comparison *c)
{
    size_t i;
    json_t *place, *table;
    json_array_foreach(json_object_get(c->scope, "places"), i, place)
    {
        table = find_table(c, place);
        (void)json_array_append(json_object_get(table, "places"), place);
        (void)json_array_extend(json_object_get(table, "columns"),
                                json_object_get(place, "columns"));
        if (!dr_json_get_flag(place, "only_mentions")) {
            (void)json_object_set(table, "is_reached", json_true());
        }
    }
    for (bool has_grown = true; has_grown;) {
        has_grown = false;
        json_array_foreach(c->tables, i, table)
        {
            if (!dr_json_get_flag(table, "is_reached") && has_reached_parent(c, table)) {
                has_grown = json_object_set(table, "is_reached", json_true()) == 0;
            }
        }
    }
}

/* Writes a column's line. Returns whether it refers to a table with a person's rows. */
static bool describe(const struct comparison *c, const json_t *table, const json_t *column,
                     struct dr_str *out)
{
    char parent[NAME_BYTES];
    bool refers = false;
    dr_str_add(out, dr_json_get_flag(c->scope, "is_sql") ? dr_json_get_string(column, "class")
                                                         : "field"); /* its type may vary */
    DR_JSON_EACH (link, json_object_get(table, "parents")) {
        const char *name = name_table(c, link, "table", parent);
        DR_AUTO(free)
        char *text = dr_asprintf(REFERS "%s (%s%s)", name,
                                 dr_json_get_flag(column, "is_nullable") ? "optional" : "required",
                                 dr_json_get_flag(link, "is_cascade") ? ", cascades"
                                 : dr_json_get_flag(link, "is_reset") ? ", is reset"
                                                                      : "");
        if (dr_json_lists(json_object_get(link, "columns"), dr_json_get_string(column, "name")) &&
            strstr(dr_str_text(out), text) == nullptr) { /* each partition may repeat it */
            dr_str_add(out, text);
            refers |= dr_json_get_flag(find_table(c, link), "is_reached");
        }
    }
    return refers;
}

static bool sounds_personal(const struct comparison *c, const json_t *table, const json_t *column)
{
    return dr_guess_refers_to_any(&c->reached, column) ||
           dr_guess_is_personal(dr_json_get_string(table, "name"), column) ||
           dr_guess_names_a_person(column) || dr_guess_is_loose_role(&c->all, table, column) ||
           dr_guess_type_column(table, column) || dr_guess_content_type_column(table, column);
}

static void report(const struct comparison *c, json_t **list, const json_t *table,
                   const char *column)
{
    const json_t *last = json_array_get(*list, json_array_size(*list) - 1);
    if (json_object_get(last, "table") == json_object_get(table, "name")) {
        (void)json_array_append_new(json_object_get(last, "columns"), json_string(column));
        return;
    }
    dr_json_push(list,
                 json_pack("{s:O, s:O, s:O, s:[s]}", "store", json_object_get(c->scope, "name"),
                           "database", json_object_get(table, "database"), "table",
                           json_object_get(table, "name"), "columns", column));
}

/* Whether the map masks the column in all masked rows. Reports it if it stays in some. */
static bool check_masks(const struct comparison *c, const json_t *table, const char *column)
{
    size_t i, masks = 0, covering = 0;
    json_t *place;
    json_array_foreach(json_object_get(table, "places"), i, place)
    {
        masks += json_object_get(place, "mask") != nullptr;
        covering += dr_review_covers(json_object_get(place, "mask"), column);
    }
    if (covering < masks) {
        report(c, &c->out->unmasked, table, column);
    }
    return covering > 0 && covering == masks;
}

/* A reason for a whole table does not cover the columns that it has gained since the review. */
static bool is_excused(const struct comparison *c, const json_t *table, const char *column,
                       bool is_new)
{
    const json_t *reasons = json_object_get(c->scope, "not_personal");
    const char *database = dr_json_get_string(table, "database");
    DR_AUTO(free)
    char *name = dr_asprintf("%s.%s.%s", database, dr_json_get_string(table, "name"), column);
    const char *first = name + strlen(name) - strlen(column) - is_new;
    bool is_listed = false;
    for (char *end = name + strlen(name); end != nullptr && end >= first;
         end = strrchr(name, '.')) {
        *end = '\0';
        is_listed |= json_object_get(reasons, name) != nullptr ||
                     json_object_get(reasons, name + strlen(database) + 1) != nullptr;
    }
    return is_listed;
}

static void compare_table(const struct comparison *c, const char *name, const json_t *table)
{
    const json_t *reviewed = json_object_get(c->scope, "reviewed");
    json_t *before = json_object_get(reviewed, name), *today = json_object(), *column;
    const bool is_sql = dr_json_get_flag(c->scope, "is_sql");
    size_t i;
    json_array_foreach(json_object_get(table, "columns"), i, column)
    {
        DR_AUTO(str) struct dr_str line = {};
        DR_AUTO(free) char *path = dr_strdup(dr_json_get_string(column, "name"));
        if (!is_sql) {
            dr_review_cut_path(path);
        }
        if (json_object_get(today, path) != nullptr) {
            continue;
        }
        const bool refers = describe(c, table, column, &line);
        const bool is_decided = check_masks(c, table, path) || is_excused(c, table, path, !before);
        const char *old = dr_json_get_string(before, path);
        if (strcmp(old, line.data) != 0 && (!is_decided || refers || strstr(old, REFERS))) {
            const bool touches = refers || strstr(old, REFERS) || !json_is_object(reviewed) ||
                                 dr_json_get_flag(table, "is_reached") ||
                                 (before == nullptr && !c->has_foreign_keys) ||
                                 sounds_personal(c, table, column);
            report(c, touches ? &c->out->unreviewed : &c->out->unrelated, table, path);
        }
        dr_json_put(&today, path, json_string(line.data));
    }
    if (!is_sql) { /* the next sample may have those fields again */
        (void)json_object_update_missing(today, before);
    }
    dr_json_put(&c->out->schema, name, today);
}

enum dr_code dr_review_compare(const char *url, const json_t *scope, struct dr_review *out,
                               struct dr_err *err)
{
    char usual[NAME_BYTES] = "", buffer[NAME_BYTES];
    DR_AUTO(json) json_t *tables = json_array(), *by_name = json_object(), *named = json_object();
    struct comparison c = {
        .scope = scope, .usual = usual, .tables = tables, .by_name = by_name, .out = out};
    const char *name;
    json_t *table, *ignored;
    size_t i;
    *out = (struct dr_review){json_object(), json_array(), json_array(), json_array()};
    DR_JSON_EACH (place, json_object_get(scope, "places")) {
        (void)json_object_set(named, dr_json_get_string(place, "table"), place);
    }
    json_object_foreach(json_object_get(scope, "databases"), name, ignored)
    {
        DR_AUTO(json) json_t *outline = nullptr;
        DR_TRY(dr_outline_read(url, name, named, false, &outline, err));
        dr_copy_text(usual, sizeof usual, dr_json_get_string(outline, "database"));
        (void)json_array_extend(tables, json_object_get(outline, "tables"));
    }
    json_array_foreach(tables, i, table)
    {
        if (!dr_glob_match("drover_*", dr_json_get_string(table, "name"))) {
            c.has_foreign_keys |= dr_json_get_length(table, "parents") > 0;
            DR_TRY(dr_json_set(table, "places", json_array(), err));
            DR_TRY(dr_json_set(by_name, name_table(&c, table, "name", buffer), json_incref(table),
                               err));
        }
    }
    mark_reached(&c);
    c.all = dr_guess_index_of(tables);
    json_array_foreach(tables, i, table)
    {
        if (dr_json_get_flag(table, "is_reached")) {
            dr_guess_index_add(&c.reached, table);
        }
    }
    json_object_foreach(by_name, name, table)
    {
        compare_table(&c, name, table);
    }
    dr_guess_index_fini(&c.all);
    dr_guess_index_fini(&c.reached);
    return out->schema != nullptr && out->unreviewed != nullptr ? DR_OK : dr_fail_text(err);
}

void dr_review_fini(struct dr_review *r)
{
    json_decref(r->schema);
    json_decref(r->unreviewed);
    json_decref(r->unrelated);
    json_decref(r->unmasked);
}
