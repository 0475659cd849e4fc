/* SPDX-License-Identifier: Apache-2.0 */
/* Turns a search into the jobs of children, in their order, and has each one planned without
 * running it, so that what would fail later is refused now. Runs on the planning thread. */
#include <inttypes.h>
#include <string.h>

#include "base/array.h"
#include "base/words.h"
#include "data/consent.h"
#include "data/warning.h"
#include "engine/archive_registry/certificate.h"
#include "engine/expiry/erasures.h"
#include "engine/job/children.h"
#include "engine/legal/legal_hold.h"
#include "engine/operation/retired.h"
#include "engine/plan/warnings.h"
#include "jobs/subject_erase/kind_private.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/db/sqldb_spare.h"

/* The finished erasures of one person. */
struct history {
    bool is_undoable, is_final; /* any of them */
    bool
        is_narrower; /* the last one lacks a place of this map, or an archive of its blocked rows */
    int64_t last_id;
    int64_t last_op; /* 0 if it was imported */
};

struct preparer {
    struct dr_request *request;
    struct subject_erasure *erasure;
    struct subject_search *search;
    const struct dr_context *context;
    struct dr_set warned;
    struct subject_archives archives;
    bool *is_on_record;      /* see subject_search */
    struct history *history; /* of each person */
};

/* ---- dry plans ---- */

/* Each sentence about a whole job is passed on once, with the first place that has it. */
static void warn(struct preparer *p, const struct subject_site *site, const struct dr_warning *w)
{
    if (w->collection == NULL && dr_set_add_text(&p->warned, w->text)) {
        dr_warn(p->search->warnings, w->code, "%s: %s", site->name, w->text);
    }
}

/* A line of the tree of "sql.purge-family". */
static void count_child(struct preparer *p, const struct subject_site *head, const json_t *line)
{
    struct subject_search *s = p->search;
    const char *table = dr_json_get_text(line, "table");
    const char *action = dr_json_get_text(line, "action");
    const uint64_t rows = dr_json_get_count(line, "rows");
    bool is_masked = false;
    for (size_t i = 0; i < s->site_count; i++) {
        struct subject_site *site = s->site[i];
        if (site->db != head->db || site->is_unreached ||
            strcmp(subject_shown_name(s, head, site->table), table) != 0) {
            continue;
        }
        is_masked = is_masked || site->is_releasing;
        if (site->root == head->root && site->action == DR_SUBJECT_DELETE &&
            strcmp(action, "delete") == 0) {
            site->count += site->is_read ? 0 : rows;
            site->going += rows;
        }
    }
    p->erasure->cleared += strncmp(action, "set ", strlen("set ")) == 0 && !is_masked ? rows : 0;
}

static void warn_of_held_family(struct preparer *p, const struct subject_site *site,
                                const json_t *holds)
{
    DR_AUTO(set) struct dr_set seen = {0};
    DR_AUTO(str) struct dr_str names = {0};
    DR_JSON_EACH (hold, holds) {
        const char *name = dr_json_get_string(hold, "name");
        const size_t bytes = strcspn(name, "/"); /* without the number of a part */
        if (dr_set_add(&seen, name, bytes)) {
            dr_str_addf(&names, "%s%.*s", names.len > 0 ? " or " : "", (int)bytes, name);
        }
    }
    dr_warn(p->search->warnings, DR_WARN_ITEMS_STAY,
            "%s: rows stay with all their children, because legal hold %s covers them or a row "
            "that refers "
            "to them, such as a held person's reply; to erase a child table that is not held, "
            "give it a place with \"find\"",
            site->name, dr_str_text(&names));
}

static bool has_deleted_children(const struct subject_search *s, const struct subject_site *site)
{
    bool has = false;
    for (size_t i = 0; site->action == DR_SUBJECT_DELETE && i < s->link_count; i++) {
        const struct subject_site *child = s->link[i]->child;
        has |= s->link[i]->parent == site && child != NULL && !child->has_own_job &&
               child->action == DR_SUBJECT_DELETE && child->count > 0;
    }
    return has;
}

