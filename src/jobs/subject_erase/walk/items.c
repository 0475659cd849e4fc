/* SPDX-License-Identifier: Apache-2.0 */
/* Reads people's documents, keys, objects and points: it plans the job that would delete them, and
 * walks through what that selects. The plan has no queue, so legal holds hide nothing from it. */
#include <string.h>

#include "archive/rows/cell.h"
#include "base/url.h"
#include "data/warning.h"
#include "engine/plan/warnings.h"
#include "jobs/subject_erase/walk/addresses.h"
#include "jobs/subject_erase/walk/archives.h"
#include "jobs/subject_erase/walk/search.h"
#include "store/description.h"

constexpr size_t BLOCK_BYTES = 1024;

struct reading {
    struct subject_search *search;
    struct subject_site *site;
    const struct dr_set *withheld_ids; /* see subject_items_withheld */
    bool with_values;
    bool needs_all; /* otherwise documents are only read to see who else they belong to */
};

static bool has_names(const struct subject_site *site)
{
    return site->place->traits->key_field == nullptr;
}

static void match_key(const struct reading *r, const char *key, size_t bytes)
{
    for (uint32_t i = 0; i < r->site->place->lookup_count; i++) {
        subject_values_match_key(r->search, r->site, i, key, bytes);
    }
}

static void take_name(const struct reading *r, const struct dr_item *item)
{
    DR_AUTO(str) struct dr_str quoted = {};
    match_key(r, item->key, item->key_len);
    if (r->site->place->traits->quote_key != nullptr) {
        r->site->place->traits->quote_key(item->key, item->key_len, &quoted);
        subject_push(r->search, r->site->keys, json_pack("[s]", quoted.data));
    } else {
        (void)json_array_append_new(r->site->keys,
                                    json_pack("[s%]", item->key, (size_t)item->key_len));
    }
}

/* A collection's collation may find strings that differ. Other types are compared as they are. A
 * match marks its people in s->is_found. */
static bool is_exact(const struct reading *r, const json_t *fields)
{
    const struct dr_subject_place *p = r->site->place;
    const json_t *key = json_object_get(fields, p->traits->key_field);
    bool is_equal = false;
    for (uint32_t i = 0; i < p->lookup_count; i++) {
        is_equal |=
            p->lookup[i].by == DR_SUBJECT_BY_FIELDS
                ? subject_values_match(r->search, r->site, i, fields, nullptr)
                : p->traits->has_collations && json_is_string(key) &&
                      subject_values_people(r->search, r->site, &p->lookup[i], key) != nullptr;
    }
    return is_equal || !p->traits->has_collations;
}

static void keep_field(const struct reading *r, const json_t *fields, const char *path, json_t *row)
{
    json_t *texts = json_array();
    subject_extract(r->search, fields, path, texts);
    subject_put(r->search, row, path, texts);
}

/* What other places take from an item, and what shows whose it is. */
static json_t *row_of(const struct reading *r, const json_t *fields)
{
    json_t *row = json_object();
    for (size_t i = 0; i < r->site->wanted.count; i++) {
        keep_field(r, fields, dr_set_key(&r->site->wanted, i, nullptr), row);
    }
    for (size_t i = 0; i < r->site->names.count; i++) {
        keep_field(r, fields, dr_set_key(&r->site->names, i, nullptr), row);
    }
    if (r->site->is_person) { /* for contradictions.c */
        keep_field(r, fields, subject_key_of(r->site), row);
        for (uint32_t i = 0; i < r->search->map->identity_count; i++) {
            keep_field(r, fields, r->search->map->identity[i], row);
        }
    }
    subject_addresses_keep(r->search, r->site, fields, row);
    for (size_t n = 0; n <= r->search->map->place_count; n++) { /* a stand-in is not in the map */
        const struct subject_site *site = n > 0 ? r->search->site[n - 1] : r->site;
        const struct dr_subject_place *p = site->place;
        for (uint32_t i = 0; subject_share_items(site, r->site) && i < p->lookup_count; i++) {
            for (uint32_t k = 0;
                 k < p->lookup[i].term_count && p->lookup[i].term[k].field != nullptr; k++) {
                keep_field(r, fields, p->lookup[i].term[k].field, row);
            }
        }
    }
    return row;
}

