/* SPDX-License-Identifier: Apache-2.0 */
/* Holds back documents whose insert would succeed but lose data: those that a TTL index would
 * delete again, and those that would push others out of a capped collection. Runs on the handle's
 * thread. */
#include <stdio.h>
#include <string.h>

#include "store/mongodb/restore_private.h"

/* ---- TTL indexes ---- */

/* Longer than this, nothing expires. */
static const double EXPIRY_S_MAX = 1e12;

bool mg_has_expiry(const struct mg_restorer *r)
{
    bson_iter_t it;
    bson_t index;
    bool has = bson_has_field(r->listed, "options.expireAfterSeconds");
    (void)bson_iter_init(&it, r->indexes);
    while (!has && mg_next_document(&it, &index)) {
        has = bson_has_field(&index, "expireAfterSeconds");
    }
    return has;
}

static enum dr_code read_clock(struct mg_store *s, int64_t *now_ms_out, struct dr_err *err)
{
    bson_t hello;
    bson_iter_t it;
    enum dr_code rc = mg_ask(s, "isMaster", &hello, err);
    *now_ms_out = rc == DR_OK && bson_iter_init_find(&it, &hello, "localTime")
                      ? bson_iter_date_time(&it)
                      : (int64_t)dr_wall_now();
    bson_destroy(&hello);
    return rc;
}

/* False also if a shard cannot be asked. */
static bool is_monitor_off(struct mg_store *s)
{
    struct dr_err unreadable;
    bool is_off = true;
    bson_t *command = BCON_NEW("getParameter", BCON_INT32(1), "ttlMonitorEnabled", BCON_INT32(1));
    for (uint32_t i = 0; is_off && i < s->shard_count; i++) {
        bson_t reply;
        is_off = mg_run_on_shard(s, &s->shard[i], "admin", command, &reply, &unreadable) == DR_OK &&
                 !mg_is_true(&reply, "ttlMonitorEnabled");
        bson_destroy(&reply);
    }
    bson_destroy(command);
    return is_off;
}

/* Spares the server the documents that clearly have not expired. */
static bool may_be_before(const bson_t *doc, const char *path, int64_t limit_ms)
{
    bson_iter_t it;
    if (mg_array_prefix(doc, path) > 0) {
        return true;
    }
    return mg_find_path(doc, path, &it) && BSON_ITER_HOLDS_DATE_TIME(&it) &&
           bson_iter_date_time(&it) < limit_ms;
}

static enum dr_code reject_before(struct mg_restorer *r, const bson_t *index, int64_t limit_ms,
                                  struct dr_err *err)
{
    char reason[MG_REASON_BYTES];
    bson_t doc, partial;
    bson_iter_t key;
    if (!mg_list(index, "key", &key) || !bson_iter_next(&key)) {
        return DR_OK;
    }
    for (uint32_t k = 0; k < r->count; k++) {
        mg_restorer_document(r, k, &doc);
        r->is_picked[k] = may_be_before(&doc, bson_iter_key(&key), limit_ms);
    }
    bson_t *filter = BCON_NEW(bson_iter_key(&key), "{", "$lt", BCON_DATE_TIME(limit_ms), "}");
    if (mg_document(index, "partialFilterExpression", &partial)) {
        BCON_APPEND(filter, "$and", "[", BCON_DOCUMENT(&partial), "]");
    }
    enum dr_code rc = mg_restorer_match(r, filter, err);
    bson_destroy(filter);
    if (rc != DR_OK || !mg_restorer_has_picked(r) || is_monitor_off(r->s)) {
        return rc;
    }
    (void)snprintf(reason, sizeof reason,
                   "it has expired, and the TTL index %.200s would delete it within a minute; "
                   "raise expireAfterSeconds with collMod, then run the rollback again",
                   mg_text(index, "name"));
    return mg_restorer_reject_picked(r, DR_REJECT_REFUSED, reason, err);
}

enum dr_code mg_reject_expired(struct mg_restorer *r, struct dr_err *err)
{
    bson_iter_t it;
    bson_t index;
    int64_t now_ms = 0;
    if (r->count == 0 || !mg_has_expiry(r)) {
        return DR_OK;
    }
    enum dr_code rc = read_clock(r->s, &now_ms, err);
    (void)bson_iter_init(&it, r->indexes);
    while (rc == DR_OK && mg_next_document(&it, &index)) {
        double seconds = 0;
        bool expires = mg_is_true(&index, "clustered")
                           ? mg_number(r->listed, "options.expireAfterSeconds", &seconds)
                           : mg_number(&index, "expireAfterSeconds", &seconds);
        if (expires && seconds >= 0 && seconds < EXPIRY_S_MAX) {
            rc = reject_before(r, &index, now_ms - (int64_t)(seconds * 1000), err);
        }
    }
    return rc;
}

/* ---- capped collections ---- */

struct room {
    double bytes, bytes_max, documents, documents_max;
};

static enum dr_code read_room(struct mg_store *s, struct room *out, struct dr_err *err)
{
    bson_t reply;
    bson_t *command = BCON_NEW("collStats", BCON_UTF8(s->coll.name));
    enum dr_code rc = mg_run(s, s->coll.database, command, false, false, &reply, "collStats", err);
    if (rc == DR_OK &&
        !(mg_number(&reply, "size", &out->bytes) && mg_number(&reply, "maxSize", &out->bytes_max) &&
          mg_number(&reply, "count", &out->documents))) {
        rc =
            dr_fail(err, DR_STALE, "mongodb: collStats does not give the limits of %s", s->coll.ns);
    }
    (void)mg_number(&reply, "max", &out->documents_max);
    bson_destroy(&reply);
    bson_destroy(command);
    return rc;
}

enum dr_code mg_reject_overflow(struct mg_restorer *r, struct dr_err *err)
{
    char reason[MG_REASON_BYTES];
    struct room room = {0};
    struct mg_unwritten none = {0};
    struct mg_unwritten *added = r->is_dry ? &r->s->unwritten : &none;
    if (r->count == 0 || !mg_is_true(r->listed, "options.capped")) {
        return DR_OK;
    }
    if (added->epoch != r->s->coll.epoch) {
        *added = (struct mg_unwritten){.epoch = r->s->coll.epoch};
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
        rc = mg_restorer_reject(r, r->at[k], DR_REJECT_NO_ROOM, reason, err);
    }
    mg_restorer_sweep(r, false);
    return rc;
}