static void take_summary(struct preparer *p, struct subject_site *site, const struct dr_plan *plan,
                         const json_t *summary)
{
    const json_t *tree = json_object_get(json_object_get(summary, "layout"), "tree");
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(DR_ERR_BYTES);
    const uint64_t held = dr_json_get_count(summary, "held");
    if (held > 0 && site->held == 0 && has_deleted_children(p->search, site)) {
        warn_of_held_family(p, site, json_object_get(summary, "legal_holds"));
    }
    site->held += held;
    site->count += site->is_read ? 0 : dr_plan_estimated(plan) + held;
    for (size_t i = 1; site->table != NULL && i < json_array_size(tree); i++) {
        count_child(p, site, json_array_get(tree, i));
    }
    for (const struct dr_warning *w = dr_warnings_first(dr_plan_warnings(plan, arena)); w != NULL;
         w = w->next) {
        warn(p, site, w);
    }
}

/* A refusal goes to the request's causes, so that the other places are still previewed. */
static bool plan_child(struct preparer *p, const struct subject_site *site, const json_t *job,
                       struct dr_prepared *child)
{
    struct subject_search *s = p->search;
    const enum dr_code rc = dr_child_preview(p->context, job, child, &s->err);
    if (rc == DR_OK || !dr_causes_can_defer(&s->err)) {
        return subject_check(s, site, rc);
    }
    const struct dr_refusal_cause *first =
        child->request == NULL ? NULL : dr_causes_first(child->request->causes);
    if (s->err.consent == DR_CONSENT_TRIGGERS || s->err.consent == DR_CONSENT_ROW_SECURITY ||
        s->err.consent == DR_CONSENT_MISFITS) {
        (void)dr_fail_from(&s->err, rc, &s->err,
                           "%s; that key goes under the \"options\" of this place in the map",
                           s->err.msg);
    }
    dr_wrap(&s->err, "%s", site->place->where);
    dr_causes_add(p->request->causes, &s->err, NULL);
    dr_causes_add_from(p->request->causes, first == NULL ? NULL : first->next, site->place->where);
    dr_err_clear(&s->err);
    return false;
}

/* Returns the number of items. */
static uint64_t preview(struct preparer *p, struct subject_site *site, json_t *job)
{
    struct subject_search *s = p->search;
    DR_AUTO(prepared) struct dr_prepared child = {.is_erasing = true};
    DR_AUTO(json) json_t *summary = NULL;
    uint64_t estimated = 0;
    if (p->request->irreversible) {
        subject_put(s, job, "irreversible", json_true());
    }
    if (subject_ok(s) && plan_child(p, site, job, &child) &&
        subject_check(s, site, dr_plan_to_json(child.plan, false, &summary, &s->err))) {
        take_summary(p, site, child.plan, summary);
        dr_child_note_rehearsal(p->request, child.plan);
        estimated = dr_plan_estimated(child.plan);
        /* Where plans only estimate, the search has read the keys. */
        if (json_is_false(json_object_get(summary, "estimate_known")) &&
            !site->place->traits->only_estimates && !dr_job_is_nothing_due(&child)) {
            p->erasure->uncounted = site;
            estimated += estimated == 0; /* so that the job keeps its place in the order */
        }
    }
    return estimated;
}

/* ---- order ---- */

static bool gives_values(const struct subject_search *s, const struct subject_site *site)
{
    bool is_source = site->wanted.count > 0;
    for (size_t i = 0; !is_source && i < s->link_count; i++) {
        is_source = s->link[i]->parent == site && s->link[i]->child != NULL;
    }
    return is_source;
}

