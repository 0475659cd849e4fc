/* SPDX-License-Identifier: Apache-2.0 */
/* Prepares a replay: walks through every place of the map, and takes the values whose hashes are on
 * record as the people and identifiers of the job. Only reads. Runs on the planning thread. */
#include <string.h>
#include <strings.h>

#include "base/url.h"
#include "data/warning.h"
#include "engine/expiry/erasures.h"
#include "engine/privacy/erasure/recall.h"
#include "engine/queue/erasures.h"
#include "jobs/subject_erase/kind_private.h"
#include "jobs/subject_erase/walk/archives.h"
#include "sql/table/outline.h"
#include "sql/table/rowid.h"

struct walk {
    struct subject_search *search; /* for nobody: it gives the sites and their tables */
    struct dr_recall *recall;
    json_t *rest, *known; /* see subject_erasure */
    const struct subject_site *site;
    struct dr_recall_place place;
    struct dr_archived_table table;
    struct dr_value *value; /* of an SQL row */
    bool *is_read;          /* for each of its columns */
};

/* The usual names for the time of an item's creation, the most telling first. */
static const char *const creation_fields[] = {
    "created_at",    "createdAt",     "created_on",        "createdOn",     "created",
    "inserted_at",   "date_joined",   "joined_at",         "joinedAt",      "user_registered",
    "registered_at", "registeredAt",  "registered",        "signed_up_at",  "signup_date",
    "creation_date", "creation_time", "date_created",      "dateCreated",   "created_date",
    "create_date",   "create_time",   "created_time",      "subscribed_at", "subscribedAt",
    "registered_on", "joined",        "registration_date", nullptr};

/* Whether the key is a value that the person has chosen, such as their address or login. */
static bool has_chosen_key(const struct subject_site *site)
{
    for (uint32_t i = 0; site->root == site && i < site->place->lookup_count; i++) {
        const struct dr_subject_lookup *l = &site->place->lookup[i];
        if (l->term[0].field != nullptr && subject_compares_key(site, l) &&
            !dr_outline_has_word(l->term[0].piece[0].text, "id uid uuid")) {
            return true;
        }
    }
    return false;
}

/* ---- SQL ---- */

/* A row that stays keeps its key from being given out again. */
static enum dr_code check_key_lasts(const struct subject_site *site, bool *lasts_out,
                                    struct dr_err *err)
{
    const struct dr_sql_table *t = site->table;
    *lasts_out = site->action != DR_SUBJECT_DELETE;
    if (*lasts_out || t->key.count != 1) {
        return DR_OK;
    }
    bool is_reused = false;
    DR_TRY(dr_sql_table_reuses_keys(site->db, t, &is_reused, err));
    const struct dr_sql_column *key = &t->column[t->key.at[0]];
    const bool is_chosen =
        key->logical == DR_LOGICAL_TEXT &&
        (has_chosen_key(site) || !dr_outline_has_word(key->name, "id uid uuid guid"));
    *lasts_out = !is_reused && !is_chosen;
    return DR_OK;
}

/* Has the walk read the columns with the time of a row's creation. */
static void choose_creation_columns(struct walk *w)
{
    const struct dr_sql_table *t = w->site->table;
    for (const char *const *name = creation_fields; *name != nullptr; name++) {
        for (uint32_t i = 0; !t->has_unreadable_column && i < t->column_count; i++) {
            if (strcasecmp(t->column[i].name, *name) == 0 && !t->column[i].is_stamped) {
                w->is_read[i] = true;
                erasure_names_add(w->search->arena, &w->place.created, t->column[i].name);
            }
        }
    }
}

static enum dr_code take_row(void *arg, const struct dr_value *value, uint32_t count,
                             struct dr_err *err)
{
    struct walk *w = arg;
    for (uint32_t i = 0; i < w->table.shape.column_count; i++) {
        w->value[i] = w->is_read[i] ? *value++ : (struct dr_value){.type = DR_V_NULL};
    }
    const struct dr_archived_row row = {.table = &w->table, .value = w->value};
    return dr_recall_offer(w->recall, &w->place, &row, err);
}

