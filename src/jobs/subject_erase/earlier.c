/* SPDX-License-Identifier: Apache-2.0 */
/* What earlier erasures of the same people mean for a request. It only reads the queue. Planning
 * thread.
 *
 * The items that led to a person may be gone, so a search that finds nothing proves little. Where
 * an earlier certificate leaves that open, the site counts as partly searched.
 *
 * A repeated request that changes nothing must not stand in the way of the first one's rollback. So
 * its people are not recorded again, unless older archives need its further places or identifiers.
 */
#include <inttypes.h>
#include <string.h>

#include "data/warning.h"
#include "engine/archive_registry/certificate.h"
#include "engine/expiry/erasures.h"
#include "jobs/subject_erase/steps_private.h"

/* ---- reading ---- */

/* A command that is typed again after a crash would miss what only the erased items led to. */
static enum dr_code refuse_unfinished(const struct preparer *p, size_t person, int64_t op_id,
                                      struct dr_err *err)
{
    struct dr_op op;
    if (dr_queue_op(p->context->queue, op_id, &op, nullptr) != DR_OK) {
        return DR_OK;
    }
    if (op.ended_at != 0 || op.status == DR_O_PLANNED) {
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED,
                   "operation %" PRId64
                   " erases person %zu of this request and has not ended; finish it "
                   "with drover run %" PRId64 ", or roll it back",
                   op.id, person + 1, op.id);
}

/* Keeps the list in descending order, with each number once. */
static void add_operation(json_t *ops, int64_t op_id)
{
    size_t at = 0;
    while (json_integer_value(json_array_get(ops, at)) > op_id) {
        at++;
    }
    if (json_integer_value(json_array_get(ops, at)) != op_id) {
        (void)json_array_insert_new(ops, at, json_integer(op_id));
    }
}

/* Adds one erasure to the person's history. They come newest first, so the newest that is finished
 * stays in `last_op` and `last_id`. */
static enum dr_code note_earlier(void *arg, size_t person, const struct dr_erasure *e,
                                 struct dr_err *err)
{
    const struct preparer *p = arg;
    struct history *h = &p->history[person];
    if (!p->is_on_record[person]) {
        h->last_op = e->op_id;
        h->last_id = e->id;
        h->known = 0;
    }
    h->known += e->id == h->last_id;
    const bool was_final_at_once = e->done_at != 0 && e->final_at == e->done_at;
    h->is_undoable |= e->state == DR_ERASURE_DONE;
    h->is_final |= e->state == DR_ERASURE_FINAL || was_final_at_once;
    p->is_on_record[person] = h->is_undoable || h->is_final;
    if (e->state == DR_ERASURE_DONE && e->op_id != 0) {
        add_operation(p->earlier_ops, e->op_id);
    }
    if (e->state == DR_ERASURE_OPEN && !p->request->is_dry_run) {
        return refuse_unfinished(p, person, e->op_id, err);
    }
    return DR_OK;
}

void subject_earlier_read(struct preparer *p)
{
    struct subject_search *s = p->search;
    s->rc =
        dr_erasure_each_of_people(p->context->queue, p->erasure->people, note_earlier, p, &s->err);
}

/* ---- what the search may have missed ---- */

/* Whether tables outside the map may have items that only an id leads to. */
static bool may_have_ids_outside(const json_t *certificate, const struct subject_site *first_site)
{
    if (first_site->is_person && dr_json_get_integer(certificate, "places_not_searched") > 0) {
        return true;
    }
    DR_JSON_EACH (found, json_object_get(certificate, "still_found")) {
        const char *kind = dr_json_get_text(found, "holds");
        if (kind != nullptr && strcmp(kind, SUBJECT_ADDRESSES) != 0) {
            return true;
        }
    }
    return false;
}

