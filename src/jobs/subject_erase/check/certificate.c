/* SPDX-License-Identifier: Apache-2.0 */
/* Adds up what an erasure's steps have done and left, gives the verdict, and writes the
 * certificate. A worker's thread. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/fault.h"
#include "base/text.h"
#include "base/words.h"
#include "engine/archive_registry/certificate.h"
#include "engine/encryption/encryption.h"
#include "engine/expiry/erasures.h"
#include "engine/legal/legal_hold.h"
#include "engine/operation/stored.h"
#include "engine/outside/outside.h"
#include "engine/queue/children.h"
#include "engine/queue/documents.h"
#include "engine/queue/legal_holds.h"
#include "engine/tier/tier.h"
#include "jobs/subject_erase/check/check.h"
#include "jobs/subject_erase/check/verdict.h"

constexpr size_t WHEN_BYTES = 40;

static const char *const counts[] = {"deleted", "masked", "kept", "held", "shared"};

const char *subject_left_name(int64_t op_id, int64_t step_id, char name[SUBJECT_NAME_BYTES])
{
    (void)snprintf(name, SUBJECT_NAME_BYTES, DR_DOCUMENTS_OF_OP "left-%" PRId64 ".json",
                   (long long)op_id, step_id);
    return name;
}

json_t *subject_left_json(const json_t *summary)
{
    return json_pack("{s:I, s:I}", "held", dr_json_get_integer(summary, "held"), "remaining",
                     dr_json_get_integer(json_object_get(summary, "layout"), "kept"));
}

struct certifier {
    struct dr_queue *queue;
    const struct dr_lease *lease;
    const json_t *sites;
    json_t *places;                      /* a row for each site */
    json_t *found, *unsearched, *partly; /* by the independent search */
    json_t *tier_files;                  /* that may have the people, and cannot be written again */
    json_t *links;                       /* whose rows stay by a decision */
    json_t *unreviewed;                  /* borrowed from the command; or NULL */
    bool has_tier;                       /* a cold tier may have the people */
    struct subject_findings findings;
    json_int_t cleared;
    uint64_t older_archives;
    dr_wall_ms older_until;
    struct dr_err *err;
};

static json_t *row_json(const char *place, const char *store)
{
    return json_pack("{s:s*, s:s, s:i, s:i, s:i, s:i, s:i, s:b}", "place", place, "store", store,
                     "deleted", 0, "masked", 0, "kept", 0, "held", 0, "shared", 0, "verified",
                     true);
}

/* A purge with children has a certificate of its own, with the rows of each table. */
static enum dr_code add_child(struct certifier *c, const json_t *step, const struct dr_op *child)
{
    const size_t site = (size_t)dr_json_get_integer(step, "site");
    const char *action = dr_json_get_text(json_array_get(c->sites, site), "action");
    DR_AUTO(json) json_t *own = nullptr;
    const enum dr_code rc = dr_certificate_read(c->queue, child->id, &own, c->err);
    const json_t *tables = json_object_get(own, "tables");
    json_int_t rest = (json_int_t)child->items_done;
    DR_JSON_EACH (table, tables) {
        const json_t *other =
            json_object_get(json_object_get(step, "tables"), dr_json_get_text(table, "table"));
        c->cleared += dr_json_get_integer(table, "changed");
        if (other != nullptr) {
            dr_json_increase(json_array_get(c->places, (size_t)json_integer_value(other)),
                             "deleted", dr_json_get_integer(table, "deleted"));
            rest -= dr_json_get_integer(table, "deleted");
        }
    }
    dr_json_increase(json_array_get(c->places, site),
                     strcmp(action, "mask") == 0 ? "masked" : "deleted", rest);
    return rc;
}

/* Whether a hold has kept an earlier step from masking or deleting rows that refer to this one's.
 */
static bool waits_for_held(const struct certifier *c, const json_t *step)
{
    DR_JSON_EACH (number, json_object_get(step, "blockers")) {
        const json_t *row = json_array_get(c->places, (size_t)json_integer_value(number));
        if (dr_json_get_integer(row, "held") > 0) {
            return true;
        }
    }
    return false;
}

/* Adds what the step has left to its place's "held", or to the remaining rows, which makes the
 * place unverified. `last` is the step's newest child, or has the id 0. */
