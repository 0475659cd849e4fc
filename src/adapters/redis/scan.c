/* SPDX-License-Identifier: Apache-2.0 */
/* Reading by generated keys, what both ways of reading do with candidates, and counting. */
#include <string.h>

#include "adapters/redis/big_private.h"
#include "base/bytes.h"

constexpr int PAGE_KEYS = 4096;
constexpr int PAGES_MAX = 64; /* of one batch in which hardly anything exists */
/* a page for fewer is not worth a round trip once half a batch is there */
constexpr int ROOM_MIN = 64;
constexpr int LOOK_FIRST = 16; /* values read at once before their size is known */
/* a smaller batch is not to be filled with keys that do not exist */
constexpr int UNCHECKED_MIN = 256;
constexpr int LOOK_MOST = 128;
constexpr int LOOK_COUNTERS = 2048;
constexpr int SHORT_STRINGS_TRUSTED = 10000;
constexpr int SPOT_KEYS = 256;      /* of a spot check: generated keys, */
constexpr int SPOT_SCANNED = 20000; /* and scanned ones */
constexpr int CURSOR_VERSION = 1;
constexpr size_t CURSOR_BYTES = 9;

/* Candidates that are left after a look at existence, type and value. */
struct picked {
    size_t count;
    struct dr_item *item;
    const char **type;
    size_t *index;    /* place among the candidates */
    bool needs_types; /* the types are still unchecked */
};

/* Forgets what earlier reads watched, and begins a new mark. */
static enum dr_code unwatch_all(struct redis_store *s, struct dr_err *err)
{
    static const char *words[] = {"UNWATCH"};
    enum dr_code rc = DR_OK;
    s->token++;
    s->watched = 0;
    for (uint32_t i = 0; rc == DR_OK && i < s->node_count; i++) {
        struct redis_node *n = s->node[i];
        redisReply *reply = nullptr;
        if (n->watch_token == 0) {
            continue;
        }
        n->watch_token = 0;
        if (n->c != nullptr) {
            rc = redis_ask(n, &reply, err, 1, words);
            freeReplyObject(reply);
        }
    }
    return rc;
}

static void make_picked(struct redis_store *s, size_t count, struct picked *out)
{
    *out = (struct picked){};
    out->item = dr_arena_array(s->scratch, count, sizeof *out->item);
    out->type = dr_arena_array(s->scratch, count, sizeof *out->type);
    out->index = dr_arena_array(s->scratch, count, sizeof *out->index);
}

static void pick(struct picked *p, const struct dr_item *item, const char *type, size_t index)
{
    p->item[p->count] = *item;
    p->type[p->count] = type;
    p->index[p->count++] = index;
}

/* Reads the reply of EXISTS or MGET for `count` keys. MGET says exactly which of them are strings;
 * any other reply only says that some may exist, and sets `needs_types`. */
static enum dr_code pick_run(const struct redis_call *call, const struct dr_item *item,
                             size_t first, size_t count, struct picked *out, struct dr_err *err)
{
    const redisReply *r = call->reply;
    const bool is_exact = r->type == REDIS_REPLY_ARRAY && r->elements == count;
    const bool is_moving = redis_is_error(r, "TRYAGAIN"); /* some here, some there: look at each */
    if (!is_exact && !is_moving && r->type != REDIS_REPLY_INTEGER) {
        return redis_fail_reply(call->to, r, "looking up keys", err);
    }
    out->needs_types = out->needs_types || !is_exact;
    for (size_t i = 0; i < count; i++) {
        if (is_exact ? r->element[i]->type == REDIS_REPLY_STRING : is_moving || r->integer > 0) {
            pick(out, &item[first + i], "string", first + i);
        }
    }
    return DR_OK;
}

/* Looks up whole runs of keys with `command`, EXISTS or MGET. Where hardly any generated key is
 * there, this is nearly all the work. */
