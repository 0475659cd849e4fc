/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that the rollback of s->coll can work: the login's privileges, indexes that would reject
 * the documents, and a rehearsal. Changes nothing, on the handle's thread. */
#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/filter/filter.h"
#include "adapters/mongodb/survey/survey.h"
#include "adapters/mongodb/survey/survey_private.h"
#include "data/decision.h"
#include "data/warning.h"
#include <stdio.h>

constexpr int64_t SEARCH_MS = 5000;

struct promise {
    struct mongodb_store *s;
    bson_t *login, *listed, *indexes;
    uint64_t chunk_count;
    const char *missing; /* the first privilege that the rollback needs and lacks, or NULL */
    bool is_in_doubt;    /* it may not be needed after all */
};

static enum dr_code count_chunk(void *arg, const bson_t *chunk, struct dr_err *err)
{
    ((struct promise *)arg)->chunk_count++;
    return DR_OK;
}

bool mongodb_may_hide_shards(struct mongodb_store *s)
{
    if (!s->is_config_hidden) {
        return false;
    }
    struct dr_err unused;
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    DR_AUTO(bson) bson_t *command = BCON_NEW("collStats", BCON_UTF8(s->coll.name));
    return mongodb_run(s, s->coll.database, command, false, false, &reply, "collStats", &unused) !=
               DR_OK ||
           mongodb_is_true(&reply, "sharded");
}

static const char *find_missing_for_drop(const struct promise *p)
{
    struct mongodb_store *s = p->s;
    if (mongodb_may_hide_shards(s)) {
        return "find on the config database, to learn the shard key";
    }
    if (mongodb_is_true(p->listed, "options.capped") &&
        !mongodb_login_may_here(s, p->login, "convertToCapped")) {
        return "convertToCapped (role readWrite)";
    }
    if (bson_count_keys(p->indexes) > 1 && !mongodb_login_may_here(s, p->login, "createIndex")) {
        return "createIndex (role readWrite)";
    }
    if (s->coll.kind != MONGODB_SHARDED) {
        return nullptr;
    }
    if (!mongodb_login_may_here(s, p->login, "enableSharding")) {
        return "enableSharding (role clusterManager)";
    }
    if (p->chunk_count > 1 && !(mongodb_login_may_here(s, p->login, "splitChunk") &&
                                mongodb_login_may_here(s, p->login, "moveChunk"))) {
        return "splitChunk and moveChunk (role clusterManager)";
    }
    return s->coll.is_no_balance && !mongodb_login_may(p->login, "update", "config", "collections")
               ? "update on config.collections (role clusterManager)"
               : nullptr;
}

/* Looks for a selected document that matches `invalid`, for a few seconds at most. */
static enum dr_code find_invalid(struct promise *p, const bson_t *invalid, const bson_t *query,
                                 struct dr_err *err)
{
    const struct mongodb_coll *c = &p->s->coll;
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    DR_AUTO(bson) bson_t *filter = bson_copy(invalid);
    if (query != nullptr) {
        BCON_APPEND(filter, "$and", "[", BCON_DOCUMENT(query), "]");
    }
    DR_AUTO(bson)
    bson_t *command = BCON_NEW("find", BCON_UTF8(c->name), "filter", BCON_DOCUMENT(filter),
                               "projection", "{", "_id", BCON_INT32(1), "}", "limit", BCON_INT32(1),
                               "singleBatch", BCON_BOOL(true), "maxTimeMS", BCON_INT32(SEARCH_MS));
    enum dr_code rc = mongodb_run(p->s, c->database, command, false, true, &reply, c->ns, err);
    p->is_in_doubt = !mongodb_is_true(&reply, "ok");
    if (p->is_in_doubt || bson_has_field(&reply, "cursor.firstBatch.0")) {
        p->missing = "bypassDocumentValidation (role dbAdmin) for documents that are encrypted, or "
                     "that the validator rejects";
    }
    return rc;
}