static void add_select(struct walk *w, struct dr_str *sql)
{
    const struct dr_sql_table *t = w->site->table;
    DR_EACH_PLACE (place, w->place.places) {
        DR_EACH_FIELD (f, place->match) {
            const struct dr_sql_column *c = subject_column_of(t, f->path);
            if (c != nullptr) {
                w->is_read[c - t->column] = true;
            }
        }
    }
    for (uint32_t i = 0; i < t->key.count; i++) {
        w->is_read[t->key.at[i]] = true;
        erasure_names_add(w->search->arena, &w->place.key, t->column[t->key.at[i]].name);
    }
    dr_str_add(sql, "SELECT ");
    for (uint32_t i = 0; i < t->column_count; i++) {
        if (w->is_read[i]) {
            dr_str_addf(sql, "%s, ", t->column[i].read);
        }
    }
    dr_str_addf(sql, "1 FROM %s", t->quoted);
}

static enum dr_code walk_table(struct walk *w, struct dr_err *err)
{
    const struct dr_sql_table *t = w->site->table;
    DR_AUTO(str) struct dr_str sql = {};
    w->table = (struct dr_archived_table){.engine = dr_url_engine(w->site->place->url),
                                          .shape = {.schema = t->schema,
                                                    .table = t->listed_name,
                                                    .column_count = t->column_count,
                                                    .column = t->column}};
    w->value = dr_arena_array(w->search->arena, t->column_count, sizeof *w->value);
    w->is_read = dr_arena_array(w->search->arena, t->column_count, sizeof *w->is_read);
    memset(w->is_read, 0, t->column_count * sizeof *w->is_read);
    choose_creation_columns(w);
    DR_TRY(check_key_lasts(w->site, &w->place.is_key_lasting, err));
    add_select(w, &sql);
    return dr_sqldb_query(w->site->db, sql.data, nullptr, 0, take_row, w, err);
}

/* ---- the other stores ---- */

/* The folders that hold the place's objects. NULL: the whole bucket. */
static json_t *prefixes_of(const struct walk *w)
{
    json_t *list = json_array();
    DR_EACH_PLACE (place, w->place.places) {
        const char *template = erasure_text(place->match, "key");
        size_t bytes = strcspn(template, "{*?\\");
        while (bytes > 0 && template[bytes - 1] != '/') {
            bytes--;
        }
        dr_json_push(&list, bytes > 0 ? json_stringn(template, bytes) : nullptr);
    }
    return list;
}

/* Keys and objects come without their values, and are a table of names. */
static enum dr_code take_batch(void *arg, const struct dr_batch *batch, struct dr_rows *rows,
                               struct dr_err *err)
{
    struct walk *w = arg;
    const struct dr_archived_row *row = nullptr;
    for (uint64_t i = 0; rows == nullptr && i < batch->count; i++) {
        const struct dr_value name = {
            .type = DR_V_TEXT, .data = batch->item[i].key, .len = batch->item[i].key_len};
        DR_TRY(dr_recall_offer(w->recall, &w->place,
                               &(struct dr_archived_row){.table = &w->table, .value = &name}, err));
    }
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && rows != nullptr && (rc = dr_rows_next(rows, &row, err)) == DR_OK &&
           row != nullptr) {
        rc = dr_recall_offer(w->recall, &w->place, row, err);
    }
    return rc;
}

/* A date is wrapped in Extended JSON, and an ObjectId begins with the time of its creation. */
static void choose_creation_fields(struct walk *w)
{
    struct dr_arena *arena = w->search->arena;
    const struct dr_store_subject *traits = w->site->place->traits;
    for (const char *const *name = creation_fields; *name != nullptr; name++) {
        if (traits->fields_member != nullptr) {
            erasure_names_add(arena, &w->place.created,
                              dr_arena_printf(arena, "%s.%s", traits->fields_member, *name));
        } else {
            erasure_names_add(arena, &w->place.created, *name);
            erasure_names_add(arena, &w->place.created, dr_arena_printf(arena, "%s.$date", *name));
        }
    }
    erasure_names_add(arena, &w->place.created,
                      dr_arena_printf(arena, "%s.$oid", traits->key_field));
}