static enum dr_code add_left(struct certifier *c, const json_t *step, int64_t step_id,
                             const struct dr_op *last)
{
    char name[SUBJECT_NAME_BYTES];
    json_t *row = json_array_get(c->places, (size_t)dr_json_get_integer(step, "site"));
    DR_AUTO(json) json_t *left = nullptr;
    DR_AUTO(json) json_t *summary = nullptr;
    uint64_t held = 0;
    DR_TRY(dr_queue_load_document(c->queue, subject_left_name(c->lease->op_id, step_id, name),
                                  &left, c->err));
    if (left == nullptr && last->id != 0 && last->items_done == 0) {
        DR_TRY(dr_job_read_summary(c->queue, last->id, &summary, c->err));
        DR_TRY(dr_legal_hold_count_left(c->queue, last->id, &held, c->err));
        left = subject_left_json(summary);
        dr_json_increase(left, "held", (json_int_t)held - dr_json_get_integer(left, "held"));
    }
    /* Rows that held rows refer to count as both. */
    const json_int_t remaining =
        dr_json_get_integer(left, "remaining") - dr_json_get_integer(left, "held");
    dr_json_increase(row, "held", dr_json_get_integer(left, "held"));
    if (remaining > 0 && waits_for_held(c, step)) {
        dr_json_increase(row, "held", remaining);
    } else if (remaining > 0) {
        c->findings.remaining += (uint64_t)remaining;
        (void)json_object_set(row, "verified", json_false());
    }
    return DR_OK;
}

static enum dr_code add_step(struct certifier *c, const json_t *step, int64_t step_id)
{
    struct dr_op child = {}, last = {};
    enum dr_code rc = DR_OK;
    while ((rc = dr_queue_next_child(c->queue, c->lease->op_id, step_id, last.id, &child,
                                     c->err)) == DR_OK &&
           child.id != 0 && (rc = add_child(c, step, &child)) == DR_OK) {
        last = child;
    }
    return rc == DR_OK && dr_json_get_flag(step, "again") ? add_left(c, step, step_id, &last) : rc;
}

static enum dr_code add_search(struct certifier *c, int64_t step_id, struct dr_err *err)
{
    char name[SUBJECT_NAME_BYTES];
    DR_AUTO(json) json_t *left = nullptr;
    DR_TRY(dr_queue_load_document(c->queue, subject_left_name(c->lease->op_id, step_id, name),
                                  &left, err));
    if (left == nullptr) {
        return dr_fail(err, DR_CORRUPT, "the result of step %" PRId64 " is missing", step_id);
    }
    DR_JSON_EACH (row, json_object_get(left, "unreviewed")) {
        bool is_known = false;
        for (size_t k = 0; k < json_array_size(c->unreviewed); k++) {
            is_known |= json_equal(json_array_get(c->unreviewed, k), row);
        }
        if (!is_known) {
            (void)json_array_append(c->unreviewed, row);
        }
    }
    (void)json_array_extend(c->links, json_object_get(left, "links"));
    if (json_array_extend(c->found, json_object_get(left, "still_found")) != 0 ||
        json_array_extend(c->partly, json_object_get(left, "partly_searched")) != 0 ||
        json_array_extend(c->unsearched, json_object_get(left, "not_searched")) != 0) {
        return dr_fail_text(err);
    }
    return DR_OK;
}

/* Whether a row of the independent search is about the store, and unless it is NULL, the table. */
static bool is_listed(const struct certifier *c, const json_t *store, const json_t *table)
{
    const json_t *lists[] = {c->found, c->unsearched, c->partly, c->unreviewed};
    for (size_t k = 0; k < sizeof lists / sizeof lists[0]; k++) {
        DR_JSON_EACH (row, lists[k]) {
            const char *database = dr_json_get_text(row, "database");
            DR_AUTO(json)
            json_t *own =
                json_sprintf("%s%s%s", dr_or_empty(database), database != nullptr ? "." : "",
                             dr_json_get_string(row, "table"));
            if (json_equal(json_object_get(row, "store"), store) &&
                !dr_json_get_flag(row, "not_personal") &&
                (table == nullptr || json_equal(own, table) ||
                 strstr(json_string_value(own), ".*") != nullptr)) {
                return true;
            }
        }
    }
    return false;
}