static enum dr_code pick_existing(struct redis_store *s, const char *node, const char *command,
                                  const struct dr_item *item, size_t count, struct picked *out,
                                  struct dr_err *err)
{
    const size_t most = redis_pace_of(s, command)->keys;
    struct redis_call *call = dr_arena_array(s->scratch, count, sizeof *call);
    size_t *first = dr_arena_array(s->scratch, count + 1, sizeof *first);
    size_t calls = 0;
    for (size_t i = 0; i < count;) {
        size_t run = redis_run_length(s, item, i, count, most);
        first[calls] = i;
        redis_call_make(s, &call[calls++], command, &item[i], run);
        i += run;
    }
    first[calls] = count;
    enum dr_code rc = redis_exchange(s, node, call, calls, nullptr, err);
    for (size_t c = 0; rc == DR_OK && c < calls; c++) {
        rc = pick_run(&call[c], item, first[c], first[c + 1] - first[c], out, err);
    }
    redis_calls_free(call, calls);
    return rc;
}

static enum dr_code keep_types(struct redis_store *s, const char *node, const struct redis_spec *p,
                               struct picked *all, struct dr_err *err)
{
    size_t count = all->count;
    enum dr_code rc =
        count == 0 ? DR_OK : redis_types(s, node, p, all->item, count, all->type, err);
    all->count = 0;
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        if (redis_spec_has_type(p, all->type[i])) {
            pick(all, &all->item[i], all->type[i], all->index[i]);
        }
    }
    return rc;
}

static enum dr_code keep_zeroes(struct redis_store *s, const char *node, struct picked *all,
                                struct dr_err *err)
{
    size_t count = all->count;
    bool *zero = count == 0 ? nullptr : dr_arena_array(s->scratch, count, sizeof *zero);
    if (count == 0) {
        return DR_OK;
    }
    enum dr_code rc = redis_zeroes(s, node, all->item, count, zero, err);
    all->count = 0;
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        if (zero[i]) {
            pick(all, &all->item[i], all->type[i], all->index[i]);
        }
    }
    return rc;
}

static enum dr_code keep_fitting(struct redis_store *s, const char *node, struct picked *all,
                                 struct dr_err *err)
{
    const size_t count = all->count;
    bool *fits = dr_arena_array(s->scratch, count + 1, sizeof *fits);
    enum dr_code rc = redis_check_conditions(s, node, s->spec->idle_s, all->item, count, fits, err);
    all->count = 0;
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        if (fits[i]) {
            pick(all, &all->item[i], all->type[i], all->index[i]);
        }
    }
    return rc;
}

/* Reading the keys as strings, and only the rest by their types, spares most keys two commands. */
static bool reads_strings_first(const struct redis_spec *p)
{
    return p->keys.is_general && !p->are_types_given && p->larger_than == 0;
}

/* For a job on any keys. Nothing here resets an idle time. */
static enum dr_code pick_general(struct redis_store *s, const struct dr_range *range,
                                 const struct dr_budget *budget, const struct dr_item *item,
                                 size_t count, struct picked *out, struct dr_err *err)
{
    const struct redis_spec *p = s->spec;
    const bool needs_types =
        budget->with_values ? redis_spec_has_collections(p) && !reads_strings_first(p)
                            : range->access == DR_BY_KEYS ||
                                  (p->are_types_given && (p->type_count > 1 || s->lacks_scan_type));
    for (size_t i = 0; i < count; i++) {
        pick(out, &item[i], p->type[0], i);
    }
    if (needs_types || budget->is_sample) {
        DR_TRY(keep_types(s, range->node, p, out, err));
    }
    return redis_has_conditions(p) ? keep_fitting(s, range->node, out, err) : DR_OK;
}

