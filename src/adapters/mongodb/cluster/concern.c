/* SPDX-License-Identifier: Apache-2.0 */
/* The write concern: what it is, whether a shard can ever meet it, and whether earlier writes have.
 *
 * A primary shows a write that missed its concern, but a failover can still undo that write. So
 * after a failed write, and after a restart, reads are not trusted until a delete that matches
 * nothing has met the concern. The server makes such a delete wait for all earlier writes. */
#include <netdb.h>

#include <stdatomic.h>
#include <string.h>

#include "adapters/mongodb/cluster/cluster.h"

/* below the socket's limit, so that the server says what is wrong */
constexpr int64_t WTIMEOUT_MS = 30000;
constexpr int UNKNOWN_CONCERN = 79;
constexpr int UNSATISFIABLE_CONCERN = 100;

/* Shared by all threads, because another one may retry the step. */
static atomic_uint_fast64_t failed_writes;

static const char comment[] = "drover: confirm earlier writes";

static const mongoc_write_concern_t *given_concern(const struct mongodb_store *s)
{
    return mongoc_uri_get_write_concern(mongoc_client_get_uri(s->client));
}

void mongodb_append_write_concern(const struct mongodb_store *s, bson_t *command)
{
    mongoc_write_concern_t *own = mongoc_write_concern_copy(given_concern(s));
    if (mongoc_write_concern_get_w(own) == MONGOC_WRITE_CONCERN_W_DEFAULT) {
        mongoc_write_concern_set_w(own, MONGOC_WRITE_CONCERN_W_MAJORITY);
    }
    if (mongoc_write_concern_get_wtimeout_int64(own) == 0) {
        mongoc_write_concern_set_wtimeout_int64(own, WTIMEOUT_MS);
    }
    (void)mongoc_write_concern_append(own, command);
    mongoc_write_concern_destroy(own);
}

/* ---- when the plan is made ---- */

static int32_t count_data_members(const bson_t *config)
{
    bson_iter_t it;
    bson_t member;
    int32_t count = 0;
    bool has_members = mongodb_list(config, "config.members", &it);
    while (has_members && mongodb_next_document(&it, &member)) {
        count += mongodb_is_true(&member, "arbiterOnly") ? 0 : 1;
    }
    return count;
}

static enum dr_code check_config(const struct mongodb_shard *shard, const bson_t *config, int32_t w,
                                 const char *mode, struct dr_err *err)
{
    bson_t modes;
    int32_t members = count_data_members(config);
    if (w > members) {
        return dr_fail(err, DR_REFUSED,
                       "mongodb: the write concern w=%d can never be met: %s has %d member%s with "
                       "data; use \"majority\" or a smaller number",
                       w, shard->name, members, members == 1 ? "" : "s");
    }
    if (mode != nullptr &&
        !(mongodb_document(config, "config.settings.getLastErrorModes", &modes) &&
          bson_has_field(&modes, mode))) {
        return dr_fail(err, DR_REFUSED,
                       "mongodb: the write concern \"%.64s\" can never be met: %s does not define "
                       "it in settings.getLastErrorModes",
                       mode, shard->name);
    }
    return DR_OK;
}

enum dr_code mongodb_check_concern(struct mongodb_store *s, struct mongodb_shard *shard,
                                   struct dr_err *err)
{
    struct dr_err unreadable;
    DR_AUTO(document) bson_t config = BSON_INITIALIZER;
    int32_t w = mongoc_write_concern_get_w(given_concern(s));
    const char *mode = mongoc_write_concern_get_wtag(given_concern(s));
    if (w <= 1 && mode == nullptr) {
        return DR_OK;
    }
    if (s->is_standalone) {
        return dr_fail(err, DR_REFUSED,
                       "mongodb: the write concern can never be met: the server is not a member "
                       "of a replica set; use \"majority\" or 1");
    }
    DR_AUTO(bson) bson_t *command = BCON_NEW("replSetGetConfig", BCON_INT32(1));
    if (mongodb_run_on_shard(s, shard, "admin", command, &config, &unreadable) == DR_OK) {
        return check_config(shard, &config, w, mode, err);
    }
    return DR_OK;
}

/* ---- before a read is trusted ---- */

