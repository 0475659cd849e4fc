/* SPDX-License-Identifier: Apache-2.0 */
/* Adds and lists legal holds. Any thread. */
#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/fault.h"
#include "base/file.h"
#include "base/json_build.h"
#include "base/named.h"
#include "base/url.h"
#include "base/words.h"
#include "data/decision.h"
#include "data/literals.h"
#include "data/warning.h"
#include "engine/legal/legal_private.h"
#include "engine/operation/logins.h"
#include "engine/privacy/subject/subject.h"
#include "engine/request/paths.h"
#include "obs/log.h"
#include "store/identity.h"

constexpr int NAME_BYTES_MAX = 100;
constexpr int REASON_BYTES_MAX = 4000;
constexpr int DECISIONS_MAX = 16;
constexpr int NAMES_MAX = 1000000;
constexpr size_t WHEN_BYTES = 40;
constexpr int LINE_BYTES = 512;
constexpr int64_t POLL_MS = 20;
constexpr int64_t WAIT_MS_MAX = 5 * 60 * 1000;

/* The keys of a selection that people write, in the order in which they are shown. */
static const struct {
    const char *name;
    json_type type;
} selecting[] = {{"database", JSON_STRING}, {"table", JSON_STRING},      {"where", JSON_STRING},
                 {"filter", JSON_OBJECT},   {"match", JSON_ARRAY},       {"prefixes", JSON_ARRAY},
                 {"keys", JSON_ARRAY},      {"with_children", JSON_TRUE}};
constexpr int SELECTING_COUNT = sizeof selecting / sizeof selecting[0];

#define UNMARKED "unmarked-hold" /* a decision */

static const char person_text[] = "the places of one person";

/* ---- records ---- */

static json_t *written_part(const json_t *selection)
{
    json_t *part = json_object();
    for (size_t i = 0; i < SELECTING_COUNT; i++) {
        json_t *value = json_object_get(selection, selecting[i].name);
        if (value != nullptr) {
            dr_json_put(&part, selecting[i].name, json_incref(value));
        }
    }
    return part;
}

static json_t *describe(const json_t *selection)
{
    constexpr int KEYS_SHOWN_MAX = 5;
    const char *database = dr_json_get_text(selection, "database");
    const char *table = dr_json_get_text(selection, "table");
    DR_AUTO(str) struct dr_str text = {};
    dr_str_addf(&text, "%s%s%s", database != nullptr ? database : "",
                database != nullptr && table != nullptr ? "." : "", table != nullptr ? table : "");
    const size_t location_bytes = text.len;
    for (size_t i = 2; i < SELECTING_COUNT; i++) {
        const json_t *value = json_object_get(selection, selecting[i].name);
        DR_AUTO(free)
        char *json =
            value == nullptr || json_is_string(value) ? nullptr : dr_json_text_in_order(value);
        if (json_is_true(value)) {
            dr_str_add(&text, ", with children");
        } else if (json_array_size(value) > KEYS_SHOWN_MAX) {
            dr_str_addf(&text, " %s: %zu", selecting[i].name, json_array_size(value));
        } else if (value != nullptr) {
            dr_str_addf(&text, " %s %s", selecting[i].name,
                        json_is_string(value) ? json_string_value(value)
                        : json != nullptr     ? json
                                              : "?");
        }
    }
    dr_str_add(&text, text.len == location_bytes ? ", all of it" : "");
    return json_string(dr_str_text(&text));
}

