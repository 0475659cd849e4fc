/* SPDX-License-Identifier: Apache-2.0 */
/* The verbs that read points. An answer is never partial: an unreadable shard is an error.
 *
 * An id counts for the shard that the ring gives it to; what a resharding left behind elsewhere is
 * not seen. */
#include <string.h>

#include "base/backoff.h"
#include "base/hex.h"
#include "base/json_build.h"
#include "base/words.h"
#include "collections/points/points.h"

constexpr int64_t CATCH_UP_MS = 2000;
constexpr int64_t STALE_PAUSE_MS = 5;
constexpr int64_t STARTING_PAUSE_MS = 50;

struct wanted_fields {
    bool is_payload, is_vector;
    const json_t *include, *exclude; /* names of payload fields; NULL: all, none */
    const json_t *vectors;           /* names; NULL: all */
};

struct read_verb {
    struct dr_cluster *c;
    const json_t *body;
    struct wanted_fields want;
    struct point_route *r;
    json_t *found; /* by key as text: {"id", "doc", "shard_id"}; or a list of such for scrolling */
    uint64_t count;
    struct point_key bound; /* ids from here on are not known */
    json_t *bound_id;
};

static enum dr_code read_wanted(const json_t *body, struct wanted_fields *w, struct dr_err *err)
{
    const json_t *payload = json_object_get(body, "with_payload");
    const json_t *vector = json_object_get(body, "with_vector");
    *w = (struct wanted_fields){.is_payload = true};
    if (json_is_boolean(payload)) {
        w->is_payload = json_is_true(payload);
    } else if (json_is_array(payload)) {
        w->include = payload;
    } else if (json_is_object(payload)) {
        w->include = json_object_get(payload, "include");
        w->exclude = json_object_get(payload, "exclude");
    } else if (payload != nullptr && !json_is_null(payload)) {
        return dr_fail(err, DR_INPUT, "with_payload: expected true, false, or names of fields");
    }
    if (json_is_boolean(vector)) {
        w->is_vector = json_is_true(vector);
    } else if (json_is_array(vector)) {
        w->is_vector = true;
        w->vectors = vector;
    } else if (vector != nullptr && !json_is_null(vector)) {
        return dr_fail(err, DR_INPUT, "with_vector: expected true, false, or names of vectors");
    }
    return DR_OK;
}

static json_t *pick_vectors(json_t *from, const json_t *include)
{
    if (!json_is_object(from)) {
        return json_incref(from);
    }
    json_t *to = json_object();
    for (void *at = json_object_iter(from); to != nullptr && at != nullptr;
         at = json_object_iter_next(from, at)) {
        const char *name = json_object_iter_key(at);
        if (include == nullptr || dr_json_lists(include, name)) {
            dr_json_put(&to, name, json_incref(json_object_iter_value(at)));
        }
    }
    return to;
}

static json_t *make_record(const struct read_verb *v, const json_t *item)
{
    struct dr_err err = {};
    DR_AUTO(json) json_t *doc = nullptr;
    const char *text = dr_json_get_text(item, "doc");
    const struct dr_shard *s =
        dr_collection_shard(v->r->info, (uint32_t)dr_json_get_integer(item, "shard_id"));
    json_t *record = json_pack("{s:O}", "id", json_object_get(item, "id"));
    if (record == nullptr ||
        dr_json_parse("point", text == nullptr ? "{}" : text, text == nullptr ? 2 : strlen(text),
                      &doc, &err) != DR_OK) {
        json_decref(record);
        return nullptr;
    }
    if (v->want.is_payload) {
        json_t *payload = json_object_get(doc, "payload");
        dr_json_put(&record, "payload",
                    payload == nullptr
                        ? json_object()
                        : dr_payload_select(payload, v->want.include, v->want.exclude));
    }
    if (v->want.is_vector) {
        json_t *vector = json_object_get(doc, "vector");
        dr_json_put(&record, "vector",
                    vector == nullptr ? json_object() : pick_vectors(vector, v->want.vectors));
    }
    if (s != nullptr && s->has_key) {
        dr_json_put(&record, "shard_key", dr_shard_key_to_json(&s->key));
    }
    return record;
}

/* Keys as texts in the order of ids, so that an object of them sorts. */
static char *key_text(const json_t *id, struct point_key *key)
{
    struct dr_point_id parsed;
    if (dr_point_id_from_json(id, "id", &parsed, nullptr) != DR_OK) {
        return nullptr;
    }
    dr_point_key_make(&parsed, key);
    char *text = dr_malloc(key->len * 2 + 1);
    dr_hex_write(key->data, key->len, text);
    text[key->len * 2] = '\0';
    return text;
}

