/* SPDX-License-Identifier: Apache-2.0 */
/* Reading by SCAN: one server's keyspace, or a cluster's.
 *
 * The position is SCAN's own cursor together with all that makes it valid: the server's run id (a
 * restarted server hashes its keys in another order) and, in a cluster, a hash of the slot table. A
 * lane walks its own primary; when the table changes under it, or its node is no longer a primary,
 * the walk begins again and visits all primaries, because nobody can tell which keys have moved
 * behind the cursor. A walk ends only while no slot is being moved. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/redis/redis_private.h"
#include "base/backoff.h"
#include "base/words.h"

constexpr int POSITION_VERSION = 1;
constexpr int POSITION_PARTS_MIN = 7;
constexpr int POSITION_PARTS = 9;
constexpr size_t NAME_BYTES = 300;

static const char at_start[] = "0";
static const char at_end[] = "end";

struct position {
    bool is_whole; /* all primaries in order of name, not only the lane's own */
    uint64_t table_hash;
    char run_id[REDIS_RUN_ID_BYTES];
    char node[NAME_BYTES];
    char page[24]; /* SCAN's cursor, at_start or at_end */
    uint64_t rest_token;
    uint64_t looked, size; /* keys of this server: read so far, and at the start (0: not asked) */
};

static void copy_value(char *buf, size_t buf_bytes, const struct dr_value *v)
{
    size_t n = v->len < buf_bytes ? v->len : buf_bytes - 1;
    memcpy(buf, v->data, n);
    buf[n] = '\0';
}

static void save_position(const struct position *p, struct dr_cursor *out)
{
    DR_AUTO(str) struct dr_str text = {};
    struct dr_value part[POSITION_PARTS] = {
        {.type = DR_V_INT, .i = POSITION_VERSION},
        {.type = DR_V_INT, .i = p->is_whole},
        {.type = DR_V_INT, .i = (int64_t)p->table_hash},
        {.type = DR_V_TEXT, .data = p->run_id, .len = strlen(p->run_id)},
        {.type = DR_V_TEXT, .data = p->node, .len = strlen(p->node)},
        {.type = DR_V_TEXT, .data = p->page, .len = strlen(p->page)},
        {.type = DR_V_INT, .i = (int64_t)p->rest_token},
        {.type = DR_V_INT, .i = (int64_t)p->looked},
        {.type = DR_V_INT, .i = (int64_t)p->size},
    };
    dr_values_encode(part, POSITION_PARTS, &text);
    assert(text.len <= DR_CURSOR_BYTES_MAX);
    memcpy(out->data, text.data, text.len);
    out->len = (uint32_t)text.len;
}

static enum dr_code load_position(const struct dr_cursor *from, struct position *p,
                                  struct dr_err *err)
{
    static const enum dr_value_type wanted[POSITION_PARTS] = {DR_V_INT,  DR_V_INT,  DR_V_INT,
                                                              DR_V_TEXT, DR_V_TEXT, DR_V_TEXT,
                                                              DR_V_INT,  DR_V_INT,  DR_V_INT};
    struct dr_value part[POSITION_PARTS] = {};
    uint32_t count = 0;
    DR_TRY(dr_values_decode(from->data, from->len, part, POSITION_PARTS, &count, err));
    bool is_right = count >= POSITION_PARTS_MIN;
    for (uint32_t i = 0; is_right && i < count; i++) {
        is_right = part[i].type == wanted[i];
    }
    if (!is_right || part[0].i != POSITION_VERSION) {
        return dr_fail(err, DR_CORRUPT, "redis: the saved position of the scan is malformed");
    }
    p->is_whole = part[1].i != 0;
    p->table_hash = (uint64_t)part[2].i;
    copy_value(p->run_id, sizeof p->run_id, &part[3]);
    copy_value(p->node, sizeof p->node, &part[4]);
    copy_value(p->page, sizeof p->page, &part[5]);
    p->rest_token = (uint64_t)part[6].i;
    p->looked = (uint64_t)part[7].i;
    p->size = (uint64_t)part[8].i;
    return DR_OK;
}

/* ---- the position, and whether it is still valid ---- */

static enum dr_code begin_walk(struct redis_store *s, const char *node, bool is_whole,
                               struct position *p, struct dr_err *err)
{
    *p = (struct position){.is_whole = is_whole, .table_hash = s->is_cluster ? s->table_hash : 0};
    dr_copy_text(p->page, sizeof p->page, at_start);
    dr_copy_text(p->node, sizeof p->node, node == nullptr ? "" : node);
    if (is_whole) {
        uint16_t primary[REDIS_NODES_MAX];
        if (redis_primaries(s, primary) == 0) {
            return dr_fail(err, DR_BUSY, "redis: no slot of the cluster has a server now");
        }
        dr_copy_text(p->node, sizeof p->node, s->node[primary[0]]->name);
    }
    return DR_OK;
}

enum dr_code redis_scan_whole(struct redis_store *s, struct dr_cursor *out, struct dr_err *err)
{
    struct position p;
    DR_TRY(begin_walk(s, nullptr, true, &p, err));
    save_position(&p, out);
    return DR_OK;
}