static enum dr_code pick_matching(struct redis_store *s, const struct dr_range *range,
                                  const struct redis_spec *p, const struct dr_budget *budget,
                                  const struct dr_item *item, size_t count, struct picked *out,
                                  struct dr_err *err)
{
    bool is_scan = range->access == DR_BY_SCAN;
    bool needs_types =
        is_scan ? p->type_count > 1 || s->lacks_scan_type
                : budget->with_values || budget->is_check || p->are_types_given || p->zero_values;
    make_picked(s, count, out);
    if (p->keys.is_general) {
        return pick_general(s, range, budget, item, count, out, err);
    }
    /* Reading the values of strings shows which keys exist and are strings; so may erasing. */
    const bool is_seen_later = budget->with_values
                                   ? !redis_spec_has_collections(p) && !p->zero_values
                                   : !budget->is_check && budget->items_max >= UNCHECKED_MIN &&
                                         redis_unlink_checks_types(s, range);
    needs_types = needs_types && !is_seen_later;
    if (needs_types && !is_scan) {
        DR_TRY(pick_existing(s, range->node, "EXISTS", item, count, out, err));
    } else if (!is_scan && !is_seen_later && !p->keys.takes_any_type) {
        /* Only strings, as in a scan. MGET is much cheaper than one TYPE per counter. */
        DR_TRY(pick_existing(s, range->node, "MGET", item, count, out, err));
    } else {
        out->needs_types = needs_types;
        for (size_t i = 0; i < count; i++) {
            pick(out, &item[i], p->type[0], i);
        }
    }
    if (out->needs_types) {
        DR_TRY(keep_types(s, range->node, p, out, err));
    }
    return p->zero_values ? keep_zeroes(s, range->node, out, err) : DR_OK;
}

static enum dr_code pick_selected(struct redis_store *s, const struct dr_range *range,
                                  const struct redis_spec *p, const struct dr_budget *budget,
                                  const struct dr_item *item, size_t count, struct picked *out,
                                  struct dr_err *err)
{
    DR_TRY(pick_matching(s, range, p, budget, item, count, out, err));
    if (!dr_legal_has_holds(s->holds)) {
        return DR_OK;
    }
    const size_t matching = out->count;
    out->count = 0;
    for (size_t i = 0; i < matching; i++) {
        if (redis_legal_admits(s, &out->item[i])) {
            pick(out, &out->item[i], out->type[i], out->index[i]);
        }
    }
    return DR_OK;
}

/* The counter was incremented between being picked and being read. */
static bool is_no_longer_zero(const struct redis_spec *p, const struct redis_value *v)
{
    return p->zero_values && v->is_plain &&
           (v->payload_bytes != 1 || *(const char *)v->payload != '0');
}

static size_t look_size(const struct redis_store *s, bool are_strings, uint64_t bytes_each)
{
    if (bytes_each < 256 && are_strings) {
        /* Relative expiries are only as exact as the exchange is short. */
        return s->lacks_pexpiretime ? REDIS_PIPE_CALLS : LOOK_COUNTERS;
    }
    return bytes_each > 65536 ? 1 : bytes_each > 4096 ? LOOK_FIRST : LOOK_MOST;
}

/* Reading the values of picked keys into a batch. */
struct fetching {
    struct redis_store *s;
    const struct dr_range *range;
    const struct picked *picked;
    const struct dr_budget *budget;
    struct dr_batch *batch;
    uint64_t *size; /* of each key; 0: small, or not asked for */
    size_t done;
    bool are_strings;
    bool needs_one;        /* takes a key even if the batch is full */
    struct picked *others; /* gets the keys that are not strings; may be NULL */
    struct dr_str text;
};

static bool is_batch_full(const struct fetching *f)
{
    return f->batch->count > 0 && (f->done > 0 || !f->needs_one) &&
           f->batch->bytes >= f->budget->bytes_max;
}

/* Asking for each length would slow down a purge of counters by a quarter. So it stops once very
 * many strings were short, unless a server's memory says that long values exist. */
static bool needs_sizes(const struct redis_store *s)
{
    bool has_long_values = false;
    for (uint32_t i = 0; i < s->node_count; i++) {
        has_long_values = has_long_values || s->node[i]->has_long_values;
    }
    return !s->has_proxy && !s->spec->zero_values &&
           (has_long_values || s->short_strings < SHORT_STRINGS_TRUSTED);
}