/* [[id, doc, version], ...] into `found`; of an id under several keys the first stays. */
static enum dr_code note_points(struct read_verb *v, const json_t *points, uint32_t shard_id,
                                struct dr_err *err)
{
    DR_JSON_EACH (one, points) {
        struct point_key key;
        DR_AUTO(free) char *name = key_text(json_array_get(one, 0), &key);
        if (name == nullptr) {
            return dr_fail_text(err);
        }
        const json_t *known = json_object_get(v->found, name);
        json_int_t version = json_integer_value(json_array_get(one, 2));
        bool is_new = known == nullptr || (dr_json_get_integer(known, "shard_id") == shard_id &&
                                           dr_json_get_integer(known, "version") < version);
        if (is_new) {
            json_t *item =
                json_pack("{s:I, s:O, s:O, s:I}", "version", version, "id", json_array_get(one, 0),
                          "doc", json_array_get(one, 1), "shard_id", (json_int_t)shard_id);
            DR_TRY(dr_json_set(v->found, name, item, err));
        }
    }
    return DR_OK;
}

static enum dr_code take_got(void *arg, const struct point_target *t, const json_t *part,
                             struct dr_err *err)
{
    return note_points(arg, part, t->shard_id, err);
}

static enum dr_code take_count(void *arg, const struct point_target *t, const json_t *part,
                               struct dr_err *err)
{
    struct read_verb *v = arg;
    v->count += (uint64_t)json_integer_value(part);
    return DR_OK;
}

static enum dr_code take_page(void *arg, const struct point_target *t, const json_t *part,
                              struct dr_err *err)
{
    struct read_verb *v = arg;
    struct dr_point_id id;
    struct point_key key;
    json_t *next = json_object_get(part, "next");
    if (next != nullptr && !json_is_null(next)) {
        DR_TRY(dr_point_id_from_json(next, "next", &id, err));
        dr_point_key_make(&id, &key);
        if (v->bound_id == nullptr || dr_point_key_compare(&key, &v->bound) < 0) {
            json_decref(v->bound_id);
            v->bound_id = json_incref(next);
            v->bound = key;
        }
    }
    return note_points(v, json_object_get(part, "points"), t->shard_id, err);
}

static void reset_verb(struct read_verb *v)
{
    json_decref(v->found);
    json_decref(v->bound_id);
    v->found = json_object();
    v->bound_id = nullptr;
    v->count = 0;
}

static enum dr_code aim_at_ids(struct read_plan *p, struct point_route *r, struct dr_err *err)
{
    if (p->ids == nullptr) {
        DR_TRY(dr_points_aim_all(r, err));
    }
    for (size_t i = 0; i < json_array_size(p->ids); i++) {
        struct dr_point_id id;
        DR_TRY(dr_point_id_from_json(json_array_get(p->ids, i), "ids", &id, err));
        DR_TRY(dr_points_aim(r, &id, i, false, err));
    }
    return DR_OK;
}

/* Routes and reads, and repeats that if the catalog changes meanwhile. True: *v has what was read
 * and `r` is open, for the shape of the answer; the caller ends it. */
static bool read_until_fresh(struct dr_cluster *c, const struct dr_cluster_caller *who,
                             const char *collection, struct read_plan *p, struct read_verb *v,
                             struct point_route *r, struct dr_cluster_reply *reply)
{
    dr_mono_ms until = dr_mono_now() + (dr_mono_ms)dr_caller_timeout(who);
    for (;;) {
        struct dr_err err = {};
        enum dr_code rc = DR_OK;
        reset_verb(v);
        if (!dr_points_begin(c, who, collection, json_object_get(v->body, "shard_key"), r, reply)) {
            return false;
        }
        v->r = r;
        dr_mono_ms left = until - dr_mono_now();
        p->c = c;
        if (who != nullptr && !p->wants_newest) {
            p->consistency = who->consistency;
            p->factor = who->read_factor;
        }
        p->r = r;
        p->is_stale = false;
        p->has_starting = false;
        p->timeout_ms = left < 1 ? 1 : (uint64_t)left;
        if (p->wants_newest && p->timeout_ms > PEER_WRITE_MS) {
            p->timeout_ms =
                PEER_WRITE_MS; /* the write that follows gives up on it after the same time */
        }
        rc = aim_at_ids(p, r, &err);
        if (rc == DR_INPUT) {
            dr_reply_class_err(reply, DR_CLASS_BAD_REQUEST, &err);
            return false;
        }
        if (rc == DR_OK) {
            rc = dr_points_gather(p, &err);
        }
        if (rc == DR_UNREACHABLE && p->has_starting && dr_mono_now() + STARTING_PAUSE_MS < until &&
            !dr_wait_ms(STARTING_PAUSE_MS, dr_cluster_is_stopping, c)) {
            dr_points_end(r);
            continue;
        }
        if (rc != DR_STALE) {
            if (rc != DR_OK) {
                dr_reply_err(reply, &err);
            }
            return rc == DR_OK;
        }
        dr_points_end(r);
        left = until - dr_mono_now();
        if (left <= 0) {
            dr_reply_fail(reply, DR_CLASS_TIMEOUT, "the collection kept changing under this read");
            return false;
        }
        enum dr_code waited = dr_node_wait_applied(
            c->node, p->stale_index, left < CATCH_UP_MS ? (uint32_t)left : CATCH_UP_MS, nullptr);
        (void)waited; /* the next round tells */
        (void)dr_wait_ms(STALE_PAUSE_MS, dr_cluster_is_stopping, c);
    }
}