static enum dr_code find_missing(struct promise *p, const struct dr_range *range, bool is_recreated,
                                 struct dr_err *err)
{
    static const struct dr_bound open = {};
    struct mongodb_store *s = p->s;
    const bson_t *query = nullptr;
    if (is_recreated && s->coll.kind == MONGODB_SHARDED) {
        DR_TRY(mongodb_chunks(s, &open, &open, count_chunk, p, err));
    }
    const bool is_mask = range->mask != nullptr;
    p->missing = !mongodb_login_may_here(s, p->login, is_mask ? "update" : "insert")
                     ? (is_mask ? "update (role readWrite)" : "insert (role readWrite)")
                 : is_recreated ? find_missing_for_drop(p)
                                : nullptr;
    DR_AUTO(bson) bson_t *invalid = mongodb_match_invalid(p->listed);
    if (p->missing != nullptr || invalid == nullptr ||
        mongodb_login_may_here(s, p->login, "bypassDocumentValidation")) {
        return DR_OK;
    }
    DR_TRY(mongodb_filter_use(s, range, &query, err));
    return find_invalid(p, invalid, query, err);
}

static enum dr_code check_privileges(struct promise *p, const struct dr_range *range,
                                     struct dr_undo_check *check, struct dr_err *err)
{
    DR_TRY(mongodb_read_login(p->s, &p->login, err));
    if (p->login != nullptr) {
        DR_TRY(find_missing(p, range, check->is_recreated, err));
    }
    if (p->missing == nullptr || !mongodb_login_is_enforced(p->s, p->login)) {
        return DR_OK;
    }
    DR_AUTO(free)
    char *lack =
        dr_asprintf("a rollback needs the privilege %s, which the login lacks; grant it, or "
                    "give up the rollback with --irreversible",
                    p->missing);
    /* A login that only reads can still show the plan. */
    const char *action = range->mask != nullptr ? "update" : "remove";
    if (!mongodb_login_may_here(p->s, p->login, action)) {
        dr_warn(check->warnings, DR_WARN_MISSING_PRIVILEGE, "%s", lack);
        dr_warn(check->warnings, DR_WARN_MISSING_PRIVILEGE,
                "the real run needs the privilege %s (role readWrite)", action);
    } else if (p->is_in_doubt) {
        dr_require_decision(check->warnings, DR_LOSS_INCOMPLETE_UNDO, "unproven-undo",
                            range->collection, "%s", lack);
    } else {
        return dr_fail(err, DR_REFUSED, "%s: %s", range->collection, lack);
    }
    return DR_OK;
}

/* ---- indexes that take no new duplicates ---- */

static void add_stage(bson_t *pipeline, bson_t *stage)
{
    char number[16];
    (void)snprintf(number, sizeof number, "%u", bson_count_keys(pipeline));
    BSON_APPEND_DOCUMENT(pipeline, number, stage);
    bson_destroy(stage);
}

/* Finds a key that several documents have in the index. Each element of an array is a key. */
static bson_t *make_duplicate_search(const bson_t *index)
{
    bson_t *pipeline = bson_new();
    DR_AUTO(bson) bson_t *values = bson_new(), *key = bson_new();
    bson_t partial;
    bson_iter_t field;
    if (mongodb_document(index, "partialFilterExpression", &partial)) {
        add_stage(pipeline, BCON_NEW("$match", BCON_DOCUMENT(&partial)));
    }
    for (bool has_key = mongodb_list(index, "key", &field); has_key && bson_iter_next(&field);) {
        DR_AUTO(free) char *path = dr_asprintf("$%s", bson_iter_key(&field));
        DR_AUTO(free) char *part = dr_asprintf("$part%u", bson_count_keys(values));
        BSON_APPEND_UTF8(values, part + 1, path);
        BCON_APPEND(key, part + 1, "{", "$ifNull", "[", BCON_UTF8(part), BCON_NULL, "]", "}");
    }
    add_stage(pipeline, BCON_NEW("$replaceWith", BCON_DOCUMENT(values)));
    if (mongodb_is_true(index, "sparse")) { /* it lacks the documents without any of its fields */
        add_stage(pipeline, BCON_NEW("$match", "{", "$expr", "{", "$ne", "[", "$$ROOT", "{", "}",
                                     "]", "}", "}"));
    }
    for (uint32_t i = 0; i < bson_count_keys(values); i++) {
        DR_AUTO(free) char *part = dr_asprintf("$part%u", i);
        add_stage(pipeline, BCON_NEW("$unwind", "{", "path", BCON_UTF8(part),
                                     "preserveNullAndEmptyArrays", BCON_BOOL(true), "}"));
    }
    add_stage(pipeline, BCON_NEW("$group", "{", "_id", BCON_DOCUMENT(key), "count", "{", "$sum",
                                 BCON_INT32(1), "}", "}"));
    add_stage(pipeline, BCON_NEW("$match", "{", "count", "{", "$gt", BCON_INT32(1), "}", "}"));
    add_stage(pipeline, BCON_NEW("$limit", BCON_INT32(1)));
    return pipeline;
}

