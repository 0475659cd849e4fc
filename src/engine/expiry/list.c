/* SPDX-License-Identifier: Apache-2.0 */
/* Shows erasures, and copies their hashes out of the state and into it. No state; any thread. */
#include <string.h>

#include "base/json_build.h"
#include "base/version.h"
#include "engine/archive_registry/certificate.h"
#include "engine/expiry/expiry_private.h"
#include "engine/operation/show.h"
#include "engine/queue/generation.h"
#include "engine/tier/tier.h"

constexpr int DIGITS = DR_KEYED_HASH_BYTES - 1;

static const char *state_name(enum dr_erasure_state state)
{
    static const char *const names[] = {[DR_ERASURE_OPEN] = "open",
                                        [DR_ERASURE_DONE] = "done",
                                        [DR_ERASURE_FINAL] = "final",
                                        [DR_ERASURE_ROLLED_BACK] = "rolled back",
                                        [DR_ERASURE_GIVEN_UP] = "given up"};
    return names[state];
}

bool dr_erasure_is_open(struct dr_queue *q, const struct dr_erasure *e)
{
    return e->state == DR_ERASURE_OPEN || dr_erasure_check_work(q, e, nullptr) != DR_OK;
}

bool dr_erasure_is_overdue(struct dr_queue *q, const struct dr_erasure *e)
{
    return (e->due_at < dr_queue_now(q) && dr_erasure_is_open(q, e)) ||
           erasure_has_late_party(q, e);
}

/* `op` and the certificate `facts` may be NULL, and so may the result. */
static json_t *caveat_of(const struct dr_erasure *e, const struct dr_op *op, const json_t *facts,
                         bool is_done)
{
    char items[DR_SHOW_ITEMS_BYTES];
    const bool is_verified = dr_json_get_flag(facts, "verified");
    if (op != nullptr && e->state == DR_ERASURE_ROLLED_BACK && dr_show_not_restored(op) > 0) {
        return json_sprintf("%s did not come back%s",
                            dr_show_items(op, dr_show_not_restored(op), items),
                            e->is_closed ? ", and the archives are gone" : "");
    }
    if (is_done && json_object_get(facts, "finished_by") != nullptr) {
        return json_sprintf("%sfor its held items, see operation %lld",
                            is_verified ? "" : "its own certificate is not verified; ",
                            dr_json_get_integer(facts, "finished_by"));
    }
    if (is_verified && dr_json_get_integer(facts, "held") == 0) {
        return nullptr;
    }
    if (json_is_false(json_object_get(facts, "stores_verified"))) { /* more urgent than a party */
        return json_incref(json_object_get(facts, "stores_result"));
    }
    return json_incref(json_object_get(facts, "result"));
}

static void add_settlement(struct dr_queue *q, const struct dr_erasure *e, const json_t *facts,
                           json_t **j)
{
    static const char *const keys[] = {"settled_by", "settled_at", "settled_note"};
    const json_t *settlement = e->verdict == DR_ERASURE_SETTLED ? facts : nullptr;
    const bool is_covered = erasure_is_done(e) && e->covered_by != 0;
    dr_json_put(j, "needs_settling", json_boolean(dr_erasure_is_unsettled(q, e)));
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        dr_json_put(j, keys[i], json_pack("s?", dr_json_get_text(settlement, keys[i])));
    }
    dr_json_put(j, "settled_by_operation", is_covered ? json_integer(e->covered_by) : json_null());
}

