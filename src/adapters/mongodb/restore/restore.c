/* SPDX-License-Identifier: Apache-2.0 */
/* Restores documents: inserts the missing ones, reads them back, and rejects each one that is not
 * there byte for byte. Nothing is overwritten. Runs on the handle's thread. */
#include <stdio.h>
#include <string.h>

#include "adapters/mongodb/change/change.h"
#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/items/items.h"
#include "adapters/mongodb/restore/restore.h"
#include "adapters/mongodb/restore/restore_private.h"
#include "adapters/mongodb/series/series.h"
#include "data/decision.h"

#define REPEATED_IDS "repeated-ids"

enum { UNAUTHORIZED = 13, UNKNOWN_FIELD = 40415 };
constexpr size_t SLICE_BYTES = 2 * 1024 * 1024; /* the command and the reply each hold copies */

static bool is_duplicate(int32_t code)
{
    return code == 11000 || code == 11001 || code == 12582;
}

/* ---- before the insert ---- */

/* The server moves _id to the front. */
static bool has_late_id(const bson_t *doc)
{
    bson_iter_t it;
    return bson_iter_init(&it, doc) && bson_iter_next(&it) &&
           strcmp(bson_iter_key(&it), "_id") != 0;
}

/* The server replaces such a value with the current time, unless it is told not to. */
static bool find_empty_timestamp(bson_iter_t *it)
{
    uint32_t seconds = 1, increment = 1;
    while ((seconds != 0 || increment != 0) && bson_iter_next(it)) {
        if (BSON_ITER_HOLDS_TIMESTAMP(it)) {
            bson_iter_timestamp(it, &seconds, &increment);
        }
    }
    return seconds == 0 && increment == 0;
}

static bool has_empty_timestamp(const bson_t *doc)
{
    bson_iter_t it;
    return bson_iter_init(&it, doc) && find_empty_timestamp(&it);
}

static bool pick(struct mongodb_restorer *r, bool (*is_meant)(const bson_t *doc))
{
    bson_t doc;
    for (uint32_t k = 0; k < r->count; k++) {
        mongodb_restorer_document(r, k, &doc);
        r->is_picked[k] = is_meant(&doc);
    }
    return mongodb_restorer_has_picked(r);
}

static enum dr_code open_slice(struct mongodb_restorer *r, uint64_t from, uint64_t upto,
                               struct dr_err *err)
{
    struct dr_err invalid;
    bson_t doc;
    r->count = 0;
    for (uint64_t i = from; i < upto; i++) {
        if (mongodb_item_value(&r->s->coll, &r->batch->item[i], &doc, &invalid) != DR_OK) {
            DR_TRY(mongodb_restorer_reject(r, i, DR_REJECT_DAMAGED, invalid.msg, err));
        } else {
            r->at[r->count] = i;
            r->item[r->count++] = r->batch->item[i];
        }
    }
    return DR_OK;
}

/* Each shard checks only its own documents for a repeated _id. */
static bool may_repeat_ids(const struct mongodb_restorer *r)
{
    const struct mongodb_coll *c = &r->s->coll;
    const bool is_placed_by_id = c->key_count == 1 && strcmp(c->key[0], "_id") == 0;
    return c->kind == MONGODB_SHARDED && !is_placed_by_id &&
           !dr_decision_is_recorded(r->location.fit, REPEATED_IDS, nullptr);
}

/* Settles the documents whose key or _id is in use. */
static enum dr_code settle_present(struct mongodb_restorer *r, struct dr_err *err)
{
    DR_TRY(mongodb_restorer_look(r, err));
    for (uint32_t k = 0; k < r->count; k++) {
        r->tally.same += r->seen[k] == MONGODB_SEEN_SAME ? 1 : 0;
        r->batch->item[r->at[k]].has_stayed = r->seen[k] == MONGODB_SEEN_SAME;
        if (r->seen[k] == MONGODB_SEEN_CHANGED) {
            DR_TRY(mongodb_restorer_reject_taken(r, k, true, err));
        } else if (r->seen[k] == MONGODB_SEEN_MOVED && may_repeat_ids(r)) {
            DR_TRY(mongodb_restorer_reject(
                r, r->at[k], DR_REJECT_KEY_TAKEN,
                "a document with another shard key has its _id; if both belong there, add "
                "--accept " REPEATED_IDS,
                err));
        }
    }
    mongodb_restorer_sweep(r, true);
    return DR_OK;
}