/* Replaces JSON that a row gives as text because of its size. */
static void parse_large(json_t **value)
{
    const json_t *text = json_object_size(*value) == 1 ? json_object_get(*value, "$json") : nullptr;
    if (!json_is_string(text)) {
        return;
    }
    json_t *tree =
        json_loadb(json_string_value(text), json_string_length(text), JSON_ALLOW_NUL, nullptr);
    if (tree != nullptr) {
        json_decref(*value);
        *value = tree;
    }
}

json_t *subject_item_json(const struct dr_store_subject *traits, const struct dr_archived_row *row)
{
    json_t *item = dr_cell_row_json(row);
    parse_large(&item);
    json_t *fields = json_incref(json_object_get(item, traits->fields_member));
    if (fields != nullptr) {
        parse_large(&fields);
        dr_json_put(&item, traits->fields_member, fields);
    }
    return item;
}

json_t *subject_item_fields(const struct dr_store_subject *traits, json_t *item)
{
    if (traits->fields_member == nullptr || item == nullptr) {
        return json_incref(item);
    }
    json_t *fields =
        json_pack("{s:O*}", traits->key_field, json_object_get(item, traits->key_field));
    (void)json_object_update(fields, json_object_get(item, traits->fields_member));
    return fields;
}

static void match_key_field(const struct reading *r, const json_t *key)
{
    DR_AUTO(json) json_t *texts = json_array();
    subject_extract(r->search, key, "", texts);
    const json_t *text = json_array_get(texts, 0);
    if (text != nullptr) {
        match_key(r, json_string_value(text), json_string_length(text));
    }
}

/* A mask replaces all entries of a list, also those that mention somebody else. May mark
 * s->is_found. */
static bool mentions_others(const struct reading *r, json_t *row)
{
    const struct dr_subject_place *p = r->site->place;
    bool does = false;
    for (uint32_t i = 0; r->site->is_mention && !does && i < p->lookup_count; i++) {
        const char *field = p->lookup[i].term[0].field;
        const json_t *texts = subject_values_match(r->search, r->site, i, row, nullptr)
                                  ? json_object_get(row, field)
                                  : nullptr;
        DR_AUTO(json) json_t *one = json_copy(row);
        for (size_t n = 0; !does && n < json_array_size(texts); n++) {
            subject_put(r->search, one, field, json_incref(json_array_get(texts, n)));
            does = !subject_values_match(r->search, r->site, i, one, nullptr);
        }
    }
    return does;
}

/* An id may stand under several shard keys, and is then named "ID\nSHARD KEY". If the id is
 * withheld under another shard key, this name is withheld too. */
static void name_item(const struct reading *r, const struct dr_archive_item *item,
                      const json_t *fields, struct dr_str *id)
{
    const json_t *key = json_object_get(fields, r->site->place->traits->shard_member);
    dr_str_addn(id, item->key, item->key_len);
    if (key == nullptr || json_is_null(key)) {
        return;
    }
    const bool is_withheld = dr_set_has_text(r->withheld_ids, dr_str_text(id));
    if (json_is_string(key)) {
        dr_str_addf(id, "\n\"%s", json_string_value(key));
    } else {
        dr_str_addf(id, "\n%" JSON_INTEGER_FORMAT, json_integer_value(key));
    }
    if (is_withheld) { /* a job cannot tell the two apart */
        (void)dr_set_add_text(r->site->withheld, dr_str_text(id));
    }
}

/* subject_site_see, but the later parts of a large value follow its first. */
static bool see_part(const struct reading *r, const struct dr_str *id, bool is_first, json_t *kept)
{
    if (is_first || r->site->take != nullptr) {
        return subject_site_see(r->search, r->site, dr_str_text(id), id->len, kept);
    }
    return dr_set_has(&r->site->seen.ids, dr_str_text(id), id->len);
}