/* A row that the identity leads to goes last, so that a stopped erasure can be asked for again. */
static bool contains_identity(const struct subject_search *s, const struct subject_site *site)
{
    return subject_site_starts_at_identity(site) && !site->is_releasing &&
           (site->index == 0 || subject_is_lead(s, site) || gives_values(s, site));
}

bool subject_must_follow(const struct subject_search *s, const struct subject_site *site,
                         const struct subject_site *other)
{
    for (size_t i = 0; site != other && i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        if (l->parent->root == site && l->table == other->table && l->rule == SUBJECT_GONE_BEFORE) {
            return true;
        }
    }
    return false;
}

/* Whether the source's values come from the family of `root`. */
static bool has_items_under(const struct subject_search *s, const struct subject_site *source,
                            const struct subject_site *root)
{
    if (source->gathered == NULL) {
        return source->root == root;
    }
    for (size_t i = 0; i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        if (site->table == source->table && site->root == root && !site->is_unreached) {
            return true;
        }
    }
    return false;
}

bool subject_is_found_from(const struct subject_search *s, const struct subject_site *site,
                           const struct subject_site *other)
{
    for (uint32_t i = 0; site->root == site && i < site->place->lookup_count; i++) {
        const struct dr_subject_place *source = site->place->lookup[i].source;
        if (source != NULL && other->action == DR_SUBJECT_DELETE &&
            has_items_under(s, s->site[source->index], other->root)) {
            return true;
        }
    }
    return false;
}

static void add_steps(struct preparer *p, struct subject_site *site, enum subject_stage stage)
{
    struct subject_erasure *e = p->erasure;
    struct subject_search *s = p->search;
    const bool is_again = stage == SUBJECT_STAGE_LOOK_AGAIN;
    DR_AUTO(json)
    json_t *jobs = subject_jobs(s, site, is_again ? SUBJECT_LOOK_AGAIN : SUBJECT_ERASE);
    DR_AUTO(json) json_t *previews = is_again ? NULL : subject_jobs(s, site, SUBJECT_PREVIEW);
    for (size_t i = 0; subject_ok(s) && i < json_array_size(jobs); i++) {
        const uint64_t estimated = is_again ? 0 : preview(p, site, json_array_get(previews, i));
        if ((is_again || estimated > 0 || site->count > site->held)) {
            DR_ARRAY_GROW(e->step, e->step_count, e->step_room);
            e->step[e->step_count++] =
                (struct subject_step){site, stage, json_incref(json_array_get(jobs, i)), estimated};
        }
    }
}

/* Whether `from` comes after `to`, perhaps through others. Fills `seen`, which is zeroed. */
// NOLINTNEXTLINE(misc-no-recursion)
static bool comes_after(const bool *follows, size_t count, size_t from, size_t to, bool *seen)
{
    seen[from] = true;
    for (size_t k = 0; k < count && !seen[to]; k++) {
        if (follows[from * count + k] && !seen[k]) {
            (void)comes_after(follows, count, k, to, seen);
        }
    }
    return seen[to];
}

/* Such as the address of an order. Deleting it first would clear references in rows that are about
 * to go, so that they would be archived without them. A person's own row goes last all the same,
 * and so does one that leads through the site to more. */
static bool is_mentioned_by(const struct subject_search *s, const struct subject_site *site,
                            const struct subject_site *other)
{
    bool is_found_by_key = false, is_mentioned = false;
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        const struct dr_subject_lookup *l = &site->place->lookup[i];
        is_found_by_key |=
            site->table != NULL && l->source == other->place && subject_compares_key(site, l);
    }
    for (size_t i = 0; is_found_by_key && i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        is_mentioned |= l->parent == site && l->table == other->table && l->is_mention;
    }
    return is_mentioned && site->action == DR_SUBJECT_DELETE && !other->is_person &&
           other->index > 0 && !gives_values(s, site);
}

/* For each pair of sites, by their indexes: whether the first is erased after the second. A place
 * comes before those that it was found from, unless their rows refer to it. */