static void take_record(void *arg, const struct dr_legal_row *row)
{
    char added[WHEN_BYTES];
    char released[WHEN_BYTES];
    const bool is_active = row->released_at == 0;
    const json_t *list = *(json_t **)arg;
    const char *end =
        is_active ? nullptr : dr_wall_text(row->released_at, released, sizeof released);
    for (size_t i = 0; legal_is_person(row) && i < json_array_size(list); i++) {
        const json_t *first = json_array_get(list, i); /* a later row only extends it */
        if (dr_json_has_text(first, "name", row->name) &&
            dr_json_has_text(first, "store", DR_LEGAL_PERSON) &&
            (is_active ? dr_json_get_flag(first, "active")
                       : dr_json_has_text(first, "released_at", end))) {
            return;
        }
    }
    DR_AUTO(json) json_t *selection = json_loads(row->selection, 0, nullptr);
    dr_json_push(
        arg, json_pack("{s:s, s:b, s:s, s:o, s:o, s:s, s:I, s:s, s:s, s:s?, s:s?, s:s?}", "name",
                       row->name, "active", is_active, "store", row->store_url, "selection",
                       written_part(selection), "selection_text",
                       selection == nullptr   ? json_string("(damaged)")
                       : legal_is_person(row) ? json_string(person_text)
                                              : describe(selection),
                       "reason", row->reason, "items", (json_int_t)row->items, "added_by",
                       row->added_by, "added_at", dr_wall_text(row->added_at, added, sizeof added),
                       "released_by", is_active ? nullptr : row->released_by, "released_at", end,
                       "release_reason", row->release_reason[0] ? row->release_reason : nullptr));
}

void legal_try_compare(struct dr_queue *q)
{
    const enum dr_code ignored = dr_legal_hold_version(q, &(int64_t){}, nullptr);
    (void)ignored;
}

enum dr_code dr_legal_hold_list(struct dr_queue *q, bool with_released, json_t **out,
                                struct dr_err *err)
{
    legal_try_compare(q);
    *out = json_array();
    enum dr_code rc = dr_queue_legal_holds(q, with_released, take_record, out, err);
    if (rc != DR_OK) {
        json_decref(*out);
        *out = nullptr;
    }
    return rc == DR_OK && *out == nullptr ? dr_fail_text(err) : rc;
}

enum dr_code legal_find_record(struct dr_queue *q, const char *name, json_t **out,
                               struct dr_err *err)
{
    DR_AUTO(json) json_t *list = nullptr;
    *out = nullptr;
    DR_TRY(dr_legal_hold_list(q, true, &list, err));
    for (size_t i = json_array_size(list); *out == nullptr && i-- > 0;) {
        json_t *record = json_array_get(list, i);
        *out = strcmp(dr_json_get_text(record, "name"), name) == 0 ? json_incref(record) : nullptr;
    }
    return *out == nullptr ? dr_fail(err, DR_NOT_FOUND, "no legal hold %s", name) : DR_OK;
}

enum dr_code legal_check_reason(const char *reason, struct dr_err *err)
{
    DR_AUTO(json) json_t *text = json_string(reason);
    const bool is_good = text != nullptr && reason[strspn(reason, " \t\r\n")] != '\0' &&
                         strlen(reason) <= REASON_BYTES_MAX;
    return is_good ? DR_OK
                   : dr_fail(err, DR_INPUT, "reason: expected a text of 1 to %d bytes in UTF-8",
                             REASON_BYTES_MAX);
}

/* ---- a new hold ---- */

struct addition {
    json_t *request, *selection;
    const json_t *person; /* or NULL */
    json_t *earlier;      /* the selections of the active rows with its name */
    bool is_extension;    /* it only adds to the indirect places of an active hold */
    bool is_person_missing;
    bool has_default_family; /* the request did not say "with_children" */
    json_t *places;          /* to mark; see legal_marks_note. NULL for an extension */
    const char *url, *map;
    char shown_url[DR_URL_BYTES];
    struct dr_store_identity identity;
    struct dr_legal_count count;
    struct dr_legal_row row;
};

/* One text or a list of them, as a sorted list. NULL if it is anything else. */
static json_t *sorted_names(const json_t *value)
{
    const size_t count = json_is_string(value) ? 1 : json_array_size(value);
    if (count == 0 || count > NAMES_MAX) {
        return nullptr;
    }
    DR_AUTO(free) const char **name = dr_calloc(count, sizeof *name);
    for (size_t i = 0; i < count; i++) {
        name[i] = json_string_value(json_is_string(value) ? value : json_array_get(value, i));
        if (name[i] == nullptr || name[i][0] == '\0') {
            return nullptr;
        }
    }
    json_t *list = json_array();
    qsort(name, count, sizeof *name, dr_compare_texts);
    for (size_t i = 0; i < count; i++) {
        dr_json_push(&list, json_string(name[i]));
    }
    return list;
}

