/* SPDX-License-Identifier: Apache-2.0 */
/* Goes through the places of a map in their order, and reports what it has found. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/array.h"
#include "base/url.h"
#include "data/warning.h"
#include "jobs/subject_erase/walk/archives.h"
#include "jobs/subject_erase/walk/search.h"
#include "sql/db/sqldb_catalog.h"
#include "store/description.h"

constexpr size_t BLOCK_BYTES = 64 * 1024;
constexpr int SITES_MAX = 10000;

void subject_fail(struct subject_search *s, enum dr_code code, const char *fmt, ...)
{
    char message[DR_ERR_BYTES];
    va_list args;
    va_start(args, fmt);
    (void)vsnprintf(message, sizeof message, fmt, args);
    va_end(args);
    if (subject_ok(s)) {
        s->rc = dr_fail(&s->err, code, "%s", message);
    }
}

/* Whether a value is looked for both as a number and as a string. */
static bool has_two_types(const struct subject_site *site)
{
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        const struct dr_subject_lookup *l = &site->place->lookup[i];
        DR_JSON_EACH (tuple, site->values[i].tuples) {
            for (size_t k = 0; k < json_array_size(tuple); k++) {
                if (l->term[k].field != nullptr && l->term[k].type == DR_SUBJECT_ANY &&
                    dr_parse_i64(json_string_value(json_array_get(tuple, k)), &(int64_t){})) {
                    return true;
                }
            }
        }
    }
    return false;
}

bool subject_check(struct subject_search *s, const struct subject_site *site, enum dr_code rc)
{
    if (rc != DR_OK && subject_ok(s)) {
        s->rc = s->err.code = rc == DR_NOT_FOUND ? DR_INPUT : rc;
        if (rc == DR_INPUT && site->place->traits->has_strict_types && has_two_types(site)) {
            const struct dr_err message_text = s->err;
            (void)dr_fail_from(
                &s->err, rc, &message_text,
                "%s (a number is also searched for as a string; if the field has only "
                "one type, write {from: VALUE, as: string} or \"as: integer\" in the map)",
                message_text.msg);
        }
        dr_wrap(&s->err, "%s", site->place->where);
    }
    return subject_ok(s);
}

void subject_push(struct subject_search *s, json_t *list, json_t *value)
{
    (void)subject_have(s, json_array_append_new(list, value) == 0);
}

void subject_put(struct subject_search *s, json_t *object, const char *key, json_t *value)
{
    (void)subject_have(s, json_object_set_new_nocheck(object, key, value) == 0);
}

json_t *subject_member(json_t *object, const char *key, json_t *(*create)(void))
{
    if (json_object_get(object, key) == nullptr) {
        (void)json_object_set_new_nocheck(object, key, create());
    }
    return json_object_get(object, key);
}

/* ---- sites ---- */

void subject_rowset_add(void *rowset, json_t *row, const char *id, size_t bytes)
{
    struct subject_rowset *set = rowset;
    set->rows = set->rows != nullptr ? set->rows : json_array();
    row = row != nullptr ? row : json_null();
    (void)(dr_set_add(&set->ids, id, bytes)
               ? json_array_append(set->rows, row)
               : json_array_set(set->rows, dr_set_find(&set->ids, id, bytes), row));
}

void subject_rowset_fini(struct subject_rowset *set)
{
    dr_set_fini(&set->ids);
    json_decref(set->rows);
    set->rows = nullptr;
}

void subject_site_want(struct subject_site *site, const char *path, const char *where)
{
    (void)dr_set_add_text(&site->wanted, path);
    site->wanted_by = dr_realloc(site->wanted_by, dr_array_bytes(site->wanted.count, sizeof where));
    site->wanted_by[dr_set_find(&site->wanted, path, strlen(path))] = where;
}

static void init_items(struct subject_site *site)
{
    site->seen = (struct subject_rowset){};
    site->avoided = site->repeating = (struct dr_set){};
    site->rows = json_array();
    site->keys = json_array();
    site->items = json_array();
    site->gathered = nullptr;
    for (uint32_t i = 0; site->values != nullptr && i < site->place->lookup_count; i++) {
        site->values[i] = (struct subject_values){
            .tuples = json_array(), .people = json_object(), .starts = json_object()};
    }
    site->count = site->held = site->blocked = site->going = site->near_misses = site->misfits = 0;
    site->is_searched = site->is_partial = false;
}