static void end_verb(struct read_verb *v, struct point_route *r)
{
    json_decref(v->found);
    json_decref(v->bound_id);
    if (r->arena != nullptr || r->cat != nullptr) {
        dr_points_end(r);
    }
}

/* Returns the points in the order of the request, without the missing ones. */
void dr_points_get(struct dr_cluster *c, const struct dr_cluster_caller *who,
                   const char *collection, const json_t *body, struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    struct point_route r = {};
    struct read_verb v = {.c = c, .body = body};
    struct read_plan p = {
        .op = "get", .ids = json_object_get(body, "ids"), .take = take_got, .arg = &v};
    memset(reply, 0, sizeof *reply);
    if (!json_is_array(p.ids) || json_array_size(p.ids) > POINTS_IDS_MAX) {
        dr_reply_fail(reply, DR_CLASS_BAD_INPUT, "ids: expected a list of at most %d ids",
                      POINTS_IDS_MAX);
        return;
    }
    if (read_wanted(body, &v.want, &err) != DR_OK) {
        dr_reply_err(reply, &err);
        return;
    }
    if (read_until_fresh(c, who, collection, &p, &v, &r, reply)) {
        json_t *list = json_array();
        for (size_t i = 0; list != nullptr && i < json_array_size(p.ids); i++) {
            struct point_key key;
            DR_AUTO(free) char *name = key_text(json_array_get(p.ids, i), &key);
            json_t *item = name == nullptr ? nullptr : json_object_get(v.found, name);
            bool is_added =
                item == nullptr || json_array_append_new(list, make_record(&v, item)) == 0;
            if (name == nullptr || !is_added) {
                json_decref(list);
                list = nullptr;
            } else if (item != nullptr) {
                (void)json_object_del(v.found, name); /* once, however often it was asked for */
            }
        }
        dr_reply_give(reply, list);
    }
    end_verb(&v, &r);
}

void dr_points_newest(struct dr_cluster *c, const struct dr_cluster_caller *who,
                      const char *collection, const json_t *body, struct dr_cluster_reply *reply)
{
    struct point_route r = {};
    struct read_verb v = {.c = c, .body = body};
    struct read_plan p = {.op = "get",
                          .ids = json_object_get(body, "ids"),
                          .take = take_got,
                          .arg = &v,
                          .wants_newest = true};
    memset(reply, 0, sizeof *reply);
    if (read_until_fresh(c, who, collection, &p, &v, &r, reply)) {
        json_t *list = json_array();
        for (size_t i = 0; i < json_array_size(p.ids); i++) {
            struct point_key key;
            DR_AUTO(free) char *name = key_text(json_array_get(p.ids, i), &key);
            dr_json_push(&list, name == nullptr ? nullptr
                                                : json_pack("O?", json_object_get(v.found, name)));
        }
        dr_reply_give(reply, list);
    }
    end_verb(&v, &r);
}

static bool refuse_filter(const json_t *body, const char *field, struct dr_cluster_reply *reply)
{
    const json_t *given = json_object_get(body, field);
    if (given == nullptr || json_is_null(given) ||
        (json_is_object(given) && json_object_size(given) == 0)) {
        return false;
    }
    dr_reply_fail(reply, DR_CLASS_BAD_INPUT, "%s: not possible here; points are found by their ids",
                  field);
    return true;
}