json_t *dr_erasure_json(struct dr_queue *q, const struct dr_erasure *e)
{
    struct dr_op op;
    struct dr_err why = {};
    const bool has_op = e->op_id != 0 && dr_queue_op(q, e->op_id, &op, nullptr) == DR_OK;
    const bool has_work = dr_erasure_check_work(q, e, &why) != DR_OK;
    const bool is_done = erasure_is_done(e) && !has_work;
    bool is_waiting =
        (e->state != DR_ERASURE_ROLLED_BACK && dr_erasure_check_final(q, e, &why) == DR_REFUSED) ||
        has_work;
    DR_AUTO(json) json_t *lists = erasure_task_lists(q, e);
    json_t *tasks = dr_json_share(lists, "tasks");
    json_t *waiting_tasks = dr_json_share(lists, "waiting_tasks");
    if (json_array_size(waiting_tasks) > 0) {
        is_waiting = true;
        (void)dr_fail(&why, DR_REFUSED, "outside systems are due, but must wait: %s",
                      dr_json_get_string(json_array_get(waiting_tasks, 0), "waits_because"));
    }
    if (json_array_size(tasks) > 0) {
        is_waiting = true;
        (void)dr_fail(&why, DR_REFUSED,
                      "outside systems are due; see drover subject tasks %" PRId64, e->op_id);
    }
    if (!is_waiting && e->is_closing && !e->is_closed) {
        is_waiting = true;
        (void)dr_fail(&why, DR_REFUSED,
                      "the archives of erasure %" PRId64 " are not removed yet; drover subject "
                      "finalize %" PRId64 " removes them, or says why not",
                      e->op_id, e->op_id);
    }
    DR_AUTO(json) json_t *facts = nullptr;
    struct dr_err ignored = {};
    /* The certificate outlasts the operation, and then matters only if it has left a doubt. */
    const bool has_doubt = e->verdict == DR_ERASURE_UNVERIFIED || e->verdict == DR_ERASURE_SETTLED;
    (void)((has_op || has_doubt) && dr_certificate_read(q, e->op_id, &facts, &ignored) == DR_OK);
    const json_int_t held = dr_json_get_integer(facts, "held");
    json_t *caveat = caveat_of(e, has_op ? &op : nullptr, facts, is_done);
    json_t *j = json_object();
    dr_json_put(&j, "operation", e->op_id != 0 ? json_integer(e->op_id) : json_null());
    dr_json_put(&j, "state", json_string(state_name(has_work ? DR_ERASURE_OPEN : e->state)));
    dr_json_put(&j, "status", has_op ? json_string(dr_op_status_name(op.status)) : json_null());
    dr_json_put(&j, "people", json_integer((json_int_t)e->people));
    dr_json_put(&j, "received_at", dr_json_time(e->received_at));
    dr_json_put(&j, "due_at", dr_json_time(e->due_at));
    dr_json_put(&j, "done_at", dr_json_time(is_done ? e->done_at : 0));
    dr_json_put(&j, "final_at", dr_json_time(is_done ? e->final_at : 0));
    dr_json_put(&j, "overdue", json_boolean(dr_erasure_is_overdue(q, e)));
    dr_json_put(&j, "waits_because", is_waiting ? dr_show_text_json(why.msg) : json_null());
    dr_json_put(&j, "tasks", tasks);
    dr_json_put(&j, "waiting_tasks", waiting_tasks);
    dr_json_put(&j, "held", json_integer(held));
    dr_json_put(&j, "caveat", caveat != nullptr ? caveat : json_null());
    add_settlement(q, e, facts, &j);
    return j;
}

/* ---- the erasures of some people ---- */

struct comparison {
    const json_t *people;
    dr_erasure_person_visit visit;
    void *arg;
    char key[DR_HASH_KEY_BYTES], hash[DR_KEYED_HASH_BYTES];
    json_t *index;   /* for that key: {IDENTITY: {HASH: [POSITION]}} */
    json_t *matches; /* by the bytes of a record's id: [POSITION] */
    bool has_failed;
};

static json_t *member_of(json_t *object, const void *key, size_t bytes, json_t *(*create)(void))
{
    if (json_object_getn(object, key, bytes) == nullptr) {
        (void)json_object_setn_new_nocheck(object, key, bytes, create());
    }
    return json_object_getn(object, key, bytes);
}

static bool take_hash(void *arg, const char *value, size_t bytes)
{
    struct comparison *c = arg;
    return erasure_hash(c->key, value, bytes, c->hash) != nullptr;
}

static void index_people(struct comparison *c, const char *key)
{
    (void)json_object_clear(c->index);
    dr_copy_text(c->key, sizeof c->key, key);
    for (size_t i = 0; i < json_array_size(c->people); i++) {
        DR_JSON_MEMBERS (name, value, json_array_get(c->people, i)) {
            json_t *set = member_of(c->index, name, strlen(name), json_object);
            c->has_failed |= erasure_json_value(value, take_hash, c) &&
                             json_array_append_new(member_of(set, c->hash, DIGITS, json_array),
                                                   json_integer((json_int_t)i)) != 0;
        }
    }
}

/* Records are kept for ever, so their places are not read, and their sets are not unpacked. */
static void compare_people(void *arg, int64_t id, const char *key, const char *hashes)
{
    struct comparison *c = arg;
    const char *name = nullptr;
    json_t *set = nullptr, *packed = json_loads(hashes, 0, nullptr);
    c->has_failed |= packed == nullptr;
    if (strcmp(c->key, key) != 0) {
        index_people(c, key);
    }
    json_object_foreach(c->index, name, set)
    {
        const json_t *all = json_object_get(packed, name);
        for (size_t at = 0; at + DIGITS <= json_string_length(all); at += DIGITS) {
            json_t *people = json_object_getn(set, json_string_value(all) + at, DIGITS);
            c->has_failed |=
                people != nullptr &&
                json_array_extend(member_of(c->matches, &id, sizeof id, json_array), people) != 0;
        }
    }
    json_decref(packed);
}

