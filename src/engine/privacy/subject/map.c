/* SPDX-License-Identifier: Apache-2.0 */
/* Loads and parses a map. read_map has the order of the steps, most of which are in the other
 * map_*.c files. Any thread. */
#include "engine/privacy/subject/map_private.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/shell.h"
#include "base/str.h"
#include "base/text.h"
#include "base/words.h"
#include "engine/privacy/subject/review.h"
#include "engine/schema/schema.h"

constexpr size_t BLOCK_BYTES = 16 * 1024;
constexpr int FAIL_ON_MAX = 64;

static char default_path[PATH_MAX], default_folder[PATH_MAX];

const char *dr_subject_action_name(enum dr_subject_action action)
{
    static const char *const names[] = {"delete", "mask", "keep"};
    return names[action];
}

const char *dr_subject_sharing_name(enum dr_subject_sharing sharing)
{
    static const char *const names[] = {nullptr, "erase", "keep"};
    return names[sharing];
}

/* Only dr_yaml_fail knows the line, so this cuts the position out of a made-up error. */
const char *map_where(struct map_reader *r, const json_t *node, const char *key)
{
    struct dr_err place = {};
    (void)dr_yaml_fail(r->document, node, key, &place, "-");
    return dr_arena_printf(r->map->arena, "%.*s", (int)(strlen(place.msg) - strlen(": -")),
                           place.msg);
}

enum dr_code map_finish_object(struct map_reader *r, struct dr_jr *jr)
{
    const enum dr_code rc = dr_jr_finish(jr);
    if (rc != DR_OK) {
        dr_yaml_locate(r->document, jr->object, jr->path, r->err);
    }
    return rc;
}

/* ---- parsing ---- */

static bool is_new_identity(const struct dr_subject_map *m, const char *name)
{
    if (!map_is_name(name) || strpbrk(name, ".=") != nullptr) {
        return false;
    }
    for (uint32_t i = 0; i < m->identity_count; i++) {
        if (strcmp(m->identity[i], name) == 0) {
            return false;
        }
    }
    return true;
}

static enum dr_code refuse_identities(struct map_reader *r)
{
    return dr_yaml_fail(r->document, nullptr, "identities", r->err,
                        "expected different names without dots, such as [email, user_id]");
}

static enum dr_code read_identities(struct map_reader *r, const json_t *list)
{
    struct dr_subject_map *m = r->map;
    if (json_array_size(list) == 0) {
        return refuse_identities(r);
    }
    DR_JSON_EACH (entry, list) {
        const char *name = json_string_value(entry);
        if (!is_new_identity(m, name)) {
            return refuse_identities(r);
        }
        m->identity[m->identity_count++] = name;
    }
    return DR_OK;
}

static enum dr_code check_stores(struct map_reader *r)
{
    DR_JSON_MEMBERS (name, url, r->stores) {
        if (json_string_length(url) == 0) {
            return dr_yaml_fail(r->document, r->stores, name, r->err, "expected a URL");
        }
    }
    return DR_OK;
}

static enum dr_code check_not_personal(struct map_reader *r)
{
    DR_JSON_MEMBERS (store, tables, r->map->not_personal) {
        if (!json_is_object(tables)) {
            return dr_yaml_fail(r->document, r->map->not_personal, store, r->err,
                                "expected tables, each with a reason");
        }
        DR_JSON_MEMBERS (table, reason, tables) {
            const char *text = json_string_value(reason);
            if (text == nullptr || map_is_blank(text)) {
                return dr_yaml_fail(r->document, tables, table, r->err,
                                    "say why the table holds no personal data");
            }
        }
    }
    return DR_OK;
}

static enum dr_code check_fail_on(struct map_reader *r)
{
    for (size_t i = 0; i < json_array_size(r->map->fail_on); i++) {
        const char *type = json_string_value(json_array_get(r->map->fail_on, i));
        if (type == nullptr || !dr_is_listed(type, DR_SUBJECT_FINDING_TYPES)) {
            return dr_yaml_fail(r->document, nullptr, "fail_on", r->err,
                                "expected a list of these types: " DR_SUBJECT_FINDING_TYPES);
        }
    }
    return DR_OK;
}

