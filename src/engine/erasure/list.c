/* SPDX-License-Identifier: Apache-2.0 */
/* Shows erasures, and copies their hashes out of the state and into it. No state; any thread. */
#include <string.h>

#include "base/json_build.h"
#include "engine/erasure/erasure_private.h"
#include "engine/operation/show.h"

enum { WHEN_BYTES = 32, EXPORT_FORMAT = 1 };

const char *dr_erasure_state_name(enum dr_erasure_state state)
{
    static const char *const names[] = {[DR_ERASURE_OPEN] = "open",
                                        [DR_ERASURE_DONE] = "done",
                                        [DR_ERASURE_FINAL] = "final",
                                        [DR_ERASURE_ROLLED_BACK] = "rolled back",
                                        [DR_ERASURE_GIVEN_UP] = "given up"};
    return names[state];
}

bool dr_erasure_is_overdue(const struct dr_erasure *e, dr_wall_ms now)
{
    return e->state == DR_ERASURE_OPEN && e->due_at < now;
}

static json_t *when_json(dr_wall_ms at)
{
    char text[WHEN_BYTES];
    return at == 0 ? json_null() : json_string(dr_wall_text(at, text, sizeof text));
}

json_t *dr_erasure_json(struct dr_queue *q, const struct dr_erasure *e)
{
    struct dr_op op;
    struct dr_err why = {0};
    const bool has_op = e->op_id != 0 && dr_queue_op(q, e->op_id, &op, NULL) == DR_OK;
    const bool is_waiting =
        e->state != DR_ERASURE_ROLLED_BACK && dr_erasure_check_final(q, e, &why) == DR_REFUSED;
    json_t *j = json_object();
    dr_json_put(&j, "operation", e->op_id != 0 ? json_integer(e->op_id) : json_null());
    dr_json_put(&j, "state", json_string(dr_erasure_state_name(e->state)));
    dr_json_put(&j, "status", has_op ? json_string(dr_op_status_name(op.status)) : json_null());
    dr_json_put(&j, "people", json_integer((json_int_t)e->people));
    dr_json_put(&j, "received_at", when_json(e->received_at));
    dr_json_put(&j, "due_at", when_json(e->due_at));
    dr_json_put(&j, "done_at", when_json(erasure_is_done(e) ? e->done_at : 0));
    dr_json_put(&j, "final_at", when_json(erasure_is_done(e) ? e->final_at : 0));
    dr_json_put(&j, "overdue", json_boolean(dr_erasure_is_overdue(e, dr_queue_now(q))));
    dr_json_put(&j, "waits_because", is_waiting ? dr_show_text_json(why.msg) : json_null());
    return j;
}

struct listing {
    struct dr_queue *queue;
    const json_t *identity; /* or NULL */
    json_t *list;
};

/* Any of the given values must be in the set of its name. */
static bool has_identity(const struct erasure_marks *m, const json_t *identity)
{
    char hash[DR_KEYED_HASH_BYTES];
    char number[WHEN_BYTES];
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach((json_t *)identity, name, value)
    {
        (void)snprintf(number, sizeof number, "%lld", (long long)json_integer_value(value));
        const char *text = json_is_string(value) ? json_string_value(value) : number;
        if (json_object_get(json_object_get(m->sets, name),
                            erasure_hash(m->stored.key, text, strlen(text), hash)) != NULL) {
            return true;
        }
    }
    return false;
}

static enum dr_code list_erasure(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    struct listing *l = arg;
    struct erasure_marks *m = NULL;
    const enum dr_code rc =
        l->identity == NULL ? DR_OK : erasure_marks_add(l->queue, e, false, &m, err);
    if (rc == DR_OK && (m == NULL || has_identity(m, l->identity))) {
        dr_json_push(&l->list, dr_erasure_json(l->queue, e));
    }
    erasure_marks_destroy(m);
    return rc;
}