static bool *find_precedence(const struct subject_search *s, struct subject_site **order,
                             size_t count)
{
    const size_t n = s->site_count;
    bool *follows = dr_calloc(n * n, sizeof *follows);
    DR_AUTO(free) bool *seen = dr_calloc(n, sizeof *seen);
    for (size_t i = 0; i < count * count; i++) {
        const struct subject_site *site = order[i / count], *other = order[i % count];
        follows[site->index * n + other->index] = subject_must_follow(s, site, other);
    }
    for (size_t i = 0; i < count; i++) {
        for (size_t k = 0; k < i; k++) {
            if (!subject_is_found_from(s, order[k], order[i])) {
                continue;
            }
            const bool is_reversed = is_mentioned_by(s, order[k], order[i]);
            const size_t first = order[is_reversed ? i : k]->index;
            const size_t second = order[is_reversed ? k : i]->index;
            memset(seen, 0, n * sizeof *seen);
            follows[second * n + first] |= !comes_after(follows, n, first, second, seen);
        }
    }
    return follows;
}

/* Masks come first, because they let go of rows. Returns the number of sites in `order`. */
static size_t sort_sites(const struct subject_search *s, struct subject_site **order, bool *is_last)
{
    size_t count = 0;
    for (int is_deleted = 0; is_deleted < 2; is_deleted++) {
        for (size_t i = s->site_count; i-- > 0;) {
            struct subject_site *site = s->site[i];
            if (site->has_own_job && (site->action == DR_SUBJECT_DELETE) == is_deleted) {
                order[count++] = site;
                is_last[i] = contains_identity(s, site);
            }
        }
    }
    DR_AUTO(free) bool *follows = find_precedence(s, order, count);
    for (size_t i = 0, moves = 0; i < count; i++) {
        struct subject_site *site = order[i];
        size_t after = i;
        for (size_t k = 0; k < count; k++) {
            if (follows[site->index * s->site_count + order[k]->index]) {
                is_last[site->index] = is_last[site->index] || is_last[order[k]->index];
                after = k > after ? k : after;
            }
        }
        if (after > i && moves++ < count * count) { /* keys may form a ring */
            for (size_t k = i--; k < after; k++) {
                order[k] = order[k + 1];
            }
            order[after] = site;
        }
    }
    return count;
}

static void add_all_steps(struct preparer *p)
{
    struct subject_search *s = p->search;
    struct subject_site **order = dr_calloc(s->site_count, sizeof(struct subject_site *));
    DR_AUTO(free) bool *is_last = dr_calloc(s->site_count, sizeof *is_last);
    const size_t count = subject_ok(s) ? sort_sites(s, order, is_last) : 0;
    for (int round = 0; round < 4; round++) { /* the others, the identities, and both again */
        const bool is_again = round >= 2;
        for (size_t i = 0; i < count; i++) {
            if (is_last[order[i]->index] == (round % 2 == 1)) {
                add_steps(p, order[i],
                          is_again ? SUBJECT_STAGE_LOOK_AGAIN : (enum subject_stage)round);
            }
        }
    }
    if (dr_causes_first(p->request->causes) != NULL) {
        s->rc = dr_causes_raise(p->request->causes, &s->err);
    }
    for (size_t i = 0; i < s->site_count; i++) { /* a held row keeps its whole family */
        struct subject_site *site = s->site[i];
        if (site->action == DR_SUBJECT_DELETE && !site->has_own_job && site->root->held > 0 &&
            site->count > site->going) {
            site->held = site->count - site->going;
        }
    }
    dr_free(order);
}

typedef bool site_filter(const struct subject_site *site, const struct subject_site *other);

/* Held rows are in no estimate. */
static bool is_later_estimate(const struct subject_site *site, const struct subject_site *other)
{
    return other->root->index > site->root->index && site->held + other->held == 0;
}