static json_t *stores_json(const struct certifier *c)
{
    const json_t *places = c->places;
    json_t *stores = json_array();
    for (size_t i = 0; stores != nullptr && i < json_array_size(places); i++) {
        const json_t *place = json_array_get(places, i);
        const json_t *store = json_object_get(place, "store");
        size_t k = 0;
        while (k < json_array_size(stores) &&
               !json_equal(json_object_get(json_array_get(stores, k), "store"), store)) {
            k++;
        }
        if (k == json_array_size(stores)) {
            dr_json_push(&stores, row_json(nullptr, json_string_value(store)));
        }
        for (size_t n = 0; n < sizeof counts / sizeof counts[0]; n++) {
            dr_json_increase(json_array_get(stores, k), counts[n],
                             dr_json_get_integer(place, counts[n]));
        }
        if (json_is_false(json_object_get(place, "verified")) || is_listed(c, store, nullptr)) {
            (void)json_object_set(json_array_get(stores, k), "verified", json_false());
        }
    }
    return stores;
}

/* A row that several entries have masked counts for one of them. */
static void count_masked_once(const json_t *site, json_t *row)
{
    const json_int_t elsewhere = dr_json_get_integer(site, "counted_elsewhere");
    const json_int_t excess =
        dr_json_get_integer(row, "masked") - dr_json_get_integer(site, "count");
    if (excess > 0) {
        dr_json_increase(row, "masked", excess < elsewhere ? -excess : -elsewhere);
    }
}

/* Fills in what stays, and returns the reasons. A child is verified together with its root. Also
 * counts the places that are undecided or were not searched. */
static json_t *finish_places(struct certifier *c)
{
    json_t *reasons = json_array();
    for (size_t i = 0; i < json_array_size(c->sites); i++) {
        const json_t *site = json_array_get(c->sites, i);
        const json_t *root = json_array_get(c->places, (size_t)dr_json_get_integer(site, "root"));
        json_t *row = json_array_get(c->places, i);
        const bool is_searched = dr_json_get_flag(site, "searched");
        const char *action = dr_json_get_text(site, "action");
        const json_int_t blocked = dr_json_get_integer(site, "blocked");
        const json_int_t rest =
            dr_json_get_integer(site, "count") - dr_json_get_integer(row, "deleted") - blocked;
        count_masked_once(site, row);
        (void)json_object_set(row, "blocked", json_object_get(site, "blocked"));
        if (strcmp(action, "keep") == 0) {
            dr_json_increase(row, "kept", rest);
        } else if (strcmp(action, "delete") == 0 && dr_json_get_integer(root, "held") > 0 &&
                   dr_json_get_integer(row, "held") == 0 && rest > 0) {
            dr_json_increase(row, "held", rest); /* a held row keeps its whole family */
        }
        const json_int_t left = rest - dr_json_get_integer(row, "masked");
        if (left > 0 && dr_json_get_integer(row, "held") >
                            left) { /* several lookups have found the same items */
            dr_json_increase(row, "held", left - dr_json_get_integer(row, "held"));
        }
        if (json_is_string(json_object_get(site, "reason")) &&
            dr_json_get_integer(site, "count") > 0) {
            dr_json_push(&reasons,
                         json_pack("{s:O, s:O, s:O}", "place", json_object_get(site, "place"),
                                   "action", json_object_get(site, "action"), "reason",
                                   json_object_get(site, "reason")));
        }
        if (!is_searched || blocked > 0 || json_is_false(json_object_get(root, "verified"))) {
            (void)json_object_set(row, "verified", json_false());
        }
        c->findings.unsearched_places += !is_searched;
    }
    for (size_t i = 0; i < json_array_size(c->sites); i++) {
        const json_t *site = json_array_get(c->sites, i), *table = json_object_get(site, "table");
        const json_int_t shared = dr_json_get_integer(site, "shared");
        const bool is_undecided =
            shared > 0 && json_is_false(json_object_get(site, "keeps_shared"));
        json_t *row = json_array_get(c->places, i);
        dr_json_increase(row, "shared", shared);
        c->findings.undecided += is_undecided;
        if (is_undecided ||
            (table != nullptr && is_listed(c, json_object_get(site, "store"), table))) {
            (void)json_object_set(row, "verified", json_false());
        }
    }
    return reasons;
}

