/* SPDX-License-Identifier: Apache-2.0 */
/* Rehearses the undo of a purge: deletes a few selected documents, inserts them again and compares
 * them, in a transaction that is always aborted. Runs on the handle's thread.
 *
 * Only a write error that blames a document counts against the undo. Any other failure, such as a
 * conflict with the application or a server without transactions, leaves it untested. */
#include <stdio.h>

#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/filter/filter.h"
#include "adapters/mongodb/items/items.h"
#include "adapters/mongodb/survey/survey_private.h"
#include "data/decision.h"

constexpr int DOCUMENTS_MAX = 20;
constexpr uint32_t SAMPLE_BYTES_MAX = 4 * 1024 * 1024;
constexpr int SEARCH_MS = 2000;
constexpr int LOCKED_MS = 500; /* of a command, while writers of these documents wait */
constexpr int32_t DUPLICATE_KEY = 11000;

struct rehearsal {
    struct mongodb_store *s;
    struct dr_undo_check *check;
    mongoc_client_session_t *session;
    bson_t *documents, *ids; /* arrays */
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

static bool find(struct rehearsal *r, const bson_t *query, int limit, int ms)
{
    return run(r, BCON_NEW("find", BCON_UTF8(r->s->coll.name), "filter", BCON_DOCUMENT(query),
                           "limit", BCON_INT32(limit), "singleBatch", BCON_BOOL(true), "maxTimeMS",
                           BCON_INT32(ms)));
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
 * delete. So a first one only reads, and must be committed. */
static bool has_transactions(struct rehearsal *r)
{
    DR_AUTO(bson) bson_t *nothing = BCON_NEW("_id", BCON_MAXKEY);
    r->session = r->s->is_standalone ? nullptr : start_session(r->s);
    if (r->session == nullptr || !begin(r)) {
        return give_up(r, "the server has no transactions");
    }
    if (!find(r, nothing, 1, LOCKED_MS)) {
        return false;
    }
    return mongoc_client_session_commit_transaction(r->session, nullptr, nullptr) ||
           give_up(r, "the server has no transactions");
}

/* Fills r->documents and r->ids. */
static bool take_sample(struct rehearsal *r, const bson_t *query)
{
    bson_iter_t it, id;
    bson_t document;
    if (!find(r, query, DOCUMENTS_MAX, SEARCH_MS) ||
        !mongodb_list(&r->reply, "cursor.firstBatch", &it)) {
        return false;
    }
    while (r->documents->len < SAMPLE_BYTES_MAX && mongodb_next_document(&it, &document)) {
        char number[16];
        (void)snprintf(number, sizeof number, "%u", bson_count_keys(r->ids));
        if (bson_iter_init_find(&id, &document, "_id")) {
            (void)bson_append_iter(r->ids, number, -1, &id);
            BSON_APPEND_DOCUMENT(r->documents, number, &document);
        }
    }
    return !bson_empty(r->ids) || give_up(r, "no document is selected");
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
    const char *reason = code == DUPLICATE_KEY ? "an index takes its value only once"
                                               : mongodb_refusal_reason(code);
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
    if (!find(r, by_ids, DOCUMENTS_MAX, LOCKED_MS)) {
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
    DR_AUTO(bson) bson_t *everything = bson_new();
    const bson_t *query = nullptr;
    bool bypasses_validation = false;
    if (s->coll.kind != MONGODB_PLAIN && s->coll.kind != MONGODB_SHARDED) {
        (void)give_up(&r, "transactions cannot write to this kind of collection");
        return DR_OK;
    }
    if (mongodb_may_validate(listed)) {
        DR_TRY(mongodb_may_bypass_validation(s, &bypasses_validation, err));
    }
    DR_TRY(mongodb_filter_use(s, range, &query, err));
    if (!has_transactions(&r) || !begin(&r) ||
        !take_sample(&r, query != nullptr ? query : everything)) {
        return DR_OK;
    }
    DR_AUTO(bson) bson_t *by_ids = BCON_NEW("_id", "{", "$in", BCON_ARRAY(r.ids), "}");
    if (delete_sample(&r, by_ids) && insert_sample(&r, bypasses_validation) &&
        compare_sample(&r, by_ids)) {
        check->rehearsed = bson_count_keys(r.ids);
    }
    return DR_OK;
}