/* Whether the site is reached through the items of another. */
static bool depends_on_other_items(const struct subject_site *site)
{
    if (site->root != site) {
        return true;
    }
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        if (site->place->lookup[i].source != nullptr) {
            return true;
        }
    }
    return false;
}

/* Whether this row of a certificate is about the site, and has left nothing that must go now. */
static bool shows_site_done(json_t *place, const struct subject_site *site)
{
    json_int_t kept = 0, held = 0, shared = 0;
    const char *name = "";
    int is_verified = 0;
    (void)json_unpack(place, "{s:s, s:b, s:I, s:I, s?I}", "place", &name, "verified", &is_verified,
                      "kept", &kept, "held", &held, "shared", &shared);
    if (strcmp(name, site->name) != 0 || !is_verified) {
        return false;
    }
    const bool has_shared_to_erase = shared > 0 && site->sharing != DR_SUBJECT_SHARED_KEEP;
    const bool has_kept_to_erase = kept > 0 && site->action != DR_SUBJECT_KEEP;
    return !(held > 0 || has_shared_to_erase || has_kept_to_erase);
}

/* Whether an earlier certificate, which may be NULL, leaves open that the site has items which only
 * an id leads to. The first site stands for the tables outside the map. */
static bool may_have_rest(const json_t *certificate, const struct subject_site *site)
{
    if (site->index == 0) {
        return depends_on_other_items(site) || may_have_ids_outside(certificate, site);
    }
    if (!depends_on_other_items(site)) {
        return false;
    }
    DR_JSON_EACH (place, json_object_get(certificate, "places")) {
        if (shows_site_done(place, site)) {
            return false;
        }
    }
    return true;
}

/* Of a finally erased person only hashes are left. The same holds at once for an address that only
 * a lead connected with the account. */
static bool are_ids_forgotten(const struct subject_search *s, const struct history *h)
{
    if (h->is_final) {
        return true;
    }
    return h->is_undoable && s->map->place[0]->lead_count > 0 && json_object_size(s->recalled) == 0;
}

/* Whether the first of the people's own sites has an item of the person. */
static bool has_own_item(const struct subject_search *s, size_t person)
{
    for (size_t i = 0; i < s->site_count; i++) {
        if (s->site[i]->own != nullptr) {
            return s->site[i]->own[person] != 0;
        }
    }
    return false;
}

/* Reads the certificate of an operation, which is 0 for an imported erasure. Sets `is_partial` of
 * the sites that it leaves open, and returns whether there are any. */
static bool mark_partial_sites(struct preparer *p, int64_t op_id, bool is_forgotten)
{
    struct subject_search *s = p->search;
    DR_AUTO(json) json_t *certificate = nullptr;
    if (op_id != 0) {
        s->rc = dr_certificate_read(p->context->queue, op_id, &certificate, &s->err);
    }
    bool has_marked = false;
    for (size_t i = 0; i < s->site_count; i++) {
        struct subject_site *site = s->site[i];
        /* A held child would have kept its parent. */
        const bool is_gone = site->root != site && site->root->action == DR_SUBJECT_DELETE;
        if ((is_forgotten || !is_gone) && may_have_rest(certificate, site)) {
            site->is_partial = true;
            has_marked = true;
        }
    }
    return has_marked;
}

/* A deletion clears mentions without archiving their rows. If such a link has become an owner,
 * nothing leads to them any more. `decided` is a row of a certificate's "links". */
static void doubt_cleared(struct subject_search *s, const json_t *decided, int64_t op_id)
{
    for (size_t i = 0; i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        if (l->child == nullptr || l->child->is_mention ||
            !dr_json_has_text(decided, "link", l->decision->name) ||
            !dr_json_has_text(decided, "store", l->decision->store)) {
            continue;
        }
        const bool were_masked = s->table[subject_table_index(s, l->table)].masked.ids.count > 0 &&
                                 l->parent->action != DR_SUBJECT_DELETE;
        if (!were_masked) {
            subject_record_unsearched(
                s, l->child, l->table->listed_name,
                dr_arena_printf(s->arena,
                                "erasure %" PRId64
                                " has cleared %s as a mention; roll it back, and "
                                "erase again",
                                op_id, l->decision->name));
        }
        return;
    }
}

