/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a shard can take more work: migrations, replication lag, flow control, dirty
 * cache and write tickets.
 *
 * The figures come from the shard itself. If it cannot be reached directly, the survey warns and
 * only migrations are checked. */
#include <netdb.h>

#include <stdio.h>
#include <string.h>

#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/health/health.h"
#include "adapters/mongodb/walk/walk.h"
#include "base/hash.h"

constexpr int64_t HEALTH_VALID_MS = 1000;
constexpr int64_t HEALTH_WAIT_MS = 5000;
constexpr int64_t DENIED_WAIT_MS = 60000;
constexpr int LAG_MS_MAX = 10000;
/* the server's eviction trigger: behind it clients must evict */
constexpr int DIRTY_PERCENT_MAX = 20;
constexpr int TICKETS_PERCENT_MAX = 90; /* of the write tickets in use */
constexpr int QUEUED_WRITES_MAX = 32;
constexpr int UNAUTHORIZED = 13;
constexpr int STATE_PRIMARY = 1;
constexpr int STATE_SECONDARY = 2;

DR_PRINTF(4, 5)
static void say(struct dr_health *out, enum dr_brake brake, const struct mongodb_shard *shard,
                const char *fmt, ...)
{
    char text[160];
    va_list args;
    va_start(args, fmt);
    (void)vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    (void)snprintf(out->reason, sizeof out->reason, "shard %.64s: %s", shard->name, text);
    out->is_ok = false;
    out->brake = brake;
    out->wait_hint_ms = HEALTH_WAIT_MS;
}

static void check_server(const struct mongodb_dialect *d, const struct mongodb_shard *shard,
                         const bson_t *status, struct dr_health *out)
{
    double dirty = 0;
    double room = 0;
    if (mongodb_is_true(status, "flowControl.isLagged")) {
        say(out, DR_BRAKE_FLOW_CONTROL, shard,
            "flow control says that the majority of its members lags");
        return;
    }
    if (mongodb_number(status, "wiredTiger.cache.tracked dirty bytes in the cache", &dirty) &&
        mongodb_number(status, "wiredTiger.cache.maximum bytes configured", &room) && room > 0 &&
        dirty * 100 > room * DIRTY_PERCENT_MAX) {
        say(out, DR_BRAKE_DIRTY_CACHE, shard, "%.0f%% of its cache is dirty, limit %d%%",
            dirty * 100 / room, DIRTY_PERCENT_MAX);
        return;
    }
    bson_t pool;
    double used = 0, total = 0, queued = 0;
    if (d->write_tickets != nullptr && mongodb_document(status, d->write_tickets, &pool) &&
        mongodb_number(&pool, "out", &used) && mongodb_number(&pool, "totalTickets", &total) &&
        total > 0 && used * 100 > total * TICKETS_PERCENT_MAX) {
        say(out, DR_BRAKE_WRITE_TICKETS, shard, "%.0f of %.0f write tickets are in use, limit %d%%",
            used, total, TICKETS_PERCENT_MAX);
    }
    if (d->write_queue != nullptr && mongodb_number(status, d->write_queue, &queued) &&
        queued > QUEUED_WRITES_MAX) {
        say(out, DR_BRAKE_WRITE_QUEUE, shard, "%.0f writes wait for tickets, limit %d", queued,
            QUEUED_WRITES_MAX);
    }
}

static bool date_of(const bson_t *doc, const char *field, int64_t *out)
{
    bson_iter_t it;
    if (!bson_iter_init_find(&it, doc, field) || !BSON_ITER_HOLDS_DATE_TIME(&it)) {
        return false;
    }
    *out = bson_iter_date_time(&it);
    return true;
}

/* Hidden and delayed members serve no application, and may be behind on purpose. */
static bool is_exempt(const struct mongodb_dialect *d, const bson_t *config, const char *host)
{
    bson_iter_t it;
    bson_t member;
    bool has_members = config != nullptr && mongodb_list(config, "config.members", &it);
    while (has_members && mongodb_next_document(&it, &member)) {
        if (strcmp(mongodb_text(&member, "host"), host) == 0) {
            return mongodb_is_true(&member, "hidden") || mongodb_is_true(&member, d->member_delay);
        }
    }
    return false;
}

