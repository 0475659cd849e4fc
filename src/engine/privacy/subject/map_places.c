/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the places of a map with their stores, actions and children, but without their lookups.
 * Any thread. */
#include "engine/privacy/subject/map_private.h"

#include <string.h>

#include "base/array.h"
#include "base/named.h"
#include "base/str.h"
#include "base/url.h"
#include "engine/request/paths.h"
#include "obs/log.h"
#include "store/description.h"
#include "store/mask.h"

constexpr size_t URL_BYTES = 512;
constexpr size_t NAME_BYTES_MAX = 240;
constexpr size_t REASON_BYTES_MAX = 1000;
constexpr int PRECEDENCE_MAX = 9;

bool map_is_name(const char *text)
{
    return text != nullptr && text[0] != '\0' && strlen(text) <= NAME_BYTES_MAX &&
           strpbrk(text, "{}\n\r\t") == nullptr;
}

bool map_is_blank(const char *text)
{
    return text[strspn(text, " \t\n")] == '\0';
}

static bool has_key(const json_t *node, const char *key)
{
    return json_object_get(node, key) != nullptr;
}

/* ---- stores ---- */

const struct dr_store_subject dr_subject_sql = {.finds_by[DR_SUBJECT_BY_FIELDS] = true,
                                                .is_sql = true,
                                                .can_mask = true,
                                                .can_ignore_case = true,
                                                .can_hold_people = true,
                                                .has_outline = true};

static bool has_ability(const struct dr_store_subject *traits, enum map_ability ability)
{
    switch (ability) {
    case MAP_ANY:
        return true;
    case MAP_MASKS:
        return traits->can_mask;
    case MAP_IGNORES_CASE:
        return traits->can_ignore_case;
    case MAP_HAS_ONLY_NAMES:
        return traits->key_field == nullptr;
    }
    return false;
}

static const char *name_store(const struct map_reader *r, const struct dr_store_description *store,
                              enum map_ability ability)
{
    if (ability == MAP_MASKS) {
        return dr_arena_printf(r->map->arena, "%s %ss", store->title, store->nouns.collection);
    }
    return store->title;
}

const char *map_list_stores(const struct map_reader *r, const char *sql, enum map_ability ability)
{
    DR_AUTO(str) struct dr_str list = {};
    const char *last = sql; /* held back, because it may follow "and" instead of a comma */
    for (unsigned precedence = PRECEDENCE_MAX + 1; precedence-- > 0;) {
        for (const struct dr_store_description *const *d = dr_store_descriptions(); *d; d++) {
            const struct dr_store_subject *traits = (*d)->subject;
            if (traits == nullptr || traits->is_sql || traits->precedence != precedence) {
                continue;
            }
            if (has_ability(traits, ability)) {
                dr_str_addf(&list, "%s%s", list.len > 0 ? ", " : "", last);
                last = name_store(r, *d, ability);
            }
        }
    }
    if (list.len > 0) {
        dr_str_add(&list, ability == MAP_ANY ? " or " : " and ");
    }
    return dr_arena_printf(r->map->arena, "%s%s", dr_str_text(&list), last);
}

/* Copies a URL into the map's arena. The relative path of a file starts at the map's folder. */
static const char *copy_url(struct map_reader *r, const char *url)
{
    const char *map_path = dr_yaml_name(r->document);
    const char *slash = strrchr(map_path, '/');
    if (slash == nullptr || !dr_url_is_relative(url)) {
        return dr_arena_strdup(r->map->arena, url);
    }
    return dr_arena_printf(r->map->arena, DR_URL_FILE "%.*s/%s", (int)(slash - map_path), map_path,
                           dr_url_file(url));
}

/* dr_named_record, with the line of the map in its message. */
static enum dr_code find_named_store(struct map_reader *r, const json_t *node, const char *name,
                                     char **record_out)
{
    const enum dr_code rc = dr_named_record(name, record_out, r->err);
    if (rc == DR_OK || rc == DR_NOMEM) {
        return rc;
    }
    const struct dr_err cause = *r->err;
    return dr_yaml_fail(r->document, node, "store", r->err, "%s", cause.msg);
}