static enum dr_code gather(struct listing l, dr_erasure_visit visit, json_t **out,
                           struct dr_err *err)
{
    l.list = json_array();
    const enum dr_code rc = dr_queue_each_erasure(l.queue, 0, visit, &l, err);
    *out = rc == DR_OK ? json_incref(l.list) : NULL;
    json_decref(l.list);
    return rc == DR_OK && *out == NULL ? dr_fail_nomem(err) : rc;
}

enum dr_code dr_erasure_list(struct dr_queue *q, const json_t *identity, json_t **out,
                             struct dr_err *err)
{
    return gather((struct listing){.queue = q, .identity = identity}, list_erasure, out, err);
}

struct comparison {
    struct dr_queue *queue;
    const json_t *people;
    enum dr_code (*visit)(void *arg, size_t person, const struct dr_erasure *e, struct dr_err *err);
    void *arg;
    char key[DR_HASH_KEY_BYTES];
    json_t *index; /* for that key: {HASH: [[IDENTITY, POSITION]]} */
};

static bool index_people(struct comparison *c, const char *key)
{
    char hash[DR_KEYED_HASH_BYTES];
    const char *name = NULL;
    json_t *value = NULL;
    bool is_fine = json_object_clear(c->index) == 0;
    dr_copy_text(c->key, sizeof c->key, key);
    for (size_t i = 0; i < json_array_size(c->people); i++) {
        json_object_foreach(json_array_get(c->people, i), name, value)
        {
            (void)erasure_hash(key, json_string_value(value), json_string_length(value), hash);
            if (json_object_get(c->index, hash) == NULL) {
                (void)json_object_set_new(c->index, hash, json_array());
            }
            is_fine &= json_array_append_new(json_object_get(c->index, hash),
                                             json_pack("[s, I]", name, (json_int_t)i)) == 0;
        }
    }
    return is_fine;
}

/* Records are kept for ever, so neither their places nor their sets are unpacked. */
static enum dr_code compare_people(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    enum { DIGITS = DR_KEYED_HASH_BYTES - 1 };
    struct comparison *c = arg;
    struct dr_erasure_draft d = {0};
    const char *name = NULL;
    json_t *all = NULL;
    if (e->state != DR_ERASURE_OPEN && !erasure_is_done(e)) {
        return DR_OK;
    }
    enum dr_code rc = dr_queue_erasure_hashes(c->queue, e->id, &d, err);
    json_t *packed = rc == DR_OK ? json_loads(d.hashes, 0, NULL) : NULL;
    if (rc == DR_OK &&
        (packed == NULL || (strcmp(c->key, d.key) != 0 && !index_people(c, d.key)))) {
        rc = dr_fail_nomem(err);
    }
    json_object_foreach(packed, name, all)
    {
        for (size_t at = 0; at + DIGITS <= json_string_length(all); at += DIGITS) {
            const json_t *pairs = json_object_getn(c->index, json_string_value(all) + at, DIGITS);
            for (size_t i = 0; rc == DR_OK && i < json_array_size(pairs); i++) {
                const json_t *pair = json_array_get(pairs, i);
                if (strcmp(json_string_value(json_array_get(pair, 0)), name) == 0) {
                    rc = c->visit(c->arg, (size_t)json_integer_value(json_array_get(pair, 1)), e,
                                  err);
                }
            }
        }
    }
    json_decref(packed);
    dr_erasure_draft_fini(&d);
    return rc;
}

enum dr_code dr_erasure_each_of_people(struct dr_queue *q, const json_t *people,
                                       enum dr_code (*visit)(void *arg, size_t person,
                                                             const struct dr_erasure *e,
                                                             struct dr_err *err),
                                       void *arg, struct dr_err *err)
{
    struct comparison c = {q, people, visit, arg, "", json_object()};
    const enum dr_code rc = dr_queue_each_erasure(q, 0, compare_people, &c, err);
    json_decref(c.index);
    return rc;
}

/* ---- a copy outside the state ---- */

