/* SPDX-License-Identifier: Apache-2.0 */
/* Masks documents, finds out whether they are masked, and takes the masks off. Each update names
 * the whole document that it was computed from, so it changes no other, and can be sent twice.
 * Runs on the handle's thread. */
#include <stdio.h>
#include <string.h>

#include "adapters/mongodb/change/change.h"
#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/filter/filter.h"
#include "adapters/mongodb/items/items.h"
#include "base/redact.h"

constexpr size_t SLICE_BYTES = 2 * 1024 * 1024;
constexpr int ROUNDS_MAX = 5;
constexpr size_t BLOCK_BYTES = 4096;
constexpr int DUPLICATE = 11000;

/* One slice of a batch at a time. */
struct masking {
    struct mongodb_store *s;
    const struct dr_batch *batch;
    struct dr_arena *arena;
    struct mongodb_masker masker;
    bool bypasses_validation;
    uint64_t from;
    uint32_t count;
    bson_t *now[MONGODB_STATEMENT_ITEMS];     /* NULL: it is gone */
    int32_t refusal[MONGODB_STATEMENT_ITEMS]; /* the server's code for its update, or 0 */
    bool is_sent[MONGODB_STATEMENT_ITEMS];
    struct dr_reject held[MONGODB_STATEMENT_ITEMS]; /* in an undo; without `hold` if it is free */
    /* The statements that wait to be sent, and their items. */
    bson_t *updates;
    uint32_t waiting[MONGODB_STATEMENT_ITEMS], waiting_count;
    uint64_t matched;
};

static enum dr_code create(struct mongodb_store *s, const struct dr_range *range,
                           const struct dr_batch *batch, struct masking **out, struct dr_err *err)
{
    struct masking *m = *out = dr_calloc(1, sizeof *m);
    m->s = s;
    m->batch = batch;
    m->updates = bson_new();
    m->masker.keys = range->mask_keys;
    m->masker.has_same_key = dr_mask_has_same_key(range, batch);
    m->arena = dr_arena_create(BLOCK_BYTES);
    DR_AUTO(json) json_t *mask = json_loads(range->mask, 0, nullptr);
    if (json_object_get(mask, "$elements") != nullptr) {
        m->masker.elements = bson_new();
        DR_TRY(mongodb_append_json(m->masker.elements, "only", json_object_get(mask, "$elements"),
                                   err));
    }
    return dr_masks_read(range->mask, m->arena, &m->masker.masks, err);
}

static void forget_documents(struct masking *m)
{
    for (uint32_t k = 0; k < m->count; k++) {
        bson_destroy(m->now[k]);
        m->now[k] = nullptr;
    }
}

static enum dr_code destroy(struct masking *m, enum dr_code rc)
{
    if (m == nullptr) {
        return rc;
    }
    forget_documents(m);
    mongodb_masker_fini(&m->masker);
    bson_destroy(m->updates);
    dr_arena_destroy(m->arena);
    dr_free(m);
    return rc;
}

static bool next_slice(struct masking *m)
{
    forget_documents(m);
    m->from += m->count;
    m->count =
        (uint32_t)(mongodb_slice_end(m->batch, m->from, MONGODB_STATEMENT_ITEMS, SLICE_BYTES) -
                   m->from);
    m->matched = 0;
    memset(m->refusal, 0, sizeof m->refusal);
    memset(m->is_sent, 0, sizeof m->is_sent);
    return m->count > 0;
}

static enum dr_code fetch(struct masking *m, struct dr_err *err)
{
    forget_documents(m);
    return mongodb_fetch(m->s, m->batch, m->from, m->from + m->count, m->now, err);
}

static struct dr_item *item_at(const struct masking *m, uint32_t k)
{
    return &m->batch->item[m->from + k];
}

/* ---- updates ---- */

static enum dr_code note_refusals(struct masking *m, const bson_t *reply, struct dr_err *err)
{
    bson_iter_t it;
    bson_t error;
    if (!mongodb_is_true(reply, "ok") || bson_has_field(reply, "writeConcernError")) {
        DR_AUTO(document) bson_t general = BSON_INITIALIZER;
        bson_copy_to_excluding_noinit(reply, &general, "writeErrors", nullptr);
        return mongodb_fail(m->s, nullptr, &general, true, "update", err);
    }
    const bool has_errors = mongodb_list(reply, "writeErrors", &it);
    while (has_errors && mongodb_next_document(&it, &error)) {
        double n = -1;
        const int32_t code = mongodb_reply_code(&error);
        if (!mongodb_number(&error, "index", &n) || n < 0 || n >= m->waiting_count ||
            (code != DUPLICATE && mongodb_refusal_reason(code) == nullptr)) {
            return mongodb_fail(m->s, nullptr, &error, true, "update", err);
        }
        m->refusal[m->waiting[(uint32_t)n]] = code;
    }
    return DR_OK;
}