static void fini_items(struct subject_site *site)
{
    for (uint32_t i = 0; site->values != nullptr && i < site->place->lookup_count; i++) {
        json_decref(site->values[i].tuples);
        json_decref(site->values[i].people);
        json_decref(site->values[i].starts);
    }
    subject_rowset_fini(&site->seen);
    dr_set_fini(&site->avoided);
    dr_set_fini(&site->repeating);
    json_decref(site->rows);
    json_decref(site->keys);
    json_decref(site->items);
    json_decref(site->gathered);
}

void subject_site_clear(struct subject_site *site)
{
    fini_items(site);
    init_items(site);
}

json_t *subject_source_items(const struct subject_site *site)
{
    return site->gathered != nullptr ? site->gathered : site->rows;
}

static struct dr_set *create_set(struct subject_search *s)
{
    return dr_arena_memdup(s->arena, &(struct dr_set){}, sizeof(struct dr_set));
}

struct subject_site *subject_site_add(struct subject_search *s, const struct dr_subject_place *p)
{
    if (s->site_count == SITES_MAX) {
        subject_fail(s, DR_REFUSED, "%s: the map reaches more than %d tables; split it", p->where,
                     SITES_MAX);
    }
    struct subject_site *site = dr_arena_alloc(s->arena, sizeof *site);
    DR_ARRAY_GROW_IN(s->arena, s->site, s->site_count, s->site_room);
    if (!subject_ok(s)) {
        return nullptr;
    }
    *site = (struct subject_site){.place = p,
                                  .root = site,
                                  .index = s->site_count,
                                  .name = p->name,
                                  .action = p->action,
                                  .reason = p->reason,
                                  .spellings = json_object(),
                                  .blind_paths = create_set(s),
                                  .withheld = create_set(s)};
    init_items(site);
    s->site[s->site_count++] = site;
    return site;
}

bool subject_site_see(struct subject_search *s, struct subject_site *site, const void *id,
                      size_t bytes, json_t *row)
{
    const bool is_withheld = dr_set_has(site->withheld, id, bytes);
    if (site->take != nullptr) {
        site->take(site->take_arg, row, id, bytes);
        return false;
    }
    if (dr_set_has(&site->seen.ids, id, bytes)) {
        *dr_set_put(&site->seen.ids, id, bytes) |= site->is_looking_up;
        return false;
    }
    if (is_withheld) {
        (void)dr_set_add(&site->avoided, id, bytes);
        return false;
    }
    site->count++;
    subject_rowset_add(&site->seen, row, id, bytes);
    *dr_set_put(&site->seen.ids, id, bytes) = site->is_looking_up;
    return subject_ok(s);
}

bool subject_site_has_looked_up(const struct subject_site *site, const char *id, size_t bytes)
{
    return dr_set_get(&site->seen.ids, id, bytes) != 0;
}

void subject_site_stand_in(struct subject_search *s, const struct subject_site *site,
                           const struct dr_subject_place *p, const json_t *given, subject_take take,
                           void *arg)
{
    struct subject_site copy = *site;
    copy.place = p;
    copy.root = &copy;
    copy.given = given;
    copy.take = take;
    copy.take_arg = arg;
    copy.values = dr_calloc(p->lookup_count, sizeof *copy.values);
    init_items(&copy);
    if (subject_ok(s)) {
        (void)subject_values_make(s, &copy);
        (copy.table != nullptr ? subject_rows_read : subject_items_read)(s, &copy);
    }
    fini_items(&copy);
    dr_free(copy.values);
}

void subject_note_id(void *set, json_t *row, const char *id, size_t bytes)
{
    (void)dr_set_add(set, id, bytes);
}

void subject_site_read(struct subject_search *s, struct subject_site *site)
{
    if (subject_values_make(s, site)) {
        subject_site_stand_in(s, site, site->place, nullptr, subject_note_id, &site->avoided);
    }
    site->is_looking_up = true;
    (site->table != nullptr ? subject_rows_read : subject_items_read)(s, site);
    site->is_looking_up = false;
}

bool subject_site_starts_at_identity(const struct subject_site *site)
{
    for (uint32_t i = 0; site->root == site && i < site->place->lookup_count; i++) {
        if (site->place->lookup[i].source == nullptr) {
            return true;
        }
    }
    return false;
}