static enum dr_code visit_matches(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    const struct comparison *c = arg;
    const json_t *people = json_object_getn(c->matches, (const char *)&e->id, sizeof e->id);
    for (size_t i = 0; i < json_array_size(people); i++) {
        DR_TRY(c->visit(c->arg, (size_t)json_integer_value(json_array_get(people, i)), e, err));
    }
    return DR_OK;
}

enum dr_code dr_erasure_each_of_people(struct dr_queue *q, const json_t *people,
                                       dr_erasure_person_visit visit, void *arg, struct dr_err *err)
{
    struct comparison c = {.people = people,
                           .visit = visit,
                           .arg = arg,
                           .index = json_object(),
                           .matches = json_object()};
    enum dr_code rc = dr_queue_scan_hashes(q, compare_people, &c, err);
    if (rc == DR_OK && json_object_size(c.matches) > 0) {
        rc = dr_queue_each_erasure(q, 0, visit_matches, &c, err);
    }
    json_decref(c.index);
    json_decref(c.matches);
    return c.has_failed ? dr_fail_text(err) : rc;
}

/* ---- lists ---- */

struct listing {
    struct dr_queue *queue;
    json_t *list;
    int64_t last_id;
};

static enum dr_code list_erasure(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    struct listing *l = arg;
    if (e->id != l->last_id) {
        dr_json_push(&l->list, dr_erasure_json(l->queue, e));
    }
    l->last_id = e->id;
    return l->list == nullptr ? dr_fail_text(err) : DR_OK;
}

static enum dr_code list_match(void *arg, size_t person, const struct dr_erasure *e,
                               struct dr_err *err)
{
    return list_erasure(arg, e, err);
}

enum dr_code dr_erasure_list(struct dr_queue *q, const json_t *identity, json_t **out,
                             struct dr_err *err)
{
    struct listing l = {.queue = q, .list = json_array()};
    DR_AUTO(json) json_t *people = json_pack("[O?]", identity);
    const enum dr_code rc = identity == nullptr
                                ? dr_queue_each_erasure(q, 0, list_erasure, &l, err)
                                : dr_erasure_each_of_people(q, people, list_match, &l, err);
    *out = rc == DR_OK ? json_incref(l.list) : nullptr;
    json_decref(l.list);
    return rc;
}

static enum dr_code remind(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    struct listing *l = arg;
    DR_AUTO(json) json_t *rest = nullptr;
    DR_TRY(dr_erasure_read_rest(l->queue, e, &rest, err));
    if (dr_json_get_integer(rest, "held") > 0) {
        dr_json_push(&l->list,
                     json_sprintf("erasure %" PRId64 " has left items under legal holds; finish it "
                                  "with drover subject replay --finish %" PRId64,
                                  e->op_id, e->op_id));
    }
    return DR_OK;
}

/* The hold is released by now, so a failure is only a warning too. */
void dr_erasure_remind(struct dr_queue *q, json_t *hold)
{
    struct dr_err why = {};
    json_t *earlier = json_object_get(hold, "warnings");
    struct listing r = {q, .list = earlier != nullptr ? json_incref(earlier) : json_array()};
    if (dr_queue_each_unsettled_erasure(q, remind, &r, &why) != DR_OK) {
        dr_json_push(&r.list, json_string("erasures could not be checked for held items; see "
                                          "drover subject list"));
    }
    (void)json_object_set_new(hold, "warnings", r.list);
}

/* ---- a copy outside the state ---- */

static enum dr_code export_erasure(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    struct listing *l = arg;
    DR_AUTO(erasure_draft) struct dr_erasure_draft d = {};
    if (!erasure_is_done(e)) {
        return DR_OK;
    }
    DR_TRY(dr_queue_erasure_hashes(l->queue, e->id, &d, err));
    dr_json_push(&l->list,
                 json_pack("{s:I, s:I, s:I, s:I, s:I, s:s, s:o, s:o}", "people",
                           (json_int_t)e->people, "received_ms", (json_int_t)e->received_at,
                           "due_ms", (json_int_t)e->due_at, "done_ms", (json_int_t)e->done_at,
                           "final_ms", (json_int_t)e->final_at, "key", d.key, "places",
                           json_loads(d.places, 0, nullptr), "hashes",
                           json_loads(d.hashes, 0, nullptr)));
    return DR_OK;
}