static enum dr_code walk_items(struct walk *w, struct dr_err *err)
{
    const struct dr_subject_place *p = w->site->place;
    struct dr_sql_column name = {.name = "key", .type = "text", .logical = DR_LOGICAL_TEXT};
    DR_AUTO(json) json_t *folders = p->traits->key_field == nullptr ? prefixes_of(w) : nullptr;
    const struct dr_subject_scan scan = {p->database, p->table, .folders = folders};
    if (p->traits->key_field != nullptr) {
        erasure_names_add(w->search->arena, &w->place.key, p->traits->key_field);
        choose_creation_fields(w);
        w->place.is_key_lasting = p->action != DR_SUBJECT_DELETE || !has_chosen_key(w->site);
    }
    w->table = (struct dr_archived_table){
        .kind = DR_ARCHIVED_KEY, .engine = "", .shape = {.column_count = 1, .column = &name}};
    DR_AUTO(json) json_t *gaps = json_array();
    const struct subject_visitor visitor = {take_batch, w, gaps};
    const enum dr_code rc = subject_items_scan(p->traits, p->url, &scan, &visitor, err);
    w->table = (struct dr_archived_table){};
    if (rc == DR_OK && json_array_size(gaps) > 0) {
        return dr_fail(err, DR_REFUSED, "%s", json_string_value(json_array_get(gaps, 0)));
    }
    return rc;
}

/* ---- all places ---- */

/* Such as the masked address of an order. The order no longer names the person, so a finish that
 * found the address again would take it for somebody else's. */
static bool is_masked_already(const struct walk *w, const struct subject_site *root)
{
    bool is_masked = w->rest != nullptr && root->root == root && root->action == DR_SUBJECT_MASK &&
                     !subject_site_starts_at_identity(root);
    for (size_t i = 0; is_masked && i < w->search->site_count; i++) {
        const struct subject_site *site = w->search->site[i];
        is_masked = site->root != root || dr_erasure_count_at(w->rest, site->name, "held") == 0;
    }
    return is_masked;
}

/* The rows of a child table are found by their parents. It is read only to learn which of its keys
 * have been given out again, or to find the masked parents of rows that were held. Offers the items
 * to w->recall, and adds "ROOT.*" to w->known for a child that had held rows. */
static void walk_site(struct walk *w, const struct subject_site *site, struct erasure_place *all)
{
    struct subject_search *s = w->search;
    w->place = (struct dr_recall_place){.starts_at_identity = subject_site_starts_at_identity(site),
                                        .is_person = site->is_person};
    const bool was_held = dr_erasure_count_at(w->rest, site->name, "held") > 0;
    if (was_held && site->root != site) {
        subject_put(s, w->known, dr_arena_printf(s->arena, "%s.*", site->root->name), json_array());
    }
    DR_EACH_PLACE (place, all) {
        if (strcmp(place->name, site->name) == 0 &&
            (site->root == site || was_held || erasure_first(place->gives) != nullptr)) {
            (void)erasure_places_add(s->arena, &w->place.places, *place);
        }
    }
    w->site = site;
    w->place.is_emptied = subject_finish_is_emptied(s, w->rest, site);
    if (subject_ok(s) && !is_masked_already(w, site) && dr_recall_is_needed(w->recall, &w->place)) {
        (void)subject_check(
            s, site, site->table != nullptr ? walk_table(w, &s->err) : walk_items(w, &s->err));
        dr_recall_end_place(w->recall);
    }
}

/* Other identifiers are named PLACE.FIELD. */
static bool has_only_identities(json_t *values)
{
    void *at = json_object_iter(values);
    while (at != nullptr && strchr(json_object_iter_key(at), '.') == nullptr) {
        at = json_object_iter_next(values, at);
    }
    return at == nullptr;
}

/* Appends the people among `found` to e->people. One of somebody's identities, found by itself
 * elsewhere, is not a further person. */
static void take_people(struct subject_search *s, struct subject_erasure *e, const json_t *found)
{
    DR_AUTO(set) struct dr_set seen = {};
    for (size_t n = 0, count = json_array_size(found); n < 2 * count; n++) {
        json_t *values = json_array_get(found, n < count ? n : n - count);
        const size_t before = seen.count;
        if ((json_object_size(values) > 1) != (n < count) || !has_only_identities(values)) {
            continue;
        }
        DR_JSON_MEMBERS (name, value, values) {
            (void)dr_set_add_text(
                &seen, dr_arena_printf(s->arena, "%s=%s", name, json_string_value(value)));
        }
        if (n < count || seen.count > before) {
            subject_push(s, e->people, json_incref(values));
        }
    }
}