/* The next primary behind the one just walked; false: it was the last. */
static bool next_primary(const struct redis_store *s, struct position *p)
{
    uint16_t primary[REDIS_NODES_MAX];
    uint32_t count = redis_primaries(s, primary);
    for (uint32_t i = 0; i < count; i++) {
        if (strcmp(s->node[primary[i]]->name, p->node) > 0) {
            dr_copy_text(p->node, sizeof p->node, s->node[primary[i]]->name);
            dr_copy_text(p->page, sizeof p->page, at_start);
            p->run_id[0] = '\0';
            p->looked = 0;
            return true;
        }
    }
    return false;
}

static enum dr_code check_layout(struct redis_store *s, const struct dr_range *range,
                                 const struct dr_cursor *from, bool is_check, struct position *p,
                                 struct dr_err *err)
{
    DR_TRY(s->is_cluster ? redis_refresh(s, err) : DR_OK);
    if (from->len == 0) {
        /* A slot that moved since the plan may now lie on a node whose lane has ended. */
        char slots[REDIS_HASH_BYTES];
        const char *planned = s->spec->planned_slots;
        redis_slots_hash(s, slots);
        bool may_have_moved = planned[0] == '\0' ? is_check : strcmp(planned, slots) != 0;
        bool is_whole = s->is_cluster && (may_have_moved || !redis_is_primary(s, range->node));
        return begin_walk(s, range->node, is_whole, p, err);
    }
    DR_TRY(load_position(from, p, err));
    if (s->is_cluster && p->table_hash != s->table_hash) {
        DR_TRY(begin_walk(s, nullptr, true, p, err));
    }
    return DR_OK;
}

static enum dr_code read_size(struct redis_node *n, uint64_t *keys_out, struct dr_err *err)
{
    DR_AUTO(reply) redisReply *reply = nullptr;
    enum dr_code rc = redis_ask(n, &reply, err, 1, (const char *[]){"DBSIZE"});
    *keys_out = rc == DR_OK && reply->type == REDIS_REPLY_INTEGER ? (uint64_t)reply->integer : 0;
    return rc;
}

/* The server of the position, ready; a restart of it begins its walk again. */
static enum dr_code use_server(struct redis_store *s, struct position *p, struct redis_node **out,
                               struct dr_err *err)
{
    enum dr_code rc = redis_node_find(s, p->node, s->is_cluster, out, err);
    if (rc == DR_OK) {
        rc = redis_node_use(s, *out, err);
    }
    if (rc == DR_REFUSED && s->is_cluster) {
        return dr_fail(err, DR_BUSY, "redis %s: is failing over", p->node);
    }
    DR_TRY(rc);
    if (strcmp(p->run_id, (*out)->run_id) != 0) {
        dr_copy_text(p->run_id, sizeof p->run_id, (*out)->run_id);
        dr_copy_text(p->page, sizeof p->page, at_start);
        p->rest_token = p->looked = 0;
        if (s->is_cluster && s->has_slot_cursors) {
            DR_TRY(read_size(*out, &p->size, err));
        }
    }
    return DR_OK;
}

/* In CLUSTER NODES a server's own line lists its open slots as [slot->-other] or [slot-<-other]. */
static enum dr_code check_no_open_slot(struct redis_store *s, struct dr_err *err)
{
    static const char *words[] = {"CLUSTER", "NODES"};
    uint16_t primary[REDIS_NODES_MAX];
    uint32_t count = redis_primaries(s, primary);
    for (uint32_t i = 0; i < count; i++) {
        struct redis_node *n = s->node[primary[i]];
        DR_AUTO(reply) redisReply *reply = nullptr;
        DR_TRY(redis_node_use(s, n, err));
        DR_TRY(redis_ask(n, &reply, err, 2, words));
        if (reply->type != REDIS_REPLY_STRING) {
            return redis_fail_reply(n, reply, "CLUSTER NODES", err);
        }
        const char *own = strstr(reply->str, "myself");
        size_t length = own == nullptr ? 0 : strcspn(own, "\n");
        const char *open = own == nullptr ? nullptr : strstr(own, " [");
        if (open != nullptr && open < own + length && !dr_starts_with(open, " [-")) {
            return dr_fail(err, DR_BUSY,
                           "redis %s: a slot is being moved (%.40s); the scan ends when it has "
                           "arrived (an abandoned move: redis-cli --cluster fix)",
                           n->name, open + 1);
        }
    }
    return DR_OK;
}

/* ---- walking ---- */

