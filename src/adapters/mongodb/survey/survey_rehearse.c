/* SPDX-License-Identifier: Apache-2.0 */
/* Rehearses the undo of a purge: deletes a few selected documents, inserts them again and compares
 * them, in a transaction that is always aborted. Runs on the handle's thread.
 *
 * Only a write error that blames a document counts against the undo. Any other failure, such as a
 * conflict with the application or a server without transactions, leaves it untested. */
#include <stdio.h>

#include "adapters/mongodb/change/change.h"
#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/health/health.h"
#include "adapters/mongodb/items/items.h"
#include "adapters/mongodb/survey/survey_private.h"
#include "adapters/mongodb/walk/walk.h"
#include "data/decision.h"

constexpr int DOCUMENTS_MAX = 20;
constexpr uint32_t SAMPLE_BYTES_MAX = 4 * 1024 * 1024;
constexpr int SEARCH_MS = 2000;
constexpr int LOCKED_MS = 500; /* of a command, while writers of these documents wait */
constexpr int32_t NOT_IN_TRANSACTIONS = 263;
constexpr int32_t DUPLICATE_KEY = 11000;

struct rehearsal {
    struct mongodb_store *s;
    struct dr_undo_check *check;
    mongoc_client_session_t *session;
    bson_t *ids, *documents; /* arrays */
    bson_t reply;            /* of the last command */
};

static void dr_auto_rehearsal(struct rehearsal *r)
{
    if (r->session != nullptr) {
        mongoc_client_session_destroy(r->session); /* aborts its transaction */
    }
    bson_destroy(r->documents);
    bson_destroy(r->ids);
    bson_destroy(&r->reply);
}

/* Returns false, for its caller to return. */
static bool give_up(const struct rehearsal *r, const char *why)
{
    dr_copy_text(r->check->obstacle, sizeof r->check->obstacle, why);
    return false;
}

/* Runs the command in the transaction, and destroys it. The server's message is not kept, because
 * it may quote a document. */
static bool run(struct rehearsal *r, bson_t *command)
{
    DR_AUTO(bson) bson_t *options = bson_new();
    bson_error_t e = {};
    bool is_ok = mongoc_client_session_append(r->session, options, &e);
    if (is_ok) {
        bson_destroy(&r->reply);
        is_ok = mongoc_client_command_with_opts(r->s->client, r->s->coll.database, command, nullptr,
                                                options, &r->reply, &e);
    }
    bson_destroy(command);
    if (!is_ok || bson_has_field(&r->reply, "writeErrors.0")) {
        DR_AUTO(free)
        char *why = dr_asprintf("the trial's transaction failed with the server's code %d",
                                (int)mongodb_reply_code(&r->reply));
        return give_up(r, why);
    }
    return true;
}

static bool find(struct rehearsal *r, const bson_t *by_ids)
{
    return run(r, BCON_NEW("find", BCON_UTF8(r->s->coll.name), "filter", BCON_DOCUMENT(by_ids),
                           "singleBatch", BCON_BOOL(true), "maxTimeMS", BCON_INT32(LOCKED_MS)));
}

static bool begin(struct rehearsal *r)
{
    return mongoc_client_session_start_transaction(r->session, nullptr, nullptr);
}

/* Its transactions read from the primary, and do not wait for a secondary that is down. */
static mongoc_client_session_t *start_session(const struct mongodb_store *s)
{
    mongoc_session_opt_t *options = mongoc_session_opts_new();
    mongoc_transaction_opt_t *transaction = mongoc_transaction_opts_new();
    mongoc_write_concern_t *concern = mongoc_write_concern_new();
    mongoc_read_prefs_t *primary = mongoc_read_prefs_new(MONGOC_READ_PRIMARY);
    mongoc_write_concern_set_w(concern, 1);
    mongoc_transaction_opts_set_write_concern(transaction, concern);
    mongoc_transaction_opts_set_read_prefs(transaction, primary);
    mongoc_session_opts_set_default_transaction_opts(options, transaction);
    mongoc_client_session_t *session = mongoc_client_start_session(s->client, options, nullptr);
    mongoc_read_prefs_destroy(primary);
    mongoc_write_concern_destroy(concern);
    mongoc_transaction_opts_destroy(transaction);
    mongoc_session_opts_destroy(options);
    return session;
}

/* Sets r->session. A server that only imitates MongoDB may ignore a transaction, and would really
 * delete. A real transaction rejects the command count, so that is tried first. */
static bool has_transactions(struct rehearsal *r)
{
    r->session = r->s->is_standalone ? nullptr : start_session(r->s);
    if (r->session == nullptr || !begin(r) ||
        run(r, BCON_NEW("count", BCON_UTF8(r->s->coll.name))) ||
        mongodb_reply_code(&r->reply) != NOT_IN_TRANSACTIONS) {
        return give_up(r, "the server has no transactions");
    }
    r->check->obstacle[0] = '\0';
    return mongoc_client_session_abort_transaction(r->session, nullptr);
}

/* On a server that is short of write tickets, even the abort would wait. */
static bool is_healthy(const struct rehearsal *r, const char *node)
{
    struct dr_health health;
    struct dr_err unread;
    return (mongodb_health(r->s, node, &health, &unread) == DR_OK && health.is_ok) ||
           give_up(r, "a brake holds writes back now");
}