static void take_row(const struct reading *r, const struct dr_archived_row *row)
{
    struct subject_search *s = r->search;
    struct subject_site *site = r->site;
    if (dr_rows_is_attached(row->table) &&
        strcmp(row->table->shape.table, site->place->table) != 0) {
        return; /* the contents of a file go with it */
    }
    DR_AUTO(json) json_t *item = subject_item_json(site->place->traits, row);
    DR_AUTO(json)
    json_t *fields = subject_item_fields(site->place->traits, item);
    json_t *key = json_object_get(item, site->place->traits->key_field);
    match_key_field(r, key);
    const bool is_first = row->position.part <= 1;
    const bool is_large = json_object_get(item, "$json") != nullptr;
    const char *elements = is_large ? nullptr : site->place->elements;
    if (elements != nullptr && !subject_keep_elements(s, site, fields)) {
        return;
    }
    DR_AUTO(json) json_t *kept = row_of(r, fields);
    DR_AUTO(str) struct dr_str id = {};
    name_item(r, row->item, item, &id);
    if (!subject_have(s, item != nullptr && fields != nullptr)) {
        return;
    }
    if (site->sharing != DR_SUBJECT_SHARED_ERASE && site->take == nullptr &&
        mentions_others(r, kept)) {
        (void)dr_set_add(site->withheld, dr_str_text(&id), id.len);
    }
    if (is_large && !r->needs_all) {
        (void)subject_site_see(s, site, dr_str_text(&id), id.len, nullptr);
    } else if (is_large) {
        subject_fail(s, DR_REFUSED,
                     "%s: a document cannot be parsed, so it cannot be searched; exclude it with "
                     "\"when\", and erase it with a job of its own",
                     site->place->where);
    } else if (!is_exact(r, fields)) {
        site->near_misses++;
    } else if (see_part(r, &id, is_first, kept)) {
        if (is_first && has_names(site)) {
            take_name(r, &(struct dr_item){.key = row->item->key, .key_len = row->item->key_len});
        } else if (!has_names(site)) {
            subject_push(s, site->keys,
                         json_pack(site->place->traits->has_local_keys ? "[O, s%]" : "[O]", key,
                                   row->item->key, (size_t)row->item->key_len));
        }
        if (site->action == DR_SUBJECT_MASK && !site->is_mention) {
            subject_review_see(site, "", fields);
            subject_repeated_see(s, site, fields);
        }
        subject_push(s, site->rows, json_incref(kept));
        if (s->wants_items && !site->is_mention) {
            subject_push(s, site->items,
                         elements == nullptr
                             ? json_incref(item)
                             : json_pack("{s:O, s:O}", site->place->traits->key_field, key,
                                         elements, json_object_get(fields, elements)));
        }
    }
}

static enum dr_code take_batch(void *arg, const struct dr_batch *batch, struct dr_rows *rows,
                               struct dr_err *err)
{
    const struct reading *r = arg;
    const struct dr_archived_row *row = nullptr;
    enum dr_code rc = DR_OK;
    for (uint64_t i = 0; rows == nullptr && i < batch->count; i++) {
        const struct dr_item *item = &batch->item[i];
        if (subject_site_see(r->search, r->site, item->key, item->key_len, nullptr) &&
            has_names(r->site)) {
            take_name(r, item);
        }
    }
    while (rows != nullptr && subject_ok(r->search) &&
           (rc = dr_rows_next(rows, &row, err)) == DR_OK && row != nullptr) {
        take_row(r, row);
    }
    return subject_ok(r->search) ? rc : DR_STOPPED;
}

/* Whether a collation could take another text for one of the values. */
static bool has_texts(const struct subject_site *site)
{
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        const json_t *tuples = site->values[i].tuples;
        DR_JSON_EACH (tuple, tuples) {
            const char *text = json_string_value(json_array_get(tuple, 0));
            if (json_array_size(tuple) > 1 || text[strspn(text, "0123456789")] != '\0') {
                return true;
            }
        }
    }
    return false;
}

