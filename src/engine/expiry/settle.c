/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps track of erasures that are not verified, until a rollback, a later erasure or a person
 * settles them. The verdict is in the record, so health need not read certificates, and it outlasts
 * the operation. Blocks; any thread. */
#include <string.h>

#include "base/fault.h"
#include "base/json_build.h"
#include "engine/archive_registry/certificate.h"
#include "engine/expiry/expiry_private.h"

constexpr int NOTE_BYTES_MAX = 400;
constexpr size_t TELLING_BYTES_MIN = 6;

static bool has_unverified_certificate(struct dr_queue *q, const struct dr_erasure *e)
{
    DR_AUTO(json) json_t *facts = nullptr;
    return dr_certificate_read(q, e->op_id, &facts, &(struct dr_err){}) == DR_OK &&
           facts != nullptr && !dr_certificate_is_verified_in_stores(facts);
}

bool dr_erasure_is_unsettled(struct dr_queue *q, const struct dr_erasure *e)
{
    if (!erasure_is_done(e) || e->covered_by != 0) {
        return false;
    }
    /* What an older release has made final stays quiet, or an upgrade would report all history. */
    if (e->verdict == DR_ERASURE_UNJUDGED) {
        return !e->is_closed && has_unverified_certificate(q, e);
    }
    return e->verdict == DR_ERASURE_UNVERIFIED;
}

enum dr_code erasure_keep_verdict(struct dr_queue *q, const struct dr_erasure *e,
                                  struct dr_err *err)
{
    if (!erasure_is_done(e) || !has_unverified_certificate(q, e)) {
        return DR_OK;
    }
    return dr_queue_doubt_erasure(q, e->op_id, err);
}

/* ---- by a person ---- */

/* The note is kept for ever. A short number in it is more likely that of a ticket. */
static enum dr_code check_note(struct dr_queue *q, const struct dr_erasure *e, const char *note,
                               struct dr_err *err)
{
    static const char separators[] = " \t\r\n,;:=!?<>()[]\"";
    DR_AUTO(tombstones) struct tombstones *record = nullptr;
    if (note[strspn(note, separators)] == '\0' || strlen(note) > NOTE_BYTES_MAX) {
        return dr_fail(err, DR_INPUT,
                       "the note must say why the erasure is settled, in at most %d bytes",
                       NOTE_BYTES_MAX);
    }
    DR_TRY(tombstones_add(q, e, false, &record, err));
    for (const char *word = note; *word != '\0'; word += strspn(word, separators)) {
        const size_t bytes = strcspn(word, separators);
        const bool ends_sentence = bytes > 0 && word[bytes - 1] == '.';
        if (bytes >= TELLING_BYTES_MIN && tombstones_have(record, word, bytes - ends_sentence)) {
            return dr_fail(err, DR_INPUT,
                           "the note is kept in the certificate, so it must not contain an "
                           "identifier of the person; use the number of the request");
        }
        word += bytes;
    }
    return DR_OK;
}

static bool add_settlement(void *settlement, json_t *facts)
{
    return json_object_update(facts, settlement) == 0;
}

enum dr_code dr_erasure_settle(struct dr_queue *q, int64_t op_id, const char *note, const char *by,
                               struct dr_err *err)
{
    struct dr_erasure e;
    DR_TRY(dr_queue_erasure(q, op_id, &e, err));
    DR_TRY(check_note(q, &e, note, err));
    if (!erasure_is_done(&e)) {
        return dr_fail(err, DR_REFUSED,
                       "erasure %" PRId64
                       " is not done, so there is nothing to settle; see drover subject list",
                       op_id);
    }
    if (e.verdict == DR_ERASURE_SETTLED) {
        return DR_OK;
    }
    if (e.verdict != DR_ERASURE_UNVERIFIED && !has_unverified_certificate(q, &e)) {
        return dr_fail(err, DR_REFUSED,
                       "erasure %" PRId64
                       " has no doubt to settle; for an outside system, use drover subject confirm",
                       op_id);
    }
    DR_AUTO(json)
    json_t *settlement = json_pack("{s:s, s:o, s:s}", "settled_by", by, "settled_at",
                                   dr_json_time(dr_queue_now(q)), "settled_note", note);
    if (settlement == nullptr) {
        return dr_fail_text(err);
    }
    /* The certificate comes first, so that a crash leaves the alert raised. */
    DR_TRY(dr_certificate_edit(q, op_id, add_settlement, settlement, err));
    dr_fault_point("erasure.settling");
    DR_AUTO(free) char *line = dr_asprintf("settled the unverified erasure: %s", note);
    return dr_queue_settle_erasure(q, op_id, by, line, err);
}

/* ---- by a later erasure ---- */

struct covering {
    struct dr_queue *queue;
    const struct dr_erasure_request *request;
    struct erasure_sets values; /* all that the later erasure knows of its people */
    const char *identity;       /* of the value that is being added */
    json_t *covers;
};

static void dr_auto_covering(struct covering *c)
{
    erasure_sets_fini(&c->values);
    json_decref(c->covers);
}

static bool take_value(void *arg, const char *value, size_t bytes)
{
    struct covering *c = arg;
    erasure_set_put(erasure_sets_open(&c->values, c->identity), value, bytes, 0);
    return true;
}

