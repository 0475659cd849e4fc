/* SPDX-License-Identifier: Apache-2.0 */
/* The survey: which servers there are, how many keys each holds, whether they know SCAN, and which
 * services are marked for deletion. One server that is down does not keep the others from it. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/redis/redis_private.h"
#include "base/json_build.h"
#include "base/json_write.h"
#include "base/set.h"
#include "base/words.h"

constexpr int MARKED_MAX = 100000;
constexpr int MARKED_PAGES_MAX = 100000;

/* Up to so many keys, reading everything again costs too little to be worth saving. */
constexpr int ALWAYS_REREAD_KEYS = 100000;

struct facts {
    const char *spec;
    json_t *job;
    json_t *unreadable; /* marked names that are not text */
    bool lacks_info;
    struct dr_set marked;
    json_t *down;
    json_t *slots;
    json_t *census; /* or NULL */
    bool wants_marked;
    bool has_scan;
    char *marked_set;
    uint32_t up;
};

static enum dr_code read_options(const char *spec, struct facts *f, struct dr_err *err)
{
    json_t *job = nullptr;
    DR_TRY(dr_json_parse("job", spec, strlen(spec), &job, err));
    const char *set = dr_json_get_text(json_object_get(job, "layout"), "marked_set");
    f->wants_marked = dr_json_get_flag(job, "marked");
    f->marked_set = dr_strdup(set == nullptr ? REDIS_MARKED_SET : set);
    f->has_scan = true;
    f->down = json_array();
    f->slots = json_object();
    f->unreadable = json_array();
    f->spec = spec;
    f->job = job;
    return DR_OK;
}

static enum dr_code read_size(struct redis_node *n, struct dr_chunk *chunk, struct dr_err *err)
{
    static const char *words[] = {"DBSIZE"};
    DR_AUTO(reply) redisReply *reply = nullptr;
    DR_TRY(redis_ask(n, &reply, err, 1, words));
    if (reply->type == REDIS_REPLY_INTEGER) {
        chunk->rows = (uint64_t)reply->integer;
        chunk->is_rows_known = true;
    } else if (!redis_is_unknown_command(reply)) {
        return redis_fail_reply(n, reply, "DBSIZE", err);
    }
    return DR_OK;
}

static enum dr_code try_scan(struct redis_node *n, bool *has_scan, struct dr_err *err)
{
    static const char *words[] = {"SCAN", "0", "COUNT", "1"};
    DR_AUTO(reply) redisReply *reply = nullptr;
    enum dr_code rc = redis_ask(n, &reply, err, 4, words);
    if (rc == DR_OK && redis_is_unavailable(reply)) {
        *has_scan = false;
    } else if (rc == DR_OK && reply->type == REDIS_REPLY_ERROR) {
        return redis_fail_reply(n, reply, "SCAN", err);
    } else if (rc == DR_UNREACHABLE && n->lacks_info) {
        *has_scan = false; /* some proxies hang up on what they do not know */
        rc = DR_OK;
    }
    return rc;
}

static enum dr_code add_marked(struct redis_store *s, struct facts *f, const redisReply *member,
                               struct dr_err *err)
{
    if (member->type != REDIS_REPLY_STRING ||
        f->marked.count + json_array_size(f->unreadable) >= MARKED_MAX) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: expected at most %d names", f->marked_set,
                       MARKED_MAX);
    }
    if (strlen(member->str) == member->len && dr_is_utf8(member->str, member->len)) {
        (void)dr_set_add_text(&f->marked, member->str);
        return DR_OK;
    }
    return dr_json_add(f->unreadable, json_string(redis_printable(s->scratch, member)), err);
}

static enum dr_code read_marked(struct redis_store *s, const char *node, struct facts *f,
                                struct dr_err *err)
{
    char cursor[24] = "0";
    enum dr_code rc = DR_OK;
    const struct dr_item set = {.key = f->marked_set, .key_len = (uint32_t)strlen(f->marked_set)};
    for (int page = 0; rc == DR_OK && page < MARKED_PAGES_MAX; page++) {
        struct redis_call call;
        dr_arena_reset(s->scratch);
        redis_call_make(s, &call, "SSCAN", &set, 1);
        redis_call_add(s, &call, cursor, strlen(cursor));
        DR_TRY(redis_exchange(s, node, &call, 1, nullptr, err));
        const redisReply *r = call.reply;
        bool is_page = r->type == REDIS_REPLY_ARRAY && r->elements == 2 &&
                       r->element[0]->type == REDIS_REPLY_STRING;
        for (size_t i = 0; rc == DR_OK && is_page && i < r->element[1]->elements; i++) {
            rc = add_marked(s, f, r->element[1]->element[i], err);
        }
        if (!is_page) {
            rc = redis_fail_reply(call.to, r, "SSCAN of the marked services", err);
        } else {
            dr_copy_text(cursor, sizeof cursor, r->element[0]->str);
        }
        redis_calls_free(&call, 1);
        if (strcmp(cursor, "0") == 0) {
            break;
        }
    }
    return rc;
}