/* `given` is a name under the map's "stores", the name of a configured store, or a URL. */
enum dr_code map_read_store(struct map_reader *r, const json_t *node, const char *given,
                            struct dr_subject_place *p)
{
    const char *listed = dr_json_get_text(r->stores, given);
    const char *url = listed != nullptr ? listed : given;
    DR_AUTO(free) char *record = nullptr;
    DR_TRY(find_named_store(r, node, url, &record));
    p->url = copy_url(r, record != nullptr ? record : url);
    if (listed != nullptr || record != nullptr) {
        p->store = given;
    } else {
        char shown[URL_BYTES];
        p->store = dr_arena_strdup(r->map->arena, dr_url_redact(url, shown, sizeof shown));
    }
    const struct dr_store_description *store = dr_store_describe(p->url);
    p->traits = store != nullptr ? store->subject : nullptr;
    if (p->traits == nullptr) {
        (void)dr_yaml_fail(r->document, node, "store", r->err, "expected the name or URL of %s",
                           map_list_stores(r, "an SQL database", MAP_ANY));
        return DR_INPUT;
    }
    return DR_OK;
}

/* The database in a URL's path, or NULL. */
static const char *database_of(struct map_reader *r, const char *url)
{
    struct dr_url_part path = dr_url_split(url, true).path;
    if (path.len > 0 && path.at[0] == '/') {
        path.at++;
        path.len--;
    }
    if (path.len == 0) {
        return nullptr;
    }
    return dr_arena_printf(r->map->arena, "%.*s", (int)path.len, path.at);
}

/* ---- places ---- */

static enum dr_code refuse_place(struct map_reader *r, const struct dr_subject_place *p,
                                 const char *mistake)
{
    return dr_fail(r->err, DR_INPUT, "%s: %s", p->where, mistake);
}

static enum dr_code parse_action(struct map_reader *r, const char *name, struct dr_subject_place *p)
{
    for (enum dr_subject_action action = DR_SUBJECT_DELETE; action <= DR_SUBJECT_KEEP; action++) {
        if (strcmp(name, dr_subject_action_name(action)) == 0) {
            p->action = action;
            return DR_OK;
        }
    }
    return refuse_place(r, p, "the action must be delete, mask or keep");
}

/* Sets p->action, and checks that the place's store, mask and reason suit it. Without a `name`, the
 * items are masked if there is a mask, and otherwise deleted. */
static enum dr_code read_action(struct map_reader *r, const char *name, struct dr_subject_place *p)
{
    if (name != nullptr) {
        DR_TRY(parse_action(r, name, p));
    } else {
        p->action = p->mask != nullptr ? DR_SUBJECT_MASK : DR_SUBJECT_DELETE;
    }
    const bool is_masked = p->action == DR_SUBJECT_MASK;
    if (is_masked && !p->traits->can_mask) {
        return refuse_place(r, p,
                            dr_arena_printf(r->map->arena, "only %s can be masked",
                                            map_list_stores(r, "SQL tables", MAP_MASKS)));
    }
    if (is_masked != (p->mask != nullptr)) {
        return refuse_place(r, p, "the action mask and the key \"mask\" are needed together");
    }
    const bool lacks_reason = p->action == DR_SUBJECT_KEEP && p->reason == nullptr;
    if (lacks_reason || (p->reason != nullptr && map_is_blank(p->reason))) {
        return refuse_place(r, p,
                            "say under \"reason\" why it is kept; the certificate quotes that");
    }
    if (p->reason != nullptr && strlen(p->reason) > REASON_BYTES_MAX) {
        return refuse_place(r, p, "a reason has at most 1,000 bytes");
    }
    return DR_OK;
}