static enum dr_code send_waiting(struct masking *m, struct dr_err *err)
{
    const struct mongodb_coll *c = &m->s->coll;
    double matched = 0;
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    if (m->waiting_count == 0) {
        return DR_OK;
    }
    DR_AUTO(bson)
    bson_t *command = BCON_NEW("update", BCON_UTF8(c->name), "updates", BCON_ARRAY(m->updates),
                               "ordered", BCON_BOOL(false));
    if (m->bypasses_validation) {
        BSON_APPEND_BOOL(command, "bypassDocumentValidation", true);
    }
    mongodb_append_write_concern(m->s, command);
    enum dr_code rc = mongodb_run(m->s, c->database, command, true, true, &reply, "update", err);
    m->matched += mongodb_number(&reply, "n", &matched) ? (uint64_t)matched : 0;
    if (rc == DR_OK) {
        rc = note_refusals(m, &reply, err);
    }
    if (rc != DR_OK) {
        mongodb_doubt_writes();
    }
    bson_reinit(m->updates);
    m->waiting_count = 0;
    return rc;
}

static enum dr_code add_update(struct masking *m, uint32_t k, const bson_t *document,
                               const bson_t *set, struct dr_err *err)
{
    const struct dr_item *item = item_at(m, k);
    const bool is_full = m->updates->len + document->len + set->len > MONGODB_STATEMENT_BYTES;
    enum dr_code rc = is_full ? send_waiting(m, err) : DR_OK;
    bson_t statement, query, key;
    char digits[16];
    const char *name = nullptr;
    (void)bson_uint32_to_string(m->waiting_count, &name, digits, sizeof digits);
    (void)bson_init_static(&key, item->key, item->key_len);
    (void)bson_append_document_begin(m->updates, name, -1, &statement);
    (void)bson_append_document_begin(&statement, "q", -1, &query);
    mongodb_append_key_match(&key, &query);
    BCON_APPEND(&query, "$expr", "{", "$in", "[", "$$ROOT", "{", "$literal", "[",
                BCON_DOCUMENT(document), "]", "}", "]", "}");
    (void)bson_append_document_end(&statement, &query);
    DR_AUTO(document) bson_t values = BSON_INITIALIZER, missing = BSON_INITIALIZER;
    bson_iter_t it;
    for ((void)bson_iter_init(&it, set); bson_iter_next(&it);) {
        if (BSON_ITER_HOLDS_UNDEFINED(&it)) {
            (void)bson_append_null(&missing, bson_iter_key(&it), -1);
        } else {
            (void)bson_append_iter(&values, nullptr, 0, &it);
        }
    }
    (void)bson_append_document_begin(&statement, "u", -1, &query);
    if (!bson_empty(&values)) {
        (void)bson_append_document(&query, "$set", -1, &values);
    }
    if (!bson_empty(&missing)) {
        (void)bson_append_document(&query, "$unset", -1, &missing);
    }
    (void)bson_append_document_end(&statement, &query);
    mongodb_append_collation(&m->s->coll, &statement);
    (void)bson_append_document_end(m->updates, &statement);
    m->waiting[m->waiting_count++] = k;
    m->is_sent[k] = true;
    return rc;
}

/* ---- masking ---- */

/* After fetch. */
static bool is_masked(struct masking *m, uint32_t k)
{
    DR_AUTO(document) bson_t unused = BSON_INITIALIZER;
    return m->now[k] != nullptr &&
           mongodb_mask_compare(&m->masker, item_at(m, k), m->now[k], &unused).masked > 0;
}

static enum dr_code refuse(const struct masking *m, uint32_t k, struct dr_err *err)
{
    const int32_t code = m->refusal[k];
    const struct dr_item *item = item_at(m, k);
    bson_t key;
    (void)bson_init_static(&key, item->key, item->key_len);
    char *shown = bson_as_relaxed_extended_json(&key, nullptr);
    enum dr_code rc = dr_fail(
        err, DR_REFUSED, "%s: the document %.200s cannot be masked: %s (error %d)", m->s->coll.ns,
        dr_redact(shown),
        code == DUPLICATE ? "a unique index has that value; only the mask random is always unique"
        : code == MONGODB_VALIDATION_FAILED
            ? "the validator rejects it; choose masks that it accepts"
            : mongodb_refusal_reason(code),
        code);
    (void)dr_withhold(err, shown, rc);
    bson_free(shown);
    return rc;
}

static enum dr_code send_updates(struct masking *m, struct dr_err *err)
{
    for (uint32_t k = 0; k < m->count; k++) {
        DR_AUTO(document) bson_t set = BSON_INITIALIZER;
        bson_t document;
        (void)bson_init_static(&document, item_at(m, k)->value, item_at(m, k)->value_len);
        mongodb_mask_changes(&m->masker, item_at(m, k), &set);
        DR_TRY(bson_empty(&set) ? DR_OK : add_update(m, k, &document, &set, err));
    }
    return send_waiting(m, err);
}

