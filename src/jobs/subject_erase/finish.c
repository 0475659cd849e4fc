/* SPDX-License-Identifier: Apache-2.0 */
/* Erases what legal holds kept from an erasure. That is a replay of this erasure alone, with its
 * saved job, so it needs neither the people's values nor an archive. Blocks; any thread. */
#include <string.h>

#include "base/file.h"
#include "base/text.h"
#include "data/warning.h"
#include "engine/encryption/encryption.h"
#include "engine/expiry/erasures.h"
#include "engine/privacy/subject/review.h"
#include "engine/queue/documents.h"
#include "jobs/subject_erase/kind_private.h"
#include "jobs/subject_erase/walk/archives.h"

json_t *subject_finish_job(const json_t *job)
{
    DR_AUTO(free) char *name = dr_path_absolute(dr_json_get_string(job, "map_name"));
    return json_pack("{s:O*, s:o*, s:O*, s:O*, s:O*, s:O*}", "map", json_object_get(job, "map"),
                     "map_name", json_string(name), "map_reviewed",
                     json_object_get(job, "map_reviewed"), "note", json_object_get(job, "note"),
                     "irreversible", json_object_get(job, "irreversible"), "archive_days",
                     json_object_get(job, "archive_days"));
}

static enum dr_code load_job(struct dr_queue *q, int64_t op_id, json_t **out, struct dr_err *err)
{
    DR_AUTO(free) char *name = dr_asprintf(DR_ERASURE_JOB, (long long)op_id);
    DR_AUTO(json) json_t *document = nullptr;
    DR_AUTO(secret) char *text = nullptr;
    struct dr_cipher_key key;
    DR_TRY(dr_queue_load_document(q, name, &document, err));
    if (document == nullptr) {
        return DR_OK;
    }
    DR_TRY(dr_encryption_key(q, op_id, &key, err));
    const enum dr_code rc =
        dr_cipher_open_text(&key, "job", dr_json_get_text(document, "sealed"), &text, err);
    dr_cipher_key_wipe(&key);
    *out = json_loads(text, 0, nullptr);
    return rc;
}

/* The doubts of the last attempt stay, but a place that its map lacked gets another search. */
static void take_doubts(struct subject_erasure *e)
{
    e->not_found_again = json_array();
    DR_JSON_EACH (row, json_object_get(e->rest, "not_found_again")) {
        if (dr_json_get_flag(row, "searched")) {
            dr_json_push(&e->not_found_again, json_incref(row));
        } else {
            (void)json_array_append_new(json_object_get(e->rest, "places"),
                                        json_pack("{s:O, s:O}", "place",
                                                  json_object_get(row, "place"), "held",
                                                  json_object_get(row, "items")));
        }
    }
}

enum dr_code subject_finish_begin(struct dr_request *r, struct dr_queue *q, struct dr_err *err)
{
    struct subject_erasure *e = r->details;
    DR_AUTO(json) json_t *job = nullptr;
    struct dr_erasure first;
    DR_TRY(dr_queue_erasure(q, (int64_t)e->finishes, &first, err));
    DR_TRY(dr_erasure_read_rest(q, &first, &e->rest, err));
    if (e->rest == nullptr) {
        return dr_fail(err, DR_REFUSED,
                       "erasure %lld has no held items to finish; see drover subject list",
                       (long long)first.op_id);
    }
    DR_TRY(load_job(q, first.op_id, &job, err));
    e->finished_record = first.id;
    take_doubts(e);
    e->people_max = first.people;
    e->received_ms = first.received_at;
    if (json_object_get(e->job, "archive_days") == nullptr) {
        r->irreversible |= dr_json_get_flag(job, "irreversible");
        const uint32_t days = (uint32_t)dr_json_get_count(job, "archive_days");
        r->archive_days = days > 0 ? days : r->archive_days;
    }
    if (r->note == nullptr && dr_json_get_text(job, "note") != nullptr) {
        r->note = dr_arena_strdup(r->arena, dr_json_get_text(job, "note"));
    }
    if (json_object_get(e->job, "accept") == nullptr && json_object_get(job, "accept") != nullptr) {
        DR_TRY(dr_json_set(r->json, "accept", json_incref(json_object_get(job, "accept")), err));
    }
    const json_t *source = json_object_get(e->job, "map") != nullptr ? e->job : job;
    dr_subject_map_destroy(e->map);
    e->map = nullptr;
    e->people = e->people != nullptr ? e->people : json_array();
    const json_t *map = json_object_get(source, "map");
    DR_TRY(subject_read_map(map, dr_json_get_string(source, "map_name"), &e->map, err));
    return map != nullptr ? dr_review_parse(e->map, dr_json_get_text(source, "map_reviewed"), err)
                          : DR_OK;
}

void subject_finish_limit_people(const struct subject_erasure *e, json_t *object, const char *key)
{
    if (e->people_max > 0 && dr_json_get_count(object, key) > e->people_max) {
        (void)json_object_set_new(object, key, json_integer((json_int_t)e->people_max));
    }
}