static bool takes_rows_first(const struct subject_site *site, const struct subject_site *other)
{
    return other->has_own_job || other->root->index > site->root->index;
}

/* The rows of the site that other sites delete too. */
static uint64_t count_overlap(const struct subject_search *s, const struct subject_site *site,
                              site_filter *counts)
{
    DR_AUTO(set) struct dr_set both = {0};
    for (size_t i = 0;
         site->table != NULL && site->action == DR_SUBJECT_DELETE && i < s->site_count; i++) {
        const struct subject_site *other = s->site[i];
        if (other->table != site->table || other->action != DR_SUBJECT_DELETE ||
            !counts(site, other)) {
            continue;
        }
        for (size_t n = 0, bytes = 0; n < other->seen.ids.count; n++) {
            const char *id = dr_set_key(&other->seen.ids, n, &bytes);
            if (dr_set_has(&site->seen.ids, id, bytes)) {
                (void)dr_set_add(&both, id, bytes);
            }
        }
    }
    return both.count;
}

uint64_t subject_count_repeated(const struct subject_search *s, const struct subject_site *site)
{
    return site->has_own_job ? 0 : count_overlap(s, site, takes_rows_first);
}

/* Each job was planned as if it ran alone. */
static void subtract_overlaps(struct subject_erasure *e)
{
    for (size_t i = 0; i < e->search.site_count; i++) {
        const struct subject_site *site = e->search.site[i];
        uint64_t rest = count_overlap(&e->search, site, is_later_estimate);
        e->overlap += rest;
        for (size_t k = 0; rest > 0 && k < e->step_count; k++) {
            struct subject_step *step = &e->step[k];
            if (step->site->root == site->root && step->site->action == DR_SUBJECT_DELETE) {
                const uint64_t part = rest < step->estimated ? rest : step->estimated;
                step->estimated -= part;
                rest -= part;
            }
        }
    }
}

/* ---- earlier erasures ---- */

/* A command that is typed again after a crash would miss what only the erased items led to. */
static enum dr_code note_earlier(void *arg, size_t person, const struct dr_erasure *e,
                                 struct dr_err *err)
{
    const struct preparer *p = arg;
    struct dr_op op;
    struct history *h = &p->history[person];
    h->last_op = p->is_on_record[person] ? h->last_op : e->op_id;
    h->last_id = p->is_on_record[person] ? h->last_id : e->id;
    h->is_undoable |= e->state == DR_ERASURE_DONE;
    h->is_final |= e->state == DR_ERASURE_FINAL || (e->done_at != 0 && e->final_at == e->done_at);
    p->is_on_record[person] = h->is_undoable || h->is_final;
    if (e->state != DR_ERASURE_OPEN || p->request->is_dry_run ||
        dr_queue_op(p->context->queue, e->op_id, &op, NULL) != DR_OK || op.ended_at != 0 ||
        op.status == DR_O_PLANNED) {
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED,
                   "operation %" PRId64
                   " erases person %zu of this request and has not ended; finish it "
                   "with drover run %" PRId64 ", or roll it back",
                   op.id, person + 1, op.id);
}

/* Whether an earlier certificate leaves open that the site has items which only an id leads to.
 * The first site stands for the tables outside the map. */
static bool may_have_rest(const json_t *certificate, const struct subject_site *site)
{
    const json_t *places = json_object_get(certificate, "places");
    const json_t *found = json_object_get(certificate, "still_found");
    bool may = site->root != site || (site->index == 0 && site->is_person &&
                                      dr_json_get_integer(certificate, "places_not_searched") > 0);
    for (size_t i = 0; site->index == 0 && i < json_array_size(found); i++) {
        const char *kind = dr_json_get_text(json_array_get(found, i), "holds");
        may |= kind != NULL && strcmp(kind, SUBJECT_ADDRESSES) != 0;
    }
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        may |= site->place->lookup[i].source != NULL;
    }
    for (size_t i = 0; may && site->index > 0 && i < json_array_size(places); i++) {
        json_int_t kept = 0, held = 0, shared = 0;
        const char *name = "";
        int is_verified = 0;
        (void)json_unpack(json_array_get(places, i), "{s:s, s:b, s:I, s:I, s?I}", "place", &name,
                          "verified", &is_verified, "kept", &kept, "held", &held, "shared",
                          &shared);
        may = strcmp(name, site->name) != 0 || !is_verified || held > 0 ||
              (shared > 0 && site->sharing != DR_SUBJECT_SHARED_KEEP) ||
              (kept > 0 && site->action != DR_SUBJECT_KEEP);
    }
    return may;
}