static json_t *day_json(dr_wall_ms at)
{
    char when[WHEN_BYTES];
    return json_stringn(dr_wall_text(at, when, sizeof when), strlen("2000-01-31"));
}

/* Call it after finish_places. */
static void count_findings(struct certifier *c)
{
    struct subject_findings *f = &c->findings;
    DR_JSON_EACH (row, c->found) {
        const bool is_address = dr_json_has_text(row, "holds", SUBJECT_ADDRESSES);
        const bool is_kept = dr_json_get_flag(row, "kept");
        f->stray_columns += !is_kept;
        f->kept_addresses += is_kept && is_address;
        f->kept_identifiers += is_kept && !is_address;
    }
    DR_JSON_EACH (row, c->partly) {
        const bool is_excused = dr_json_get_flag(row, "not_personal");
        f->excused += is_excused;
        f->sampled += !is_excused;
    }
    DR_JSON_EACH (row, c->places) {
        f->held += dr_json_get_count(row, "held");
        f->items += dr_json_get_count(row, "deleted") + dr_json_get_count(row, "masked") +
                    dr_json_get_count(row, "kept");
    }
    f->unreviewed = json_array_size(c->unreviewed);
    f->tier_files = json_array_size(c->tier_files);
    f->unsearched = json_array_size(c->unsearched);
}

/* What the plan has found. A plan of an older release lacks some members. */
static struct subject_findings read_findings(const json_t *command)
{
    const json_t *finish = json_object_get(command, SUBJECT_KEY_FINISH);
    const uint64_t people = dr_json_get_count(command, "people");
    const uint64_t refused = dr_json_get_length(command, SUBJECT_KEY_REFUSED);
    const uint64_t known = dr_json_get_count(command, "found") + refused;
    const bool is_reviewed = dr_json_get_flag(command, "schema_reviewed");
    return (struct subject_findings){
        .refused_lines = refused,
        .open_links =
            dr_json_get_length(json_object_get(command, SUBJECT_KEY_LINKS), SUBJECT_KEY_OPEN_LINKS),
        .doubted = dr_json_get_count(finish, SUBJECT_KEY_DOUBTED),
        .left_parents = dr_json_get_length(command, SUBJECT_KEY_PARENTS),
        .left_copies = dr_json_get_length(command, SUBJECT_KEY_COPIES),
        .repeated = dr_json_get_length(command, SUBJECT_KEY_REPEATED),
        .unmasked = is_reviewed ? 0 : dr_json_get_length(command, "unmasked"),
        .items = dr_json_get_length(command, "tier_rows"),
        .people = people,
        .people_missing = finish == nullptr && people > known ? people - known : 0};
}

static json_t *positions_json(const json_t *positions)
{
    json_t *rows = json_array();
    for (size_t i = 0; i < json_array_size(positions); i++) {
        dr_json_push(&rows, json_pack("{s:O}", "position", json_array_get(positions, i)));
    }
    return rows;
}

static void mark_unverified(const json_t *places, const json_t *doubts)
{
    DR_JSON_EACH (doubt, doubts) {
        DR_JSON_EACH (row, places) {
            if (dr_json_has_text(row, "place", dr_json_get_string(doubt, "place"))) {
                (void)json_object_set(row, "verified", json_false());
            }
        }
    }
}

static json_t *list_reached(const struct certifier *c)
{
    json_t *places = json_array();
    for (size_t i = 0; i < json_array_size(c->sites); i++) {
        if (!dr_json_get_flag(json_array_get(c->sites, i), "is_unreached")) {
            dr_json_push(&places, json_incref(json_array_get(c->places, i)));
        }
    }
    return places;
}

static void add_tier(const struct certifier *c, const json_t *command, json_t **facts)
{
    if (c->has_tier) {
        dr_json_put(facts, "cold_tier",
                    json_string("the map applies to its files when the erasure becomes final"));
    }
    if (dr_json_get_length(command, "tier_rows") > 0) {
        dr_json_put(facts, "tier_rows", dr_json_share(command, "tier_rows"));
    }
    if (json_array_size(c->tier_files) > 0) {
        dr_json_put(facts, "tier_files", json_incref(c->tier_files));
    }
}