bool subject_is_lead(const struct subject_search *s, const struct subject_site *site)
{
    bool is_lead = false;
    for (size_t i = 0; i < site->index && i < s->map->place_count; i++) {
        const struct dr_subject_place *p = s->map->place[i];
        for (uint32_t k = 0; k < p->lead_count; k++) {
            is_lead |= p->lookup[p->lookup_count + k].source == site->place;
        }
    }
    return is_lead;
}

static void want_values(struct subject_search *s, const struct dr_subject_lookup *l)
{
    for (uint32_t t = 0; l->source != nullptr && !l->source->is_pending && t < l->term_count; t++) {
        for (uint32_t i = 0; i < l->term[t].piece_count; i++) {
            if (l->term[t].piece[i].is_reference) {
                subject_site_want(s->site[l->source->index], l->term[t].piece[i].text,
                                  l->term[t].where);
            }
        }
    }
}

static void add_place(struct subject_search *s, const struct dr_subject_place *p)
{
    struct subject_site *site = subject_site_add(s, p);
    const size_t bytes = (p->lookup_count + 1) * sizeof *site->values;
    struct subject_values *values = dr_arena_alloc(s->arena, bytes);
    if (site == nullptr || !subject_ok(s)) {
        return;
    }
    site->is_listed = true;
    site->root = p->root != nullptr ? s->site[p->root->index] : site;
    site->has_own_job =
        p->action == DR_SUBJECT_MASK || (p->root == nullptr && p->action == DR_SUBJECT_DELETE);
    site->sharing = p->action == DR_SUBJECT_KEEP && p->sharing == DR_SUBJECT_UNDECIDED
                        ? DR_SUBJECT_SHARED_KEEP
                        : p->sharing;
    if (s->takes_shared) {
        site->sharing = DR_SUBJECT_SHARED_ERASE;
    }
    site->values = memset(values, 0, bytes);
    subject_site_clear(site);
    for (uint32_t i = 0; i < p->lookup_count; i++) {
        want_values(s, &p->lookup[i]);
    }
}

static const char *advise_on_shared(const struct subject_site *site)
{
    if (site->table == nullptr) {
        return site->action == DR_SUBJECT_MASK ? ", or \"elements\" to mask a part of an array"
                                               : "";
    }
    return ", or make the link to the other person a mention";
}

/* Warns of gaps in the search. Unsearchable paths also enter the certificate's "not_searched". */
static void warn_about(struct subject_search *s, const struct subject_site *site)
{
    for (size_t i = 0; i < site->blind_paths->count; i++) {
        subject_record_unsearched(s, site, site->place->table,
                                  dr_arena_printf(s->arena,
                                                  "%s may have values at %s, which could not be "
                                                  "searched; create a payload index on that path",
                                                  dr_nouns_of(site->place->url)->items,
                                                  dr_set_key(site->blind_paths, i, nullptr)));
    }
    if (site->near_misses > 0) {
        dr_warn(s->warnings, DR_WARN_ITEMS_STAY,
                "%s: items that are left out, because they differ in case, "
                "accents or spaces: %" PRIu64 "; see ignore_case",
                site->name, site->near_misses);
    }
    if (site->misfits > 0) {
        dr_warn(s->warnings, DR_WARN_NOT_FOUND,
                "%s: values that find nothing, because the field has another "
                "type: %" PRIu64,
                site->name, site->misfits);
    }
    if ((!site->is_searched || site->is_partial) && site->root == site) {
        dr_warn(s->warnings, DR_WARN_NOT_SEARCHED,
                "%s was not searched%s, because it needs another identity", site->name,
                site->is_searched ? " in full" : "");
    }
    /* decisions.c names the link that leads to a child's shared rows. */
    const struct dr_subject_link *link = site->place->link;
    const bool is_named_by_link =
        site->root != site || (link != nullptr && link->meaning == DR_SUBJECT_OWNER);
    const bool is_undecided =
        site->shared > 0 && site->sharing == DR_SUBJECT_UNDECIDED && !is_named_by_link;
    if (is_undecided && link != nullptr) {
        dr_warn(s->warnings, DR_WARN_ITEMS_STAY,
                "%s: rows that are left out, because they also belong to somebody else: %" PRIu64
                "; give the link %s \"shared: keep\" or \"shared: erase\"",
                site->name, site->shared, link->name);
    } else if (is_undecided) {
        dr_warn(s->warnings, DR_WARN_ITEMS_STAY,
                "%s: items that are left out, because they also belong to "
                "somebody else: %" PRIu64 "; give %s \"shared: keep\" or "
                "\"shared: erase\"%s",
                site->name, site->shared, site->place->name, advise_on_shared(site));
    }
}