static enum dr_code mask_slice(struct masking *m, struct dr_tally *tally, struct dr_err *err)
{
    enum dr_code rc = send_updates(m, err);
    tally->erased += m->matched;
    DR_TRY(rc);
    for (uint32_t k = 0; k < m->count; k++) {
        DR_TRY(m->refusal[k] == 0 ? DR_OK : refuse(m, k, err));
    }
    if (m->matched == m->count) {
        return DR_OK;
    }
    /* The reply gives only a number. The marks are believed only if they agree with it. */
    DR_TRY(fetch(m, err));
    uint64_t left = m->count - m->matched;
    for (uint32_t k = 0; k < m->count; k++) {
        item_at(m, k)->has_stayed = m->matched == 0 || !is_masked(m, k);
        if (left > 0 && (m->now[k] == nullptr || !m->is_sent[k])) {
            tally->absent++;
            left--;
        }
    }
    tally->changed += left;
    return DR_OK;
}

enum dr_code mongodb_mask_erase(struct mongodb_store *s, const struct dr_range *range,
                                const struct dr_batch *batch, struct dr_tally *tally,
                                struct dr_err *err)
{
    struct masking *m = nullptr;
    struct dr_tally sum = {};
    enum dr_code rc = create(s, range, batch, &m, err);
    while (rc == DR_OK && next_slice(m)) {
        rc = mask_slice(m, &sum, err);
    }
    rc = destroy(m, rc);
    *tally = rc == DR_OK ? sum : *tally;
    return rc == DR_OK ? DR_OK : mongodb_fail_partly(rc, sum.erased, err);
}

enum dr_code mongodb_mask_probe(struct mongodb_store *s, const struct dr_range *range,
                                const struct dr_batch *batch, struct dr_tally *tally,
                                struct dr_err *err)
{
    struct masking *m = nullptr;
    enum dr_code rc = create(s, range, batch, &m, err);
    while (rc == DR_OK && next_slice(m)) {
        rc = fetch(m, err);
        for (uint32_t k = 0; rc == DR_OK && k < m->count; k++) {
            struct dr_item *item = item_at(m, k);
            const bool is_same =
                m->now[k] != nullptr && m->now[k]->len == item->value_len &&
                memcmp(bson_get_data(m->now[k]), item->value, item->value_len) == 0;
            item->has_stayed = !is_masked(m, k);
            *(is_same ? &tally->same : item->has_stayed ? &tally->changed : &tally->absent) += 1;
        }
    }
    return destroy(m, rc);
}

/* ---- undoing ---- */

static enum dr_code settle(struct masking *m, struct mongodb_restorer *r, uint32_t k,
                           const char *overwritten, struct dr_err *err)
{
    char reason[MONGODB_REASON_BYTES];
    const int32_t code = m->refusal[k];
    if (m->now[k] == nullptr) {
        return mongodb_restorer_reject(r, m->from + k, DR_REJECT_GONE,
                                       "the document has been deleted, or has another shard key",
                                       err);
    }
    if (code != 0) {
        return mongodb_restorer_reject(
            r, m->from + k, code == DUPLICATE ? DR_REJECT_UNIQUE_TAKEN : DR_REJECT_REFUSED,
            code == DUPLICATE ? "another document has its value in a unique index"
                              : mongodb_refusal_reason(code),
            err);
    }
    if (overwritten == nullptr) {
        *(m->is_sent[k] ? &r->tally.restored : &r->tally.same) += 1;
        return DR_OK;
    }
    (void)snprintf(reason, sizeof reason, "field %s no longer holds its mask, or has moved%s",
                   overwritten,
                   m->is_sent[k] ? "; the values that were still masked are back" : "");
    return mongodb_restorer_reject(r, m->from + k, DR_REJECT_MASK_CHANGED, reason, err);
}

/* Notes the documents of one hold. If those cannot be told, all count as held. */
static enum dr_code find_held_by(struct masking *m, const struct dr_legal_hold *hold,
                                 const struct dr_batch *keys, struct dr_err *err)
{
    DR_AUTO(bson) bson_t *query = nullptr;
    uint8_t seen[MONGODB_STATEMENT_ITEMS];
    const enum dr_code rc = mongodb_legal_query(m->s, hold, &query, err);
    const bool is_unknown = rc == DR_REFUSED;
    if (!is_unknown && (rc != DR_OK || query == nullptr)) {
        return rc;
    }
    const struct dr_reject reject =
        dr_reject_held(hold->name, is_unknown ? err->msg : nullptr, m->batch->arena);
    dr_err_clear(err);
    DR_TRY(is_unknown ? DR_OK : mongodb_look(m->s, keys, 0, keys->count, query, seen, err));
    for (uint32_t k = 0; k < m->count; k++) {
        if (is_unknown || seen[k] == MONGODB_SEEN_SAME) {
            m->held[k] = reject;
        }
    }
    return DR_OK;
}