/* Completes c->places, and appends c->links to the command's own list of links. Call it once. */
static json_t *facts_json(struct certifier *c, const json_t *command,
                          const struct dr_erasure *record)
{
    char when[WHEN_BYTES];
    const dr_wall_ms now = dr_wall_now();
    DR_AUTO(str) struct dr_str result = {};
    json_t *reasons = finish_places(c);
    json_t *facts = json_pack(
        "{s:n, s:I, s:O, s:O, s:O, s:o, s:o, s:s, s:o}", "result", "operation",
        (json_int_t)c->lease->op_id, "note", json_object_get(command, "note"), "people",
        json_object_get(command, "people"), "people_found", json_object_get(command, "found"),
        "received_on", day_json(record->received_at), "due_on", day_json(record->due_at), "ended",
        dr_wall_text(now, when, sizeof when), "final_on",
        day_json(now + dr_json_get_integer(command, "undo_days") * DR_DAY_MS));
    for (size_t n = 0; n < sizeof counts / sizeof counts[0]; n++) {
        json_int_t sum = 0;
        for (size_t i = 0; i < json_array_size(c->places); i++) {
            sum += dr_json_get_integer(json_array_get(c->places, i), counts[n]);
        }
        dr_json_put(&facts, counts[n], json_integer(sum));
    }
    dr_json_put(&facts, "references_cleared", json_integer(c->cleared));
    dr_json_put(&facts, "remaining", json_integer((json_int_t)c->findings.remaining));
    dr_json_put(&facts, "places_not_searched",
                json_integer((json_int_t)c->findings.unsearched_places));
    dr_json_put(&facts, "older_archives", json_integer((json_int_t)c->older_archives));
    dr_json_put(&facts, "older_archives_until",
                c->older_until > 0 ? day_json(c->older_until) : json_null());
    dr_json_put(&facts, "others", json_integer(dr_json_get_integer(command, "others")));
    dr_json_put(&facts, "refused", positions_json(json_object_get(command, SUBJECT_KEY_REFUSED)));
    (void)json_object_update(facts, json_object_get(command, SUBJECT_KEY_FINISH));
    (void)json_object_update(facts, json_object_get(command, SUBJECT_KEY_LINKS));
    (void)json_array_extend(json_object_get(facts, "links"), c->links);
    mark_unverified(c->places, json_object_get(facts, "not_found_again"));
    if (dr_json_get_integer(facts, "held") > 0) {
        const json_int_t first = dr_json_get_integer(facts, "finishes");
        dr_json_put(&facts, "finish_with",
                    json_sprintf("drover subject replay --finish %lld",
                                 first != 0 ? first : c->lease->op_id));
    }
    count_findings(c);
    if (c->findings.people_missing > 0) {
        dr_json_put(&facts, "people_missing", json_integer((json_int_t)c->findings.people_missing));
    }
    dr_json_put(&facts, "verified", json_boolean(subject_judge(&c->findings, &result)));
    dr_json_put(&facts, "schema_reviewed",
                json_boolean(dr_json_get_flag(command, "schema_reviewed")));
    dr_json_put(&facts, "still_found", json_incref(c->found));
    dr_json_put(&facts, "not_searched", json_incref(c->unsearched));
    dr_json_put(&facts, "partly_searched", json_incref(c->partly));
    (void)json_object_set(facts, "unreviewed", c->unreviewed);
    add_tier(c, command, &facts);
    (void)json_object_set(facts, "changed", json_object_get(command, "changed"));
    (void)json_object_set(facts, "unmasked", json_object_get(command, "unmasked"));
    dr_json_put(&facts, "stores", stores_json(c));
    dr_json_put(&facts, "places", list_reached(c));
    dr_json_put(&facts, "reasons", reasons);
    dr_json_put(&facts, "result", json_string(dr_str_text(&result)));
    dr_outside_certify(facts, command);
    return facts;
}

static void push_all(json_t **list, const json_t *rows)
{
    for (size_t i = 0; i < json_array_size(rows); i++) {
        dr_json_push(list, json_incref(json_array_get(rows, i)));
    }
}