static void list_gaps(const struct dr_plan *plan, json_t *gaps)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(BLOCK_BYTES);
    for (const struct dr_warning *w = dr_warnings_first(dr_plan_warnings(plan, arena));
         w != nullptr; w = w->next) {
        if (w->code == DR_WARN_NOT_SEARCHED) {
            (void)json_array_append_new(gaps, json_string(w->text));
        }
    }
}

/* Plans the job, which it takes, and visits all that it selects. NULL stands for invalid text. */
static enum dr_code sample_job(json_t *job, bool with_values, const struct subject_visitor *visitor,
                               struct dr_err *err)
{
    static const struct dr_job_rules no_rules = {};
    DR_AUTO(prepared) struct dr_prepared p = {};
    enum dr_error_source error_source = DR_AT_NOTHING;
    if (job == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(dr_job_parse(&no_rules, job, "job", &p, err));
    p.request->is_only_read = true;
    DR_TRY(dr_job_plan(&no_rules, nullptr, &p, &error_source, err));
    list_gaps(p.plan, visitor->gaps);
    return dr_sample_each(&p, with_values, visitor->visit, visitor->arg, err);
}

enum dr_code subject_items_scan(const struct dr_store_subject *traits, const char *url,
                                const struct dr_subject_scan *scan,
                                const struct subject_visitor *visitor, struct dr_err *err)
{
    json_t *job = traits->scan_job(scan);
    if (json_object_get(job, "kind") == nullptr) {
        dr_json_put(&job, "kind", json_sprintf("%s.purge", dr_url_engine(url)));
    }
    dr_json_put(&job, "store", json_string(url));
    dr_json_put(&job, "allow_scan", json_true());
    dr_json_put(&job, "whole_collection", json_true());
    dr_json_put(&job, "irreversible", json_true()); /* so that no undo is checked */
    return sample_job(job, traits->key_field != nullptr, visitor, err);
}

struct dr_set subject_items_withheld(const struct subject_site *site)
{
    struct dr_set ids = {};
    for (size_t n = 0; n < site->withheld->count; n++) {
        const char *id = dr_set_key(site->withheld, n, nullptr);
        if (site->place->traits->shard_member != nullptr && strchr(id, '\n') != nullptr) {
            (void)dr_set_add(&ids, id, strcspn(id, "\n"));
        }
    }
    return ids;
}

static void spell_paths(const struct subject_site *site)
{
    const struct dr_subject_place *p = site->place;
    for (uint32_t i = 0; p->traits->spell_path != nullptr && i < p->lookup_count; i++) {
        const bool has_values = json_array_size(site->values[i].tuples) > 0;
        for (uint32_t k = 0; has_values && k < p->lookup[i].term_count; k++) {
            const char *path = p->lookup[i].term[k].field;
            if (path != nullptr && json_object_get(site->spellings, path) == nullptr) {
                (void)json_object_set_new(site->spellings, path,
                                          p->traits->spell_path(p, path, site->blind_paths));
            }
        }
    }
}

void subject_items_read(struct subject_search *s, struct subject_site *site)
{
    const struct dr_store_subject *traits = site->place->traits;
    DR_AUTO(set) struct dr_set withheld_ids = subject_items_withheld(site);
    const bool is_direct = subject_site_starts_at_identity(site);
    const bool needs_all = s->wants_items || site->wanted.count > 0 ||
                           (!has_names(site) && is_direct) ||
                           (traits->has_collations && (traits->has_local_keys || has_texts(site)));
    const bool is_judged = !has_names(site) && site->sharing != DR_SUBJECT_SHARED_ERASE;
    struct reading r = {s, site, &withheld_ids,
                        needs_all || is_judged || site->action == DR_SUBJECT_MASK, needs_all};
    size_t ways = 0; /* to its items; with two, they may be somebody else's */
    for (size_t i = 0; i < s->map->place_count; i++) {
        ways += subject_share_items(site, s->site[i]) ? s->map->place[i]->lookup_count : 0;
    }
    site->near_misses = 0;
    site->is_read = r.with_values || ways > 1 || is_direct || !s->is_erasing ||
                    traits->only_estimates || site->action == DR_SUBJECT_KEEP ||
                    site->take != nullptr;
    r.with_values |=
        traits->shard_member != nullptr || (traits->only_estimates && !has_names(site));
    spell_paths(site);
    DR_AUTO(json) json_t *jobs = site->is_read ? subject_jobs(s, site, SUBJECT_READ) : nullptr;
    DR_AUTO(json) json_t *gaps = json_array();
    const struct subject_visitor visitor = {take_batch, &r, gaps};
    for (size_t i = 0; subject_ok(s) && i < json_array_size(jobs); i++) {
        struct dr_err err = {};
        const enum dr_code rc =
            sample_job(json_incref(json_array_get(jobs, i)), r.with_values, &visitor, &err);
        if (rc != DR_OK && subject_ok(s)) {
            s->err = err;
            (void)subject_check(s, site, rc);
        }
    }
    DR_JSON_EACH (gap, gaps) {
        subject_record_unsearched(s, site, subject_record_table(s, site), json_string_value(gap));
    }
}

/* ---- the other copy of a reshard ---- */

void subject_record_unsearched(struct subject_search *s, const struct subject_site *site,
                               const char *collection, const char *reason)
{
    dr_warn(s->warnings, DR_WARN_NOT_SEARCHED, "%s was not searched in full: %s", collection,
            reason);
    DR_AUTO(json)
    json_t *row = json_pack("{s:s, s:s, s:s}", "store", site->place->store, "table", collection,
                            "reason", reason);
    DR_JSON_EACH (known, s->unsearched) {
        if (json_equal(known, row)) {
            return;
        }
    }
    subject_push(s, s->unsearched, json_incref(row));
}

/* Adds to s->left_copies, and warns. A copy that cannot be searched does not prevent the erasure:
 * the failure is cleared, and the copy goes to s->unsearched. */
static void search_copy(struct subject_search *s, const struct subject_site *site,
                        const struct dr_subject_place *p, json_int_t op_id)
{
    const struct dr_subject_term *term = &p->lookup[0].term[0];
    struct subject_site copy = *site;
    copy.place = p;
    copy.root = &copy;
    copy.take = subject_note_id;
    DR_AUTO(set) struct dr_set ids = {}, blind = {};
    copy.take_arg = &ids;
    copy.spellings = json_object();
    copy.blind_paths = &blind;
    subject_items_read(s, &copy);
    if (s->rc != DR_NOMEM && (!subject_ok(s) || blind.count > 0)) {
        s->rc = DR_OK;
        dr_err_clear(&s->err);
        subject_record_unsearched(s, site, p->table,
                                  "it is a reshard's other copy and could not be read; finish the "
                                  "reshard or roll it back, and erase again");
    }
    if (ids.count > 0) {
        subject_push(s, s->left_copies,
                     json_pack("{s:s, s:s, s:s, s:s, s:I, s:b}", "store", p->store, "table",
                               p->table, "column",
                               term->field != nullptr ? term->field : p->traits->key_field, "holds",
                               "copies", "items", (json_int_t)ids.count, "kept", false));
        dr_warn(s->warnings, DR_WARN_ITEMS_STAY,
                "%s: %s that stay in %s, the other copy of the reshard in "
                "operation %" JSON_INTEGER_FORMAT ": %zu; finish the reshard or "
                "roll it back, or delete that copy if the reshard was stopped",
                site->name, dr_store_describe(p->url)->nouns.items, p->table, op_id, ids.count);
    }
    json_decref(copy.spellings);
}

void subject_items_search_copies(struct subject_search *s, const struct subject_site *site,
                                 struct dr_queue *q)
{
    DR_AUTO(set) struct dr_set copies = {};
    struct dr_subject_place p = *site->place;
    if (p.traits->find_copies != nullptr && site->action == DR_SUBJECT_DELETE) {
        s->rc = p.traits->find_copies(q, s->map, site->place, &copies, &s->err);
    }
    for (size_t i = 0, bytes = 0; subject_ok(s) && i < copies.count; i++) {
        p.table = dr_set_key(&copies, i, &bytes);
        search_copy(s, site, &p, (json_int_t)dr_set_get(&copies, p.table, bytes));
    }
}