static void take_found(struct subject_search *s, struct subject_erasure *e, const json_t *found)
{
    take_people(s, e, found);
    DR_JSON_EACH (values, found) {
        if (has_only_identities(values)) {
            continue;
        }
        DR_JSON_MEMBERS (name, value, values) {
            subject_push(s, subject_member(e->known, name, json_array), json_incref(value));
        }
    }
}

static void walk_all(struct walk *w, struct dr_request *r)
{
    struct subject_search *s = w->search;
    struct dr_erasure_record record = subject_record(s); /* only its places are needed */
    dr_erasure_record_fini(&record);
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        for (size_t k = i; s->site[i]->root == s->site[i] && k < s->site_count; k++) {
            if (s->site[k]->root == s->site[i]) {
                walk_site(w, s->site[k], s->recorded);
            }
        }
    }
    for (uint32_t i = 0; i < s->map->identity_count; i++) { /* on record, even if no item has it */
        struct erasure_place way = {.match = erasure_fields_create(s->arena)};
        erasure_put(s->arena, way.match, "",
                    dr_arena_printf(s->arena, "{%s}", s->map->identity[i]));
        if (dr_recall_is_needed(w->recall, &(struct dr_recall_place){.places = &way})) {
            subject_put(s, ((struct subject_erasure *)r->details)->known, s->map->identity[i],
                        json_array());
        }
    }
    DR_AUTO(json) json_t *result = dr_recall_result(w->recall);
    const json_int_t spared = dr_json_get_integer(result, "spared");
    const char *doubted = dr_json_get_text(result, "doubted");
    if (doubted != nullptr && json_object_get(r->json, "since") == nullptr) {
        subject_fail(s, DR_REFUSED,
                     "%s has an item with the identifier of an erased person, and nothing shows "
                     "whether it is from a backup or they have signed up again; give ‹since› the "
                     "time of the backup",
                     doubted);
    }
    if (subject_have(s, result != nullptr)) {
        take_found(s, r->details, json_object_get(result, "found"));
        subject_put(s, r->json, "people_count",
                    json_integer((json_int_t)json_array_size(s->people)));
        subject_finish_limit_people(r->details, r->json, "people_count");
    }
    if (subject_ok(s) && spared > 0) {
        ((struct subject_erasure *)r->details)->has_spared = true;
        dr_warn(
            r->warnings, DR_WARN_ITEMS_STAY,
            "items that have an identifier of an erased person, but stay because they seem to be "
            "somebody else's: %" JSON_INTEGER_FORMAT
            ", such as %s. Check them, and use drover subject erase if it is the same person",
            spared, dr_json_get_text(result, "first_spared"));
    }
}

enum dr_code subject_replay_prepare(struct dr_request *r, const struct dr_context *context,
                                    struct dr_err *err)
{
    struct subject_erasure *e = r->details;
    struct subject_search s = {.map = e->map, .people = e->people, .keeps_connections = true};
    struct walk w = {.search = &s, .rest = e->rest, .known = e->known};
    bool has_erasures = false;
    if (context != nullptr && context->queue != nullptr) {
        DR_TRY(dr_queue_has_erasures(context->queue, &has_erasures, err));
    }
    if (!has_erasures) {
        return dr_fail(err, DR_REFUSED,
                       "no erasure is on record here; name the right data folder, or "
                       "use drover subject import");
    }
    s.rc = dr_recall_create(context->queue, e->replay_since_ms, (int64_t)e->finishes, &w.recall,
                            &s.err);
    if (subject_ok(&s)) {
        subject_search_run(&s);
    }
    if (subject_ok(&s)) {
        walk_all(&w, r);
    }
    enum dr_code rc = subject_ok(&s) ? DR_OK : dr_fail_as(err, s.rc, &s.err);
    subject_tables_close(&s);
    subject_search_fini(&s);
    dr_recall_destroy(w.recall);
    return rc;
}