/* [[0, 5460], ...]: the runs of slots that a node owns, both ends inside. */
static json_t *slot_ranges(const struct redis_store *s, uint16_t node)
{
    json_t *ranges = json_array();
    for (uint32_t slot = 0; ranges != nullptr && slot < REDIS_SLOTS; slot++) {
        uint32_t from = slot;
        while (slot < REDIS_SLOTS && s->owner[slot] == node + 1) {
            slot++;
        }
        if (slot > from) {
            dr_json_push(&ranges, json_pack("[i, i]", (int)from, (int)slot - 1));
        }
    }
    return ranges;
}

static enum dr_code look_at_node(struct redis_store *s, struct redis_node *n, struct facts *f,
                                 struct dr_chunk *chunk, struct dr_err *err)
{
    DR_TRY(redis_node_use(s, n, err));
    f->lacks_info = f->lacks_info || n->lacks_info;
    f->has_scan = f->has_scan && !n->is_proxy;
    DR_TRY(redis_check_rights(s, n, f->spec, f->job, f->marked_set, err));
    if (!n->is_proxy) {
        DR_TRY(read_size(n, chunk, err));
        DR_TRY(try_scan(n, &f->has_scan, err));
    }
    return f->wants_marked && !s->is_cluster ? read_marked(s, n->name, f, err) : DR_OK;
}

static enum dr_code survey_node(struct redis_store *s, uint16_t index, struct facts *f,
                                struct dr_chunk *chunk, struct dr_err *err)
{
    struct redis_node *n = s->node[index];
    enum dr_code rc = look_at_node(s, n, f, chunk, err);
    if (rc == DR_OK) {
        f->up++;
    } else if (rc == DR_UNREACHABLE) {
        chunk->is_rows_known = false;
        rc = dr_json_add(f->down, json_string(n->name), err);
    }
    DR_TRY(rc);
    return s->is_cluster ? dr_json_set(f->slots, n->name, slot_ranges(s, index), err) : DR_OK;
}

/* The set's members in order: SSCAN gives them in any. */
static json_t *list_marked(const struct facts *f, struct dr_arena *a)
{
    const size_t count = f->marked.count;
    json_t *list = json_array();
    const char **names = dr_arena_array(a, f->marked.count + 1, sizeof *names);
    for (size_t i = 0; i < count; i++) {
        names[i] = dr_set_key(&f->marked, i, nullptr);
    }
    qsort(names, count, sizeof *names, dr_compare_texts);
    for (size_t i = 0; i < count; i++) {
        dr_json_push(&list, json_string(names[i]));
    }
    return list;
}

static enum dr_code add_extra(struct redis_store *s, struct facts *f, struct dr_survey *survey,
                              struct dr_err *err)
{
    DR_AUTO(json) json_t *names = list_marked(f, survey->arena);
    char slots[REDIS_HASH_BYTES];
    char servers[REDIS_HASH_BYTES] = "";
    redis_slots_hash(s, slots);
    if (survey->collection[0].rows_total > ALWAYS_REREAD_KEYS) {
        redis_servers_hash(s, servers);
    }
    DR_AUTO(json)
    json_t *extra =
        json_pack("{s:b, s:O, s:b, s:O, s:O, s:O, s:b, s:{s:s, s:s}, s:O*}", "cluster",
                  s->is_cluster, "marked", names, "scan", f->has_scan, "down", f->down, "slots",
                  f->slots, "unreadable", f->unreadable, "info", !f->lacks_info, "planned_on",
                  "slots", slots, "servers", servers, "census", f->census);
    dr_json_put(&extra, "run_needs", json_string(s->run_needs));
    DR_AUTO(free) char *text = extra == nullptr ? nullptr : dr_json_text(extra);
    survey->extra = text == nullptr ? nullptr : dr_arena_strdup(survey->arena, text);
    return survey->extra == nullptr ? dr_fail_text(err) : DR_OK;
}