/* Take what the budget allows of the keys found, and move on when none is left. */
static enum dr_code take_rest(struct redis_store *s, const struct dr_range *range,
                              const struct redis_spec *p, const struct dr_budget *budget,
                              struct position *at, struct dr_batch *batch, struct dr_err *err)
{
    size_t taken = 0;
    uint64_t left = s->rest->count - s->rest_from;
    uint64_t room = budget->items_max - batch->count;
    uint64_t some = left < room ? left : room;
    dr_arena_reset(s->scratch);
    enum dr_code rc = redis_take(s, range, p, budget, s->rest->item + s->rest_from, (size_t)some,
                                 batch, &taken, err);
    if (rc != DR_OK) {
        s->rest_token = 0;
        return rc;
    }
    s->rest_from += taken;
    if (s->rest_from < s->rest->count) {
        s->rest_token = dr_random() | 1;
        at->rest_token = s->rest_token;
        return DR_OK;
    }
    at->rest_token = s->rest_token = 0;
    dr_copy_text(at->page, sizeof at->page, s->rest_next);
    if (strcmp(at->page, at_start) == 0 && !(at->is_whole && next_primary(s, at))) {
        dr_copy_text(at->page, sizeof at->page, at_end);
    }
    return DR_OK;
}

static bool is_spent(const struct dr_budget *budget, const struct dr_batch *b, dr_mono_ms start)
{
    return b->count >= budget->items_max ||
           (budget->looked_max > 0 && b->looked >= budget->looked_max) ||
           b->bytes >= budget->bytes_max ||
           (budget->ms_max > 0 && (uint64_t)(dr_mono_now() - start) >= budget->ms_max);
}

/* Pages until the budget is spent, the walk is over or has come to another server. */
static enum dr_code read_pages(struct redis_store *s, const struct dr_range *range,
                               const struct redis_spec *p, const struct dr_budget *budget,
                               struct position *at, struct dr_batch *batch, struct dr_err *err)
{
    constexpr int ROUNDS_MAX = 12;
    dr_mono_ms start = dr_mono_now();
    for (int i = 0; i < ROUNDS_MAX && strcmp(at->page, at_end) != 0 &&
                    (i == 0 || !is_spent(budget, batch, start));
         i++) {
        struct redis_node *n = nullptr;
        DR_TRY(use_server(s, at, &n, err));
        bool has_rest = at->rest_token != 0 && at->rest_token == s->rest_token;
        if (!has_rest) {
            const uint64_t looked = batch->looked;
            DR_TRY(redis_read_pages(s, n, at->page, budget, batch, err));
            at->looked += batch->looked - looked;
        }
        DR_TRY(take_rest(s, range, p, budget, at, batch, err));
        if (at->rest_token != 0) {
            break; /* the batch had no room for all keys of the page */
        }
    }
    if (batch->looked < batch->count) {
        batch->looked = batch->count;
    }
    return DR_OK;
}

/* SCAN counts through the hash table with its bits reversed, so the cursor read backwards is the
 * share that is done, whatever the table's size. */
static double share_before(const char *page)
{
    double share = 0;
    double weight = 1;
    for (uint64_t cursor = strtoull(page, nullptr, 10); cursor != 0; cursor >>= 1) {
        weight /= 2;
        share += (double)(cursor & 1) * weight;
    }
    return share;
}

/* In a cluster from 7.4 on the cursor goes slot by slot, so the keys are counted instead. */
static double share_of_server(const struct redis_store *s, const struct position *at)
{
    if (s->is_cluster && s->has_slot_cursors) {
        return at->looked < at->size ? (double)at->looked / (double)at->size : 0;
    }
    const double from = share_before(at->page);
    if (at->rest_token == 0) {
        return from;
    }
    const double upto = strcmp(s->rest_next, at_start) == 0 ? 1 : share_before(s->rest_next);
    return from + (upto - from) * (double)s->rest_from / (double)s->rest->count;
}

static double share_scanned(const struct redis_store *s, const struct position *at)
{
    uint16_t primary[REDIS_NODES_MAX];
    const uint32_t count = at->is_whole ? redis_primaries(s, primary) : 0;
    uint32_t walked = 0;
    if (strcmp(at->page, at_end) == 0) {
        return 1;
    }
    while (walked + 1 < count && strcmp(s->node[primary[walked]]->name, at->node) < 0) {
        walked++;
    }
    return (walked + share_of_server(s, at)) / (count > 0 ? count : 1);
}

enum dr_code redis_scan_all(struct redis_store *s, const struct dr_range *range,
                            const struct redis_spec *p, const struct dr_budget *budget,
                            const struct dr_cursor *from, struct dr_batch *batch,
                            struct dr_err *err)
{
    struct position at = {};
    DR_TRY(check_layout(s, range, from, budget->is_check, &at, err));
    DR_TRY(read_pages(s, range, p, budget, &at, batch, err));
    batch->scanned = share_scanned(s, &at);
    if (strcmp(at.page, at_end) == 0) {
        /* In a cluster the last items are handed over before the end is judged. */
        batch->is_end = !s->is_cluster || (batch->count == 0 && batch->looked == 0);
        DR_TRY(batch->is_end && s->is_cluster ? check_no_open_slot(s, err) : DR_OK);
    }
    if (!batch->is_end && batch->count == 0 && batch->looked == 0) {
        batch->looked = 1; /* the rest of a page of which nothing is left */
    }
    save_position(&at, &batch->after);
    return DR_OK;
}