static enum dr_code export_erasure(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    struct listing *l = arg;
    struct dr_erasure_draft d = {0};
    const enum dr_code rc =
        !erasure_is_done(e) ? DR_OK : dr_queue_erasure_hashes(l->queue, e->id, &d, err);
    if (rc == DR_OK && erasure_is_done(e)) {
        dr_json_push(&l->list,
                     json_pack("{s:I, s:I, s:I, s:I, s:I, s:s, s:o, s:o}", "people",
                               (json_int_t)e->people, "received_ms", (json_int_t)e->received_at,
                               "due_ms", (json_int_t)e->due_at, "done_ms", (json_int_t)e->done_at,
                               "final_ms", (json_int_t)e->final_at, "key", d.key, "places",
                               json_loads(d.places, 0, NULL), "hashes",
                               json_loads(d.hashes, 0, NULL)));
    }
    dr_erasure_draft_fini(&d);
    return rc;
}

enum dr_code dr_erasure_export(struct dr_queue *q, json_t **out, struct dr_err *err)
{
    json_t *list = NULL;
    *out = NULL;
    enum dr_code rc = dr_erasure_trace(q, err);
    if (rc == DR_OK) {
        rc = gather((struct listing){.queue = q}, export_erasure, &list, err);
    }
    if (rc != DR_OK) {
        return rc;
    }
    *out = json_pack("{s:i, s:o}", "format", EXPORT_FORMAT, "erasures", list);
    return *out == NULL ? dr_fail_nomem(err) : DR_OK;
}

static bool is_hexadecimal(const char *text, size_t unit)
{
    return text != NULL && text[strspn(text, "0123456789abcdef")] == '\0' &&
           strlen(text) % unit == 0;
}

/* With `out` NULL it only checks. */
static bool read_entry(json_t *entry, struct dr_erasure_draft *out)
{
    json_int_t n[5] = {0};
    const char *key = NULL;
    const char *name = NULL;
    json_t *places = NULL;
    json_t *hashes = NULL;
    json_t *all = NULL;
    bool is_valid = json_unpack(entry, "{s:I, s:I, s:I, s:I, s:I, s:s, s:o, s:o}", "people", &n[0],
                                "received_ms", &n[1], "due_ms", &n[2], "done_ms", &n[3], "final_ms",
                                &n[4], "key", &key, "places", &places, "hashes", &hashes) == 0 &&
                    n[0] >= 0 && n[3] > 0 && n[4] >= n[3] && strlen(key) == DR_HASH_KEY_BYTES - 1 &&
                    is_hexadecimal(key, 1) && json_is_array(places) && json_is_object(hashes);
    json_object_foreach(hashes, name, all)
    {
        is_valid =
            is_valid && (strcmp(name, ERASURE_OTHERS) == 0
                             ? json_is_object(all)
                             : is_hexadecimal(json_string_value(all), DR_KEYED_HASH_BYTES - 1));
    }
    if (is_valid && out != NULL) {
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
    bool is_valid = json_is_array(list) &&
                    json_integer_value(json_object_get(exported, "format")) == EXPORT_FORMAT;
    *added_out = 0;
    for (size_t i = 0; is_valid && i < json_array_size(list); i++) {
        is_valid = read_entry(json_array_get(list, i), NULL);
    }
    enum dr_code rc =
        is_valid
            ? DR_OK
            : dr_fail(err, DR_INPUT, "this is not a file that drover subject backup has written");
    for (size_t i = json_array_size(list); rc == DR_OK && i-- > 0;) {
        struct dr_erasure_draft d = {0};
        struct dr_erasure *e = &d.record;
        bool is_new = false;
        (void)read_entry(json_array_get(list, i), &d);
        e->final_at = e->final_at > now && now > e->done_at ? now : e->final_at;
        rc = d.places == NULL || d.hashes == NULL ? dr_fail_nomem(err)
                                                  : dr_queue_import_erasure(q, &d, &is_new, err);
        *added_out += rc == DR_OK && is_new;
        dr_erasure_draft_fini(&d);
    }
    return rc;
}