static enum dr_code read_selection(struct dr_jr *jr, json_t *selection, struct dr_err *err)
{
    for (size_t i = 0; i < SELECTING_COUNT; i++) {
        const json_t *value = nullptr;
        if (!dr_jr_any(jr, selecting[i].name, false, &value) ||
            (selecting[i].type == JSON_TRUE && json_is_false(value))) {
            continue;
        }
        const json_type type = selecting[i].type;
        json_t *own = type == JSON_ARRAY ? sorted_names(value) : json_deep_copy(value);
        if (own == nullptr || json_typeof(own) != type ||
            (type == JSON_STRING && json_string_length(own) == 0)) {
            json_decref(own);
            return type == JSON_ARRAY
                       ? dr_fail(err, DR_INPUT, "%s: expected 1 to %d texts that are not empty",
                                 selecting[i].name, NAMES_MAX)
                       : dr_fail(err, DR_INPUT, "%s: expected %s", selecting[i].name,
                                 type == JSON_STRING ? "a text that is not empty"
                                 : type == JSON_TRUE ? "true or false"
                                                     : "an object");
        }
        DR_TRY(dr_json_set(selection, selecting[i].name, own, err));
    }
    return dr_jr_finish(jr);
}

/* Renames the request's key `other` to `key`, under which holds are stored. */
static enum dr_code rename_key(json_t *request, const char *other, const char *key,
                               struct dr_err *err)
{
    json_t *value = json_object_get(request, other);
    if (value == nullptr) {
        return DR_OK;
    }
    if (json_object_get(request, key) != nullptr) {
        return dr_fail(err, DR_INPUT, "‹%s› and ‹%s› are the same; give one of them", other, key);
    }
    DR_TRY(dr_json_set(request, key, json_incref(value), err));
    (void)json_object_del(request, other);
    return DR_OK;
}

static enum dr_code read_query(json_t *request, struct dr_err *err)
{
    const json_t *given = json_object_get(request, "filter");
    const struct dr_store_holds *rules = legal_rules(dr_json_get_text(request, "store"));
    json_t *query = nullptr;
    if (given == nullptr || rules->read_filter == nullptr) {
        return DR_OK;
    }
    DR_TRY(rules->read_filter(given, dr_json_get_text(request, "table"), &query, err));
    return dr_json_set(request, "filter", query, err);
}

/* A held order is of little use as evidence without its lines and its customer. */
static enum dr_code add_family(struct addition *a, struct dr_err *err)
{
    const char *keys = legal_rules(dr_json_get_text(a->request, "store"))->keys;
    a->has_default_family = json_object_get(a->request, "with_children") == nullptr &&
                            json_object_get(a->request, "table") != nullptr &&
                            dr_is_listed("with_children", dr_or_empty(keys));
    return a->has_default_family ? dr_json_set(a->request, "with_children", json_true(), err)
                                 : DR_OK;
}