static bool has_addresses(const struct erasure_set *values)
{
    DR_EACH_MEMBER (value, values) {
        if (memchr(value.text, '@', value.bytes) != nullptr) {
            return true;
        }
    }
    return false;
}

/* The record does not say which hashes belong together. So the later erasure needs all of them, or
 * all of an identity that each person has. That must be the address unless archives supply it,
 * because an erasure by id alone would not notice that an address was left. */
static bool has_people_of(const struct covering *c, const struct tombstones *later,
                          const struct tombstones *earlier)
{
    const struct dr_erasure *e = &earlier->stored.record;
    const bool reads_archives =
        !c->request->is_replay && !e->is_closing && e->final_at > e->done_at;
    if (erasure_count_common(later, earlier) > 0) {
        return true;
    }
    DR_EACH_SET (set, &earlier->sets) {
        bool has_all = strchr(set->name, '.') == nullptr && set->count >= e->people;
        DR_EACH_MEMBER (hash, set) {
            has_all &= erasure_sets_have(&later->sets, set->name, hash.text);
        }
        if (has_all &&
            (reads_archives || has_addresses(erasure_sets_find(&c->values, set->name)))) {
            return true;
        }
    }
    return false;
}

/* What an erasure has left undone, if "still_found" tells all of it. */
struct leftovers {
    bool are_addresses, are_kept;
};

static struct leftovers leftovers_of(const json_t *facts)
{
    const bool is_all_listed =
        dr_json_get_length(facts, "still_found") > 0 &&
        dr_json_get_length(facts, "not_searched") + dr_json_get_length(facts, "unreviewed") +
                dr_json_get_length(facts, "partly_searched") +
                dr_json_get_length(facts, "open_links") ==
            0 &&
        dr_json_get_count(facts, "places_not_searched") + dr_json_get_count(facts, "shared") == 0;
    struct leftovers left = {is_all_listed, is_all_listed};
    DR_JSON_EACH (row, json_object_get(facts, "still_found")) {
        left.are_addresses &= dr_json_has_text(row, "holds", "email");
        left.are_kept &= dr_json_get_flag(row, "kept");
    }
    return left;
}

/* The people of refused lines are not on record, and a replay tells no outside party. */
static bool is_out_of_reach(const struct covering *c, const json_t *facts)
{
    bool is = dr_json_get_length(facts, "refused") > 0;
    DR_JSON_EACH (row, json_object_get(facts, "outside")) {
        is |= c->request->is_replay && !dr_json_get_flag(row, "complete");
    }
    return is;
}

/* `later` has the hashes of c->values. */
static bool covers(const struct covering *c, const struct tombstones *later,
                   const struct tombstones *earlier, const json_t *facts)
{
    const struct leftovers left = leftovers_of(facts);
    if (is_out_of_reach(c, facts)) {
        return false;
    }
    /* A finish may know the people only by their ids, which is enough for what was held. */
    if (c->request->finishes == earlier->stored.record.op_id && left.are_kept) {
        return true;
    }
    /* The ids of somebody who has signed up again do not lead to what was left. An erasure that
     * finds no account doubts by itself what it cannot search, but a replay does not. */
    const bool has_ids = erasure_has_accounts_of(later, earlier) ||
                         (!c->request->is_replay && erasure_has_accounts_of(earlier, later));
    return tombstones_cover(later, earlier) && has_people_of(c, later, earlier) &&
           (has_ids || left.are_addresses);
}

static enum dr_code note_covered(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    struct covering *c = arg;
    DR_AUTO(tombstones) struct tombstones *earlier = nullptr;
    DR_AUTO(json) json_t *facts = nullptr;
    if (!dr_erasure_is_unsettled(c->queue, e)) {
        return DR_OK;
    }
    DR_TRY(tombstones_add(c->queue, e, false, &earlier, err));
    erasure_sets_merge(&earlier->sets, &earlier->asked);
    DR_AUTO(sets) struct erasure_sets hashes = erasure_hash_values(&c->values, earlier->stored.key);
    const struct tombstones later = {.places = c->request->places, .sets = hashes};
    /* A damaged certificate must not stop the erasure of somebody else. */
    if (dr_certificate_read(c->queue, e->op_id, &facts, &(struct dr_err){}) == DR_OK &&
        covers(c, &later, earlier, facts)) {
        dr_json_push(&c->covers, json_integer(e->op_id));
    }
    return DR_OK;
}

enum dr_code dr_erasure_note_covered(struct dr_queue *q, const struct dr_erasure_request *request,
                                     struct dr_erasure_record *record, struct dr_err *err)
{
    DR_AUTO(covering) struct covering c = {.queue = q, .request = request, .covers = json_array()};
    DR_JSON_EACH (person, request->people) {
        DR_JSON_MEMBERS (name, value, person) {
            c.identity = name;
            (void)erasure_json_value(value, take_value, &c);
        }
    }
    if (request->is_repeat) {
        erasure_sets_merge(&record->asked, &c.values);
    }
    erasure_sets_merge(&c.values, &record->identifiers);
    DR_TRY(dr_queue_each_erasure(q, 0, note_covered, &c, err));
    record->covers = json_incref(c.covers);
    return DR_OK;
}