/* Gives p->table and p->database their defaults: the place's name, and the database in its URL. */
static enum dr_code complete_table(struct map_reader *r, struct dr_subject_place *p)
{
    const bool has_only_names = !p->traits->is_sql && p->traits->key_field == nullptr;
    if (has_only_names) {
        if (p->table != nullptr || p->database != nullptr) {
            return dr_fail(r->err, DR_INPUT, "%s: %s have no table or database here", p->where,
                           map_list_stores(r, "", MAP_HAS_ONLY_NAMES));
        }
        return DR_OK;
    }
    if (p->table == nullptr) {
        p->table = p->name;
    }
    if (p->traits->needs_database && p->database == nullptr) {
        p->database = database_of(r, p->url);
        if (p->database == nullptr) {
            return refuse_place(r, p, "name its \"database\"");
        }
    }
    return DR_OK;
}

static enum dr_code check_options(struct map_reader *r, const json_t *options)
{
    struct dr_jr jr;
    bool flag = false;
    const json_t *tuning = nullptr;
    dr_jr_init(&jr, options, "options", r->err);
    (void)dr_jr_bool(&jr, "allow_triggers", false, &flag);
    (void)dr_jr_bool(&jr, "allow_row_security", false, &flag);
    (void)dr_jr_bool(&jr, "allow_misfits", false, &flag);
    (void)dr_jr_bool(&jr, "lift_blocks", false, &flag);
    (void)dr_jr_bool(&jr, "undo_without_triggers", false, &flag);
    (void)dr_jr_object(&jr, "tuning", false, &tuning);
    /* Only an admin may give a throttle query, and a map may come from somebody else. */
    if (has_key(tuning, "throttle_query")) {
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

/* Reads a list of names, or NULL. A single name is replaced by a list of it in the map's JSON. */
static const json_t *read_names(struct dr_jr *jr, const char *key, bool is_required)
{
    const json_t *given = nullptr;
    const bool is_given = dr_jr_any(jr, key, is_required, &given);
    if (is_given && !json_is_array(given)) {
        jr->rc = dr_json_set((json_t *)jr->object, key, json_pack("[O]", given), jr->err);
    }
    const json_t *names = json_object_get(jr->object, key);
    DR_JSON_EACH (name, names) {
        if (jr->rc == DR_OK && json_string_length(name) == 0) {
            jr->rc = dr_fail(jr->err, DR_INPUT, "%s.%s: expected names of columns", jr->path, key);
        }
    }
    return names;
}

static enum dr_code check_relation(struct map_reader *r, const json_t *relation)
{
    struct dr_jr jr;
    const char *name = nullptr;
    dr_jr_init(&jr, relation, "relation", r->err);
    (void)dr_jr_string(&jr, "table", false, &name);
    (void)dr_jr_string(&jr, "of", true, &name);
    (void)read_names(&jr, "column", true);
    (void)read_names(&jr, "references", false);
    return map_finish_object(r, &jr);
}

void map_read_sharing(struct dr_jr *jr, enum dr_subject_sharing *out)
{
    const char *shared = nullptr;
    (void)dr_jr_string(jr, "shared", false, &shared);
    if (shared == nullptr) {
        return;
    }
    if (strcmp(shared, "keep") == 0) {
        *out = DR_SUBJECT_SHARED_KEEP;
    } else if (strcmp(shared, "erase") == 0) {
        *out = DR_SUBJECT_SHARED_ERASE;
    } else {
        jr->rc = dr_fail(jr->err, DR_INPUT, "%s.shared: expected erase or keep", jr->path);
    }
}

/* The keys that say whose an item is. */
static void read_ownership(struct dr_jr *jr, struct dr_subject_place *p)
{
    map_read_sharing(jr, &p->sharing);
    bool has_people = false;
    const bool is_given = dr_jr_bool(jr, "people", false, &has_people);
    if (is_given) {
        p->people = json_boolean(has_people);
    }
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
        if (has_key(node, keys[i])) {
            return dr_yaml_fail(r->document, node, keys[i], r->err, "only SQL tables have %s",
                                keys[i]);
        }
    }
    DR_JSON_EACH (relation, p->relations) {
        DR_TRY(check_relation(r, relation));
    }
    return DR_OK;
}

static enum dr_code refuse_older_key(struct map_reader *r, const json_t *node, const char *key)
{
    if (!has_key(node, key)) {
        return DR_OK;
    }
    return dr_yaml_fail(r->document, node, key, r->err,
                        "version 3 decides this under \"links\"; drover subject convert "
                        "rewrites a map of an earlier version");
}

/* In a map with links, only "links" says what a link means. But "mentions" may still mark a place
 * that only clears its own lookup. */
static enum dr_code refuse_older_keys(struct map_reader *r, const json_t *node)
{
    if (!dr_subject_map_has_links(r->map)) {
        return DR_OK;
    }
    DR_TRY(refuse_older_key(r, node, "owners"));
    DR_TRY(refuse_older_key(r, node, "relations"));
    const bool clears_lookup = has_key(node, "find") && has_key(node, "mask");
    if (clears_lookup) {
        return DR_OK;
    }
    return refuse_older_key(r, node, "mentions");
}

/* In a map with links, a table without a lookup only needs a place to say what happens to it. */
static void mark_table_rule(const struct map_reader *r, const json_t *node, bool has_lookup,
                            struct dr_subject_place *p)
{
    if (!dr_subject_map_has_links(r->map) || !p->traits->is_sql || has_lookup ||
        p->elements != nullptr) {
        return;
    }
    p->is_table_rule = true;
    p->only_gives_values =
        !has_key(node, "action") && p->mask == nullptr && !has_key(node, "shared");
    p->only_limits_export = false;
}

/* Gives a child its parent's store, and the settings that it lacks. It is found from its parent's
 * root, unless it has a lookup or "elements" of its own. */
static void inherit(const struct dr_subject_place *parent, bool has_lookup,
                    struct dr_subject_place *p)
{
    p->traits = parent->traits;
    p->store = parent->store;
    p->url = parent->url;
    if (p->database == nullptr) {
        p->database = parent->database;
    }
    if (p->option == nullptr) {
        p->option = parent->option;
    }
    if (p->sharing == DR_SUBJECT_UNDECIDED) {
        p->sharing = parent->sharing;
    }
    if (!has_lookup && p->elements == nullptr) {
        p->root = parent->root != nullptr ? parent->root : parent;
    }
}

/* The keys of a place that struct dr_subject_place does not keep as they are. */
struct place_keys {
    const char *store, *action;
    const json_t *children;
    bool has_lookup;
};

/* The table has one of three keys. A second one stays unread, so that it is refused as unknown. */
static void read_table_name(struct dr_jr *jr, struct dr_subject_place *p)
{
    static const char *const keys[] = {"table", "collection", "index"};
    for (size_t i = 0; p->table == nullptr && i < sizeof keys / sizeof keys[0]; i++) {
        (void)dr_jr_string(jr, keys[i], false, &p->table);
    }
}

/* Marks the keys of lookups as known, and returns whether there is one. map_read_lookups reads them
 * later. */
static bool accept_lookups(struct dr_jr *jr)
{
    static const char *const keys[] = {"find", "when", "keys", "patterns", "prefixes"};
    bool has_lookup = false;
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        const json_t *ignored = nullptr;
        has_lookup |= dr_jr_any(jr, keys[i], false, &ignored);
    }
    return has_lookup;
}