static enum dr_code read_request(struct addition *a, struct dr_err *err)
{
    static const char letters[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.";
    struct dr_jr jr;
    DR_TRY(dr_job_resolve_paths(a->request, err));
    DR_TRY(dr_logins_record_names(a->request, err));
    DR_TRY(rename_key(a->request, "index", "table", err));
    DR_TRY(rename_key(a->request, "query", "filter", err));
    DR_TRY(read_query(a->request, err));
    DR_TRY(add_family(a, err));
    dr_jr_init(&jr, a->request, "legal hold", err);
    if (dr_jr_any(&jr, "person", false, &a->person)) {
        (void)dr_jr_string(&jr, "map", false, &a->map);
    } else {
        (void)dr_jr_string(&jr, "store", true, &a->url);
    }
    (void)dr_jr_array(&jr, "accept", false, DECISIONS_MAX, &(const json_t *){});
    if (jr.rc != DR_OK || !dr_jr_string(&jr, "name", true, &a->row.name) ||
        !dr_jr_string(&jr, "reason", true, &a->row.reason)) {
        return jr.rc;
    }
    const size_t bytes = strspn(a->row.name, letters);
    if (bytes == 0 || bytes > NAME_BYTES_MAX || a->row.name[bytes] != '\0' ||
        strchr("-.", a->row.name[0]) != nullptr) {
        return dr_fail(err, DR_INPUT,
                       "name: expected 1 to %d letters, digits, \"-\", \"_\" or \".\", such as "
                       "case-2024-17",
                       NAME_BYTES_MAX);
    }
    DR_TRY(legal_check_reason(a->row.reason, err));
    return a->person != nullptr ? dr_jr_finish(&jr) : read_selection(&jr, a->selection, err);
}

static enum dr_code examine_store(struct dr_queue *q, struct dr_store *store, struct addition *a,
                                  struct dr_err *err)
{
    DR_AUTO(set) struct dr_set archived = {};
    if (json_object_get(a->selection, "table") != nullptr) {
        DR_TRY(legal_list_archived(q, a->url, &archived, err));
    }
    DR_TRY(dr_store_examine_legal(store, a->selection, &archived, &a->count, err));
    DR_TRY(dr_store_identify(store, nullptr, &a->identity, err));
    dr_identity_drop_changing(a->identity.database);
    legal_marks_note(a->places, a->url, a->selection);
    return DR_OK;
}

static enum dr_code examine(struct dr_queue *q, struct addition *a, struct dr_err *err)
{
    struct dr_store *store = nullptr;
    DR_TRY(dr_store_open(a->url, &store, err));
    const enum dr_code rc = examine_store(q, store, a, err);
    dr_store_close(store);
    a->row.store_url = dr_url_redact(a->url, a->shown_url, sizeof a->shown_url);
    a->row.identity = a->identity.database;
    a->row.items = a->count.items;
    return rc;
}

static void take_earlier(void *arg, const struct dr_legal_row *row)
{
    struct addition *a = arg;
    if (strcmp(row->name, a->row.name) == 0) {
        dr_json_push(&a->earlier, json_loads(row->selection, 0, nullptr));
    }
}

/* Adds a selection to a person's hold, unless an earlier row has it. */
static enum dr_code add_part(struct dr_queue *q, struct addition *a, const char *url, json_t *asked,
                             struct dr_err *err)
{
    json_t *parts = json_object_get(a->selection, "parts");
    json_int_t number = (json_int_t)json_array_size(parts) + 1;
    struct addition p = {.url = url, .places = a->places};
    (void)dr_url_redact(url, p.shown_url, sizeof p.shown_url);
    if (json_object_get(asked, "keys") != nullptr) {
        DR_TRY(dr_json_set(asked, "keys", sorted_names(json_object_get(asked, "keys")), err));
    }
    for (size_t i = 0; i < json_array_size(a->earlier); i++) {
        const json_t *old = json_object_get(json_array_get(a->earlier, i), "parts");
        for (size_t k = 0; k < json_array_size(old); k++, number++) {
            const json_t *part = json_array_get(old, k);
            if (json_equal(json_object_get(part, "asked"), asked) &&
                dr_json_has_text(part, "store", p.shown_url)) {
                DR_AUTO(json)
                json_t *known = json_loads(dr_json_get_string(part, "selection"), 0, nullptr);
                legal_marks_note(a->places, url, known);
                a->count.items += dr_json_get_count(part, "items");
                return DR_OK;
            }
        }
    }
    DR_AUTO(json) json_t *selection = json_copy(asked), *ignored = json_array();
    p.selection = selection;
    p.count.warnings = json_object_get(asked, "own") != nullptr ? ignored : a->count.warnings;
    DR_TRY(examine(q, &p, err));
    a->count.items += p.count.items;
    DR_AUTO(free) char *text = dr_json_text_in_order(selection);
    return dr_json_add(parts,
                       json_pack("{s:I, s:s, s:s, s:O, s:s, s:I}", "number", number, "store",
                                 p.shown_url, "identity", p.row.identity, "asked", asked,
                                 "selection", text, "items", (json_int_t)p.count.items),
                       err);
}

static enum dr_code add_place(struct dr_queue *q, struct addition *a, json_t *place,
                              struct dr_err *err)
{
    char shown[DR_URL_BYTES];
    DR_TRY(dr_job_resolve_paths(place, err));
    const char *url = dr_json_get_text(place, "store");
    if (dr_json_get_flag(place, "indirect")) {
        DR_TRY(dr_json_add(json_object_get(a->selection, "indirect"),
                           json_string(dr_url_redact(url, shown, sizeof shown)), err));
    } else if (a->is_extension) {
        return DR_OK;
    }
    for (size_t i = 0; i < dr_json_get_length(place, "selections"); i++) {
        DR_TRY(add_part(q, a, url, json_array_get(json_object_get(place, "selections"), i), err));
    }
    return DR_OK;
}

/* All parts go into one row, so they are stored, copied and released together. */
static enum dr_code examine_person(struct dr_queue *q, struct addition *a, struct dr_err *err)
{
    DR_AUTO(subject_map) struct dr_subject_map *map = nullptr;
    DR_AUTO(json) json_t *people = nullptr, *found = nullptr;
    DR_TRY(dr_subject_map_load(a->map, &map, err));
    if (a->is_extension) { /* an earlier release may have stored the hold */
        DR_TRY(dr_subject_service()->renew(&map, DR_SUBJECT_FOR_HOLD, err));
    }
    DR_TRY(dr_subject_map_check_version(map, err));
    DR_TRY(dr_subject_people_read(map, a->person, nullptr, &people, err));
    if (json_array_size(people) != 1) {
        return dr_fail(err, DR_INPUT, "a hold names one person; give each identity once");
    }
    /* The person's address may have changed since the hold was added. */
    DR_AUTO(json) json_t *decided = json_pack("{s:[s]}", "accept", "partial-match");
    const json_t *request = a->is_extension ? decided : a->request;
    DR_TRY(dr_subject_service()->find(q, map, people, request, DR_SUBJECT_HOLDS, &found, err));
    a->is_person_missing = dr_json_get_integer(found, "found") != 1;
    if (a->is_person_missing) {
        return dr_fail(err, DR_NOT_FOUND, "the map does not find this person, so nothing is held");
    }
    DR_TRY(dr_queue_legal_holds(q, false, take_earlier, a, err));
    const json_t *before = json_object_get(json_array_get(a->earlier, 0), "people");
    if (!json_equal(before, people)) {
        (void)json_array_clear(a->earlier);
    }
    a->row.earlier = (int64_t)json_array_size(a->earlier);
    a->row.store_url = DR_LEGAL_PERSON;
    a->row.identity = "";
    (void)json_array_extend(a->count.warnings, json_object_get(found, "warnings"));
    /* A link stays, since it may lead to another release of the application later. */
    DR_AUTO(free) char *path = a->map != nullptr ? dr_path_absolute(a->map) : nullptr;
    (void)json_object_update_new(a->selection,
                                 json_pack("{s:O, s:o*, s:[], s:[]}", "people", people, "map",
                                           json_string(path), "parts", "indirect"));
    for (size_t i = 0; i < dr_json_get_length(found, "holds"); i++) {
        DR_TRY(add_place(q, a, json_array_get(json_object_get(found, "holds"), i), err));
    }
    a->row.items = a->count.items;
    return DR_OK;
}

static enum dr_code fail_taken(const struct addition *a, struct dr_err *err)
{
    return dr_fail(err, DR_EXISTS,
                   "legal hold %s exists already, and holds something else; choose another name",
                   a->row.name);
}

/* DR_OK if the active hold of that name is this very one. */
static enum dr_code check_repeat(struct dr_queue *q, const struct addition *a, struct dr_err *err)
{
    DR_AUTO(holds) struct dr_legal_holds holds = {};
    DR_AUTO(json) json_t *own = written_part(a->selection);
    bool is_same = false;
    enum dr_code rc = legal_holds_on(q, a->url, a->row.identity, &holds, err);
    for (const struct dr_legal_hold *hold = holds.first; !is_same && hold != nullptr;
         hold = hold->next) {
        DR_AUTO(json) json_t *stored = dr_legal_hold_json(hold);
        DR_AUTO(json) json_t *other = written_part(stored);
        if (a->has_default_family) { /* older releases had another default */
            dr_json_put(&other, "with_children", json_true());
        }
        is_same = strcmp(hold->name, a->row.name) == 0 && json_equal(own, other) &&
                  (hold->is_certain || hold->is_sharded);
    }
    return rc != DR_OK || is_same ? rc : fail_taken(a, err);
}

static enum dr_code keep(struct dr_queue *q, struct addition *a, struct dr_err *err)
{
    DR_AUTO(free) char *selection = dr_json_text_in_order(a->selection);
    DR_AUTO(json) json_t *literals = json_object();
    dr_literals_collect(a->selection, literals);
    DR_AUTO(json) json_t *plain = dr_literals_hide(literals, a->selection); /* the audit stays */
    DR_AUTO(json) json_t *shown = a->person != nullptr ? json_string(person_text) : describe(plain);
    DR_AUTO(free)
    char *line = shown == nullptr
                     ? nullptr
                     : dr_asprintf("added legal hold %s on %.*s: %s", a->row.name, LINE_BYTES,
                                   json_string_value(shown), a->row.reason);
    a->row.selection = selection;
    enum dr_code rc = selection == nullptr || line == nullptr
                          ? dr_fail_text(err)
                          : dr_queue_add_legal_hold(q, &a->row, line, err);
    return rc == DR_EXISTS && a->person == nullptr ? check_repeat(q, a, err) : rc;
}

/* A step reads the holds after it was leased, and is given back before its next batch if they have
 * changed. So only the leases that existed with the hold's commit can still commit without the
 * hold. */
static enum dr_code await_batches(struct dr_queue *q, const struct addition *a, struct dr_err *err)
{
    const dr_mono_ms until = dr_mono_now() + WAIT_MS_MAX;
    char holder[DR_NAME_BYTES];
    DR_AUTO(json) json_t *steps = nullptr;
    if (!dr_queue_is_shared(q) && !dr_queue_is_owned(q, holder, sizeof holder)) {
        return DR_OK; /* any leases are those of a process that has died */
    }
    enum dr_code rc = dr_queue_deleting_steps(q, a->row.name, &steps, err);
    for (size_t i = 0; rc == DR_OK && i < json_array_size(steps);) {
        const json_t *step = json_array_get(steps, i);
        const char *url = dr_json_get_text(step, "store");
        bool is_busy = false;
        if (a->person != nullptr || dr_url_engine(url) == nullptr ||
            legal_is_same_kind(a->url, url)) {
            rc = dr_queue_is_still_deleting(q, step, &is_busy, err);
        }
        if (!is_busy) {
            i++;
        } else if (dr_mono_now() < until) {
            (void)dr_wait_ms(POLL_MS, nullptr, nullptr);
        } else {
            rc = dr_fail(err, DR_BUSY, "operation %lld is still in a batch that began without it",
                         dr_json_get_integer(step, "operation"));
        }
    }
    if (rc != DR_OK) {
        dr_wrap(err, "legal hold %s is stored, but not confirmed; add it again", a->row.name);
    }
    return rc;
}

static json_t *warnings_of(const struct addition *a)
{
    json_t *list = json_incref(a->count.warnings);
    if (a->count.items == 0) {
        dr_json_push(&list, json_string("it selects nothing at present; check the selection"));
    }
    if (a->count.undecided > 0) {
        dr_json_push(&list, json_sprintf("%llu of the rows are held because the expression is NULL "
                                         "for them; a hold on (...) IS TRUE would let those go",
                                         (unsigned long long)a->count.undecided));
    }
    return list;
}

static void dr_auto_addition(struct addition *a)
{
    json_decref(a->request);
    json_decref(a->earlier);
    json_decref(a->places);
    json_decref(a->selection);
    json_decref(a->count.warnings);
}

/* Jobs obey the state, so a hold is in force without its copy, which any later comparison writes.
 * The state is read last, because a failover may have lost the hold meanwhile. */
static enum dr_code copy_and_confirm(struct dr_queue *q, const struct addition *a, json_t **out,
                                     struct dr_err *err)
{
    struct dr_err why = {};
    DR_AUTO(json) json_t *record = nullptr;
    const enum dr_code copied = legal_compare(q, true, a->row.name, &(int64_t){}, &why);
    const bool has_copy = copied == DR_OK;
    if (copied == DR_CORRUPT || copied == DR_UNSUPPORTED) { /* no later attempt would succeed */
        return dr_fail_from(err, copied, &why, "legal hold %s is stored, but has no copy: %s",
                            a->row.name, why.msg);
    }
    const enum dr_code rc = legal_find_record(q, a->row.name, &record, err);
    if (rc != DR_OK && rc != DR_NOT_FOUND) {
        dr_wrap(err, "legal hold %s is stored, but not confirmed; add it again", a->row.name);
        return rc;
    }
    if (!dr_json_get_flag(record, "active")) {
        return dr_fail(err, DR_BUSY, "legal hold %s was released or lost meanwhile; add it again",
                       a->row.name);
    }
    json_t *warnings = warnings_of(a);
    if (!has_copy) {
        dr_json_push(&warnings,
                     json_sprintf("it has no copy beside the archives yet, so a restore of the "
                                  "state can lose it; run drover legal-hold list with access to "
                                  "the archives to write the copy: %s",
                                  why.msg));
    }
    *out = json_incref(record);
    dr_json_put(out, "warnings", warnings);
    dr_json_put(out, "has_copy", json_boolean(has_copy));
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

static void take_first_time(void *arg, const struct dr_legal_row *row)
{
    struct dr_legal_row *first = arg;
    if (first->added_at == 0 && strcmp(row->name, first->name) == 0) {
        first->added_at = row->added_at;
    }
}

static enum dr_code refuse_unmarked(const char *url, const struct dr_err *why, struct dr_err *err)
{
    char shown[DR_URL_BYTES];
    return dr_fail_from(err, DR_REFUSED, why,
                        "the hold cannot leave its mark in %s (%.300s), so a drover with another "
                        "state would delete the held items; let this login write " DR_LEGAL_MARKS
                        ", or give ‹accept› " UNMARKED,
                        dr_named_show(url, shown, sizeof shown), why->msg);
}

static enum dr_code mark_places(struct dr_queue *q, struct addition *a,
                                const struct dr_legal_row *first, struct dr_err *err)
{
    DR_JSON_MEMBERS (url, databases, a->places) {
        struct dr_err why = {};
        if (legal_marks_write(q, first, url, databases, &why) == DR_OK) {
            continue;
        }
        if (!dr_decision_is_recorded(a->request, UNMARKED, nullptr)) {
            return refuse_unmarked(url, &why, err);
        }
        DR_TRY(dr_json_add(
            a->count.warnings,
            json_sprintf("only this state knows of it, as it has no mark: %s", why.msg), err));
    }
    return DR_OK;
}

static void unmark_places(struct dr_queue *q, const struct addition *a)
{
    DR_JSON_MEMBERS (url, databases, a->places) {
        const enum dr_code ignored = legal_marks_remove(
            q, url, nullptr, &(struct legal_unmarking){.name = a->row.name}, nullptr);
        (void)ignored; /* a job's refusal then names the command that removes it */
    }
}

/* The marks come first, so that a refusal has stored nothing. They name the hold by the time of
 * its first row. */
static enum dr_code mark_and_keep(struct dr_queue *q, struct addition *a, struct dr_err *err)
{
    struct dr_legal_row first = {.name = a->row.name};
    DR_TRY(dr_queue_legal_holds(q, false, take_first_time, &first, err));
    const bool is_new = first.added_at == 0;
    if (is_new) {
        first.added_at = a->row.added_at = dr_queue_now(q);
    } else if (a->person == nullptr) {
        DR_TRY(check_repeat(q, a, err));
    } else if (a->row.earlier == 0) {
        return fail_taken(a, err);
    }
    const enum dr_code rc = mark_places(q, a, &first, err);
    if (rc != DR_OK && is_new) {
        unmark_places(q, a);
    }
    DR_TRY(rc);
    dr_fault_point("legal.marked");
    DR_TRY(keep(q, a, err));
    /* The same hold may have been added at the same moment, with a mark that replaced this one. */
    struct dr_legal_row stored = {.name = a->row.name};
    DR_TRY(dr_queue_legal_holds(q, false, take_first_time, &stored, err));
    const bool has_lost = stored.added_at != 0 && stored.added_at != first.added_at;
    return has_lost ? mark_places(q, a, &stored, err) : DR_OK;
}

enum dr_code dr_legal_hold_add(struct dr_queue *q, const json_t *request, const char *by,
                               json_t **out, struct dr_err *err)
{
    DR_AUTO(addition)
    struct addition a = {.request = json_copy((json_t *)request),
                         .selection = json_object(),
                         .earlier = json_array(),
                         .places = json_object(),
                         .count.warnings = json_array(),
                         .row.added_by = by};
    *out = nullptr;
    DR_TRY(a.request == nullptr ? dr_fail_text(err) : read_request(&a, err));
    legal_try_compare(q);
    DR_TRY((a.person != nullptr ? examine_person : examine)(q, &a, err));
    DR_TRY(mark_and_keep(q, &a, err));
    DR_TRY(a.person == nullptr ? legal_login_save(q, a.row.name, a.url, err) : DR_OK);
    DR_TRY(await_batches(q, &a, err));
    return copy_and_confirm(q, &a, out, err);
}

/* ---- a person's later items ---- */

/* The newest row of each name wins. */
static void take_person(void *by_name, const struct dr_legal_row *row)
{
    if (legal_is_person(row)) {
        json_t *selection = json_loads(row->selection, 0, nullptr);
        dr_json_put(&selection, "reason", json_string(row->reason));
        (void)json_object_set_new(by_name, row->name, selection);
    }
}

static bool is_indirect_in(const json_t *selection, const char *url)
{
    const json_t *stores = json_object_get(selection, "indirect");
    for (size_t i = 0; i < json_array_size(stores); i++) {
        if (strcmp(url, DR_LEGAL_PERSON) == 0 ||
            legal_is_same_kind(json_string_value(json_array_get(stores, i)), url)) {
            return true;
        }
    }
    return false;
}

/* The application may have deleted the person. Their hold must then stay without blocking jobs. */
static enum dr_code extend(struct dr_queue *q, const char *name, const json_t *selection,
                           struct dr_warnings *warnings, struct dr_err *err)
{
    DR_AUTO(addition)
    struct addition a = {
        .selection = json_object(),
        .person = json_object_get(selection, "people"),
        .earlier = json_array(),
        .is_extension = true,
        .map = dr_json_get_text(selection, "map"),
        .count.warnings = json_array(),
        .row = {name, .reason = dr_json_get_string(selection, "reason"), .added_by = DR_BY_GUARD}};
    const enum dr_code rc = examine_person(q, &a, err);
    if (a.is_person_missing) {
        dr_warn(warnings, DR_WARN_NOT_SEARCHED,
                "legal hold %s no longer finds its person, and may lack their newest items; if "
                "their address has changed, add a hold by their id",
                name);
        return DR_OK;
    }
    DR_TRY(rc);
    const bool is_released = a.row.earlier == 0;
    return is_released || dr_json_get_length(a.selection, "parts") == 0 ? DR_OK : keep(q, &a, err);
}

enum dr_code dr_legal_hold_extend(struct dr_queue *q, const char *url, struct dr_warnings *warnings,
                                  struct dr_err *err)
{
    DR_AUTO(json) json_t *by_name = json_object();
    DR_TRY(dr_queue_legal_holds(q, false, take_person, by_name, err));
    DR_JSON_MEMBERS (name, selection, by_name) {
        struct dr_err why = {}; /* its text may name the person */
        const enum dr_code rc =
            is_indirect_in(selection, url) ? extend(q, name, selection, warnings, &why) : DR_OK;
        if (rc != DR_OK && rc != DR_EXISTS) { /* another job may have extended it just now */
            return dr_fail(err, rc == DR_UNREACHABLE ? rc : DR_REFUSED,
                           "legal hold %s cannot look for its person's newest items with %s (%s); "
                           "repeat its drover legal-hold add to see why, or to give it another map",
                           name, dr_json_get_text_or(selection, "map", "the default map"),
                           dr_code_text(rc));
        }
    }
    return DR_OK;
}