static enum dr_code read_sizes(struct fetching *f, struct dr_err *err)
{
    struct redis_store *s = f->s;
    const struct picked *p = f->picked;
    const bool is_needed = p->count > 0 && (!f->are_strings || needs_sizes(s));
    f->size = dr_arena_array(s->scratch, p->count, sizeof *f->size);
    memset(f->size, 0, p->count * sizeof *f->size);
    s->short_strings += p->count;
    return is_needed ? redis_sizes(s, f->range->node, p->item, f->are_strings ? nullptr : p->type,
                                   p->count, f->size, err)
                     : DR_OK;
}

static enum dr_code add_pieces(struct fetching *f, bool *needs_whole_out, struct dr_err *err)
{
    f->s->short_strings = 0;
    f->batch->read_token = 0; /* the WATCHes end here */
    return redis_big_take(f->s, f->range, &f->picked->item[f->done], f->picked->type[f->done],
                          f->batch, needs_whole_out, err);
}

static enum dr_code add_value(struct fetching *f, struct redis_value *v, struct dr_err *err)
{
    const struct dr_item *key = &f->picked->item[f->done];
    const struct redis_limits wanted = {.argument_bytes = v->payload_bytes};
    bool needs_whole = true;
    if (v->payload == nullptr && f->others != nullptr) {
        pick(f->others, key, nullptr, f->picked->index[f->done]);
    }
    if (v->payload == nullptr || is_no_longer_zero(f->s->spec, v)) {
        return DR_OK;
    }
    if (v->payload_bytes >= REDIS_BIG_BYTES &&
        f->size[f->done] < REDIS_BIG_BYTES) { /* a surprise */
        DR_TRY(add_pieces(f, &needs_whole, err));
    }
    if (!needs_whole) {
        return DR_OK;
    }
    enum dr_code rc = redis_check_limits(f->s, f->range->node, key, wanted, err);
    if (rc == DR_REFUSED) {
        redis_explain_kept(key, err);
    }
    v->type = f->picked->type[f->done];
    v->type_bytes = strlen(v->type);
    DR_TRY(rc);
    redis_value_encode(v, &f->text);
    return dr_batch_add(f->batch, key->key, key->key_len, f->text.data, f->text.len, err);
}

/* Reads the next `count` values whole, in one exchange. */
static enum dr_code add_whole(struct fetching *f, size_t count, struct dr_err *err)
{
    struct redis_store *s = f->s;
    struct dr_batch *batch = f->batch;
    struct redis_look look = {};
    const struct dr_item *item = &f->picked->item[f->done];
    const bool is_bulk = f->are_strings || s->spec->keys.is_general;
    const bool watch = !is_bulk && batch->read_token != 0 && s->watched == batch->count &&
                       batch->count + count <= REDIS_WATCHED_MAX;
    const uint64_t redirects = s->redirects;
    enum dr_code rc =
        is_bulk ? redis_look_in_bulk(s, f->range->node, item, count, f->are_strings, &look, err)
                : redis_look(s, f->range->node, item, count, watch, &look, err);
    for (size_t c = 0; watch && rc == DR_OK && c < look.call_count; c++) {
        look.call[c].to->watch_token = s->token;
    }
    for (size_t k = 0; rc == DR_OK && k < count && !is_batch_full(f); k++, f->done++) {
        rc = add_value(f, &look.value[k], err);
    }
    if (watch && redirects == s->redirects) {
        s->watched = batch->count;
    }
    redis_look_free(&look);
    return rc;
}

static enum dr_code add_big(struct fetching *f, struct dr_err *err)
{
    bool needs_whole = false;
    enum dr_code rc = add_pieces(f, &needs_whole, err);
    if (rc == DR_OK && needs_whole) {
        return add_whole(f, 1, err);
    }
    f->done++;
    return rc;
}

