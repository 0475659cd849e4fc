/* SPDX-License-Identifier: Apache-2.0 */
/* Holds back documents whose insert would succeed but lose data: those that a TTL index would
 * delete again, and those that would push others out of a capped collection. Runs on the handle's
 * thread. */
#include <stdio.h>

#include "adapters/mongodb/items/items.h"
#include "adapters/mongodb/restore/restore_private.h"

/* ---- TTL indexes ---- */

/* Longer than this, nothing expires. */
static const double EXPIRY_S_MAX = 1e12;

bool mongodb_has_expiry(const struct mongodb_restorer *r)
{
    bson_iter_t it;
    bson_t index;
    bool has = bson_has_field(r->listed, "options.expireAfterSeconds");
    (void)bson_iter_init(&it, r->indexes);
    while (!has && mongodb_next_document(&it, &index)) {
        has = bson_has_field(&index, "expireAfterSeconds");
    }
    return has;
}

static enum dr_code read_clock(struct mongodb_store *s, int64_t *now_ms_out, struct dr_err *err)
{
    DR_AUTO(document) bson_t hello = BSON_INITIALIZER;
    bson_iter_t it;
    enum dr_code rc = mongodb_ask(s, "isMaster", &hello, err);
    *now_ms_out = rc == DR_OK && bson_iter_init_find(&it, &hello, "localTime")
                      ? bson_iter_date_time(&it)
                      : (int64_t)dr_wall_now();
    return rc;
}

/* False also if a shard cannot be asked. */
static bool is_monitor_off(struct mongodb_store *s)
{
    struct dr_err unreadable;
    bool is_off = true;
    bson_t *command = BCON_NEW("getParameter", BCON_INT32(1), "ttlMonitorEnabled", BCON_INT32(1));
    for (uint32_t i = 0; is_off && i < s->shard_count; i++) {
        DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
        is_off =
            mongodb_run_on_shard(s, &s->shard[i], "admin", command, &reply, &unreadable) == DR_OK &&
            !mongodb_is_true(&reply, "ttlMonitorEnabled");
    }
    bson_destroy(command);
    return is_off;
}

/* Spares the server the documents that clearly have not expired. */
static bool may_be_before(const bson_t *doc, const char *path, int64_t limit_ms)
{
    bson_iter_t it;
    if (mongodb_array_prefix(doc, path) > 0) {
        return true;
    }
    return mongodb_find_path(doc, path, &it) && BSON_ITER_HOLDS_DATE_TIME(&it) &&
           bson_iter_date_time(&it) < limit_ms;
}

static enum dr_code reject_before(struct mongodb_restorer *r, const bson_t *index, int64_t limit_ms,
                                  struct dr_err *err)
{
    char reason[MONGODB_REASON_BYTES];
    bson_t doc, partial;
    bson_iter_t key;
    if (!mongodb_list(index, "key", &key) || !bson_iter_next(&key)) {
        return DR_OK;
    }
    for (uint32_t k = 0; k < r->count; k++) {
        mongodb_restorer_document(r, k, &doc);
        r->is_picked[k] = may_be_before(&doc, bson_iter_key(&key), limit_ms);
    }
    DR_AUTO(bson)
    bson_t *filter = BCON_NEW(bson_iter_key(&key), "{", "$lt", BCON_DATE_TIME(limit_ms), "}");
    if (mongodb_document(index, "partialFilterExpression", &partial)) {
        BCON_APPEND(filter, "$and", "[", BCON_DOCUMENT(&partial), "]");
    }
    DR_TRY(mongodb_restorer_match(r, filter, err));
    if (!mongodb_restorer_has_picked(r) || is_monitor_off(r->s)) {
        return DR_OK;
    }
    (void)snprintf(reason, sizeof reason,
                   "it has expired, and the TTL index %.200s would delete it within a minute; "
                   "raise expireAfterSeconds with collMod, then run the rollback again",
                   mongodb_text(index, "name"));
    return mongodb_restorer_reject_picked(r, DR_REJECT_REFUSED, reason, err);
}

enum dr_code mongodb_reject_expired(struct mongodb_restorer *r, struct dr_err *err)
{
    bson_iter_t it;
    bson_t index;
    int64_t now_ms = 0;
    if (r->count == 0 || !mongodb_has_expiry(r)) {
        return DR_OK;
    }
    enum dr_code rc = read_clock(r->s, &now_ms, err);
    (void)bson_iter_init(&it, r->indexes);
    while (rc == DR_OK && mongodb_next_document(&it, &index)) {
        double seconds = 0;
        bool expires = mongodb_is_true(&index, "clustered")
                           ? mongodb_number(r->listed, "options.expireAfterSeconds", &seconds)
                           : mongodb_number(&index, "expireAfterSeconds", &seconds);
        if (expires && seconds >= 0 && seconds < EXPIRY_S_MAX) {
            DR_TRY(reject_before(r, &index, now_ms - (int64_t)(seconds * 1000), err));
        }
    }
    return rc;
}

/* ---- capped collections ---- */

struct room {
    double bytes, bytes_max, documents, documents_max;
};

static enum dr_code read_room(struct mongodb_store *s, struct room *out, struct dr_err *err)
{
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    DR_AUTO(bson) bson_t *command = BCON_NEW("collStats", BCON_UTF8(s->coll.name));
    enum dr_code rc =
        mongodb_run(s, s->coll.database, command, false, false, &reply, "collStats", err);
    if (rc == DR_OK && !(mongodb_number(&reply, "size", &out->bytes) &&
                         mongodb_number(&reply, "maxSize", &out->bytes_max) &&
                         mongodb_number(&reply, "count", &out->documents))) {
        rc =
            dr_fail(err, DR_STALE, "mongodb: collStats does not give the limits of %s", s->coll.ns);
    }
    (void)mongodb_number(&reply, "max", &out->documents_max);
    return rc;
}

enum dr_code mongodb_reject_overflow(struct mongodb_restorer *r, struct dr_err *err)
{
    char reason[MONGODB_REASON_BYTES];
    struct room room = {};
    struct mongodb_unwritten none = {};
    struct mongodb_unwritten *added = r->is_dry ? &r->s->unwritten : &none;
    if (r->count == 0 || !mongodb_is_true(r->listed, "options.capped")) {
        return DR_OK;
    }
    if (added->epoch != r->s->coll.epoch) {
        *added = (struct mongodb_unwritten){.epoch = r->s->coll.epoch};
    }
    enum dr_code rc = read_room(r->s, &room, err);
    for (uint32_t k = 0; rc == DR_OK && k < r->count; k++) {
        bool is_full = room.documents_max > 0 &&
                       room.documents + (double)added->documents >= room.documents_max;
        if (!is_full &&
            room.bytes + (double)(added->bytes + r->item[k].value_len) <= room.bytes_max) {
            added->documents++;
            added->bytes += r->item[k].value_len;
            continue;
        }
        (void)snprintf(reason, sizeof reason,
                       "the collection is capped at %.0f %s, and other documents would be pushed "
                       "out; raise %s with collMod, then run the rollback again",
                       is_full ? room.documents_max : room.bytes_max,
                       is_full ? "documents" : "bytes", is_full ? "cappedMax" : "cappedSize");
        rc = mongodb_restorer_reject(r, r->at[k], DR_REJECT_NO_ROOM, reason, err);
    }
    mongodb_restorer_sweep(r, false);
    return rc;
}