/* ---- passes ---- */

/* A child gives the values of the person's rows under every root. */
static void begin_gathering(struct subject_search *s)
{
    for (size_t i = 0; !s->map->is_converted_for_erasure && i < s->map->place_count; i++) {
        struct subject_site *site = s->site[i];
        if (site->root != site && site->wanted.count > 0 && site->gathered == nullptr) {
            site->gathered = json_array();
        }
    }
}

static size_t count_gathered(const struct subject_search *s, const struct subject_site *root)
{
    size_t count = 0;
    for (uint32_t i = 0; i < root->place->lookup_count; i++) {
        const struct dr_subject_place *source = root->place->lookup[i].source;
        count += source != nullptr ? json_array_size(s->site[source->index]->gathered) : 0;
    }
    return count;
}

static void read_root(struct subject_search *s, struct subject_site *root)
{
    root->sources_read = count_gathered(s, root);
    subject_site_read(s, root);
    subject_rows_follow(s, root);
    for (size_t k = 0; k < s->site_count; k++) {
        s->site[k]->is_searched = s->site[k]->root->is_searched;
    }
}

/* The first root whose sources have gained rows under a later root, or NULL. */
static struct subject_site *find_outdated(const struct subject_search *s)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        struct subject_site *site = s->site[i];
        if (site->root == site && count_gathered(s, site) != site->sources_read) {
            return site;
        }
    }
    return nullptr;
}

/* Those of a site that gathers rows may be outdated within a pass. */
static void forget_shared_values(struct subject_search *s, bool is_new_pass)
{
    const char *name;
    json_t *ignored;
    void *next;
    json_object_foreach_safe(s->shared_values, next, name, ignored)
    {
        const struct dr_subject_place *source = nullptr;
        const char *path = nullptr;
        (void)dr_subject_map_resolve(s->map, name, &source, &path);
        if (is_new_pass || (source != nullptr && s->site[source->index]->gathered != nullptr)) {
            (void)json_object_del(s->shared_values, name);
        }
    }
}

static void read_places(struct subject_search *s)
{
    begin_gathering(s);
    (void)json_object_clear(s->usable);
    for (const struct subject_site *first = s->site[0]; subject_ok(s) && first != nullptr;
         first = find_outdated(s)) {
        forget_shared_values(s, first == s->site[0]);
        for (size_t i = first->index; subject_ok(s) && i < s->map->place_count; i++) {
            if (s->site[i]->root == s->site[i]) {
                read_root(s, s->site[i]);
            }
        }
    }
}

static void forget_pass(struct subject_search *s)
{
    for (size_t i = 0; i < s->site_count; i++) {
        subject_site_clear(s->site[i]);
    }
    for (size_t i = 0; i < s->link_count; i++) {
        s->link[i]->followed = 0;
        json_decref(s->link[i]->gone_keys);
        s->link[i]->gone_keys = nullptr;
    }
    for (size_t i = 0; i < s->table_count; i++) {
        s->table[i].has_lost_masked = false;
    }
    memset(s->is_found, 0, json_array_size(s->people) * sizeof *s->is_found);
}

bool subject_is_deleted(const struct subject_search *s, const struct dr_sql_table *t,
                        const char *id, size_t bytes)
{
    for (size_t i = 0; t != nullptr && i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        if (site->table == t && site->action == DR_SUBJECT_DELETE &&
            dr_set_has(&site->seen.ids, id, bytes)) {
            return true;
        }
    }
    return false;
}

static void count_shared(const struct subject_search *s, struct subject_site *site)
{
    site->shared = 0;
    for (size_t n = 0, bytes = 0; n < site->avoided.count; n++) {
        const char *id = dr_set_key(&site->avoided, n, &bytes);
        site->shared += !dr_set_has(&site->seen.ids, id, bytes) &&
                        !subject_is_deleted(s, site->table, id, bytes);
    }
}

/* What is claimed, withheld or learned stays so, and each further pass has more of it. So this
 * ends. */
