/* SPDX-License-Identifier: Apache-2.0 */
/* Copies a shard to another peer, on the peer that the catalog names as a transfer's source.
 *
 * The source streams its rows in the order they were written until none is left, which includes
 * writes that arrive meanwhile. Rows carry versions, so a newer row on the destination stays. A
 * destination that takes no writes yet (Recovery) becomes Partial after the first pass; from then
 * on writes go to both. Then one entry makes it Active, and the writes made until that entry was
 * applied here are sent after it. Progress is not saved: after a restart the copy starts again.
 *
 * A dead replica on the destination may hold refused writes that no row of the source would
 * overwrite. It is therefore emptied first, while it is in Recovery. */
#include <inttypes.h>
#include <string.h>

#include "base/backoff.h"
#include "base/json_build.h"
#include "collections/points/points.h"

constexpr int PAGE_ROWS = 500;
constexpr size_t PAGE_BYTES = 1024 * 1024;
constexpr int PAGES_PER_STEP = 64;
constexpr int64_t COPY_MS = 5000;
constexpr int FAILURES_MAX = 20; /* then the transfer is given up */

struct shard_copy {
    char uuid[DR_UUID_TEXT_BYTES];
    struct dr_transfer what;
    int64_t seq;               /* sent up to here */
    struct point_key verified; /* compared up to here */
    uint32_t failures;
    dr_mono_ms not_before;
    bool is_seen;               /* in this round */
    bool is_emptied;            /* the destination, or there was no need */
    struct shard_rows *closing; /* held and closed to readers */
    struct shard_copy *next;
};

static bool is_same(const struct dr_transfer *a, const struct dr_transfer *b)
{
    return a->shard_id == b->shard_id && a->has_to_shard == b->has_to_shard &&
           a->to_shard_id == b->to_shard_id && a->from == b->from && a->to == b->to &&
           strcmp(a->method, b->method) == 0;
}

static struct shard_copy *find_copy(struct dr_cluster *c, const char *uuid,
                                    const struct dr_transfer *t)
{
    struct shard_copy *copy = c->copy;
    while (copy != nullptr && (strcmp(copy->uuid, uuid) != 0 || !is_same(&copy->what, t))) {
        copy = copy->next;
    }
    if (copy == nullptr) {
        copy = dr_calloc(1, sizeof *copy);
        dr_copy_text(copy->uuid, sizeof copy->uuid, uuid);
        copy->what = *t;
        copy->next = c->copy;
        c->copy = copy;
    }
    return copy;
}

/* Stops reads here before a move is committed. Otherwise a peer that has not applied it yet would
 * miss later writes to the destination. */
static enum dr_code close_source(struct dr_cluster *c, struct shard_copy *copy, struct dr_err *err)
{
    if (copy->what.is_sync || copy->what.has_to_shard || copy->closing != nullptr) {
        return DR_OK;
    }
    DR_TRY(dr_shards_take(&c->shards, copy->uuid, copy->what.shard_id, true, &copy->closing, err));
    atomic_store(&copy->closing->is_closing, true);
    return DR_OK;
}

static void open_source(struct dr_cluster *c, struct shard_copy *copy)
{
    if (copy->closing != nullptr) {
        atomic_store(&copy->closing->is_closing, false);
        dr_shards_give(&c->shards, copy->closing);
        copy->closing = nullptr;
    }
}

/* Forget copies whose transfer is over. */
static void drop_copies(struct dr_cluster *c, bool is_all)
{
    struct shard_copy **at = &c->copy;
    while (*at != nullptr) {
        struct shard_copy *copy = *at;
        if (copy->is_seen && !is_all) {
            copy->is_seen = false;
            at = &copy->next;
        } else {
            *at = copy->next;
            open_source(c, copy);
            dr_free(copy);
        }
    }
}

void dr_transfer_fini(struct dr_cluster *c)
{
    drop_copies(c, true);
}

/* --- one page --- */

struct copy_page {
    struct point_op op[PAGE_ROWS];
    size_t count;
    size_t bytes;
    int64_t last_seq;
    uint32_t looked_at;
    const struct dr_ring *ring; /* NULL: all rows; else those that it gives to `shard_id` */
    uint32_t shard_id;
    bool has_failed;
};