/* While a person's own item is held, their account may be in use, and new items are theirs. */
bool subject_finish_is_emptied(const struct subject_search *s, const json_t *rest,
                               const struct subject_site *site)
{
    bool is_emptied = rest != nullptr && site->action == DR_SUBJECT_DELETE &&
                      subject_site_starts_at_identity(site);
    for (size_t i = 0; is_emptied && i < s->site_count; i++) {
        is_emptied = (s->site[i] != site && !s->site[i]->is_person) ||
                     dr_erasure_count_at(rest, s->site[i]->name, "held") == 0;
    }
    return is_emptied;
}

/* Held items that the search has not found again. Sites of one name are counted together. */
static uint64_t count_missing(const struct subject_erasure *e, const char *name)
{
    const struct subject_search *s = &e->search;
    const uint64_t left = (uint64_t)dr_erasure_count_at(e->rest, name, "held");
    uint64_t found = 0;
    for (size_t i = 0; i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        if (site->action != DR_SUBJECT_KEEP && strcmp(site->name, name) == 0) {
            found += site->count - subject_count_repeated(s, site);
        }
    }
    return left > found ? left - found : 0;
}

/* Whether rows may have outlived their parent, so that the link no longer leads to them. The
 * replay's walk has put their references into `known`, unless those were cleared. */
static bool may_have_orphans(struct subject_erasure *e, const struct subject_link *l)
{
    struct subject_search *s = &e->search;
    const char *column = l->key->parent_column[0];
    const char *name =
        dr_arena_printf(s->arena, "%s.%s", subject_record_name(s, l->parent), column);
    DR_AUTO(json) json_t *present = json_object();
    DR_JSON_EACH (row, l->parent->rows) {
        subject_combine(s, row, &column, 1, present);
    }
    DR_JSON_EACH (value, json_object_get(e->known, name)) {
        if (json_object_get(present, json_string_value(value)) == nullptr) {
            return true;
        }
    }
    const bool may_lack_parent =
        l->parent->action != DR_SUBJECT_DELETE || count_missing(e, l->parent->name) > 0;
    return may_lack_parent &&
           (l->key->columns.count > 1 || subject_key_is_nullable(l->table, l->key));
}

/* Held items may have expired, or gone with another person. Their absence proves nothing if the
 * replay has left some to others, or has looked elsewhere than the erasure. */
static bool can_trust_absence(struct subject_erasure *e, struct dr_queue *q, const char *name)
{
    struct subject_search *s = &e->search;
    bool can = !e->has_spared;
    json_int_t shared = 0;
    for (size_t i = 0; i < s->site_count; i++) {
        shared += strcmp(s->site[i]->name, name) == 0 ? (json_int_t)s->site[i]->shared : 0;
    }
    for (size_t i = 0; can && i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        can = l->child == nullptr || strcmp(l->child->name, name) != 0 || !may_have_orphans(e, l);
    }
    if (can && subject_ok(s)) {
        s->rc = dr_erasure_is_place_among(q, e->finished_record, name, s->recorded, &can, &s->err);
    }
    return can && shared <= dr_erasure_count_at(e->rest, name, "shared");
}

/* Adds the place to e->not_found_again if its held items may have been missed. A place may be
 * missing from the map because its table was dropped. */
static void doubt_missing(struct subject_erasure *e, struct dr_queue *q, const char *name)
{
    const uint64_t missing = count_missing(e, name);
    bool is_mapped = false;
    for (size_t i = 0; i < e->search.site_count; i++) {
        is_mapped |= strcmp(e->search.site[i]->name, name) == 0;
    }
    if (!is_mapped && missing > 0) {
        dr_warn(e->search.warnings, DR_WARN_NOT_SEARCHED,
                "%s had held items, but the map does not reach it; unless it was dropped, finish "
                "with the erasure's map",
                name);
    }
    if (missing > 0 && !(is_mapped && can_trust_absence(e, q, name))) {
        subject_push(&e->search, e->not_found_again,
                     json_pack("{s:s, s:I, s:b}", "place", name, "items", (json_int_t)missing,
                               "searched", is_mapped));
    }
}

void subject_finish_judge(struct subject_erasure *e, struct dr_queue *q)
{
    struct subject_search *s = &e->search;
    DR_AUTO(set) struct dr_set names = {};
    uint64_t held = 0, due = 0;
    DR_JSON_EACH (row, json_object_get(e->rest, "places")) {
        if (dr_set_add_text(&names, dr_json_get_string(row, "place"))) {
            doubt_missing(e, q, dr_json_get_string(row, "place"));
        }
    }
    DR_JSON_EACH (row, e->not_found_again) {
        e->doubted += dr_json_get_count(row, "items");
    }
    for (size_t i = 0; i < s->site_count; i++) {
        struct subject_site *site = s->site[i];
        held += site->held;
        site->is_searched = true; /* by the replay's walk */
        site->is_partial = false;
    }
    for (size_t i = 0; i < e->step_count; i++) {
        due += e->step[i].site->count > e->step[i].site->held ? e->step[i].estimated : 0;
    }
    if (held > 0 && due == 0) {
        subject_fail(s, DR_REFUSED, "all that is left is still held; see drover legal-hold list");
    }
}
