/* SPDX-License-Identifier: Apache-2.0 */
/* Counts a job's keys and their memory for the plan. Each server is read up to a limit, and the
 * rest is estimated: SCAN's order is that of a hash, so its start is a fair sample. No value is
 * read but the time of a job with an age. */
#include "adapters/redis/redis_private.h"

#include <ctype.h>

constexpr int BATCH_KEYS = 2048;
constexpr int64_t CENSUS_MS_MAX = 10 * 1000;
constexpr int TOP = 5;
constexpr size_t SHOWN_BYTES = 200;
constexpr int PREFIXES_MAX = 10000;
constexpr int PREFIX_PARTS_MAX = 3;
/* Without names, only the sum of the sizes is wanted, for which a few will do. */
constexpr int MEASURED_MAX = 1000;

struct census {
    bool is_routine;
    struct redis_store *s;
    struct dr_range range;
    struct dr_batch *batch;
    bool wants_names, is_exact;
    double keys, bytes, shares; /* sums over the servers */
    json_t *by_server, *largest;
    json_t *prefixes; /* keys by prefix */
    /* of the current server */
    uint64_t found, measured, measured_bytes;
    json_t *own_prefixes;
};

static json_t *printable(const struct dr_item *key, size_t bytes)
{
    DR_AUTO(str) struct dr_str text = {};
    for (size_t i = 0; i < bytes && i < SHOWN_BYTES; i++) {
        const unsigned char c = ((const unsigned char *)key->key)[i];
        dr_str_addf(&text, c < ' ' || c > '~' ? "\\x%02x" : "%c", c);
    }
    dr_str_add(&text, bytes > SHOWN_BYTES ? "..." : "");
    return json_string(dr_str_text(&text));
}

/* The first parts of a key, up to one with a digit, which is probably an id. */
static size_t prefix_bytes(const struct dr_item *item)
{
    const unsigned char *key = item->key;
    size_t bytes = 0;
    for (size_t i = 0, parts = 0; i < item->key_len && parts < PREFIX_PARTS_MAX; i++) {
        if (isdigit(key[i]) && parts > 0) {
            break;
        }
        if (key[i] == ':' || key[i] == '/') {
            bytes = i + 1;
            parts++;
        }
    }
    return bytes;
}

static bool add_count(json_t *counts, const char *name, json_int_t count)
{
    json_t *old = json_object_get(counts, name);
    if (old != nullptr) {
        return json_integer_set(old, json_integer_value(old) + count) == 0;
    }
    return json_object_size(counts) >= PREFIXES_MAX ||
           json_object_set_new(counts, name, json_integer(count)) == 0;
}

/* Where an entry with this number belongs in a list of the greatest; TOP: nowhere. */
static size_t place_in_top(const json_t *list, const char *member, json_int_t number)
{
    size_t at = json_array_size(list);
    while (at > 0 && dr_json_get_integer(json_array_get(list, at - 1), member) < number) {
        at--;
    }
    return at;
}

static bool insert_in_top(json_t *list, size_t at, json_t *entry)
{
    return json_array_insert_new(list, at, entry) == 0 &&
           (json_array_size(list) <= TOP || json_array_remove(list, TOP) == 0);
}

static bool note_name(struct census *c, const struct dr_item *item, uint64_t bytes)
{
    const size_t at = place_in_top(c->largest, "bytes", (json_int_t)bytes);
    DR_AUTO(json) json_t *prefix = printable(item, prefix_bytes(item));
    const bool is_counted =
        prefix != nullptr && add_count(c->own_prefixes, json_string_value(prefix), 1);
    return is_counted && (at == TOP || insert_in_top(c->largest, at,
                                                     json_pack("{s:o, s:I}", "key",
                                                               printable(item, item->key_len),
                                                               "bytes", (json_int_t)bytes)));
}