/* Whether the place has "not_exported", and otherwise only says which table it is. */
static bool only_limits_export(const json_t *node, const struct dr_subject_place *p)
{
    const size_t naming_keys = (size_t)(p->table != nullptr) + (size_t)(p->database != nullptr);
    return p->not_exported != nullptr && json_object_size(node) == naming_keys + 1;
}

/* Reads each key of a place into `p` or *keys_out, and refuses unknown ones. */
static enum dr_code read_keys(struct map_reader *r, const json_t *node, bool needs_store,
                              struct dr_subject_place *p, struct place_keys *keys_out)
{
    struct dr_jr jr;
    dr_jr_init(&jr, node, "place", r->err);
    if (needs_store) {
        (void)dr_jr_string(&jr, "store", true, &keys_out->store);
    }
    (void)dr_jr_string(&jr, "database", false, &p->database);
    read_table_name(&jr, p);
    keys_out->has_lookup = accept_lookups(&jr);
    (void)dr_jr_string(&jr, "action", false, &keys_out->action);
    (void)dr_jr_string(&jr, "elements", false, &p->elements);
    (void)dr_jr_string(&jr, "reason", false, &p->reason);
    (void)dr_jr_object(&jr, "mask", false, &p->mask);
    (void)dr_jr_object(&jr, "options", false, &p->option);
    (void)dr_jr_object(&jr, "children", false, &keys_out->children);
    read_ownership(&jr, p);
    p->not_exported = read_names(&jr, "not_exported", false);
    p->only_limits_export = only_limits_export(node, p);
    return map_finish_object(r, &jr);
}