/* Reads values in pipelines whose length follows the size of what came last, so that big values do
 * not pile up in memory. */
static enum dr_code add_values(struct fetching *f, struct dr_err *err)
{
    const struct dr_batch *batch = f->batch;
    size_t most = batch->count == 0 ? LOOK_FIRST
                                    : look_size(f->s, f->are_strings, batch->bytes / batch->count);
    DR_TRY(read_sizes(f, err));
    while (f->done < f->picked->count && !is_batch_full(f)) {
        const uint64_t bytes = batch->bytes;
        size_t count = 0;
        while (count < most && f->done + count < f->picked->count &&
               f->size[f->done + count] < REDIS_BIG_BYTES) {
            count++;
        }
        if (count > 0) {
            DR_TRY(add_whole(f, count, err));
            most = look_size(f->s, f->are_strings, (batch->bytes - bytes) / count);
        } else if (batch->count > 0 && (f->done > 0 || !f->needs_one) &&
                   bytes + f->size[f->done] > f->budget->bytes_max) {
            break; /* it begins the next batch */
        } else {
            DR_TRY(add_big(f, err));
        }
    }
    return DR_OK;
}

/* Lowers *taken to the first candidate that the batch had no room for. */
static enum dr_code fetch(struct fetching f, size_t *taken, struct dr_err *err)
{
    enum dr_code rc = add_values(&f, err);
    dr_str_fini(&f.text);
    if (f.done < f.picked->count) {
        *taken = f.picked->index[f.done];
    }
    return rc;
}

/* Strings after a key that finds no room are offered again, and are gone by then. */
static enum dr_code fetch_strings_first(struct fetching f, size_t *taken, struct dr_err *err)
{
    struct picked others;
    struct fetching rest = f;
    make_picked(f.s, f.picked->count + 1, &others);
    f.are_strings = true;
    f.others = &others;
    DR_TRY(fetch(f, taken, err));
    DR_TRY(keep_types(f.s, f.range->node, f.s->spec, &others, err));
    rest.picked = &others;
    rest.needs_one = true;
    return others.count > 0 ? fetch(rest, taken, err) : DR_OK;
}

/* Items whose value is a part that nobody has, where reading it would end the key's idle time. */
static enum dr_code add_unread(struct redis_store *s, const char *node, const struct picked *picked,
                               struct dr_batch *batch, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {};
    for (size_t i = 0; i < picked->count; i++) {
        const struct dr_item *key = &picked->item[i];
        struct redis_value v = {.is_big = true,
                                .big = {.part_count = 1},
                                .payload = "",
                                .payload_bytes = 1,
                                .type = picked->type[i],
                                .type_bytes = strlen(picked->type[i])};
        DR_TRY(redis_read_expiry(s, node, key, &v.expires_ms, err));
        redis_value_encode(&v, &text);
        DR_TRY(dr_batch_add(batch, key->key, key->key_len, text.data, text.len, err));
    }
    return DR_OK;
}

enum dr_code redis_take(struct redis_store *s, const struct dr_range *range,
                        const struct redis_spec *p, const struct dr_budget *budget,
                        const struct dr_item *item, size_t count, struct dr_batch *batch,
                        size_t *taken_out, struct dr_err *err)
{
    struct picked picked = {};
    *taken_out = count;
    if (count == 0) {
        return DR_OK;
    }
    DR_TRY(pick_selected(s, range, p, budget, item, count, &picked, err));
    if (!budget->with_values) {
        for (size_t i = 0; i < picked.count; i++) {
            DR_TRY(
                dr_batch_add(batch, picked.item[i].key, picked.item[i].key_len, nullptr, 0, err));
        }
        return DR_OK;
    }
    if (budget->is_sample && p->idle_s > 0 && s->reading_touches) {
        return add_unread(s, range->node, &picked, batch, err);
    }
    const struct fetching f = {.s = s,
                               .range = range,
                               .picked = &picked,
                               .budget = budget,
                               .batch = batch,
                               .are_strings = !redis_spec_has_collections(p)};
    return reads_strings_first(p) && !budget->is_sample ? fetch_strings_first(f, taken_out, err)
                                                        : fetch(f, taken_out, err);
}