static bool take_row(void *arg, const struct point_row *row)
{
    struct copy_page *p = arg;
    p->last_seq = row->seq;
    p->looked_at++;
    if (p->ring == nullptr || dr_ring_owner(p->ring, row->hash) == p->shard_id) {
        struct point_op *op = &p->op[p->count];
        memset(op, 0, sizeof *op);
        op->version = row->version;
        op->owned_id = dr_point_key_to_json(row->key, row->key_len);
        p->count++;
        p->has_failed = op->owned_id == nullptr ||
                        dr_point_id_from_json(op->owned_id, "id", &op->id, nullptr) != DR_OK;
        if (row->doc != nullptr) {
            op->owned_doc = dr_strdup(row->doc);
            op->doc = op->owned_doc;
            p->bytes += strlen(row->doc);
        }
    }
    return !p->has_failed && p->count < PAGE_ROWS && p->looked_at < PAGE_ROWS * 10 &&
           p->bytes < PAGE_BYTES;
}

static void empty_page(struct copy_page *p)
{
    for (size_t i = 0; i < p->count; i++) {
        json_decref(p->op[i].owned_id);
        dr_free(p->op[i].owned_doc);
    }
    p->count = 0;
}

static enum dr_code send_page(struct dr_cluster *c, const struct dr_catalog *cat,
                              const struct dr_collection_info *info, const struct dr_transfer *t,
                              const struct copy_page *p, struct dr_err *err)
{
    struct peer_call call = {.name = "points/write"};
    dr_peers_address(cat, t->to, &call);
    call.body =
        dr_points_write_body(info, dr_catalog_index(cat),
                             t->has_to_shard ? t->to_shard_id : t->shard_id, true, p->op, p->count);
    if (call.body == nullptr) {
        return dr_fail_text(err);
    }
    dr_peers_ask(c, &call, 1, COPY_MS);
    enum dr_code rc = dr_peers_judge(&call, err);
    if (rc == DR_OK && dr_json_get_flag(call.reply.result, "stale")) {
        rc = dr_fail(err, DR_STALE, "peer %" PRIu64 " has no such replica now", t->to);
    }
    dr_peers_call_fini(&call, 1);
    json_decref(call.body);
    return rc;
}

/* Stream until nothing is left or the step is long enough. *is_even_out: all is there. */
static enum dr_code stream(struct dr_cluster *c, const struct dr_catalog *cat,
                           const struct dr_collection_info *info, struct shard_copy *copy,
                           uint32_t pages_max, bool *is_even_out, struct dr_err *err)
{
    const struct dr_transfer *t = &copy->what;
    const struct dr_shard *s = dr_collection_shard(info, t->shard_id);
    struct shard_rows *f = nullptr;
    DR_AUTO(free) struct copy_page *p = dr_calloc(1, sizeof *p);
    *is_even_out = false;
    enum dr_code rc = dr_shards_take(&c->shards, info->uuid, t->shard_id, false, &f, err);
    if (rc == DR_OK && t->has_to_shard && s != nullptr) {
        const struct dr_key_ring *ring = dr_points_key_ring(info, s);
        p->ring = ring == nullptr ? nullptr : ring->next != nullptr ? ring->next : ring->ring;
        p->shard_id = t->to_shard_id;
    }
    *is_even_out = rc == DR_OK && f == nullptr; /* nothing was ever written */
    for (uint32_t i = 0; rc == DR_OK && f != nullptr && i < pages_max && !*is_even_out; i++) {
        p->looked_at = 0;
        p->bytes = 0;
        rc = dr_shard_walk_after(f, copy->seq, take_row, p, err);
        if (rc == DR_OK && p->has_failed) {
            rc = dr_fail_text(err);
        }
        if (rc == DR_OK && p->count > 0) {
            rc = send_page(c, cat, info, t, p, err);
        }
        if (rc == DR_OK && p->looked_at > 0) {
            copy->seq = p->last_seq;
        }
        *is_even_out = rc == DR_OK && p->looked_at == 0;
        empty_page(p);
    }
    dr_shards_give(&c->shards, f);
    return rc;
}

