/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that the login may do what the rollback of s->coll needs. Reads only, on the handle's
 * thread. */
#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/filter/filter.h"
#include "adapters/mongodb/survey/survey.h"
#include "adapters/mongodb/survey/survey_private.h"
#include "data/decision.h"
#include "data/warning.h"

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

/* Looks for a selected document that the validator rejects, for a few seconds at most. */
static enum dr_code find_invalid(struct promise *p, const bson_t *validator, const bson_t *query,
                                 struct dr_err *err)
{
    const struct mongodb_coll *c = &p->s->coll;
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    DR_AUTO(bson) bson_t *filter = BCON_NEW("$nor", "[", BCON_DOCUMENT(validator), "]");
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
        p->missing = "bypassDocumentValidation (role dbAdmin) for documents that the validator "
                     "rejects";
    }
    return rc;
}

static enum dr_code find_missing(struct promise *p, const struct dr_range *range, bool is_recreated,
                                 struct dr_err *err)
{
    static const struct dr_bound open = {};
    struct mongodb_store *s = p->s;
    const bson_t *query = nullptr;
    bson_t validator;
    DR_TRY(mongodb_coll_use(s, range->collection, err));
    DR_TRY(mongodb_read_definition(s, &p->listed, &p->indexes, err));
    if (is_recreated && s->coll.kind == MONGODB_SHARDED) {
        DR_TRY(mongodb_chunks(s, &open, &open, count_chunk, p, err));
    }
    const bool is_mask = range->mask != nullptr;
    p->missing = !mongodb_login_may_here(s, p->login, is_mask ? "update" : "insert")
                     ? (is_mask ? "update (role readWrite)" : "insert (role readWrite)")
                 : is_recreated ? find_missing_for_drop(p)
                                : nullptr;
    if (p->missing != nullptr || !mongodb_active_validator(p->listed, &validator) ||
        mongodb_login_may_here(s, p->login, "bypassDocumentValidation")) {
        return DR_OK;
    }
    DR_TRY(mongodb_filter_use(s, range, &query, err));
    return find_invalid(p, &validator, query, err);
}

enum dr_code mongodb_check_undo(void *impl, const struct dr_range *range,
                                struct dr_undo_check *check, struct dr_err *err)
{
    struct promise p = {.s = impl};
    enum dr_code rc = check->is_erased ? DR_OK : mongodb_read_login(p.s, &p.login, err);
    if (rc == DR_OK && p.login != nullptr) {
        rc = find_missing(&p, range, check->is_recreated, err);
    }
    if (rc == DR_OK && p.missing != nullptr && mongodb_login_is_enforced(p.s, p.login)) {
        DR_AUTO(free)
        char *lack =
            dr_asprintf("a rollback needs the privilege %s, which the login lacks; grant it, or "
                        "give up the rollback with --irreversible",
                        p.missing);
        /* A login that only reads can still show the plan. */
        const char *action = range->mask != nullptr ? "update" : "remove";
        if (!mongodb_login_may_here(p.s, p.login, action)) {
            dr_warn(check->warnings, DR_WARN_MISSING_PRIVILEGE, "%s", lack);
            dr_warn(check->warnings, DR_WARN_MISSING_PRIVILEGE,
                    "the real run needs the privilege %s (role readWrite)", action);
        } else if (p.is_in_doubt) {
            dr_require_decision(check->warnings, DR_LOSS_INCOMPLETE_UNDO, "unproven-undo",
                                range->collection, "%s", lack);
        } else {
            rc = dr_fail(err, DR_REFUSED, "%s: %s", range->collection, lack);
        }
    }
    if (rc == DR_OK && range->mask != nullptr && !check->is_erased) {
        rc = mongodb_mask_check(p.s, range, err);
    }
    bson_destroy(p.login);
    bson_destroy(p.listed);
    bson_destroy(p.indexes);
    return rc;
}