static void doubt_former_mentions(const struct preparer *p, int64_t op_id)
{
    DR_AUTO(json) json_t *certificate = nullptr;
    struct dr_err ignored = {};
    if (dr_certificate_read(p->context->queue, op_id, &certificate, &ignored) != DR_OK) {
        return;
    }
    DR_JSON_EACH (decided, json_object_get(certificate, "links")) {
        if (dr_json_has_text(decided, "meaning", dr_subject_meaning_name(DR_SUBJECT_MENTION))) {
            doubt_cleared(p->search, decided, op_id);
        }
    }
}

void subject_earlier_doubt(struct preparer *p)
{
    struct subject_search *s = p->search;
    DR_JSON_EACH (op_id, p->earlier_ops) {
        doubt_former_mentions(p, json_integer_value(op_id));
    }
    /* An id cannot be used while a live row has it, such as the person's own masked one. */
    const bool is_id_taken = p->archives.learned.reused.first != nullptr;
    int64_t checked_op = -1;
    int64_t doubted_person = -1;
    for (size_t n = 0; subject_ok(s) && n < json_array_size(s->people); n++) {
        const struct history *h = &p->history[n];
        const bool is_forgotten = are_ids_forgotten(s, h);
        const bool lacks_ids = is_forgotten || (h->is_undoable && is_id_taken);
        if (!lacks_ids || h->last_op == checked_op || has_own_item(s, n)) {
            continue;
        }
        checked_op = h->last_op;
        const bool has_marked = mark_partial_sites(p, h->last_op, is_forgotten);
        if (has_marked) {
            doubted_person = (int64_t)n;
        }
    }
    if (doubted_person >= 0) {
        dr_warn(s->warnings, DR_WARN_NOT_SEARCHED,
                "person %" PRId64 " was erased before, and the ids that lead to what was left are "
                "no longer known; drover subject replay finds those items",
                doubted_person + 1);
    }
}

/* ---- who is recorded ---- */

/* Rows that an erasure left blocked may have been purged since, into an archive that is too new for
 * its record. False if its certificate cannot be read. */
static bool has_lost_blocked_rows(const struct preparer *p, int64_t op_id)
{
    if (op_id == 0) {
        return false;
    }
    DR_AUTO(json) json_t *certificate = nullptr;
    struct dr_err ignored = {};
    if (dr_certificate_read(p->context->queue, op_id, &certificate, &ignored) != DR_OK) {
        return false;
    }
    json_int_t before = 0, now = 0;
    DR_JSON_EACH (place, json_object_get(certificate, "places")) {
        before += dr_json_get_integer(place, "blocked");
    }
    for (size_t i = 0; i < p->search->site_count; i++) {
        now += (json_int_t)p->search->site[i]->blocked;
    }
    return now < before;
}

void subject_earlier_compare_places(struct preparer *p)
{
    struct subject_search *s = p->search;
    DR_AUTO(erasure_record) struct dr_erasure_record record = {};
    int64_t compared_id = 0;
    bool has_all = true; /* of that erasure */
    for (size_t i = 0; subject_ok(s) && i < json_array_size(s->people); i++) {
        struct history *h = &p->history[i];
        if (h->is_undoable && record.people == 0) {
            record = subject_archives_record(s, &p->archives); /* for s->recorded */
        }
        if (h->is_undoable && h->last_id != compared_id && subject_ok(s)) {
            compared_id = h->last_id;
            s->rc = dr_erasure_has_places(p->context->queue, compared_id, s->recorded, &has_all,
                                          &s->err);
            if (has_lost_blocked_rows(p, h->last_op)) {
                has_all = false;
            }
        }
        h->is_narrower = !has_all || h->known < json_object_size(json_array_get(s->people, i));
    }
}