/* --- a whole transfer --- */

enum dr_code dr_transfer_end(struct dr_cluster *c, const struct dr_collection_info *info,
                             const char *op, const struct dr_transfer *t, struct dr_err *err)
{
    char *entry = nullptr;
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    json_t *fields =
        json_pack("{s:I, s:I, s:I}", "shard_id", (json_int_t)t->shard_id, "from_peer_id",
                  (json_int_t)t->from, "to_peer_id", (json_int_t)t->to);
    if (t->has_to_shard) {
        dr_json_put(&fields, "to_shard_id", json_integer(t->to_shard_id));
    }
    DR_AUTO(json) json_t *body = json_pack("{s:o}", op, fields);
    if (body == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(dr_entry_cluster(cat, info->name, body, dr_random(), &entry, err));
    return dr_propose_entry(c, entry, err);
}

/* `from` NULL: whatever state the destination is in. */
static enum dr_code propose_state(struct dr_cluster *c, const struct dr_collection_info *info,
                                  const struct dr_transfer *t, const enum dr_replica_state *from,
                                  enum dr_replica_state state, struct dr_err *err)
{
    char *entry = nullptr;
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    DR_TRY(dr_entry_replica_state(cat, info->name, t->shard_id, t->to, state, from, &entry, err));
    return dr_propose_entry(c, entry, err);
}

static bool is_recovering(const struct dr_collection_info *info, uint32_t shard_id,
                          uint64_t peer_id)
{
    enum dr_replica_state state = DR_REPLICA_DEAD;
    return dr_points_replica_state(info, shard_id, peer_id, &state) &&
           (state == DR_REPLICA_RECOVERY || state == DR_REPLICA_PARTIAL_SNAPSHOT);
}

/* Has the destination compare its next range with this replica. Done when `verified` is empty. */
static enum dr_code verify(struct dr_cluster *c, const struct dr_catalog *cat,
                           const struct dr_collection_info *info, struct shard_copy *copy,
                           struct dr_err *err)
{
    const struct dr_transfer *t = &copy->what;
    if (t->has_to_shard ||
        !dr_points_is_readable_on(dr_collection_shard(info, t->shard_id), c->id)) {
        return DR_OK;
    }
    struct comparison m = {cat, info, t->shard_id, t->to, copy->verified};
    enum dr_code rc = dr_compare_verify(c, &m, err);
    copy->verified = m.after;
    return rc;
}

/* Activates the complete copy, then sends what was written meanwhile. */
static enum dr_code finish(struct dr_cluster *c, const struct dr_catalog *cat,
                           const struct dr_collection_info *info, struct shard_copy *copy,
                           struct dr_err *err)
{
    bool is_even = false;
    const struct dr_transfer *t = &copy->what;
    if (!t->has_to_shard && is_recovering(info, t->shard_id, t->to)) {
        enum dr_replica_state from = DR_REPLICA_RECOVERY;
        (void)dr_points_replica_state(info, t->shard_id, t->to, &from);
        copy->verified.len = 0;
        return propose_state(c, info, t, &from, DR_REPLICA_PARTIAL, err); /* and one more pass */
    }
    enum dr_code rc = verify(c, cat, info, copy, err);
    if (rc != DR_OK || copy->verified.len != 0) {
        dr_keeper_wake(c);
        return rc;
    }
    rc = close_source(c, copy, err);
    if (rc == DR_OK) {
        rc = dr_transfer_end(c, info, "finish_transfer", t, err);
    }
    if (rc != DR_OK) {
        if (rc != DR_UNKNOWN) { /* else it may have been agreed on: closed until that is known */
            open_source(c, copy);
        }
        return rc;
    }
    dr_log(c->log, DR_LOG_INFO, "a shard is copied", "collection=%s shard=%u from=%llu to=%llu",
           info->name, t->shard_id, (unsigned long long)t->from, (unsigned long long)t->to);
    while (rc == DR_OK && !is_even) {
        rc = stream(c, cat, info, copy, PAGES_PER_STEP, &is_even, err);
    }
    if (rc != DR_OK && !t->has_to_shard) {
        struct dr_err why = {};
        dr_log_err(c->log, DR_LOG_WARN, "the last rows of a copy were not sent", err);
        rc = propose_state(c, info, t, nullptr, DR_REPLICA_DEAD, &why);
        if (rc != DR_OK) {
            dr_log_err(c->log, DR_LOG_ERROR,
                       "a replica that lacks its last rows is still marked active", &why);
        }
    }
    return DR_OK;
}

static void note_failure(struct dr_cluster *c, const struct dr_collection_info *info,
                         struct shard_copy *copy, const struct dr_err *err)
{
    const struct dr_backoff backoff = {.first_ms = 100, .max_ms = 3000};
    struct dr_err why = {};
    copy->failures++;
    copy->not_before =
        dr_mono_now() + (dr_mono_ms)dr_backoff_ms(&backoff, copy->failures, dr_random());
    dr_log(c->log, DR_LOG_WARN, "copying a shard failed, trying again",
           "collection=%s shard=%u to=%llu failures=%u why=%s", info->name, copy->what.shard_id,
           (unsigned long long)copy->what.to, copy->failures, err->msg);
    /* Not for a resharding, which would be committed without these points. */
    if (copy->failures >= FAILURES_MAX && !copy->what.has_to_shard &&
        dr_transfer_end(c, info, "abort_transfer", &copy->what, &why) == DR_OK) {
        dr_log(c->log, DR_LOG_WARN, "gave a transfer up", "collection=%s shard=%u to=%llu",
               info->name, copy->what.shard_id, (unsigned long long)copy->what.to);
    }
}

/* Before the first row: have the destination emptied, if it takes no writes yet. */
static enum dr_code empty_destination(struct dr_cluster *c, const struct dr_catalog *cat,
                                      const struct dr_collection_info *info,
                                      struct shard_copy *copy, struct dr_err *err)
{
    const struct dr_transfer *t = &copy->what;
    if (copy->is_emptied || t->has_to_shard || !is_recovering(info, t->shard_id, t->to)) {
        copy->is_emptied = true;
        return DR_OK;
    }
    struct peer_call call = {.name = "shards/empty"};
    dr_peers_address(cat, t->to, &call);
    call.body =
        json_pack("{s:s, s:s, s:I, s:I}", "collection", info->name, "uuid", info->uuid, "shard_id",
                  (json_int_t)t->shard_id, "index", (json_int_t)dr_catalog_index(cat));
    if (call.body == nullptr) {
        return dr_fail_text(err);
    }
    dr_peers_ask(c, &call, 1, COPY_MS);
    enum dr_code rc = dr_peers_judge(&call, err);
    copy->is_emptied = rc == DR_OK;
    dr_peers_call_fini(&call, 1);
    json_decref(call.body);
    return rc;
}

/* Whether this peer's replica of that shard is in Recovery, so that nobody reads or writes it. */
static bool may_be_emptied(struct dr_cluster *c, const char *collection, const char *uuid,
                           uint32_t shard_id)
{
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    const struct dr_collection_info *info = dr_catalog_find(cat, collection);
    return info != nullptr && strcmp(info->uuid, uuid) == 0 && is_recovering(info, shard_id, c->id);
}

/* A late request has emptied a replica that was already being filled, so the copy must start over.
 */
static void give_up_emptied(struct dr_cluster *c, const char *collection, uint32_t shard_id)
{
    struct dr_err err = {};
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    const struct dr_collection_info *info = dr_catalog_find(cat, collection);
    const struct dr_transfer t = {.shard_id = shard_id, .to = c->id};
    if (info != nullptr && propose_state(c, info, &t, nullptr, DR_REPLICA_DEAD, &err) != DR_OK) {
        dr_log_err(c->log, DR_LOG_ERROR, "an emptied replica is still marked as filled", &err);
    }
}

void dr_transfer_empty_here(struct dr_cluster *c, const json_t *body,
                            struct dr_cluster_reply *reply)
{
    struct dr_jr r;
    struct dr_err err = {};
    const char *collection = "";
    const char *uuid = "";
    uint64_t shard_id = 0;
    uint64_t index = 0;
    dr_jr_init(&r, body, "shards/empty", &err);
    (void)dr_jr_string(&r, "collection", true, &collection);
    (void)dr_jr_string(&r, "uuid", true, &uuid);
    (void)dr_jr_u64(&r, "shard_id", true, 0, UINT32_MAX, &shard_id);
    (void)dr_jr_u64(&r, "index", true, 1, INT64_MAX, &index);
    enum dr_code rc = dr_jr_finish(&r);
    if (rc == DR_OK) {
        rc = dr_node_wait_applied(c->node, index, COPY_MS, &err);
    }
    if (rc != DR_OK) {
        dr_reply_err(reply, &err);
        return;
    }
    if (!may_be_emptied(c, collection, uuid, (uint32_t)shard_id)) {
        dr_reply_fail(reply, DR_CLASS_BAD_REQUEST, "shard %u of `%s` is not recovering here",
                      (unsigned)shard_id, collection);
        return;
    }
    bool is_gone = dr_shards_remove(&c->shards, uuid, (uint32_t)shard_id);
    if (is_gone && !may_be_emptied(c, collection, uuid, (uint32_t)shard_id)) {
        give_up_emptied(c, collection, (uint32_t)shard_id);
        is_gone = false;
    }
    if (!is_gone) {
        dr_reply_fail(reply, DR_CLASS_UNAVAILABLE, "shard %u of `%s` cannot be emptied right now",
                      (unsigned)shard_id, collection);
        return;
    }
    dr_reply_true(reply);
}

static bool is_whole_on(const struct dr_collection_info *info, uint32_t shard_id, uint64_t peer_id)
{
    enum dr_replica_state state = DR_REPLICA_DEAD;
    return dr_points_replica_state(info, shard_id, peer_id, &state) && dr_replica_is_source(state);
}

static enum dr_code copy_step(struct dr_cluster *c, const struct dr_catalog *cat,
                              const struct dr_collection_info *info, const struct dr_transfer *t,
                              struct shard_copy *copy, bool *is_even, struct dr_err *err)
{
    if (!is_whole_on(info, t->shard_id, c->id)) {
        copy->failures = FAILURES_MAX;
        return dr_fail(err, DR_CONFLICT, "this peer's replica is no longer a whole copy");
    }
    if (t->has_to_shard && !is_whole_on(info, t->to_shard_id, t->to)) {
        copy->seq = 0; /* it may have lost what was sent */
        return dr_fail(err, DR_CONFLICT, "the destination is no longer a whole copy");
    }
    DR_TRY(empty_destination(c, cat, info, copy, err));
    DR_TRY(stream(c, cat, info, copy, PAGES_PER_STEP, is_even, err));
    return *is_even ? finish(c, cat, info, copy, err) : DR_OK;
}

/* Returns whether there is more to do at once. */
static bool run_transfer(struct dr_cluster *c, const struct dr_catalog *cat,
                         const struct dr_collection_info *info, const struct dr_transfer *t)
{
    struct dr_err err = {};
    bool is_even = false;
    struct shard_copy *copy = find_copy(c, info->uuid, t);
    copy->is_seen = true;
    if (dr_mono_now() < copy->not_before || !atomic_load(&c->is_compared)) {
        return false;
    }
    enum dr_code rc = copy_step(c, cat, info, t, copy, &is_even, &err);
    if (rc != DR_OK) {
        note_failure(c, info, copy, &err);
        return false;
    }
    copy->failures = 0;
    return !is_even;
}

void dr_transfer_step(struct dr_cluster *c, const struct dr_catalog *cat)
{
    bool is_more = false;
    for (uint32_t i = 0; i < dr_catalog_collection_count(cat); i++) {
        const struct dr_collection_info *info = dr_catalog_collection_at(cat, i);
        for (uint32_t k = 0; k < info->transfer_count && !dr_cluster_is_stopping(c); k++) {
            if (info->transfer[k].from == c->id) {
                is_more = run_transfer(c, cat, info, &info->transfer[k]) || is_more;
            }
        }
    }
    drop_copies(c, false);
    if (is_more) {
        dr_keeper_wake(c);
    }
}