void dr_points_count(struct dr_cluster *c, const struct dr_cluster_caller *who,
                     const char *collection, const json_t *body, struct dr_cluster_reply *reply)
{
    struct point_route r = {};
    struct read_verb v = {.c = c, .body = body};
    struct read_plan p = {.op = "count", .take = take_count, .arg = &v};
    memset(reply, 0, sizeof *reply);
    if (refuse_filter(body, "filter", reply)) {
        return;
    }
    if (read_until_fresh(c, who, collection, &p, &v, &r, reply)) {
        dr_reply_give(reply, json_pack("{s:I}", "count", (json_int_t)v.count));
    }
    end_verb(&v, &r);
}

/* The first `limit` known ids, in order; *next_out is the one after them, if there is any. */
static json_t *make_page(struct read_verb *v, uint64_t limit, json_t **next_out)
{
    size_t count = json_object_size(v->found);
    size_t used = 0;
    DR_AUTO(json) json_t *list = json_array();
    DR_AUTO(free) const char **name = dr_calloc(count + 1, sizeof *name);
    for (void *at = json_object_iter(v->found); at != nullptr;
         at = json_object_iter_next(v->found, at)) {
        name[used++] = json_object_iter_key(at);
    }
    qsort(name, used, sizeof *name, dr_compare_texts);
    *next_out = nullptr;
    for (size_t i = 0; i < used; i++) {
        struct point_key key;
        json_t *item = json_object_get(v->found, name[i]);
        DR_AUTO(free) char *text = key_text(json_object_get(item, "id"), &key);
        if (text == nullptr) {
            return nullptr;
        }
        if (v->bound_id != nullptr && dr_point_key_compare(&key, &v->bound) >= 0) {
            break;
        }
        if (json_array_size(list) == limit) {
            *next_out = json_incref(json_object_get(item, "id"));
            break;
        }
        if (json_array_append_new(list, make_record(v, item)) != 0) {
            return nullptr;
        }
    }
    if (*next_out == nullptr && v->bound_id != nullptr) {
        *next_out = json_incref(v->bound_id);
    }
    return json_incref(list);
}

void dr_points_scroll(struct dr_cluster *c, const struct dr_cluster_caller *who,
                      const char *collection, const json_t *body, struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    struct point_route r = {};
    struct read_verb v = {.c = c, .body = body};
    const json_t *limit = json_object_get(body, "limit");
    struct read_plan p = {.op = "scroll",
                          .offset = json_object_get(body, "offset"),
                          .limit = 10,
                          .take = take_page,
                          .arg = &v};
    memset(reply, 0, sizeof *reply);
    if (refuse_filter(body, "filter", reply) || refuse_filter(body, "order_by", reply)) {
        return;
    }
    if (limit != nullptr && !json_is_null(limit)) {
        json_int_t n = json_integer_value(limit);
        if (!json_is_integer(limit) || n < 1 || n > POINTS_PAGE_MAX) {
            dr_reply_fail(reply, DR_CLASS_BAD_INPUT, "limit: expected a number from 1 to %d",
                          POINTS_PAGE_MAX);
            return;
        }
        p.limit = (uint64_t)n;
    }
    if (json_is_null(p.offset)) {
        p.offset = nullptr;
    }
    if (read_wanted(body, &v.want, &err) != DR_OK) {
        dr_reply_err(reply, &err);
        return;
    }
    if (read_until_fresh(c, who, collection, &p, &v, &r, reply)) {
        json_t *next = nullptr;
        json_t *list = make_page(&v, p.limit, &next);
        dr_reply_give(reply, list == nullptr
                                 ? nullptr
                                 : json_pack("{s:o, s:o}", "points", list, "next_page_offset",
                                             next == nullptr ? json_null() : next));
    }
    end_verb(&v, &r);
}

bool dr_points_count_all(struct dr_cluster *c, const struct dr_catalog *cat,
                         const struct dr_collection_info *info, uint64_t *out, struct dr_err *err)
{
    struct read_verb v = {.c = c};
    struct point_route r = {.cat = dr_catalog_ref(cat), .info = info};
    struct read_plan p = {
        .c = c, .r = &r, .op = "count", .take = take_count, .arg = &v, .timeout_ms = PEER_LOOK_MS};
    enum dr_code rc = dr_points_aim_all(&r, err);
    if (rc == DR_OK) {
        rc = dr_points_gather(&p, err);
    }
    *out = v.count;
    dr_points_end(&r);
    return rc == DR_OK;
}