static void run_passes(struct subject_search *s)
{
    read_places(s);
    while (subject_ok(s) && (subject_claim_third_parties(s) || subject_owners_judge(s) ||
                             subject_identities_learn(s))) {
        forget_pass(s);
        read_places(s);
    }
    for (size_t i = 0; subject_ok(s) && i < s->site_count; i++) {
        count_shared(s, s->site[i]);
        warn_about(s, s->site[i]);
    }
    subject_earlier_rows_report(s);
    subject_decisions_report(s);
    subject_omit(s);
    const bool shows_blocked = !s->wants_items && !s->takes_shared;
    if (s->is_erasing || shows_blocked) {
        subject_links_check(s);
    }
    subject_decisions_report_mentions(s);
    if (s->is_erasing) {
        subject_traces_follow(s);
    }
    subject_outside_collect(s);
}

void subject_search_begin(struct subject_search *s)
{
    s->arena = dr_arena_create(BLOCK_BYTES);
    s->warnings = dr_warnings_create(s->arena);
    s->lasting_warnings = dr_warnings_create(s->arena);
    s->refused = json_array();
    s->outside = json_array();
    s->sent = json_array();
    s->vacated = json_object();
    s->unsearched = json_array();
    s->left_copies = json_array();
    s->decided_links = json_array();
    s->open_links = json_array();
    s->unused_identities = json_array();
    s->taken_identities = json_object();
    s->masks = json_array();
    s->shared_values = json_object();
    s->usable = json_object();
    s->is_found = dr_calloc(json_array_size(s->people) + 1, sizeof *s->is_found);
    if (!subject_ok(s)) {
        return;
    }
    for (uint32_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        add_place(s, s->map->place[i]);
    }
    for (uint32_t i = 0; subject_ok(s) && i < s->map->outside_count; i++) {
        for (uint32_t k = 0; k < s->map->outside[i].lookup_count; k++) {
            want_values(s, &s->map->outside[i].lookup[k]);
        }
    }
}

void subject_search_prepare(struct subject_search *s)
{
    assert(dr_subject_map_has_links(s->map));
    subject_search_begin(s);
    dr_sqldb_catalog_begin();
    subject_tables_describe_places(s);
    subject_tables_list_references(s, subject_reference_owns);
    dr_sqldb_catalog_end();
    subject_links_follow(s);
}

void subject_search_run(struct subject_search *s)
{
    subject_search_prepare(s);
    if (s->site_count == 0) { /* it has failed before its first place */
        return;
    }
    subject_earlier_rows_load(s);
    subject_decisions_prepare(s);
    subject_traces_choose(s);
    subject_names_choose(s);
    subject_people_resolve(s);
    dr_warnings_add_all(s->lasting_warnings, s->warnings);
    run_passes(s);
    if (!s->keeps_connections) {
        subject_tables_close(s);
    }
}

void subject_search_repeat(struct subject_search *s)
{
    s->warnings = dr_warnings_create(s->arena);
    dr_warnings_add_all(s->warnings, s->lasting_warnings);
    for (size_t i = 0; i < s->site_count; i++) { /* an owner may turn out to be one of the people */
        dr_set_fini(s->site[i]->withheld);
    }
    dr_set_fini(&s->touched);
    (void)json_array_clear(s->unsearched);
    subject_blockers_forget(s);
    forget_pass(s);
    run_passes(s);
}

void subject_search_fini(struct subject_search *s)
{
    for (size_t i = 0; i < s->site_count; i++) {
        struct subject_site *site = s->site[i];
        fini_items(site);
        dr_set_fini(&site->names);
        dr_set_fini(&site->not_exported);
        dr_set_fini(&site->fields);
        dr_set_fini(&site->wanted);
        json_decref(site->spellings);
        dr_set_fini(site->blind_paths);
        dr_set_fini(&site->traced);
        json_decref(site->asked);
        dr_set_fini(&site->absent);
        dr_free(site->own);
        dr_free(site->wanted_by);
        dr_set_fini(&site->claimed);
        dr_set_fini(site->withheld);
    }
    for (size_t i = 0; i < s->link_count; i++) {
        dr_set_fini(&s->link[i]->personal);
        json_decref(s->link[i]->gone_keys);
    }
    for (size_t i = 0; i < s->table_count; i++) {
        dr_sql_table_destroy(s->table[i].table);
        subject_rowset_fini(&s->table[i].third_parties);
        dr_set_fini(&s->table[i].needed);
        dr_set_fini(&s->table[i].blocked);
        dr_set_fini(&s->table[i].cleared);
        subject_rowset_fini(&s->table[i].masked);
    }
    json_decref(s->left_parents);
    json_decref(s->unsearched);
    json_decref(s->left_copies);
    json_decref(s->decided_links);
    json_decref(s->open_links);
    json_decref(s->unused_identities);
    json_decref(s->taken_identities);
    json_decref(s->masks);
    json_decref(s->other_addresses);
    json_decref(s->refused);
    json_decref(s->outside);
    json_decref(s->sent);
    json_decref(s->vacated);
    json_decref(s->completed);
    json_decref(s->former_masks);
    json_decref(s->shared_values);
    json_decref(s->usable);
    dr_set_fini(&s->touched);
    dr_str_fini(&s->joined);
    dr_free(s->is_found);
    dr_arena_destroy(s->arena);
    *s = (struct subject_search){};
}