/* Every server is a chunk of the one collection; one that is down has an unknown number of rows. */
static enum dr_code survey_nodes(struct redis_store *s, struct facts *f, struct dr_survey *survey,
                                 struct dr_err *err)
{
    uint16_t index[REDIS_NODES_MAX];
    uint32_t count = redis_primaries(s, index);
    struct dr_arena *a = survey->arena;
    struct dr_chunk *chunk = dr_arena_array(a, count + 1, sizeof *chunk);
    struct dr_collection *c = dr_arena_alloc(a, sizeof *c);
    survey->node = dr_arena_array(a, count + 1, sizeof *survey->node);
    survey->database = dr_arena_printf(a, "db%" PRIu32, s->db);
    *c = (struct dr_collection){.sharding = DR_UNSHARDED, .epoch = 1, .chunk = chunk};
    c->name =
        dr_arena_printf(a, "db%" PRIu32 ".%s", s->db, s->spec->keys.is_general ? "keys" : "stats");
    for (uint32_t i = 0; i < count; i++) {
        const char *name = dr_arena_strdup(a, s->node[index[i]]->name);
        chunk[i] = (struct dr_chunk){.node = name};
        survey->node[survey->node_count++] = name;
        DR_TRY(survey_node(s, index[i], f, &chunk[i], err));
        c->rows_total += chunk[i].rows;
    }
    c->rows_matched = c->rows_total;
    c->chunk_count = count;
    survey->collection = c;
    survey->collection_count = 1;
    if (f->up == 0) {
        return dr_fail(err, DR_UNREACHABLE, "redis: none of %" PRIu32 " servers answers (%s%s)",
                       count, s->node[0]->name, count > 1 ? ", ..." : "");
    }
    return DR_OK;
}

/* Without SCAN only a list can be counted; the plan refuses the rest. */
static enum dr_code take_census(struct redis_store *s, struct facts *f,
                                const struct dr_survey *survey, struct dr_err *err)
{
    DR_AUTO(json) json_t *held = nullptr;
    if (!f->has_scan && json_object_get(f->job, "keys") == nullptr) {
        return DR_OK;
    }
    DR_TRY(redis_census(s, f->spec, f->job, survey, &f->census, err));
    enum dr_code rc = DR_OK;
    if (dr_legal_has_holds(s->holds)) {
        s->holds->is_inverted = true;
        rc = redis_census(s, f->spec, f->job, survey, &held, err);
        s->holds->is_inverted = false;
        survey->collection->rows_held = dr_json_get_count(held, "keys");
    }
    return rc;
}

static enum dr_code gather_facts(struct redis_store *s, struct facts *f, const char *spec,
                                 struct dr_survey *survey, struct dr_err *err)
{
    struct redis_spec *p = nullptr;
    DR_TRY(read_options(spec, f, err));
    s->is_dry_run = survey->options.is_dry_run;
    DR_TRY(redis_spec_use(s, spec, &p, err));
    DR_TRY(redis_learn(s, err));
    DR_TRY(survey_nodes(s, f, survey, err));
    if (f->wants_marked && s->is_cluster) {
        DR_TRY(read_marked(s, "", f, err));
    }
    if (dr_json_get_flag(f->job, "must_exist") && json_array_size(f->down) == 0) {
        DR_TRY(redis_check_service(s, spec, f->job, err));
    }
    if (survey->options.census_keys > 0) {
        DR_TRY(take_census(s, f, survey, err));
    }
    return add_extra(s, f, survey, err);
}

enum dr_code redis_survey_spec(void *impl, const char *spec, struct dr_survey *survey,
                               struct dr_err *err)
{
    struct redis_store *s = impl;
    struct facts f = {};
    dr_arena_reset(s->scratch);
    s->is_table_fresh = false;
    s->is_planning = true;
    enum dr_code rc = gather_facts(s, &f, spec, survey, err);
    s->is_planning = false;
    if (s->spec != nullptr && survey->options.census_keys > 0) {
        s->spec->is_spent = true;
    }
    json_decref(f.census);
    json_decref(f.job);
    json_decref(f.unreadable);
    dr_set_fini(&f.marked);
    json_decref(f.down);
    json_decref(f.slots);
    dr_free(f.marked_set);
    return rc;
}