static enum dr_code reject_late_ids(struct mongodb_restorer *r, struct dr_err *err)
{
    return !pick(r, has_late_id)
               ? DR_OK
               : mongodb_restorer_reject_picked(r, DR_REJECT_ALTERED,
                                                "the server would move its _id to the front", err);
}

/* In a capped collection, a document that will be refused must not take another one's room. */
static enum dr_code predict(struct mongodb_restorer *r, struct dr_err *err)
{
    return r->is_dry || mongodb_is_true(r->listed, "options.capped")
               ? mongodb_predict_refusals(r, err)
               : DR_OK;
}

static enum dr_code screen(struct mongodb_restorer *r, struct dr_err *err)
{
    static enum dr_code (*const stages[])(struct mongodb_restorer *, struct dr_err *) = {
        settle_present, mongodb_reject_other_files, reject_late_ids, mongodb_reject_expired,
        predict,        mongodb_reject_overflow};
    for (size_t i = 0; i < sizeof stages / sizeof stages[0]; i++) {
        DR_TRY(stages[i](r, err));
    }
    return DR_OK;
}

/* Looking first is needless while all documents are missing. */
static bool needs_screening(struct mongodb_restorer *r)
{
    return r->is_dry || r->s->emptied_epoch != r->s->coll.epoch || may_repeat_ids(r) ||
           mongodb_has_expiry(r) || mongodb_is_true(r->listed, "options.capped") ||
           pick(r, has_late_id) || pick(r, has_empty_timestamp) ||
           dr_glob_match("*.chunks", r->s->coll.name);
}

/* ---- the insert ---- */

struct insert_options {
    bool bypasses_validation;
    bool keeps_timestamps;
};

static bson_t *make_command(const struct mongodb_restorer *r, const struct insert_options *options)
{
    const struct mongodb_coll *c = &r->s->coll;
    bson_t *command = BCON_NEW("insert", BCON_UTF8(c->name), "ordered", BCON_BOOL(false));
    if (options->bypasses_validation) {
        BSON_APPEND_BOOL(command, "bypassDocumentValidation", true);
    }
    if (options->keeps_timestamps) {
        BSON_APPEND_BOOL(command, "bypassEmptyTsReplacement", true);
    }
    /* Without it, an insert creates a collection that was dropped a moment ago. */
    if (mongodb_dialect(r->s)->has_collection_uuid && c->uuid.value_type != 0) {
        BSON_APPEND_VALUE(command, "collectionUUID", &c->uuid);
    }
    mongodb_append_write_concern(r->s, command);
    mongodb_restorer_append(r, nullptr, "documents", command);
    return command;
}

/* Notes the error of each document. Fails if the reply has one that no document is to blame for. */
static enum dr_code note_refusals(struct mongodb_restorer *r, const bson_t *reply,
                                  struct dr_err *err)
{
    bson_iter_t it;
    bson_t error;
    DR_AUTO(bson) bson_t *general = nullptr;
    if (!mongodb_is_true(reply, "ok") || bson_has_field(reply, "writeConcernError")) {
        general = bson_new();
        bson_copy_to_excluding_noinit(reply, general, "writeErrors", nullptr);
    }
    bool has_errors = mongodb_list(reply, "writeErrors", &it);
    while (general == nullptr && has_errors && mongodb_next_document(&it, &error)) {
        double k = -1;
        int32_t code = mongodb_reply_code(&error);
        if (!mongodb_number(&error, "index", &k) || k < 0 || k >= r->count ||
            (!is_duplicate(code) && mongodb_refusal_reason(code) == nullptr)) {
            general = bson_copy(&error);
        } else {
            r->refusal[(uint32_t)k] = code;
            r->is_id_taken[(uint32_t)k] = bson_has_field(&error, "keyPattern._id");
        }
    }
    return general == nullptr ? DR_OK : mongodb_fail(r->s, nullptr, general, true, "insert", err);
}