/* ---- the result ---- */

static json_t *site_json(const struct subject_search *s, const struct subject_site *site)
{
    const struct dr_subject_place *p = site->place;
    const struct dr_sql_table *t = site->table;
    json_t *j = json_pack(
        "{s:s, s:s?, s:s, s:s, s:s?, s:s?, s:s, s:s?, s:b, s:I}", "place", site->name, "child_of",
        site->root != site ? site->root->name : nullptr, "store", p->store, "engine",
        dr_url_engine(p->url), "database", t != nullptr ? t->schema : p->database, "table",
        t != nullptr ? t->listed_name : p->table, "action", dr_subject_action_name(site->action),
        "reason", site->reason, "searched", site->is_searched, "count", (json_int_t)site->count);
    dr_json_put(&j, "shared", json_integer((json_int_t)site->shared));
    if (s->is_erasing) {
        dr_json_put(&j, "held", json_integer((json_int_t)site->held));
    }
    if (site->blocked > 0) {
        dr_json_put(&j, "blocked", json_integer((json_int_t)site->blocked));
    }
    if (s->wants_items) {
        dr_json_put(&j, "items", json_incref(site->items));
    }
    for (size_t i = 0; s->wants_items && i < site->not_exported.count; i++) {
        (void)json_array_append_new(subject_member(j, "not_exported", json_array),
                                    json_string(dr_set_key(&site->not_exported, i, nullptr)));
    }
    return j;
}

json_t *subject_search_json(const struct subject_search *s)
{
    const size_t people = json_array_size(s->people);
    json_t *places = json_array();
    json_t *missing = json_array();
    for (size_t i = 0; i < s->map->place_count; i++) {
        for (size_t k = i; s->site[i]->root == s->site[i] && k < s->site_count; k++) {
            if (s->site[k]->root == s->site[i] && !s->site[k]->is_unreached) {
                dr_json_push(&places, site_json(s, s->site[k]));
            }
        }
    }
    for (uint32_t i = 0; i < s->map->inactive_count; i++) {
        const struct dr_subject_place *p = s->map->place[s->map->place_count + i];
        DR_AUTO(json) json_t *none = json_array();
        struct subject_site site = {
            .place = p, .root = &site, .name = p->name, .action = p->action, .items = none};
        json_t *row = p->is_pending ? site_json(s, &site) : nullptr;
        dr_json_put(&row, "pending", json_true());
        (void)json_array_append_new(places, row);
    }
    for (size_t i = 0; i < people; i++) {
        if (!s->is_found[i] && json_object_size(json_array_get(s->people, i)) > 0) {
            dr_json_push(&missing, json_integer((json_int_t)i + 1));
        }
    }
    json_t *found =
        json_pack("{s:I, s:I, s:o, s:O, s:I, s:o, s:o}", "people", (json_int_t)people, "found",
                  (json_int_t)(people - json_array_size(missing) - json_array_size(s->refused)),
                  "not_found", missing, "refused", s->refused, "others", (json_int_t)s->others,
                  "warnings", dr_warnings_to_texts(s->warnings), "places", places);
    dr_json_put(&found, "links", json_incref(s->decided_links));
    dr_json_put(&found, "open_links", json_incref(s->open_links));
    dr_json_put(&found, "unused_identities", json_incref(s->unused_identities));
    DR_JSON_EACH (row, s->outside) {
        (void)json_array_append_new(
            subject_member(found, "outside", json_array),
            json_pack("{sO sO sO sO}", "place", json_object_get(row, "place"), "party",
                      json_object_get(row, "party"), "early", json_object_get(row, "early"),
                      "values", json_object_get(row, "values")));
    }
    return found;
}