/* The lag of the slowest secondary. A member that is down shows in the write concern instead. */
static int64_t lag_ms(const struct mongodb_dialect *d, const bson_t *status, const bson_t *config)
{
    bson_iter_t it;
    bson_t member;
    int64_t newest = 0;
    int64_t oldest = INT64_MAX;
    bool has_members = mongodb_list(status, "members", &it);
    while (has_members && mongodb_next_document(&it, &member)) {
        double state = 0;
        int64_t at = 0;
        if (!mongodb_number(&member, "state", &state) || !date_of(&member, "optimeDate", &at)) {
            continue;
        }
        if ((int)state == STATE_PRIMARY) {
            newest = at;
        } else if ((int)state == STATE_SECONDARY && at < oldest &&
                   !is_exempt(d, config, mongodb_text(&member, "name"))) {
            oldest = at;
        }
    }
    return newest > oldest ? newest - oldest : 0;
}

/* One status command to the shard itself. False, with the reason kept, when it cannot be read. */
static bool ask_shard(struct mongodb_store *s, struct mongodb_shard *shard, const char *name,
                      bson_t *reply)
{
    struct dr_err why;
    DR_AUTO(bson) bson_t *command = BCON_NEW(name, BCON_INT32(1));
    enum dr_code rc = mongodb_run_on_shard(s, shard, "admin", command, reply, &why);
    if (rc == DR_DENIED && mongodb_reply_code(reply) == 0) {
        (void)snprintf(shard->why_unreadable, sizeof shard->why_unreadable,
                       "shard %.64s does not accept the login for %s", shard->name, name);
    } else if (rc == DR_DENIED) {
        (void)snprintf(shard->why_unreadable, sizeof shard->why_unreadable,
                       "shard %.64s: %s needs the role clusterMonitor", shard->name, name);
    } else if (rc != DR_OK) {
        (void)snprintf(shard->why_unreadable, sizeof shard->why_unreadable,
                       "%s cannot be read: %.200s", name, why.msg);
    }
    return rc == DR_OK;
}

static void check_members(struct mongodb_store *s, struct mongodb_shard *shard,
                          const bson_t *status, struct dr_health *out)
{
    const struct mongodb_dialect *d = mongodb_dialect(s);
    bson_t config;
    if (lag_ms(d, status, nullptr) <= LAG_MS_MAX) {
        return;
    }
    bool has_config = ask_shard(s, shard, "replSetGetConfig", &config);
    int64_t lag = lag_ms(d, status, has_config ? &config : nullptr);
    if (lag > LAG_MS_MAX) {
        say(out, DR_BRAKE_REPLICA_LAG, shard, "a secondary lags by %.1f s, limit %d s",
            (double)lag / 1000, LAG_MS_MAX / 1000);
    }
    bson_destroy(&config);
}

void mongodb_shard_health(struct mongodb_store *s, struct mongodb_shard *shard,
                          struct dr_health *out)
{
    bson_t reply;
    if (mongodb_shard_direct(s, shard) == nullptr || dr_mono_now() < shard->denied_until) {
        return;
    }
    shard->why_unreadable[0] = '\0';
    bool is_read = ask_shard(s, shard, "serverStatus", &reply);
    if (is_read) {
        check_server(mongodb_dialect(s), shard, &reply, out);
    } else if (mongodb_reply_code(&reply) == UNAUTHORIZED) { /* the server logs each refusal */
        shard->denied_until = dr_mono_now() + DENIED_WAIT_MS;
    }
    bson_destroy(&reply);
    bool is_set = strcmp(shard->name, "standalone") != 0 || s->is_router;
    if (!is_read || !out->is_ok || !is_set) {
        return;
    }
    if (ask_shard(s, shard, "replSetGetStatus", &reply)) {
        check_members(s, shard, &reply, out);
    }
    bson_destroy(&reply);
}

static void check_other_shards(struct mongodb_store *s, const char *node, struct dr_health *out)
{
    for (uint32_t i = 0; out->is_ok && i < s->shard_count; i++) {
        struct mongodb_shard *shard = &s->shard[i];
        if (shard->is_written && strcmp(s->watch.node, node) == 0 &&
            strcmp(shard->name, node) != 0) {
            mongodb_shard_health(s, shard, out);
        }
    }
}

static enum dr_code note_written(struct mongodb_store *s, const char *name, struct dr_err *err)
{
    enum dr_code rc = mongodb_shard_find(s, name) != nullptr ? DR_OK : mongodb_learn_shards(s, err);
    struct mongodb_shard *shard = mongodb_shard_find(s, name);
    if (shard != nullptr) {
        shard->is_written = true;
    }
    return rc;
}

static enum dr_code note_chunk(void *arg, const bson_t *chunk, struct dr_err *err)
{
    return note_written(arg, mongodb_text(chunk, "shard"), err);
}