/* An index with prepareUnique keeps the duplicates that it has, but would not take them again. A
 * search that does not end in time counts as a find. */
static enum dr_code check_prepared_index(struct promise *p, const bson_t *index,
                                         struct dr_undo_check *check, struct dr_err *err)
{
    const struct mongodb_coll *c = &p->s->coll;
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    DR_AUTO(bson) bson_t *pipeline = make_duplicate_search(index);
    DR_AUTO(bson)
    bson_t *command = BCON_NEW("aggregate", BCON_UTF8(c->name), "pipeline", BCON_ARRAY(pipeline),
                               "cursor", "{", "}", "maxTimeMS", BCON_INT32(SEARCH_MS));
    bson_t collation;
    if (mongodb_document(index, "collation", &collation)) {
        BSON_APPEND_DOCUMENT(command, "collation", &collation);
    }
    DR_TRY(mongodb_run(p->s, c->database, command, false, true, &reply, c->ns, err));
    if (!mongodb_is_true(&reply, "ok") || bson_has_field(&reply, "cursor.firstBatch.0")) {
        dr_require_decision(check->warnings, DR_LOSS_INCOMPLETE_UNDO, MONGODB_REJECTED, c->ns,
                            "the index %s has prepareUnique, so a rollback cannot put duplicates "
                            "back until that is turned off with collMod",
                            mongodb_text(index, "name"));
    }
    return DR_OK;
}

static enum dr_code check_indexes(struct promise *p, struct dr_undo_check *check,
                                  struct dr_err *err)
{
    bson_iter_t it;
    bson_t index;
    (void)bson_iter_init(&it, p->indexes);
    while (mongodb_next_document(&it, &index)) {
        if (mongodb_is_true(&index, "prepareUnique") && !mongodb_is_true(&index, "unique")) {
            DR_TRY(check_prepared_index(p, &index, check, err));
        }
    }
    return DR_OK;
}

/* ---- all checks ---- */

static void dr_auto_promise(struct promise *p)
{
    bson_destroy(p->login);
    bson_destroy(p->listed);
    bson_destroy(p->indexes);
}

enum dr_code mongodb_check_undo(void *impl, const struct dr_range *range,
                                struct dr_undo_check *check, struct dr_err *err)
{
    DR_AUTO(promise) struct promise p = {.s = impl};
    if (check->is_erased) {
        return DR_OK;
    }
    DR_TRY(mongodb_coll_use(p.s, range->collection, err));
    if (!p.s->coll.is_there) {
        return DR_OK;
    }
    DR_TRY(mongodb_read_definition(p.s, &p.listed, &p.indexes, err));
    DR_TRY(check_privileges(&p, range, check, err));
    if (range->mask != nullptr) {
        return mongodb_mask_check(p.s, range, err);
    }
    DR_TRY(check_indexes(&p, check, err));
    return check->may_rehearse ? mongodb_rehearse(p.s, range, p.listed, check, err) : DR_OK;
}