/* For a server that replaces empty timestamps in any case. */
static enum dr_code reject_timestamps(struct mongodb_restorer *r, struct dr_err *err)
{
    char reason[MONGODB_REASON_BYTES];
    bson_t doc;
    bson_iter_t it;
    enum dr_code rc = DR_OK;
    for (uint32_t k = 0; rc == DR_OK && k < r->count; k++) {
        mongodb_restorer_document(r, k, &doc);
        (void)bson_iter_init(&it, &doc);
        while (rc == DR_OK && find_empty_timestamp(&it)) {
            if (!dr_fit_converts(&r->location, bson_iter_key(&it))) {
                (void)snprintf(reason, sizeof reason,
                               "this server would replace Timestamp(0, 0) with the current time; "
                               "--convert-column %.200s accepts that",
                               bson_iter_key(&it));
                rc = mongodb_restorer_reject(r, r->at[k], DR_REJECT_ALTERED, reason, err);
            }
        }
    }
    r->converts_timestamps = true;
    mongodb_restorer_sweep(r, false);
    return rc;
}

/* Sets *is_repeated_out if the server has refused one of the options, and so has written nothing.
 */
static enum dr_code try_insert(struct mongodb_restorer *r, struct insert_options *options,
                               bool *is_repeated_out, struct dr_err *err)
{
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    DR_AUTO(bson) bson_t *command = make_command(r, options);
    enum dr_code rc =
        mongodb_run(r->s, r->s->coll.database, command, true, true, &reply, "insert", err);
    int32_t code = rc == DR_OK && !mongodb_is_true(&reply, "ok") ? mongodb_reply_code(&reply) : 0;
    *is_repeated_out = true;
    if (code == UNAUTHORIZED && options->bypasses_validation) {
        options->bypasses_validation = false;
    } else if (code == UNKNOWN_FIELD && options->keeps_timestamps) {
        options->keeps_timestamps = false;
        rc = reject_timestamps(r, err);
    } else {
        DR_TRY(rc);
        *is_repeated_out = false;
        DR_TRY(note_refusals(r, &reply, err));
    }
    return rc;
}

static enum dr_code insert(struct mongodb_restorer *r, struct dr_err *err)
{
    struct insert_options options = {.bypasses_validation = mongodb_may_validate(r->listed),
                                     .keeps_timestamps = pick(r, has_empty_timestamp)};
    bool is_repeated = true;
    enum dr_code rc = DR_OK;
    memset(r->refusal, 0, r->count * sizeof r->refusal[0]);
    while (rc == DR_OK && is_repeated && r->count > 0) {
        rc = try_insert(r, &options, &is_repeated, err);
    }
    if (rc != DR_OK) {
        mongodb_doubt_writes();
    }
    return rc;
}

/* ---- after the insert ---- */