/* Fills r->map from its JSON. Lookups may name any place, so they are read after all places. */
static enum dr_code read_map(struct map_reader *r)
{
    struct dr_subject_map *m = r->map;
    struct dr_jr jr;
    const json_t *identities = nullptr, *places = nullptr, *links = nullptr;
    const char *ignored = nullptr;
    dr_jr_init(&jr, m->json, "map", r->err);
    (void)dr_jr_string(&jr, "$schema", false, &ignored);
    (void)dr_jr_u64(&jr, "version", false, 1, DR_SUBJECT_VERSION_OF_LINKS, &m->version);
    (void)dr_jr_array(&jr, "identities", true, DR_SUBJECT_IDENTITIES_MAX, &identities);
    (void)dr_jr_object(&jr, "stores", false, &r->stores);
    (void)dr_jr_object(&jr, "places", true, &places);
    (void)dr_jr_object(&jr, "links", false, &links);
    (void)dr_jr_object(&jr, "not_personal", false, &m->not_personal);
    (void)dr_jr_array(&jr, "fail_on", false, FAIL_ON_MAX, &m->fail_on);
    DR_TRY(map_finish_object(r, &jr));
    DR_TRY(check_stores(r));
    DR_TRY(check_not_personal(r));
    DR_TRY(check_fail_on(r));
    DR_TRY(read_identities(r, identities));
    DR_TRY(map_add_places(r, places, nullptr));
    DR_TRY(map_read_outside(r, places));
    for (uint32_t i = 0; i < m->place_count; i++) {
        if (m->place[i]->root == nullptr && !m->place[i]->is_table_rule) {
            DR_TRY(map_read_lookups(r, json_array_get(r->nodes, i), m->place[i]));
        }
    }
    DR_TRY(map_read_links(r, links));
    DR_TRY(map_imply_places(r));
    if (m->place_count == 0) {
        return dr_yaml_fail(r->document, nullptr, "places", r->err, "name at least one entry");
    }
    return map_order_places(r);
}

/* With `is_whole`, inactive places are not set aside. */
static enum dr_code parse(const char *name, const char *text, bool is_whole,
                          struct dr_subject_map **out, struct dr_err *err)
{
    struct dr_subject_map *m = dr_calloc(1, sizeof *m);
    struct map_reader r = {.map = m, .indexes = json_object(), .nodes = json_array(), .err = err};
    enum dr_code rc = dr_schema_parse(DR_SCHEMA_MAP, name, text, &r.document, err);
    if (rc == DR_OK) {
        m->json = json_incref(dr_yaml_root(r.document));
        m->arena = dr_arena_create(BLOCK_BYTES);
        m->name = dr_arena_strdup(m->arena, name);
        rc = read_map(&r);
    }
    if (rc == DR_OK && !is_whole) {
        rc = map_set_aside(m, err);
    }
    dr_yaml_destroy(r.document);
    json_decref(r.indexes);
    json_decref(r.nodes);
    if (rc != DR_OK) {
        dr_subject_map_destroy(m);
        m = nullptr;
    }
    *out = m;
    return rc;
}

enum dr_code dr_subject_map_parse(const char *name, const char *text, struct dr_subject_map **out,
                                  struct dr_err *err)
{
    return parse(name, text, false, out, err);
}

/* The new file is beside the old one, since relative paths start at a map's folder. */
static void add_convert_options(const char *path, struct dr_str *out)
{
    const char *ending = strrchr(path, '.');
    const bool has_ending = ending != nullptr && dr_is_listed(ending, ".yaml .yml .json");
    const size_t stem_bytes = has_ending ? (size_t)(ending - path) : strlen(path);
    DR_AUTO(free) char *output = dr_asprintf("%.*s.v3.yaml", (int)stem_bytes, path);
    dr_str_add(out, "--map ");
    dr_shell_add_word(out, path);
    dr_str_add(out, " --output ");
    dr_shell_add_word(out, output);
}