static enum dr_code note_batch(struct census *c, struct dr_err *err)
{
    const struct dr_batch *b = c->batch;
    const size_t room = c->measured < MEASURED_MAX ? MEASURED_MAX - c->measured : 0;
    const size_t count = c->wants_names || b->count < room ? b->count : room;
    struct redis_call *call = nullptr;
    c->found += b->count;
    if (count == 0 || c->s->has_proxy) {
        return DR_OK;
    }
    enum dr_code rc = redis_ask_each(c->s, c->range.node,
                                     REDIS_WORDS("MEMORY", "USAGE", REDIS_THE_KEY, "SAMPLES", "64"),
                                     b->item, count, &call, err);
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        const redisReply *r = call[i].reply; /* a refusal costs only the figure */
        const uint64_t bytes = r->type == REDIS_REPLY_INTEGER ? (uint64_t)r->integer : 0;
        c->measured++;
        c->measured_bytes += bytes;
        rc = !c->wants_names || note_name(c, &b->item[i], bytes) ? DR_OK : dr_fail_text(err);
    }
    redis_calls_free(call, count);
    return rc;
}

/* *share_out: how much of the range was read. */
static enum dr_code read_server(struct census *c, uint64_t keys_max, uint64_t ms_max,
                                double *share_out, struct dr_err *err)
{
    const dr_mono_ms until = dr_mono_now() + (dr_mono_ms)ms_max;
    const struct dr_budget budget = {.items_max = BATCH_KEYS,
                                     .bytes_max = UINT64_MAX,
                                     .looked_max = BATCH_KEYS,
                                     .is_check = true,
                                     .is_in_doubt = true};
    DR_AUTO(free) struct dr_cursor *at = dr_calloc(1, sizeof *at);
    uint64_t looked = 0;
    *share_out = 0;
    /* A cluster's scan ends with one more, empty call. */
    while (*share_out < 1 && (looked == 0 || (looked < keys_max && dr_mono_now() < until))) {
        dr_batch_reset(c->batch);
        DR_TRY(redis_scan(c->s, &c->range, &budget, at, c->batch, err));
        *at = c->batch->after;
        looked += c->batch->looked;
        *share_out = c->batch->is_end                ? 1
                     : c->range.access == DR_BY_KEYS ? (double)looked / (double)c->range.length
                                                     : c->batch->scanned;
        DR_TRY(note_batch(c, err));
    }
    return DR_OK;
}

static enum dr_code count_server(struct census *c, uint64_t keys_max, uint64_t ms_max,
                                 struct dr_err *err)
{
    double share = 0;
    c->found = c->measured = c->measured_bytes = 0;
    (void)json_object_clear(c->own_prefixes);
    enum dr_code rc = read_server(c, keys_max, ms_max, &share, err);
    const double factor = share > 0 ? 1 / share : 1;
    bool is_added = add_count(c->by_server, c->range.node, (json_int_t)c->found);
    c->is_exact = c->is_exact && share >= 1;
    c->shares += share;
    c->keys += (double)c->found * factor;
    if (c->measured > 0) {
        c->bytes += (double)c->found * factor * (double)c->measured_bytes / (double)c->measured;
    }
    DR_JSON_MEMBERS (name, count, c->own_prefixes) {
        is_added = is_added && add_count(c->prefixes, name,
                                         (json_int_t)((double)json_integer_value(count) * factor));
    }
    return rc == DR_OK && !is_added ? dr_fail_text(err) : rc;
}

static json_t *commonest_prefixes(const struct census *c)
{
    json_t *list = json_array();
    DR_JSON_MEMBERS (name, count, c->prefixes) {
        const size_t at = place_in_top(list, "keys", json_integer_value(count));
        if (at < TOP && name[0] != '\0' &&
            !insert_in_top(list, at, json_pack("{s:s, s:O}", "prefix", name, "keys", count))) {
            json_decref(list);
            return nullptr;
        }
    }
    return list;
}

/* By the clock of the first server that tells its time, or else by ours. */
static dr_wall_ms read_clock(struct redis_store *s)
{
    dr_wall_ms now = 0;
    for (uint32_t i = 0;
         now == 0 && (s->spec->expiry_from_ms > 0 || s->spec->age != nullptr) && i < s->node_count;
         i++) {
        struct dr_err ignored;
        DR_AUTO(reply) redisReply *r = nullptr;
        uint64_t seconds = 0;
        if (s->node[i]->c != nullptr &&
            redis_ask(s->node[i], &r, &ignored, 1, (const char *[]){"TIME"}) == DR_OK &&
            r->type == REDIS_REPLY_ARRAY && r->elements == 2 && r->element[0]->str != nullptr &&
            dr_parse_u64(r->element[0]->str, &seconds)) {
            now = (dr_wall_ms)(seconds + 1) * 1000;
        }
    }
    return now != 0 ? now : dr_wall_now();
}