/* ---- by generated keys ---- */

static enum dr_code read_offset(const struct dr_range *range, const struct dr_cursor *from,
                                uint64_t *out, struct dr_err *err)
{
    *out = 0;
    if (from->len == 0) {
        return DR_OK;
    }
    if (from->len != CURSOR_BYTES || from->data[0] != CURSOR_VERSION) {
        return dr_fail(err, DR_CORRUPT, "redis: the saved position in the keys is malformed");
    }
    *out = dr_get_le(from->data + 1, 8);
    return *out <= range->length
               ? DR_OK
               : dr_fail(err, DR_CORRUPT, "redis: the saved position is past the last key");
}

static void write_offset(struct dr_cursor *c, uint64_t offset)
{
    c->len = CURSOR_BYTES;
    c->data[0] = CURSOR_VERSION;
    dr_put_le(c->data + 1, offset, 8);
}

/* The keys from number `offset` on, in the scratch arena. */
static enum dr_code generate(struct redis_store *s, const struct redis_spec *p, uint64_t offset,
                             size_t most, struct dr_item **item_out, size_t *count_out,
                             struct dr_err *err)
{
    *item_out = dr_arena_array(s->scratch, most, sizeof **item_out);
    *count_out = most;
    return p->keys.generate(p->keys.state, offset, s->scratch, *item_out, count_out)
               ? DR_OK
               : dr_fail_nomem(err);
}

static bool is_spent(const struct dr_budget *budget, const struct dr_batch *b, dr_mono_ms start)
{
    uint64_t room = budget->items_max - b->count;
    uint64_t spent_ms = (uint64_t)(dr_mono_now() - start);
    return room == 0 || (budget->looked_max > 0 && b->looked >= budget->looked_max) ||
           (room < ROOM_MIN && b->count * 2 >= budget->items_max) ||
           b->bytes >= budget->bytes_max || (budget->ms_max > 0 && spent_ms >= budget->ms_max);
}

static enum dr_code redis_scan_keys(struct redis_store *s, const struct dr_range *range,
                                    const struct redis_spec *p, const struct dr_budget *budget,
                                    const struct dr_cursor *from, struct dr_batch *batch,
                                    struct dr_err *err)
{
    uint64_t done = 0;
    dr_mono_ms start = dr_mono_now();
    DR_TRY(read_offset(range, from, &done, err));
    for (int page = 0; page < PAGES_MAX && (page == 0 || !is_spent(budget, batch, start)); page++) {
        struct dr_item *item = nullptr;
        size_t count = 0;
        size_t taken = 0;
        uint64_t most = budget->items_max - batch->count;
        most = most > PAGE_KEYS ? PAGE_KEYS : most;
        most = most > range->length - done ? range->length - done : most;
        if (most == 0) {
            break;
        }
        dr_arena_reset(s->scratch);
        DR_TRY(generate(s, p, range->offset + done, (size_t)most, &item, &count, err));
        DR_TRY(redis_take(s, range, p, budget, item, count, batch, &taken, err));
        done = count < most && taken == count
                   ? range->length
                   : done + taken; /* a slice may end behind the last key */
        batch->looked += taken;
        if (taken < count) {
            break;
        }
    }
    batch->is_end = done >= range->length;
    write_offset(&batch->after, done);
    return DR_OK;
}