/* Of a finally erased person only hashes are left, so a search that finds nothing proves nothing.
 * The same holds at once for an address that only a lead connected with the account, and for an id
 * that a live row still has, such as their own masked one. */
static void doubt_forgotten(struct preparer *p)
{
    struct subject_search *s = p->search;
    const size_t *own = NULL;
    int64_t checked = -1, doubted = -1;
    const bool is_id_taken = p->archives.learned.reused.first != NULL;
    for (size_t i = 0; own == NULL && i < s->site_count; i++) {
        own = s->site[i]->own;
    }
    for (size_t n = 0; subject_ok(s) && n < json_array_size(s->people); n++) {
        const struct history *h = &p->history[n];
        DR_AUTO(json) json_t *certificate = NULL;
        const bool is_forgotten =
            h->is_final || (h->is_undoable && s->map->place[0]->lead_count > 0 &&
                            json_object_size(s->recalled) == 0);
        if (!(is_forgotten || (h->is_undoable && is_id_taken)) || h->last_op == checked ||
            (own != NULL && own[n] != 0)) {
            continue;
        }
        checked = h->last_op;
        s->rc = checked != 0
                    ? dr_certificate_read(p->context->queue, checked, &certificate, &s->err)
                    : DR_OK;
        for (size_t i = 0; i < s->site_count; i++) {
            const struct subject_site *root = s->site[i]->root;
            /* A held child would have kept its parent. */
            const bool is_gone = root != s->site[i] && root->action == DR_SUBJECT_DELETE;
            if ((is_forgotten || !is_gone) && may_have_rest(certificate, s->site[i])) {
                s->site[i]->is_partial = true;
                doubted = (int64_t)n;
            }
        }
    }
    if (doubted >= 0) {
        dr_warn(s->warnings, DR_WARN_NOT_SEARCHED,
                "person %" PRId64 " was erased before, and the ids that lead to what was left are "
                "no longer known; drover subject replay finds those items",
                doubted + 1);
    }
}

/* An own item is a newcomer's, unless the map leaves it in place and it has the same key. */
static void note_again(struct subject_search *s, size_t person, struct erasure_sets *again)
{
    const char *key = NULL, *name;
    json_t *value;
    for (size_t i = 0; i < s->map->place_count; i++) {
        const struct subject_site *site = s->site[i];
        if (site->is_person && site->own[person] != 0) {
            if (site->action == DR_SUBJECT_DELETE || subject_key_lookup(site) == NULL) {
                return;
            }
            key = subject_key_lookup(site)->term[0].piece[0].text;
        }
    }
    json_object_foreach(json_array_get(s->people, person), name, value)
    {
        DR_AUTO(json) json_t *values = json_array();
        if (key == NULL || strcmp(key, name) == 0) {
            subject_extract(s, value, "", values);
        }
        subject_add_texts(again, name, values);
    }
}

/* Rows that an erasure left blocked may have been purged since, into an archive that is too new for
 * its record. */