static enum dr_code find_written(struct mongodb_store *s, const struct dr_range *r,
                                 struct dr_err *err)
{
    struct dr_err unused;
    for (uint32_t i = 0; i < s->shard_count; i++) {
        s->shard[i].is_written = false;
    }
    if (s->coll.kind != MONGODB_SHARDED) {
        return note_written(s, s->coll.primary, err);
    }
    /* A scan stays on its node, and a range of another key is refused. */
    return r->access == DR_BY_SCAN || mongodb_check_key(&s->coll, r, &unused) != DR_OK
               ? DR_OK
               : mongodb_chunks(s, &r->from, &r->upto, note_chunk, s, err);
}

static enum dr_code hash_range(const struct dr_range *r, uint64_t *out, struct dr_err *err)
{
    struct dr_range location = *r;
    location.filter = nullptr;
    location.spec = nullptr;
    DR_AUTO(json) json_t *j = dr_range_to_json(&location);
    DR_AUTO(free) char *text = j == nullptr ? nullptr : dr_json_text(j);
    enum dr_code rc = text == nullptr ? dr_fail_text(err) : DR_OK;
    *out = text == nullptr ? 0 : dr_fnv1a(DR_FNV_START, text, strlen(text)) | 1;
    return rc;
}

enum dr_code mongodb_watch(struct mongodb_store *s, const struct dr_range *r, struct dr_err *err)
{
    struct dr_health health = {.is_ok = true};
    uint64_t hash = 0;
    if (!s->is_router || s->is_config_hidden) {
        return DR_OK;
    }
    DR_TRY(hash_range(r, &hash, err));
    if (hash == s->watch.range_hash) {
        return DR_OK;
    }
    s->watch.range_hash = 0;
    dr_copy_text(s->watch.node, sizeof s->watch.node, r->node);
    if (strcmp(s->coll.ns, r->collection) != 0) {
        DR_TRY(mongodb_coll_use(s, r->collection, err));
    }
    DR_TRY(find_written(s, r, err));
    check_other_shards(s, r->node, &health);
    if (!health.is_ok) {
        return dr_fail(err, DR_BRAKED, "%s", health.reason);
    }
    s->watch.range_hash = hash;
    return DR_OK;
}

enum dr_code mongodb_health(void *impl, const char *node, struct dr_health *out, struct dr_err *err)
{
    struct mongodb_store *s = impl;
    bool is_moving = false;
    char what[200];
    /* Only moves of the collection at hand matter. Until a step has named one, the reading expires
     * at once, so that the worker asks again before its first batch. */
    bool is_complete = !s->is_router || s->coll.ns[0] != '\0';
    *out = (struct dr_health){.is_ok = true, .valid_ms = is_complete ? HEALTH_VALID_MS : 0};
    enum dr_code rc = mongodb_node_use(s, node, err);
    if (rc == DR_OK && s->coll.is_resharding) {
        is_moving = true;
        (void)snprintf(what, sizeof what, "%.128s is being resharded or moved", s->coll.ns);
    } else if (rc == DR_OK) {
        rc = mongodb_is_moving(s, s->coll.ns, &is_moving, what, sizeof what, err);
    }
    if (rc != DR_OK) {
        *out = (struct dr_health){}; /* no reading means wait */
        return rc;
    }
    if (is_moving) {
        out->is_ok = false;
        out->brake = DR_BRAKE_CHUNK_MIGRATION;
        out->wait_hint_ms = s->rebalance_ms;
        (void)snprintf(out->reason, sizeof out->reason, "rebalancing: %s", what);
        mongodb_live_close(s);       /* a move with _waitForDelete waits for open cursors */
        mongodb_coll_fini(&s->coll); /* the next step may be about another collection */
        return DR_OK;
    }
    struct mongodb_shard *shard = mongodb_shard_find(s, node);
    if (shard != nullptr) {
        mongodb_shard_health(s, shard, out);
    }
    check_other_shards(s, node, out);
    if (!s->is_router && s->shard->why_unreadable[0] != '\0') {
        struct dr_err own; /* without a router, an unreachable server stops the work */
        DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
        DR_AUTO(bson) bson_t *ping = BCON_NEW("ping", BCON_INT32(1));
        rc = mongodb_run(s, "admin", ping, false, false, &reply, "ping", &own);
        if (rc != DR_OK) {
            return dr_fail_as(err, rc, &own);
        }
    }
    return DR_OK;
}