/* Fills `p` but for its lookups, and appends its children to the map. `parent` may be NULL. */
static enum dr_code read_place(struct map_reader *r, const json_t *node,
                               const struct dr_subject_place *parent, struct dr_subject_place *p)
{
    struct place_keys keys = {};
    DR_TRY(read_keys(r, node, parent == nullptr, p, &keys));
    if (p->option != nullptr) {
        DR_TRY(check_options(r, p->option));
    }
    if (parent != nullptr) {
        inherit(parent, keys.has_lookup, p);
    } else {
        DR_TRY(map_read_store(r, node, keys.store, p));
    }
    DR_TRY(complete_table(r, p));
    DR_TRY(read_action(r, keys.action, p));
    p->only_lists_mentions = p->root != nullptr && p->mentions != nullptr && p->owners == nullptr &&
                             keys.action == nullptr && p->mask == nullptr;
    if (p->mask != nullptr) {
        DR_TRY(check_mask(r, p->mask));
    }
    DR_TRY(check_sql_keys(r, node, p));
    DR_TRY(refuse_older_keys(r, node));
    if (parent == nullptr) {
        mark_table_rule(r, node, keys.has_lookup, p);
    }
    return map_add_places(r, keys.children, p);
}

enum dr_code map_append_place(struct map_reader *r, struct dr_subject_place place,
                              struct dr_subject_place **out)
{
    struct dr_subject_map *m = r->map;
    place.index = m->place_count;
    *out = dr_arena_memdup(m->arena, &place, sizeof place);
    if (m->place_count == DR_SUBJECT_PLACES_MAX) {
        return dr_fail(r->err, DR_INPUT, "%s: a map has at most %d entries", place.where,
                       DR_SUBJECT_PLACES_MAX);
    }
    DR_ARRAY_GROW_IN(m->arena, m->place, m->place_count, r->place_room);
    m->place[m->place_count++] = *out;
    return dr_json_set(r->indexes, place.name, json_integer(place.index), r->err);
}

/* Appends a place and its children to the map and to r->nodes. A child may be just an action. */
static enum dr_code add_place(struct map_reader *r, const json_t *places, const char *name,
                              const struct dr_subject_place *parent)
{
    json_t *node = json_object_get(places, name);
    if (!map_is_name(name) || json_object_get(r->indexes, name) != nullptr) {
        return dr_yaml_fail(r->document, places, name, r->err,
                            "each entry needs a name of its own, without braces; give the table's "
                            "name under \"table\"");
    }
    if (parent == nullptr && has_key(node, "outside")) {
        return DR_OK; /* see map_read_outside */
    }
    struct dr_subject_place *p = nullptr;
    const char *where = map_where(r, places, name);
    DR_TRY(map_append_place(r, (struct dr_subject_place){.name = name, .where = where}, &p));
    DR_TRY(dr_json_add(r->nodes, json_incref(node), r->err));
    if (parent != nullptr && json_is_string(node)) {
        inherit(parent, false, p);
        p->table = name;
        return read_action(r, json_string_value(node), p);
    }
    if (!json_is_object(node)) {
        return refuse_place(r, p, "expected the keys of an entry");
    }
    return read_place(r, node, parent, p);
}

enum dr_code map_add_places(struct map_reader *r, const json_t *places,
                            const struct dr_subject_place *parent)
{
    DR_JSON_MEMBERS (name, node, places) {
        DR_TRY(add_place(r, places, name, parent));
    }
    return DR_OK;
}