enum dr_code dr_subject_map_check_version(const struct dr_subject_map *m, struct dr_err *err)
{
    static const char cause[] =
        "the map lacks \"version: 3\", so it does not say what its links mean";
    if (dr_subject_map_has_links(m)) {
        return DR_OK;
    }
    if (strcmp(m->name, DR_SUBJECT_UNNAMED_MAP) == 0 || strcmp(m->name, dr_text_source("-")) == 0) {
        return dr_fail(err, DR_INPUT,
                       "%s; save it as a file, and run drover subject convert --map FILE", cause);
    }
    DR_AUTO(str) struct dr_str options = {};
    add_convert_options(m->name, &options);
    return dr_fail(err, DR_INPUT, "%s; replace it with the result of drover subject convert %s",
                   cause, options.data);
}

/* ---- loading ---- */

/* The configured path, or else that of a map in the data folder, which is written to `path`.
 * NULL if there is neither. */
static const char *find_default(char path[PATH_MAX])
{
    static const char *const endings[] = {"yaml", "yml", "json"};
    if (default_path[0] != '\0') {
        return default_path;
    }
    if (default_folder[0] == '\0') {
        return nullptr;
    }
    for (size_t i = 0; i < sizeof endings / sizeof endings[0]; i++) {
        (void)snprintf(path, PATH_MAX, "%.4000s/subject-map.%s", default_folder, endings[i]);
        if (access(path, F_OK) == 0) {
            return path;
        }
    }
    return nullptr;
}

bool dr_subject_map_has_default(void)
{
    char found[PATH_MAX];
    return find_default(found) != nullptr;
}

static enum dr_code load(const char *path, bool is_whole, struct dr_subject_map **out,
                         struct dr_err *err)
{
    char found[PATH_MAX];
    DR_AUTO(secret) char *text = nullptr;
    DR_AUTO(free) char *reviewed = nullptr;
    DR_AUTO(subject_map) struct dr_subject_map *map = nullptr;
    *out = nullptr;
    if (path == nullptr) {
        path = find_default(found);
    }
    if (path == nullptr) {
        return dr_fail(err, DR_INPUT,
                       "there is no map; give --map FILE, or save it as %s/subject-map.yaml; "
                       "drover subject map drafts one",
                       default_folder);
    }
    const enum dr_code rc = dr_text_load(path, DR_YAML_BYTES_MAX, &text, err);
    if (rc == DR_NOT_FOUND) {
        return DR_INPUT;
    }
    DR_TRY(rc);
    DR_TRY(dr_review_load(path, &reviewed, err));
    DR_TRY(parse(dr_text_source(path), text, is_whole, &map, err));
    DR_TRY(dr_review_parse(map, reviewed, err));
    *out = map;
    map = nullptr;
    return DR_OK;
}

enum dr_code dr_subject_map_load(const char *path, struct dr_subject_map **out, struct dr_err *err)
{
    return load(path, false, out, err);
}

enum dr_code dr_subject_map_load_whole(const char *path, struct dr_subject_map **out,
                                       struct dr_err *err)
{
    return load(path, true, out, err);
}

void dr_subject_map_destroy(struct dr_subject_map *m)
{
    if (m != nullptr) {
        dr_arena_destroy(m->arena);
        json_decref(m->json);
        json_decref(m->reviewed);
        json_decref(m->implied);
        dr_set_fini(&m->link_names);
        dr_free(m);
    }
}

void dr_subject_map_set_default(const char *configured, const char *data_dir)
{
    dr_copy_text(default_path, sizeof default_path, configured != nullptr ? configured : "");
    dr_copy_text(default_folder, sizeof default_folder, data_dir);
}