static bool lacks_times(const struct redis_spec *p)
{
    return p->times_asked > 0 && p->forms_seen == 0 && !p->has_placeholder;
}

static json_t *describe_age(struct redis_spec *p)
{
    const struct dr_age *age = p->age;
    return age == nullptr
               ? json_null()
               : json_pack("{s:b, s:s, s:I, s:I}", "lacks_times", lacks_times(p), "fields",
                           dr_candidates_text(&p->fields), "now_ms", (json_int_t)age->now,
                           "oldest_ms", (json_int_t)age->oldest_overdue);
}

static enum dr_code count_servers(struct census *c, const struct dr_collection *all,
                                  uint64_t servers, uint64_t keys_max, struct dr_err *err)
{
    struct redis_spec *p = c->s->spec;
    enum dr_code rc = DR_OK;
    if (p->age != nullptr) {
        dr_age_fix(p->age, p->age->now, read_clock(c->s) - 1); /* which rounds up */
    }
    for (uint64_t i = 0; rc == DR_OK && i < servers; i++) {
        c->range.node = all->chunk[i].node;
        rc = count_server(c, keys_max / servers + 1, CENSUS_MS_MAX / servers, err);
        if (rc == DR_UNREACHABLE || rc == DR_BUSY) { /* its step will wait for it */
            c->is_exact = false;
            dr_err_clear(err);
            rc = DR_OK;
        }
    }
    /* The job may have deleted all keys that had the field. */
    const bool is_plausible =
        c->is_routine || (p->age != nullptr && p->age->column != nullptr && !p->has_other_value &&
                          !dr_candidates_show_typo(&p->fields));
    return rc == DR_OK && p->age != nullptr && !(is_plausible && lacks_times(p))
               ? redis_age_guard(p, err)
               : rc;
}

static enum dr_code take_census(struct redis_store *s, struct census *c,
                                const struct dr_collection *all, uint64_t keys_max,
                                uint64_t servers, json_t **out, struct dr_err *err)
{
    DR_TRY(dr_batch_create(&c->batch, err));
    redis_slots_hash(s, s->spec->planned_slots); /* each scan stays on its own server */
    DR_TRY(count_servers(c, all, servers, keys_max, err));
    *out = json_pack("{s:b, s:I, s:I, s:I, s:f, s:O, s:O, s:o, s:I, s:o}", "exact", c->is_exact,
                     "keys", (json_int_t)c->keys, "bytes", (json_int_t)c->bytes, "asked",
                     (json_int_t)c->range.length, "share", c->shares / (double)servers, "by_server",
                     c->by_server, "largest", c->largest, "prefixes", commonest_prefixes(c),
                     "now_ms", (json_int_t)read_clock(s), "age", describe_age(s->spec));
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

enum dr_code redis_census(struct redis_store *s, const char *spec, const json_t *job,
                          const struct dr_survey *survey, json_t **out, struct dr_err *err)
{
    const struct dr_survey_options *options = &survey->options;
    const struct dr_collection *all = survey->collection;
    const json_t *listed = json_object_get(job, "keys");
    const uint64_t servers = listed != nullptr && s->is_cluster ? 1 : all->chunk_count;
    struct census c = {.s = s,
                       .range = {.collection = all->name,
                                 .access = listed != nullptr ? DR_BY_KEYS : DR_BY_SCAN,
                                 .spec = spec,
                                 .length = json_array_size(listed)},
                       .wants_names = options->is_dry_run,
                       .is_exact = true,
                       .is_routine = options->is_routine,
                       .by_server = json_object(),
                       .largest = json_array(),
                       .prefixes = json_object(),
                       .own_prefixes = json_object()};
    *out = nullptr;
    enum dr_code rc = take_census(s, &c, all, options->census_keys, servers, out, err);
    dr_batch_destroy(c.batch);
    json_decref(c.by_server);
    json_decref(c.largest);
    json_decref(c.prefixes);
    json_decref(c.own_prefixes);
    return rc;
}