/* After fetch. An update names the whole document, so it misses one that becomes held later. */
static enum dr_code find_held(struct masking *m, struct dr_err *err)
{
    memset(m->held, 0, sizeof m->held);
    if (!dr_legal_has_holds(m->s->holds)) {
        return DR_OK;
    }
    struct dr_batch keys = {.item = dr_arena_array(m->arena, m->count, sizeof *keys.item),
                            .count = m->count};
    for (uint32_t k = 0; k < m->count; k++) {
        keys.item[k] = (struct dr_item){item_at(m, k)->key, .key_len = item_at(m, k)->key_len};
    }
    for (const struct dr_legal_hold *hold = m->s->holds->first; hold != nullptr;
         hold = hold->next) {
        DR_TRY(find_held_by(m, hold, &keys, err));
    }
    return DR_OK;
}

static enum dr_code reject_held(struct masking *m, struct mongodb_restorer *r, uint32_t k,
                                struct dr_err *err)
{
    DR_TRY(mongodb_restorer_reject(r, m->from + k, DR_REJECT_HELD, m->held[k].reason, err));
    m->held[k].key = item_at(m, k)->reject->key;
    item_at(m, k)->reject = dr_arena_memdup(m->batch->arena, &m->held[k], sizeof m->held[k]);
    return DR_OK;
}

/* Reads the documents, and updates those that are masked and not held. The round after the last
 * update has read everything back. */
static enum dr_code undo_round(struct masking *m, struct mongodb_restorer *r,
                               const char **overwritten, bool *is_done_out, struct dr_err *err)
{
    const bool is_dry = r->is_dry;
    DR_TRY(fetch(m, err));
    DR_TRY(find_held(m, err));
    *is_done_out = true;
    for (uint32_t k = 0; k < m->count; k++) {
        DR_AUTO(document) bson_t set = BSON_INITIALIZER;
        if (m->now[k] != nullptr && m->refusal[k] == 0 && item_at(m, k)->reject == nullptr) {
            const struct mongodb_mask_state state =
                mongodb_mask_compare(&m->masker, item_at(m, k), m->now[k], &set);
            overwritten[k] = state.overwritten;
            const bool is_due = state.masked > 0 && state.is_same_document;
            const bool is_changed = state.overwritten != nullptr && !m->is_sent[k];
            if (m->held[k].hold != nullptr && (is_due || is_changed)) {
                DR_TRY(reject_held(m, r, k, err));
            } else if (is_due) {
                m->is_sent[k] = true;
                *is_done_out = is_dry;
                DR_TRY(is_dry ? DR_OK : add_update(m, k, m->now[k], &set, err));
            }
        }
    }
    return send_waiting(m, err);
}

static enum dr_code undo_slice(struct masking *m, struct mongodb_restorer *r, struct dr_err *err)
{
    const char *overwritten[MONGODB_STATEMENT_ITEMS] = {};
    struct dr_err invalid;
    bson_t document;
    bool is_done = false;
    for (uint32_t k = 0; k < m->count; k++) {
        if (mongodb_item_value(&m->s->coll, item_at(m, k), &document, &invalid) != DR_OK) {
            DR_TRY(mongodb_restorer_reject(r, m->from + k, DR_REJECT_DAMAGED, invalid.msg, err));
        }
    }
    for (int round = 0; !is_done; round++) {
        if (!(round < ROUNDS_MAX)) {
            return dr_fail(err, DR_BUSY, "%s: masked documents change all the time", m->s->coll.ns);
        }
        DR_TRY(undo_round(m, r, overwritten, &is_done, err));
    }
    for (uint32_t k = 0; k < m->count; k++) {
        DR_TRY(item_at(m, k)->reject != nullptr ? DR_OK : settle(m, r, k, overwritten[k], err));
    }
    return DR_OK;
}

enum dr_code mongodb_mask_restore(struct mongodb_restorer *r, const struct dr_range *range,
                                  struct dr_err *err)
{
    struct masking *m = nullptr;
    enum dr_code rc = create(r->s, range, r->batch, &m, err);
    if (rc == DR_OK && !r->is_dry) {
        rc = mongodb_confirm_writes(r->s, err);
    }
    if (rc == DR_OK && mongodb_may_validate(r->listed)) {
        rc = mongodb_may_bypass_validation(r->s, &m->bypasses_validation, err);
    }
    while (rc == DR_OK && next_slice(m)) {
        rc = undo_slice(m, r, err);
    }
    return destroy(m, rc);
}