void mongodb_doubt_writes(void)
{
    atomic_fetch_add(&failed_writes, 1);
}

/* `on_id` only routes the delete. No _id differs from itself, so nothing matches. */
static enum dr_code delete_nothing(struct mongodb_store *s, const bson_t *on_id, struct dr_err *err)
{
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    double code = 0;
    DR_AUTO(document) bson_t statement = BSON_INITIALIZER;
    BCON_APPEND(&statement, "q", "{", "_id", BCON_DOCUMENT(on_id), "$expr", "{", "$ne", "[", "$_id",
                "$_id", "]", "}", "$comment", BCON_UTF8(comment), "}", "limit", BCON_INT32(0));
    DR_AUTO(bson)
    bson_t *command =
        BCON_NEW("delete", BCON_UTF8(s->coll.name), "deletes", "[", BCON_DOCUMENT(&statement), "]");
    mongodb_append_write_concern(s, command);
    enum dr_code rc = mongodb_run(s, s->coll.database, command, true, false, &reply,
                                  "confirm earlier writes", err);
    if (mongodb_number(&reply, "writeConcernError.code", &code)) {
        const char *message_text = mongodb_text(&reply, "writeConcernError.errmsg");
        return (int)code == UNKNOWN_CONCERN || (int)code == UNSATISFIABLE_CONCERN
                   ? dr_fail(err, DR_REFUSED, "%s: the write concern can never be met: %.200s",
                             s->coll.ns, message_text)
                   : dr_fail(err, DR_BUSY,
                             "%s: waiting until the write concern is met; check the members of the "
                             "replica set (%.120s)",
                             s->coll.ns, message_text);
    }
    return rc;
}

/* Collects {shard: the lowest _id of its first chunk}. */
static enum dr_code note_first_id(void *arg, const bson_t *chunk, struct dr_err *err)
{
    bson_t *ids = arg;
    bson_iter_t it;
    const char *shard = mongodb_text(chunk, "shard");
    if (bson_iter_init_find(&it, ids, shard) || !mongodb_find_path(chunk, "min._id", &it)) {
        return DR_OK;
    }
    return bson_append_iter(ids, shard, -1, &it) ? DR_OK : dr_fail_nomem(err);
}

/* Where ranges of _id decide the shard, each shard is addressed by an _id that it owns. */
static enum dr_code confirm_by_chunks(struct mongodb_store *s, struct dr_err *err)
{
    static const struct dr_bound open = {};
    DR_AUTO(document) bson_t ids = BSON_INITIALIZER;
    bson_iter_t it;
    enum dr_code rc = mongodb_chunks(s, &open, &open, note_first_id, &ids, err);
    (void)bson_iter_init(&it, &ids);
    while (rc == DR_OK && bson_iter_next(&it)) {
        DR_AUTO(bson) bson_t *on_id = BCON_NEW("$eq", BCON_ITER(&it));
        DR_TRY(delete_nothing(s, on_id, err));
    }
    return rc;
}

/* Elsewhere a range of _id goes to all shards, and costs each one index lookup. */
static enum dr_code confirm_by_broadcast(struct mongodb_store *s, struct dr_err *err)
{
    bson_oid_t low = {{}};
    bson_oid_t high = {{[11] = 1}};
    DR_AUTO(bson) bson_t *on_id = BCON_NEW("$gt", BCON_OID(&low), "$lt", BCON_OID(&high));
    return delete_nothing(s, on_id, err);
}

enum dr_code mongodb_confirm_writes(struct mongodb_store *s, struct dr_err *err)
{
    const struct mongodb_coll *c = &s->coll;
    uint64_t failed = atomic_load(&failed_writes);
    if (s->confirmed_failures == failed && strcmp(s->confirmed_ns, c->ns) == 0) {
        return DR_OK;
    }
    bool is_ranged_by_id = c->sharding == DR_SHARDED_RANGE && strcmp(c->key[0], "_id") == 0;
    DR_TRY(is_ranged_by_id ? confirm_by_chunks(s, err) : confirm_by_broadcast(s, err));
    s->confirmed_failures = failed;
    dr_copy_text(s->confirmed_ns, sizeof s->confirmed_ns, c->ns);
    return DR_OK;
}
