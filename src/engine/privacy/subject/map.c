/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a map's identities, stores and places, and puts the places in order. Any thread. */
#include "engine/privacy/subject/map_private.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/array.h"
#include "base/named.h"
#include "base/str.h"
#include "base/text.h"
#include "base/url.h"
#include "base/words.h"
#include "engine/privacy/subject/review.h"
#include "engine/request/paths.h"
#include "engine/schema/schema.h"
#include "obs/log.h"
#include "store/description.h"
#include "store/mask.h"

enum { BLOCK_BYTES = 16 * 1024, URL_BYTES = 512, NAME_BYTES_MAX = 240, REASON_BYTES_MAX = 1000 };
enum { FAIL_ON_MAX = 64, PRECEDENCE_MAX = 9 };

static char default_path[PATH_MAX], default_folder[PATH_MAX];

const char *dr_subject_action_name(enum dr_subject_action action)
{
    static const char *const names[] = {"delete", "mask", "keep"};
    return names[action];
}

const char *dr_subject_sharing_name(enum dr_subject_sharing sharing)
{
    static const char *const names[] = {NULL, "erase", "keep"};
    return names[sharing];
}

const char *map_where(struct map_reader *r, const json_t *node, const char *key)
{
    struct dr_err place = {0};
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

static bool is_name(const char *text)
{
    return text != NULL && text[0] != '\0' && strlen(text) <= NAME_BYTES_MAX &&
           strpbrk(text, "{}\n\r\t") == NULL;
}

/* ---- stores ---- */

const struct dr_store_subject dr_subject_sql = {.finds_by[DR_SUBJECT_BY_FIELDS] = true,
                                                .is_sql = true,
                                                .can_mask = true,
                                                .can_ignore_case = true,
                                                .can_hold_people = true,
                                                .has_outline = true};

const char *map_list_stores(const struct map_reader *r, const char *sql, enum map_ability ability)
{
    DR_AUTO(str) struct dr_str list = {0};
    const char *last = sql, *joint = ability == MAP_ANY ? " or " : " and ";
    for (unsigned precedence = PRECEDENCE_MAX + 1; precedence-- > 0;) {
        for (const struct dr_store_description *const *d = dr_store_descriptions(); *d; d++) {
            const struct dr_store_subject *t = (*d)->subject;
            if (t != NULL && !t->is_sql && t->precedence == precedence &&
                (bool[]){true, t->can_mask, t->can_ignore_case, t->key_field == NULL}[ability]) {
                dr_str_addf(&list, "%s%s", list.len > 0 ? ", " : "", last);
                last = dr_arena_printf(r->map->arena, ability == MAP_MASKS ? "%s %ss" : "%s",
                                       (*d)->title, (*d)->nouns.collection);
            }
        }
    }
    return dr_arena_printf(r->map->arena, "%s%s%s", dr_str_text(&list), list.len > 0 ? joint : "",
                           last);
}

/* A store's file is named from the map's folder. */
static const char *copy_url(struct map_reader *r, const char *url)
{
    const char *name = dr_yaml_name(r->document);
    const char *slash = strrchr(name, '/');
    return slash != NULL && dr_url_is_relative(url)
               ? dr_arena_printf(r->map->arena, DR_URL_FILE "%.*s/%s", (int)(slash - name), name,
                                 dr_url_file(url))
               : dr_arena_strdup(r->map->arena, url);
}

enum dr_code map_read_store(struct map_reader *r, const json_t *node, const char *given,
                            struct dr_subject_place *p)
{
    char shown[URL_BYTES];
    DR_AUTO(free) char *record = NULL;
    const char *own = dr_json_get_text(r->stores, given);
    const char *url = own != NULL ? own : given;
    if (dr_named_record(url, &record, r->err) != DR_OK) {
        const struct dr_err cause = *r->err;
        return cause.code == DR_NOMEM
                   ? DR_NOMEM
                   : dr_yaml_fail(r->document, node, "store", r->err, "%s", cause.msg);
    }
    p->url = copy_url(r, record != NULL ? record : url);
    p->store = own != NULL || record != NULL
                   ? given
                   : dr_arena_strdup(r->map->arena, dr_url_redact(url, shown, sizeof shown));
    const struct dr_store_description *store = dr_store_describe(p->url);
    p->traits = store != NULL ? store->subject : NULL;
    if (p->traits == NULL) {
        (void)dr_yaml_fail(r->document, node, "store", r->err, "expected the name or URL of %s",
                           map_list_stores(r, "an SQL database", MAP_ANY));
    }
    return p->traits != NULL ? DR_OK : DR_INPUT;
}

/* The database in a URL's path, or NULL. */
static const char *database_of(struct map_reader *r, const char *url)
{
    struct dr_url_part path = dr_url_split(url, true).path;
    const size_t slash = path.len > 0 && path.at[0] == '/';
    return path.len <= slash
               ? NULL
               : dr_arena_printf(r->map->arena, "%.*s", (int)(path.len - slash), path.at + slash);
}

/* ---- places ---- */

static enum dr_code read_action(struct map_reader *r, const char *action,
                                struct dr_subject_place *p)
{
    action = action != NULL ? action : p->mask != NULL ? "mask" : "delete";
    while (p->action < DR_SUBJECT_KEEP && strcmp(action, dr_subject_action_name(p->action)) != 0) {
        p->action++;
    }
    const bool is_masked = p->action == DR_SUBJECT_MASK;
    const char *mistake = NULL;
    if (strcmp(action, dr_subject_action_name(p->action)) != 0) {
        mistake = "the action must be delete, mask or keep";
    } else if (is_masked && !p->traits->can_mask) {
        mistake = dr_arena_printf(r->map->arena, "only %s can be masked",
                                  map_list_stores(r, "SQL tables", MAP_MASKS));
    } else if (is_masked != (p->mask != NULL)) {
        mistake = "the action mask and the key \"mask\" are needed together";
    } else if (p->reason != NULL ? p->reason[strspn(p->reason, " \t\n")] == '\0'
                                 : p->action == DR_SUBJECT_KEEP) {
        mistake = "say under \"reason\" why it is kept; the certificate quotes that";
    } else if (p->reason != NULL && strlen(p->reason) > REASON_BYTES_MAX) {
        mistake = "a reason has at most 1,000 bytes";
    }
    return mistake == NULL ? DR_OK : dr_fail(r->err, DR_INPUT, "%s: %s", p->where, mistake);
}

static enum dr_code check_table(struct map_reader *r, struct dr_subject_place *p)
{
    if (!p->traits->is_sql && p->traits->key_field == NULL) {
        return p->table == NULL && p->database == NULL
                   ? DR_OK
                   : dr_fail(r->err, DR_INPUT, "%s: %s have no table or database here", p->where,
                             map_list_stores(r, "", MAP_HAS_ONLY_NAMES));
    }
    p->table = p->table != NULL ? p->table : p->name;
    if (p->traits->needs_database && p->database == NULL) {
        p->database = database_of(r, p->url);
    }
    return !p->traits->needs_database || p->database != NULL
               ? DR_OK
               : dr_fail(r->err, DR_INPUT, "%s: name its \"database\"", p->where);
}

static enum dr_code check_options(struct map_reader *r, const json_t *options)
{
    struct dr_jr jr;
    bool flag = false;
    const json_t *tuning = NULL;
    dr_jr_init(&jr, options, "options", r->err);
    (void)dr_jr_bool(&jr, "allow_triggers", false, &flag);
    (void)dr_jr_bool(&jr, "allow_row_security", false, &flag);
    (void)dr_jr_bool(&jr, "allow_misfits", false, &flag);
    (void)dr_jr_bool(&jr, "lift_blocks", false, &flag);
    (void)dr_jr_bool(&jr, "undo_without_triggers", false, &flag);
    (void)dr_jr_object(&jr, "tuning", false, &tuning);
    if (json_object_get(tuning, "throttle_query") != NULL) { /* a map needs no admin */
        jr.rc = dr_fail(r->err, DR_INPUT, "options: an erasure cannot have a throttle query");
    }
    return map_finish_object(r, &jr);
}

static enum dr_code check_mask(struct map_reader *r, const json_t *mask)
{
    struct dr_masks masks;
    const enum dr_code rc = dr_masks_parse(mask, "mask", r->map->arena, &masks, r->err);
    if (rc == DR_INPUT) {
        dr_yaml_locate(r->document, mask, "mask", r->err);
    }
    return rc;
}

/* Replaces one name by a list of it. */
static const json_t *read_names(struct dr_jr *jr, const char *key, bool is_required)
{
    const json_t *given = NULL;
    if (dr_jr_any(jr, key, is_required, &given) && !json_is_array(given) &&
        json_object_set_new((json_t *)jr->object, key, json_pack("[O]", given)) != 0) {
        jr->rc = dr_fail_text(jr->err);
    }
    given = json_object_get(jr->object, key);
    for (size_t i = 0; jr->rc == DR_OK && i < json_array_size(given); i++) {
        if (json_string_length(json_array_get(given, i)) == 0) {
            jr->rc = dr_fail(jr->err, DR_INPUT, "%s.%s: expected names of columns", jr->path, key);
        }
    }
    return given;
}

static enum dr_code check_relation(struct map_reader *r, const json_t *relation)
{
    struct dr_jr jr;
    const char *name = NULL;
    dr_jr_init(&jr, relation, "relation", r->err);
    (void)dr_jr_string(&jr, "table", false, &name);
    (void)dr_jr_string(&jr, "of", true, &name);
    (void)read_names(&jr, "column", true);
    (void)read_names(&jr, "references", false);
    return map_finish_object(r, &jr);
}

void map_read_sharing(struct dr_jr *jr, enum dr_subject_sharing *out)
{
    const char *shared = NULL;
    if (dr_jr_string(jr, "shared", false, &shared)) {
        *out = strcmp(shared, "keep") == 0 ? DR_SUBJECT_SHARED_KEEP : DR_SUBJECT_SHARED_ERASE;
        if (*out == DR_SUBJECT_SHARED_ERASE && strcmp(shared, "erase") != 0) {
            jr->rc = dr_fail(jr->err, DR_INPUT, "%s.shared: expected erase or keep", jr->path);
        }
    }
}

/* The keys that say whose an item is. */
static void read_ownership(struct dr_jr *jr, struct dr_subject_place *p)
{
    bool flag = false;
    map_read_sharing(jr, &p->sharing);
    p->people = dr_jr_bool(jr, "people", false, &flag) ? json_boolean(flag) : NULL;
    (void)dr_jr_string(jr, "review", false, &p->review);
    p->owners = read_names(jr, "owners", false);
    p->mentions = read_names(jr, "mentions", false);
    (void)dr_jr_array(jr, "relations", false, DR_SUBJECT_PLACES_MAX, &p->relations);
}

static enum dr_code check_sql_keys(struct map_reader *r, const json_t *node,
                                   const struct dr_subject_place *p)
{
    static const char *const keys[] = {"children", "owners", "mentions", "relations"};
    for (size_t i = 0; !p->traits->is_sql && i < sizeof keys / sizeof keys[0]; i++) {
        if (json_object_get(node, keys[i]) != NULL) {
            return dr_yaml_fail(r->document, node, keys[i], r->err, "only SQL tables have %s",
                                keys[i]);
        }
    }
    for (size_t i = 0; i < json_array_size(p->relations); i++) {
        DR_TRY(check_relation(r, json_array_get(p->relations, i)));
    }
    return DR_OK;
}

/* A link has one decision. But "mentions" may still mark a place that only clears its own lookup.
 */
static enum dr_code refuse_older_keys(struct map_reader *r, const json_t *node)
{
    static const char *const keys[] = {"owners", "relations", "mentions"};
    const bool clears_lookup =
        json_object_get(node, "find") != NULL && json_object_get(node, "mask") != NULL;
    const size_t count = sizeof keys / sizeof keys[0] - clears_lookup;
    for (size_t i = 0; dr_subject_map_has_links(r->map) && i < count; i++) {
        if (json_object_get(node, keys[i]) != NULL) {
            return dr_yaml_fail(r->document, node, keys[i], r->err,
                                "version 3 decides this under \"links\"; drover subject convert "
                                "rewrites a map of an earlier version");
        }
    }
    return DR_OK;
}

/* In a map with links, a table without a lookup only needs a place to say what happens to it. */
static void mark_table_rule(const struct map_reader *r, const json_t *node, bool has_lookup,
                            struct dr_subject_place *p)
{
    if (!dr_subject_map_has_links(r->map) || !p->traits->is_sql || has_lookup ||
        p->elements != NULL) {
        return;
    }
    p->is_table_rule = true;
    p->only_gives_values = json_object_get(node, "action") == NULL && p->mask == NULL &&
                           json_object_get(node, "shared") == NULL;
    p->only_limits_export = false;
}

static enum dr_code add_places(struct map_reader *r, const json_t *places,
                               const struct dr_subject_place *parent);

/* A child is in its parent's store. With "find" it is a place like any other. */
static void inherit(const struct dr_subject_place *parent, bool has_lookup,
                    struct dr_subject_place *p)
{
    p->traits = parent->traits;
    p->store = parent->store;
    p->url = parent->url;
    p->database = p->database != NULL ? p->database : parent->database;
    p->option = p->option != NULL ? p->option : parent->option;
    p->sharing = p->sharing != DR_SUBJECT_UNDECIDED ? p->sharing : parent->sharing;
    p->root = has_lookup || p->elements != NULL ? NULL
              : parent->root != NULL            ? parent->root
                                                : parent;
}

static enum dr_code read_place(struct map_reader *r, const json_t *node,
                               const struct dr_subject_place *parent, struct dr_subject_place *p)
{
    static const char *const lookups[] = {"find", "when", "keys", "patterns", "prefixes"};
    struct dr_jr jr;
    const char *store = NULL, *action = NULL;
    const json_t *children = NULL, *ignored = NULL;
    bool has_lookup = false;
    dr_jr_init(&jr, node, "place", r->err);
    if (parent == NULL) {
        (void)dr_jr_string(&jr, "store", true, &store);
    }
    (void)dr_jr_string(&jr, "database", false, &p->database);
    if (!dr_jr_string(&jr, "table", false, &p->table) &&
        !dr_jr_string(&jr, "collection", false, &p->table)) {
        (void)dr_jr_string(&jr, "index", false, &p->table);
    }
    for (size_t i = 0; i < sizeof lookups / sizeof lookups[0]; i++) {
        has_lookup = dr_jr_any(&jr, lookups[i], false, &ignored) || has_lookup;
    }
    (void)dr_jr_string(&jr, "action", false, &action);
    (void)dr_jr_string(&jr, "elements", false, &p->elements);
    (void)dr_jr_string(&jr, "reason", false, &p->reason);
    (void)dr_jr_object(&jr, "mask", false, &p->mask);
    (void)dr_jr_object(&jr, "options", false, &p->option);
    (void)dr_jr_object(&jr, "children", false, &children);
    read_ownership(&jr, p);
    p->not_exported = read_names(&jr, "not_exported", false);
    p->only_limits_export =
        p->not_exported != NULL &&
        json_object_size(node) == 1U + (p->table != NULL) + (p->database != NULL);
    DR_TRY(map_finish_object(r, &jr));
    if (p->option != NULL) {
        DR_TRY(check_options(r, p->option));
    }
    if (parent != NULL) {
        inherit(parent, has_lookup, p);
    } else {
        DR_TRY(map_read_store(r, node, store, p));
    }
    DR_TRY(check_table(r, p));
    DR_TRY(read_action(r, action, p));
    p->only_lists_mentions = p->root != NULL && p->mentions != NULL && p->owners == NULL &&
                             action == NULL && p->mask == NULL;
    if (p->mask != NULL) {
        DR_TRY(check_mask(r, p->mask));
    }
    DR_TRY(check_sql_keys(r, node, p));
    DR_TRY(refuse_older_keys(r, node));
    if (parent == NULL) {
        mark_table_rule(r, node, has_lookup, p);
    }
    return add_places(r, children, p);
}

enum dr_code map_append_place(struct map_reader *r, struct dr_subject_place place,
                              struct dr_subject_place **out)
{
    struct dr_subject_map *m = r->map;
    place.index = m->place_count;
    *out = dr_arena_memdup(m->arena, &place, sizeof place);
    if (m->place_count == DR_SUBJECT_PLACES_MAX) {
        return dr_fail(r->err, DR_INPUT, "%s: a map has at most %d places", place.where,
                       DR_SUBJECT_PLACES_MAX);
    }
    DR_ARRAY_GROW_IN(m->arena, m->place, m->place_count, r->place_room);
    m->place[m->place_count++] = *out;
    return dr_json_set(r->indexes, place.name, json_integer(place.index), r->err);
}

static enum dr_code add_place(struct map_reader *r, const json_t *places, const char *name,
                              const struct dr_subject_place *parent)
{
    json_t *node = json_object_get(places, name);
    if (!is_name(name) || json_object_get(r->indexes, name) != NULL) {
        return dr_yaml_fail(r->document, places, name, r->err,
                            "each place needs a name of its own, without braces; give the table's "
                            "name under \"table\"");
    }
    if (parent == NULL && json_object_get(node, "outside") != NULL) {
        return DR_OK; /* see map_read_outside */
    }
    struct dr_subject_place *p = NULL;
    const char *where = map_where(r, places, name);
    DR_TRY(map_append_place(r, (struct dr_subject_place){.name = name, .where = where}, &p));
    DR_TRY(dr_json_add(r->nodes, json_incref(node), r->err));
    if (parent != NULL && json_is_string(node)) {
        inherit(parent, false, p);
        p->table = name;
        return read_action(r, json_string_value(node), p);
    }
    return json_is_object(node)
               ? read_place(r, node, parent, p)
               : dr_fail(r->err, DR_INPUT, "%s: expected the keys of a place", where);
}

static enum dr_code add_places(struct map_reader *r, const json_t *places,
                               const struct dr_subject_place *parent)
{
    DR_JSON_MEMBERS (name, node, places) {
        DR_TRY(add_place(r, places, name, parent));
    }
    return DR_OK;
}

/* ---- the map ---- */

static enum dr_code read_identities(struct map_reader *r, const json_t *list)
{
    struct dr_subject_map *m = r->map;
    bool is_good = json_array_size(list) > 0;
    for (size_t i = 0; is_good && i < json_array_size(list); i++) {
        const char *name = json_string_value(json_array_get(list, i));
        is_good = is_name(name) && strpbrk(name, ".=") == NULL;
        for (size_t k = 0; is_good && k < i; k++) {
            is_good = strcmp(m->identity[k], name) != 0;
        }
        m->identity[m->identity_count++] = name;
    }
    return is_good ? DR_OK
                   : dr_yaml_fail(r->document, NULL, "identities", r->err,
                                  "expected different names without dots, such as [email, "
                                  "user_id]");
}

static enum dr_code check_not_personal(struct map_reader *r)
{
    const char *store, *table;
    json_t *tables, *reason;
    json_object_foreach((json_t *)r->map->not_personal, store, tables)
    {
        if (!json_is_object(tables)) {
            return dr_yaml_fail(r->document, r->map->not_personal, store, r->err,
                                "expected tables, each with a reason");
        }
        json_object_foreach(tables, table, reason)
        {
            const char *text = json_string_value(reason);
            if (text == NULL || text[strspn(text, " \t\n")] == '\0') {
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
        if (type == NULL || !dr_is_listed(type, DR_SUBJECT_FINDING_TYPES)) {
            return dr_yaml_fail(r->document, NULL, "fail_on", r->err,
                                "expected a list of these types: " DR_SUBJECT_FINDING_TYPES);
        }
    }
    return DR_OK;
}

static enum dr_code read_map(struct map_reader *r)
{
    struct dr_subject_map *m = r->map;
    struct dr_jr jr;
    const json_t *identities = NULL, *places = NULL, *links = NULL;
    const char *name = NULL;
    json_t *url = NULL;
    dr_jr_init(&jr, m->json, "map", r->err);
    (void)dr_jr_string(&jr, "$schema", false, &name);
    (void)dr_jr_u64(&jr, "version", false, 1, DR_SUBJECT_VERSION_OF_LINKS, &m->version);
    (void)dr_jr_array(&jr, "identities", true, DR_SUBJECT_IDENTITIES_MAX, &identities);
    (void)dr_jr_object(&jr, "stores", false, &r->stores);
    (void)dr_jr_object(&jr, "places", true, &places);
    (void)dr_jr_object(&jr, "links", false, &links);
    (void)dr_jr_object(&jr, "not_personal", false, &m->not_personal);
    (void)dr_jr_array(&jr, "fail_on", false, FAIL_ON_MAX, &m->fail_on);
    DR_TRY(map_finish_object(r, &jr));
    json_object_foreach((json_t *)r->stores, name, url)
    {
        if (json_string_length(url) == 0) {
            DR_TRY(dr_yaml_fail(r->document, r->stores, name, r->err, "expected a URL"));
        }
    }
    DR_TRY(check_not_personal(r));
    DR_TRY(check_fail_on(r));
    DR_TRY(read_identities(r, identities));
    DR_TRY(add_places(r, places, NULL));
    DR_TRY(map_read_outside(r, places));
    for (uint32_t i = 0; i < m->place_count; i++) {
        if (m->place[i]->root == NULL && !m->place[i]->is_table_rule) {
            DR_TRY(map_read_lookups(r, json_array_get(r->nodes, i), m->place[i]));
        }
    }
    DR_TRY(map_read_links(r, links));
    DR_TRY(map_imply_places(r));
    if (m->place_count == 0) {
        return dr_yaml_fail(r->document, NULL, "places", r->err, "name at least one place");
    }
    return map_order_places(r);
}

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
    }
    *out = rc == DR_OK ? m : NULL;
    return rc;
}

enum dr_code dr_subject_map_parse(const char *name, const char *text, struct dr_subject_map **out,
                                  struct dr_err *err)
{
    return parse(name, text, false, out, err);
}

static const char *find_default(char path[PATH_MAX])
{
    static const char *const endings[] = {"yaml", "yml", "json"};
    for (size_t i = 0; default_path[0] == '\0' && i < sizeof endings / sizeof endings[0]; i++) {
        (void)snprintf(path, PATH_MAX, "%.4000s/subject-map.%s", default_folder, endings[i]);
        if (default_folder[0] != '\0' && access(path, F_OK) == 0) {
            return path;
        }
    }
    return default_path[0] != '\0' ? default_path : NULL;
}

bool dr_subject_map_has_default(void)
{
    char found[PATH_MAX];
    return find_default(found) != NULL;
}

static enum dr_code load(const char *path, bool is_whole, struct dr_subject_map **out,
                         struct dr_err *err)
{
    char found[PATH_MAX];
    DR_AUTO(secret) char *text = NULL;
    DR_AUTO(free) char *reviewed = NULL;
    DR_AUTO(subject_map) struct dr_subject_map *map = NULL;
    *out = NULL;
    path = path != NULL ? path : find_default(found);
    if (path == NULL) {
        return dr_fail(err, DR_INPUT,
                       "there is no map; give --map FILE, or save it as %s/subject-map.yaml; "
                       "drover subject map drafts one",
                       default_folder);
    }
    const enum dr_code rc = dr_text_load(path, DR_YAML_BYTES_MAX, &text, err);
    DR_TRY(rc == DR_NOT_FOUND ? DR_INPUT : rc);
    DR_TRY(dr_review_load(path, &reviewed, err));
    DR_TRY(parse(dr_text_source(path), text, is_whole, &map, err));
    DR_TRY(dr_review_parse(map, reviewed, err));
    *out = map;
    map = NULL;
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
    if (m != NULL) {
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
    dr_copy_text(default_path, sizeof default_path, configured != NULL ? configured : "");
    dr_copy_text(default_folder, sizeof default_folder, data_dir);
}