/* The job that finish.c needs once a hold is released. */
static enum dr_code save_job(struct dr_queue *q, const struct dr_lease *l, const json_t *job,
                             struct dr_err *err)
{
    DR_AUTO(free) char *name = dr_asprintf(DR_ERASURE_JOB, (long long)l->op_id);
    DR_AUTO(secret) char *text = dr_json_text_in_order(job);
    DR_AUTO(free) char *sealed = dr_cipher_seal_text(&l->key, "job", text);
    DR_AUTO(free) char *document = dr_asprintf("{\"sealed\":\"%s\"}", sealed);
    return dr_queue_save_document(q, name, document, err);
}

/* An operation's step ids are contiguous, and this step is the last. The searches come before it;
 * a plan of version 0.3.0 has none. */
static enum dr_code certify(struct certifier *c, const json_t *command)
{
    const json_t *steps = json_object_get(command, "steps");
    const int64_t first_search = c->lease->step_id - dr_json_get_integer(command, "searches");
    const int64_t first = first_search - (int64_t)json_array_size(steps);
    struct dr_erasure record;
    DR_JSON_EACH (site, c->sites) {
        dr_json_push(&c->places,
                     row_json(dr_json_get_text(site, "place"), dr_json_get_text(site, "store")));
    }
    c->findings = read_findings(command);
    push_all(&c->unsearched, json_object_get(command, SUBJECT_KEY_UNSEARCHED));
    push_all(&c->found, json_object_get(command, SUBJECT_KEY_PARENTS));
    push_all(&c->found, json_object_get(command, SUBJECT_KEY_COPIES));
    push_all(&c->found, json_object_get(command, SUBJECT_KEY_REPEATED));
    if (c->places == nullptr || c->found == nullptr || c->unsearched == nullptr) {
        return dr_fail_text(c->err);
    }
    DR_TRY(dr_queue_erasure(c->queue, c->lease->op_id, &record, c->err));
    for (size_t i = 0; i < json_array_size(steps); i++) {
        DR_TRY(add_step(c, json_array_get(steps, i), first + (int64_t)i));
    }
    subject_report_added(json_object_get(command, "sources"), c->places, c->unsearched);
    for (int64_t id = first_search; id < c->lease->step_id; id++) {
        DR_TRY(add_search(c, id, c->err));
    }
    DR_TRY(
        dr_erasure_older_archives(c->queue, &record, &c->older_archives, &c->older_until, c->err));
    DR_TRY(dr_tier_find_unerasable(c->queue, &record, &c->tier_files, &c->has_tier, c->err));
    c->findings.is_complete = true;
    DR_AUTO(json) json_t *facts = facts_json(c, command, &record);
    if (dr_json_get_count(facts, "held") > 0 && json_object_get(command, "job") != nullptr) {
        DR_TRY(save_job(c->queue, c->lease, json_object_get(command, "job"), c->err));
    }
    DR_TRY(dr_erasure_note_attempt(c->queue, &record, facts, c->err));
    DR_TRY(dr_queue_judge_erasure(c->queue, c->lease->op_id,
                                  dr_certificate_is_verified_in_stores(facts), c->err));
    /* A rollback needs to know that, and withdraws the certificate. */
    DR_TRY(dr_queue_note_held(c->queue, c->lease, dr_json_get_count(facts, "held"), c->err));
    enum dr_code rc = facts == nullptr
                          ? dr_fail_text(c->err)
                          : dr_certificate_write(c->queue, c->lease->op_id, facts, c->err);
    dr_fault_point("subject.certified");
    return rc != DR_OK || c->findings.remaining == 0
               ? rc
               : dr_fail(c->err, DR_CONFLICT,
                         "%" PRIu64 " rows remain, because other rows refer to them "
                         "or they could not be put back; stop this operation and erase again",
                         c->findings.remaining);
}

enum dr_code subject_certify(struct dr_queue *q, const struct dr_lease *lease,
                             const json_t *command, struct dr_err *err)
{
    struct certifier c = {.queue = q,
                          .lease = lease,
                          .sites = json_object_get(command, "sites"),
                          .unreviewed = json_object_get(command, "unreviewed"),
                          .places = json_array(),
                          .found = json_array(),
                          .unsearched = json_array(),
                          .partly = json_array(),
                          .links = json_array(),
                          .err = err};
    const enum dr_code rc = certify(&c, command);
    json_decref(c.places);
    json_decref(c.found);
    json_decref(c.partly);
    json_decref(c.links);
    json_decref(c.tier_files);
    json_decref(c.unsearched);
    return rc;
}