enum dr_code redis_scan(void *impl, const struct dr_range *range, const struct dr_budget *budget,
                        const struct dr_cursor *from, struct dr_batch *batch, struct dr_err *err)
{
    struct redis_store *s = impl;
    struct redis_spec *p = nullptr;
    if (range->access != DR_BY_KEYS && range->access != DR_BY_SCAN) {
        return dr_fail(err, DR_UNSUPPORTED, "redis: keys are walked by a scan or by generation");
    }
    dr_arena_reset(s->scratch);
    DR_TRY(redis_spec_use(s, range->spec, &p, err));
    DR_TRY(redis_prepare(s, range->node, err));
    DR_TRY(redis_pace_listen(s, from->len == 0, err));
    enum dr_code rc = DR_OK;
    if (budget->with_values) {
        rc = unwatch_all(s, err);
        batch->read_token = s->token;
        batch->schema = redis_schema(p);
    }
    DR_TRY(rc);
    /* A spot check reads the start of the range, which has had the most time to collect late
     * writes. If it finds any, the walk goes on and counts them all. */
    struct dr_budget own = *budget;
    const bool is_spot_check =
        budget->is_check && !budget->is_in_doubt && from->len == 0 && redis_is_proven(s, range, p);
    if (is_spot_check) {
        own.looked_max = range->access == DR_BY_KEYS ? SPOT_KEYS : SPOT_SCANNED;
        own.items_max = own.items_max < SPOT_KEYS ? own.items_max : SPOT_KEYS;
    }
    rc = range->access == DR_BY_KEYS ? redis_scan_keys(s, range, p, &own, from, batch, err)
                                     : redis_scan_all(s, range, p, &own, from, batch, err);
    s->read_ended_at = dr_mono_now();
    if (!budget->is_check) {
        batch->is_proven = redis_expects_proof(range, p);
    } else if (is_spot_check && batch->count == 0) {
        batch->is_proven = batch->is_end = true;
    }
    return rc;
}

/* ---- counting ---- */

static enum dr_code count_keys(struct redis_store *s, const struct dr_range *range,
                               const struct redis_spec *p, uint64_t *rows, struct dr_err *err)
{
    for (uint64_t done = 0; done < range->length;) {
        struct dr_item *item = nullptr;
        struct picked picked = {};
        size_t count = 0;
        uint64_t most = range->length - done;
        most = most > PAGE_KEYS ? PAGE_KEYS : most;
        dr_arena_reset(s->scratch);
        DR_TRY(generate(s, p, range->offset + done, (size_t)most, &item, &count, err));
        if (count == 0) {
            break;
        }
        DR_TRY(pick_selected(s, range, p, &(struct dr_budget){.is_check = true}, item, count,
                             &picked, err));
        *rows += picked.count;
        done += count;
    }
    return DR_OK;
}

/* A scan is counted as it is walked; a key that a resize shows twice counts twice. */
static enum dr_code count_scan(struct redis_store *s, const struct dr_range *range, uint64_t *rows,
                               struct dr_err *err)
{
    DR_AUTO(batch) struct dr_batch *batch = nullptr;
    DR_AUTO(free) struct dr_cursor *at = dr_calloc(1, sizeof *at);
    const struct dr_budget budget = {.items_max = 10000, .bytes_max = UINT64_MAX};
    DR_TRY(dr_batch_create(&batch, err));
    bool is_end = false;
    if (s->is_cluster) { /* what a new primary holds counts too */
        DR_TRY(redis_scan_whole(s, at, err));
    }
    while (!is_end) {
        dr_batch_reset(batch);
        DR_TRY(redis_scan(s, range, &budget, at, batch, err));
        *rows += batch->count;
        is_end = batch->is_end;
        *at = batch->after;
    }
    return DR_OK;
}

enum dr_code redis_count(void *impl, const struct dr_range *range, uint64_t *rows_out,
                         struct dr_err *err)
{
    struct redis_store *s = impl;
    struct redis_spec *p = nullptr;
    *rows_out = 0;
    dr_arena_reset(s->scratch);
    DR_TRY(redis_spec_use(s, range->spec, &p, err));
    DR_TRY(redis_prepare(s, range->node, err));
    return range->access == DR_BY_KEYS ? count_keys(s, range, p, rows_out, err)
                                       : count_scan(s, range, rows_out, err);
}