static bool has_lost_blocked_rows(const struct preparer *p, int64_t op_id)
{
    DR_AUTO(json) json_t *certificate = NULL;
    json_int_t before = 0, now = 0;
    if (op_id == 0 ||
        dr_certificate_read(p->context->queue, op_id, &certificate, &(struct dr_err){0}) != DR_OK) {
        return false;
    }
    DR_JSON_EACH (place, json_object_get(certificate, "places")) {
        before += dr_json_get_integer(place, "blocked");
    }
    for (size_t i = 0; i < p->search->site_count; i++) {
        now += (json_int_t)p->search->site[i]->blocked;
    }
    return now < before;
}

static void compare_places(struct preparer *p)
{
    struct subject_search *s = p->search;
    DR_AUTO(erasure_record) struct dr_erasure_record record = {0};
    int64_t compared = 0;
    bool has_all = true;
    for (size_t i = 0; subject_ok(s) && i < json_array_size(s->people); i++) {
        struct history *h = &p->history[i];
        if (h->is_undoable && record.people == 0) {
            record = subject_archives_record(s, &p->archives);
        }
        if (h->is_undoable && h->last_id != compared && subject_ok(s)) {
            compared = h->last_id;
            s->rc =
                dr_erasure_has_places(p->context->queue, compared, s->recorded, &has_all, &s->err);
            has_all &= !has_lost_blocked_rows(p, h->last_op);
        }
        h->is_narrower = !has_all;
    }
}

static void note_repeat(struct subject_erasure *e, int64_t op_id)
{
    DR_JSON_EACH (row, e->repeats) {
        if (dr_json_get_integer(row, "operation") == op_id) {
            return;
        }
    }
    e->repeats = e->repeats != NULL ? e->repeats : json_array();
    dr_json_push(&e->repeats, json_pack("{sI}", "operation", (json_int_t)op_id));
}

/* A repeated request that changes nothing must not stand in the way of the first one's rollback, so
 * its people are not recorded again, unless older archives need the further places of its map. */
static struct dr_erasure_record record_new_people(struct preparer *p)
{
    struct subject_search *s = p->search;
    const json_t *all = s->people;
    json_t *people = json_array();
    struct erasure_sets again = {0};
    bool is_idle = true, is_repeat = json_array_size(all) > 0;
    for (size_t i = 0; i < p->erasure->step_count; i++) {
        const struct subject_step *step = &p->erasure->step[i];
        is_idle = is_idle && step->estimated == 0 &&
                  (step->site->action != DR_SUBJECT_DELETE ||
                   step->site->count == step->site->held + step->site->blocked);
    }
    for (size_t i = 0; i < json_array_size(all); i++) {
        const struct history *h = &p->history[i];
        const bool has_more = !is_idle && s->is_found[i];
        const bool is_old = h->is_undoable && !has_more && !h->is_narrower;
        if (h->is_undoable && has_more) {
            note_again(s, i, &again);
        }
        if (is_old && h->last_op != 0) {
            note_repeat(p->erasure, h->last_op);
        }
        subject_push(s, people, is_old ? json_object() : json_incref(json_array_get(all, i)));
        is_repeat = is_repeat && is_old && is_idle;
    }
    s->people = people;
    struct dr_erasure_record record = subject_archives_record(s, &p->archives);
    s->people = all;
    record.again = again;
    if (p->erasure->people_max > 0 && record.people > p->erasure->people_max) {
        record.people = p->erasure->people_max;
    }
    record.received_at = p->erasure->received_ms;
    record.places = erasure_places_json(s->recorded);
    (void)subject_have(s, record.places != NULL);
    if (is_repeat) {
        erasure_sets_fini(&record.identifiers);
        erasure_sets_fini(&record.shared);
    }
    json_decref(people);
    return record;
}