/* Adds to `again` the identities of a person who was erased before, and has items again. An own
 * item is a newcomer's, and then nothing is added. But if the map leaves that item in place, its
 * key is added. */
static void note_again(struct subject_search *s, size_t person, struct erasure_sets *again)
{
    const char *key = nullptr; /* the only identity to add; NULL: all */
    for (size_t i = 0; i < s->map->place_count; i++) {
        const struct subject_site *site = s->site[i];
        if (!site->is_person || site->own[person] == 0) {
            continue;
        }
        const struct dr_subject_lookup *by_key = subject_key_lookup(site);
        if (site->action == DR_SUBJECT_DELETE || by_key == nullptr) {
            return;
        }
        key = by_key->term[0].piece[0].text;
    }
    DR_JSON_MEMBERS (name, value, json_array_get(s->people, person)) {
        DR_AUTO(json) json_t *values = json_array();
        if (key == nullptr || strcmp(key, name) == 0) {
            subject_extract(s, value, "", values);
        }
        subject_add_texts(again, name, values);
    }
}

/* Adds the operation to e->repeats, unless it is there. */
static void note_repeat(struct subject_erasure *e, int64_t op_id)
{
    DR_JSON_EACH (row, e->repeats) {
        if (dr_json_get_integer(row, "operation") == op_id) {
            return;
        }
    }
    if (e->repeats == nullptr) {
        e->repeats = json_array();
    }
    dr_json_push(&e->repeats, json_pack("{sI}", "operation", (json_int_t)op_id));
}

/* Whether no step has anything to do: each item that should go is held or blocked. */
static bool changes_nothing(const struct subject_erasure *e)
{
    for (size_t i = 0; i < e->step_count; i++) {
        const struct subject_site *site = e->step[i].site;
        const bool has_deletable =
            site->action == DR_SUBJECT_DELETE && site->count != site->held + site->blocked;
        if (e->step[i].estimated != 0 || has_deletable) {
            return false;
        }
    }
    return true;
}

/* subject_archives_record, as if the request had these people. */
static struct dr_erasure_record record_people(struct preparer *p, const json_t *people)
{
    struct subject_search *s = p->search;
    const json_t *all = s->people;
    s->people = people;
    const struct dr_erasure_record record = subject_archives_record(s, &p->archives);
    s->people = all;
    return record;
}

struct dr_erasure_record subject_record_new_people(struct preparer *p)
{
    struct subject_search *s = p->search;
    struct subject_erasure *e = p->erasure;
    DR_AUTO(json) json_t *people = json_array(); /* with {} for each who is not recorded again */
    struct erasure_sets again = {};
    const bool is_idle = changes_nothing(e);
    bool are_all_old = json_array_size(s->people) > 0;
    for (size_t i = 0; i < json_array_size(s->people); i++) {
        const struct history *h = &p->history[i];
        const bool has_more = !is_idle && s->is_found[i];
        const bool is_old = h->is_undoable && !has_more && !h->is_narrower;
        if (h->is_undoable && has_more) {
            note_again(s, i, &again);
        }
        if (is_old && h->last_op != 0) {
            note_repeat(e, h->last_op);
        }
        json_t *person = is_old ? json_object() : json_incref(json_array_get(s->people, i));
        subject_push(s, people, person);
        are_all_old &= is_old;
    }

    struct dr_erasure_record record = record_people(p, people);
    record.again = again;
    if (e->people_max > 0 && record.people > e->people_max) {
        record.people = e->people_max;
    }
    record.received_at = e->received_ms;
    record.places = erasure_places_json(s->recorded);
    (void)subject_have(s, record.places != nullptr);
    if (are_all_old && is_idle) {
        erasure_sets_fini(&record.identifiers);
        erasure_sets_fini(&record.shared);
    }
    return record;
}