enum dr_code dr_erasure_export(struct dr_queue *q, json_t **out, struct dr_err *err)
{
    *out = nullptr;
    DR_TRY(dr_erasure_trace(q, err));
    struct listing l = {.queue = q, .list = json_array()};
    const enum dr_code rc = dr_queue_each_erasure(q, 0, export_erasure, &l, err);
    *out = rc == DR_OK ? json_pack("{s:i, s:O}", "format", DROVER_FORMAT, "erasures", l.list)
                       : nullptr;
    json_decref(l.list);
    return rc == DR_OK && *out == nullptr ? dr_fail_text(err) : rc;
}

static bool is_hexadecimal(const char *text, size_t unit)
{
    return text != nullptr && text[strspn(text, "0123456789abcdef")] == '\0' &&
           strlen(text) % unit == 0;
}

/* With `out` NULL it only checks. */
static bool read_entry(json_t *entry, struct dr_erasure_draft *out)
{
    json_int_t n[5] = {};
    const char *key = nullptr;
    json_t *places = nullptr;
    json_t *hashes = nullptr;
    bool is_valid = json_unpack(entry, "{s:I, s:I, s:I, s:I, s:I, s:s, s:o, s:o}", "people", &n[0],
                                "received_ms", &n[1], "due_ms", &n[2], "done_ms", &n[3], "final_ms",
                                &n[4], "key", &key, "places", &places, "hashes", &hashes) == 0 &&
                    n[0] >= 0 && n[3] > 0 && n[4] >= n[3] && strlen(key) == DR_HASH_KEY_BYTES - 1 &&
                    is_hexadecimal(key, 1) && json_is_array(places) && json_is_object(hashes);
    DR_JSON_MEMBERS (name, all, hashes) {
        is_valid = is_valid && (strcmp(name, ERASURE_OTHERS) == 0
                                    ? json_is_object(all)
                                    : is_hexadecimal(json_string_value(all), DIGITS));
    }
    if (is_valid && out != nullptr) {
        out->record = (struct dr_erasure){.people = (uint64_t)n[0],
                                          .received_at = n[1],
                                          .due_at = n[2],
                                          .done_at = n[3],
                                          .final_at = n[4]};
        dr_copy_text(out->key, sizeof out->key, key);
        out->places = dr_json_text(places);
        out->hashes = dr_json_text(hashes);
    }
    return is_valid;
}

enum dr_code dr_erasure_import(struct dr_queue *q, const json_t *exported, uint64_t *added_out,
                               struct dr_err *err)
{
    const json_t *list = json_object_get(exported, "erasures");
    const dr_wall_ms now = dr_queue_now(q);
    const json_int_t format = dr_json_get_integer(exported, "format");
    bool is_valid = json_is_array(list) && format > 0;
    *added_out = 0;
    if (is_valid && format > DROVER_FORMAT) {
        return dr_fail(err, DR_INPUT, "a newer drover wrote this backup; import it with that one");
    }
    for (size_t i = 0; is_valid && i < json_array_size(list); i++) {
        is_valid = read_entry(json_array_get(list, i), nullptr);
    }
    if (!is_valid) {
        return dr_fail(err, DR_INPUT, "this is not a file that drover subject backup has written");
    }
    for (size_t i = json_array_size(list); i-- > 0;) {
        DR_AUTO(erasure_draft) struct dr_erasure_draft d = {};
        struct dr_erasure *e = &d.record;
        bool is_new = false;
        (void)read_entry(json_array_get(list, i), &d);
        e->final_at = e->final_at > now && now > e->done_at ? now : e->final_at;
        DR_TRY(d.places == nullptr || d.hashes == nullptr
                   ? dr_fail_text(err)
                   : dr_queue_import_erasure(q, &d, &is_new, err));
        *added_out += is_new;
    }
    DR_TRY(dr_queue_note_found_erasures(q, *added_out, err));
    if (*added_out == 0) {
        return DR_OK;
    }
    /* They count as final, so their people leave the files now. Later sweeps repeat what fails. */
    DR_TRY(dr_tier_sweep(q, &(struct dr_tier_sweep){.now = now, .is_automatic = true}, err));
    DR_UNUSED const enum dr_code ignored = erasure_scrub_archives(q, true, &(struct dr_err){});
    return DR_OK;
}