static enum dr_code judge(struct mongodb_restorer *r, uint32_t k, struct dr_err *err)
{
    char reason[MONGODB_REASON_BYTES];
    bson_t doc;
    int32_t code = r->refusal[k];
    mongodb_restorer_document(r, k, &doc);
    bool is_converted = r->converts_timestamps && code == 0 && r->seen[k] == MONGODB_SEEN_CHANGED &&
                        has_empty_timestamp(&doc);
    if (r->seen[k] == MONGODB_SEEN_SAME || is_converted) {
        *(code == 0 ? &r->tally.restored : &r->tally.same) += 1;
        r->batch->item[r->at[k]].has_stayed = code != 0;
        return DR_OK;
    }
    if (code == 0) { /* it may hold another client's write now, so it stays */
        return mongodb_restorer_reject(
            r, r->at[k], DR_REJECT_ALTERED,
            "it was inserted, but changed or deleted before it could be read back", err);
    }
    if (r->seen[k] == MONGODB_SEEN_CHANGED || is_duplicate(code)) {
        return mongodb_restorer_reject_taken(
            r, k, r->seen[k] == MONGODB_SEEN_CHANGED || r->is_id_taken[k], err);
    }
    (void)snprintf(reason, sizeof reason, "%s (error %d)", mongodb_refusal_reason(code), code);
    return mongodb_restorer_reject(r, r->at[k], DR_REJECT_REFUSED, reason, err);
}

static enum dr_code write_open(struct mongodb_restorer *r, struct dr_err *err)
{
    DR_TRY(insert(r, err));
    DR_TRY(mongodb_restorer_look(r, err));
    for (uint32_t k = 0; k < r->count; k++) {
        DR_TRY(judge(r, k, err));
    }
    return DR_OK;
}

static enum dr_code restore_slice(struct mongodb_restorer *r, uint64_t from, uint64_t upto,
                                  struct dr_err *err)
{
    uint64_t same = r->tally.same;
    enum dr_code rc = open_slice(r, from, upto, err);
    if (rc == DR_OK && needs_screening(r)) {
        rc = screen(r, err);
    }
    if (rc == DR_OK && r->is_dry) {
        r->tally.restored += r->count;
    } else if (rc == DR_OK) {
        rc = write_open(r, err);
    }
    r->s->emptied_epoch = rc == DR_OK && r->tally.same == same ? r->s->coll.epoch : 0;
    return rc;
}

static enum dr_code restore_batch(struct mongodb_restorer *r, const struct dr_range *range,
                                  struct dr_err *err)
{
    char why_not[MONGODB_REASON_BYTES];
    enum dr_restore_mode mode = range->restore == nullptr ? DR_RESTORE_WRITE : range->restore->mode;
    DR_TRY(mongodb_restorer_aim(r, range, why_not, err));
    if (mode == DR_RESTORE_COMPARE) {
        return DR_OK;
    }
    if (why_not[0] != '\0') {
        for (uint64_t i = 0; i < r->batch->count; i++) {
            DR_TRY(mongodb_restorer_reject(r, i, DR_REJECT_TABLE_MISSING, why_not, err));
        }
        return DR_OK;
    }
    r->is_dry = mode == DR_RESTORE_DRY_RUN;
    if (range->mask != nullptr) {
        return mongodb_mask_restore(r, range, err);
    }
    DR_TRY(r->is_dry ? mongodb_check_may_insert(r->s, err) : mongodb_confirm_writes(r->s, err));
    if (r->s->coll.kind == MONGODB_TIMESERIES) {
        return mongodb_series_restore(r, err);
    }
    for (uint64_t from = 0, upto = 0; from < r->batch->count; from = upto) {
        upto = mongodb_slice_end(r->batch, from, MONGODB_RESTORE_ITEMS, SLICE_BYTES);
        DR_TRY(restore_slice(r, from, upto, err));
    }
    return DR_OK;
}

enum dr_code mongodb_restore(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                             struct dr_tally *tally, struct dr_err *err)
{
    for (uint64_t i = 0; i < batch->count; i++) {
        if (batch->item[i].value == nullptr) {
            return dr_fail(err, DR_INPUT, "%s: items read without their values cannot be put back",
                           range->collection);
        }
    }
    DR_AUTO(free) struct mongodb_restorer *r = dr_calloc(1, sizeof *r);
    r->s = impl;
    r->batch = batch;
    enum dr_code rc = restore_batch(r, range, err);
    if (rc == DR_OK) {
        *tally = r->tally;
    }
    bson_destroy(r->listed);
    bson_destroy(r->indexes);
    return rc;
}