static void append_next(bson_t *array, const bson_iter_t *value)
{
    char number[16];
    (void)snprintf(number, sizeof number, "%u", bson_count_keys(array));
    (void)bson_append_iter(array, number, -1, value);
}

/* Fills r->ids as the purge finds its documents, so that no query reads too many. */
static enum dr_code choose_ids(struct rehearsal *r, const struct dr_range *range,
                               struct dr_err *err)
{
    static const struct dr_budget budget = {.items_max = DOCUMENTS_MAX,
                                            .bytes_max = SAMPLE_BYTES_MAX,
                                            .ms_max = SEARCH_MS,
                                            .with_values = true,
                                            .is_sample = true};
    static const struct dr_cursor start = {};
    DR_AUTO(batch) struct dr_batch *batch = nullptr;
    struct dr_err unread; /* the plan may have yet to create its index */
    DR_TRY(dr_batch_create(&batch, err));
    const enum dr_code rc = mongodb_follow_scan(r->s, range, &budget, &start, batch, &unread);
    mongodb_live_close(r->s);
    for (uint64_t i = 0; rc == DR_OK && i < batch->count; i++) {
        bson_t key;
        bson_iter_t id;
        DR_TRY(mongodb_item_key(&r->s->coll, &batch->item[i], &key, err));
        if (bson_iter_init_find(&id, &key, "_id")) {
            append_next(r->ids, &id);
        }
    }
    return DR_OK;
}

/* Fills r->documents as the transaction sees them. */
static bool take_sample(struct rehearsal *r, const bson_t *by_ids)
{
    bson_iter_t it;
    if (!find(r, by_ids) || !mongodb_list(&r->reply, "cursor.firstBatch", &it)) {
        return false;
    }
    while (bson_iter_next(&it)) {
        append_next(r->documents, &it);
    }
    return !bson_empty(r->documents) || give_up(r, "no selected document was found at once");
}

static bool delete_sample(struct rehearsal *r, const bson_t *by_ids)
{
    return run(r, BCON_NEW("delete", BCON_UTF8(r->s->coll.name), "deletes", "[", "{", "q",
                           BCON_DOCUMENT(by_ids), "limit", BCON_INT32(0), "}", "]", "maxTimeMS",
                           BCON_INT32(LOCKED_MS)));
}

static bool insert_sample(struct rehearsal *r, bool bypasses_validation)
{
    const struct mongodb_coll *c = &r->s->coll;
    if (run(r, BCON_NEW("insert", BCON_UTF8(c->name), "documents", BCON_ARRAY(r->documents),
                        "bypassDocumentValidation", BCON_BOOL(bypasses_validation), "maxTimeMS",
                        BCON_INT32(LOCKED_MS)))) {
        return true;
    }
    const int32_t code = mongodb_reply_code(&r->reply);
    const char *reason =
        code == DUPLICATE_KEY ? "an index takes its value only once" : mongodb_refusal_reason(code);
    if (reason != nullptr && bson_has_field(&r->reply, "writeErrors.0")) {
        dr_require_decision(r->check->warnings, DR_LOSS_INCOMPLETE_UNDO, MONGODB_REJECTED, c->ns,
                            "a trial could not put a selected document back: %s", reason);
    }
    return false;
}

static bool is_in_reply(const struct rehearsal *r, const bson_t *wanted)
{
    bson_iter_t it;
    bson_t found;
    const bool has_batch = mongodb_list(&r->reply, "cursor.firstBatch", &it);
    while (has_batch && mongodb_next_document(&it, &found)) {
        if (bson_equal(&found, wanted)) {
            return true;
        }
    }
    return false;
}

/* The rollback has ways to keep a document unchanged that this trial lacks, so a difference proves
 * nothing. */
static bool compare_sample(struct rehearsal *r, const bson_t *by_ids)
{
    bson_iter_t it;
    bson_t document;
    if (!find(r, by_ids)) {
        return false;
    }
    (void)bson_iter_init(&it, r->documents);
    while (mongodb_next_document(&it, &document)) {
        if (!is_in_reply(r, &document)) {
            return give_up(r, "the server changes a document that is inserted again");
        }
    }
    return true;
}

enum dr_code mongodb_rehearse(struct mongodb_store *s, const struct dr_range *range,
                              const bson_t *listed, struct dr_undo_check *check, struct dr_err *err)
{
    DR_AUTO(rehearsal)
    struct rehearsal r = {.s = s,
                          .check = check,
                          .documents = bson_new(),
                          .ids = bson_new(),
                          .reply = BSON_INITIALIZER};
    bool bypasses_validation = false;
    if (s->coll.kind != MONGODB_PLAIN && s->coll.kind != MONGODB_SHARDED) {
        (void)give_up(&r, "transactions cannot write to this kind of collection");
        return DR_OK;
    }
    if (mongodb_may_validate(listed)) {
        DR_TRY(mongodb_may_bypass_validation(s, &bypasses_validation, err));
    }
    if (!is_healthy(&r, range->node) || !has_transactions(&r)) {
        return DR_OK;
    }
    DR_TRY(choose_ids(&r, range, err));
    DR_AUTO(bson) bson_t *by_ids = BCON_NEW("_id", "{", "$in", BCON_ARRAY(r.ids), "}");
    if (begin(&r) && take_sample(&r, by_ids) && delete_sample(&r, by_ids) &&
        insert_sample(&r, bypasses_validation) && compare_sample(&r, by_ids)) {
        check->rehearsed = bson_count_keys(r.documents);
    }
    return DR_OK;
}