/* A map may name a retired copy beside the live one, so that the person goes from both at once. */
static void check_live(struct preparer *p, const struct dr_subject_place *place)
{
    struct subject_search *s = p->search;
    struct subject_erasure *e = p->erasure;
    struct dr_retired r = {p->context->queue, place->url, .name = dr_or_empty(place->table)};
    s->rc = place->action == DR_SUBJECT_KEEP ? DR_OK : dr_retired_check(&r, &s->err);
    for (size_t i = 0; r.by != 0 && i < s->site_count; i++) {
        const struct dr_subject_place *other = s->site[i]->place;
        if (other->traits == place->traits &&
            (dr_is_same_text(other->table, r.live) || dr_is_same_text(other->table, r.other))) {
            s->rc = DR_OK;
            e->retired = e->retired != NULL ? e->retired : json_object();
            subject_put(s, e->retired, r.name, json_true());
        }
    }
}

static void prepare(struct preparer *p, bool has_holds)
{
    struct subject_erasure *e = p->erasure;
    struct subject_search *s = p->search;
    const bool has_queue = p->context != NULL && p->context->queue != NULL;
    *s = (struct subject_search){.map = e->map,
                                 .people = e->people,
                                 .known = e->known,
                                 .is_on_record = p->is_on_record,
                                 .is_erasing = true,
                                 .has_holds = has_holds,
                                 .keeps_connections = true};
    if (subject_ok(s) && has_queue && !e->is_replay) {
        s->rc = dr_erasure_each_of_people(p->context->queue, e->people, note_earlier, p, &s->err);
    }
    if (subject_ok(s)) {
        subject_archives_search(s, has_queue && !e->is_replay ? p->context->queue : NULL,
                                &p->archives);
    }
    subject_tables_close(s);
    for (size_t i = 0; subject_ok(s) && has_queue && i < s->site_count; i++) {
        check_live(p, s->site[i]->place);
    }
    for (size_t i = 0; subject_ok(s) && has_queue && i < s->site_count; i++) {
        subject_items_search_copies(s, s->site[i], p->context->queue);
    }
    if (subject_ok(s)) {
        doubt_forgotten(p);
        compare_places(p);
        add_all_steps(p);
        subtract_overlaps(p->erasure);
        subject_review(e);
    }
    if (subject_ok(s)) {
        e->record = record_new_people(p);
        p->request->erasure = &e->record;
    }
    if (subject_ok(s) && has_queue && e->rest != NULL) {
        subject_finish_judge(e, p->context->queue);
    }
}

enum dr_code subject_erasure_prepare(struct dr_request *r, const struct dr_context *context,
                                     struct dr_err *err)
{
    struct subject_erasure *e = r->details;
    struct subject_search *s = &e->search;
    if (e->finishes != 0 && context != NULL && context->queue != NULL) {
        DR_TRY(subject_finish_begin(r, context->queue, err));
    }
    if (e->map == NULL) {
        return dr_fail_as(err, e->no_map.code, &e->no_map);
    }
    if (e->is_replay) {
        e->map->outside_count = 0; /* the first erasure tells them */
        DR_TRY(subject_replay_prepare(r, context, err));
    }
    DR_AUTO(json) json_t *holds = NULL;
    if (context != NULL && context->queue != NULL) {
        DR_TRY(dr_legal_hold_list(context->queue, false, &holds, err));
    }
    const bool has_holds = json_array_size(holds) > 0 || e->rest != NULL;
    struct preparer p = {.request = r,
                         .erasure = e,
                         .search = s,
                         .context = context,
                         .is_on_record = dr_calloc(json_array_size(e->people) + 1, sizeof(bool)),
                         .history = dr_calloc(json_array_size(e->people) + 1, sizeof *p.history)};
    dr_sqldb_spare_use(true);
    dr_sqldb_catalog_begin();
    prepare(&p, has_holds);
    dr_sqldb_catalog_end();
    dr_sqldb_spare_use(false);
    dr_sqldb_spare_close(true);
    s->is_on_record = NULL;
    dr_free(p.is_on_record);
    dr_free(p.history);
    subject_archives_fini(s, &p.archives);
    dr_set_fini(&p.warned);
    if (!subject_ok(s) && err != NULL) {
        *err = s->err;
    }
    return s->rc;
}
