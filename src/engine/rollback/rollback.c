/* SPDX-License-Identifier: Apache-2.0 */
/* Checks a request for a rollback, and stores it. */
#include "engine/rollback/rollback.h"

#include <inttypes.h>
#include <string.h>

#include "base/named.h"
#include "base/str.h"
#include "base/url.h"
#include "engine/address/address.h"
#include "engine/archive_registry/generation.h"
#include "engine/archive_registry/registry.h"
#include "engine/encryption/encryption.h"
#include "engine/operation/logins.h"
#include "engine/operation/retired.h"
#include "engine/operation/stored.h"
#include "engine/privacy/erasure/erasure.h"
#include "engine/privacy/erasure/sieve.h"
#include "engine/request/paths.h"
#include "engine/undo/later.h"
#include "engine/undo/shard.h"
#include "sql/dest/dest.h"

enum { FIT_BYTES_MAX = 256 * 1024 };

static bool has_member(const json_t *list, const json_t *wanted)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (json_equal(json_array_get(list, i), wanted)) {
            return true;
        }
    }
    return false;
}

/* Lists are joined. Otherwise the new value wins. Returns 0, or -1 if a text is not UTF-8. */
static int add_option(json_t *fit, const char *key, json_t *value)
{
    json_t *own = json_object_get(fit, key);
    if (own == NULL || json_is_boolean(value)) {
        return json_object_set(fit, key, value);
    }
    if (json_is_object(own)) {
        return json_object_update(own, value);
    }
    int bad = 0;
    DR_JSON_EACH (name, value) {
        bad |= has_member(own, name) ? 0 : json_array_append(own, name);
    }
    return bad;
}

static enum dr_code merge_fit(struct dr_rollback *r, const struct dr_rollback_request *request,
                              struct dr_err *err)
{
    r->has_new_fit = request->resets_fit || request->keeps_dest || request->dest_url != NULL ||
                     request->undoes_later || json_object_size(request->fit) > 0;
    if (!r->has_new_fit) {
        return DR_OK;
    }
    if (r->fit == NULL || request->resets_fit) {
        json_decref(r->fit);
        r->fit = json_object();
    }
    if (json_dumpb(request->fit, NULL, 0, 0) + json_dumpb(r->fit, NULL, 0, 0) > FIT_BYTES_MAX) {
        return dr_fail(err, DR_INPUT, "the options of a rollback may have at most %d KiB",
                       FIT_BYTES_MAX / 1024);
    }
    DR_TRY(dr_fit_check(request->fit, err));
    int bad = r->fit == NULL;
    if (request->keeps_dest) {
        bad |= json_object_set_new(r->fit, "keep_dest", json_true());
    } else if (request->dest_url != NULL) {
        (void)json_object_del(r->fit, "keep_dest");
    }
    if (request->undoes_later) {
        bad |= json_object_set_new(r->fit, DR_LATER_OPTION, json_integer(dr_queue_now(r->queue)));
    }
    DR_JSON_MEMBERS (key, value, request->fit) {
        bad |= add_option(r->fit, key, value);
    }
    return bad != 0 ? dr_fail_text(err) : DR_OK;
}

/* A name or a password that is missing here would otherwise only show as a blocked rollback. */
static enum dr_code check_own_url(const struct dr_rollback *r,
                                  const struct dr_store_identity *planned,
                                  enum dr_error_source *error_source_out, struct dr_err *err)
{
    if (r->op.is_archive_expired || r->op.is_irreversible) {
        return DR_OK;
    }
    enum dr_code rc = dr_named_check(r->op.store_url, err);
    if (rc != DR_OK) {
        dr_wrap(err, "operation %" PRId64 " needs --url, or its store", r->op.id);
        return rc;
    }
    *error_source_out = DR_AT_STORE;
    DR_TRY(dr_address_check_name(r->op.store_url, planned, err));
    return r->op.origin.op_id != 0 ? dr_address_check_login(&r->op, err) : DR_OK;
}

/* The parts of an erasure lie in several stores. A file passes its options on to its statements. */
static bool has_unlike_parts(const struct dr_op *op)
{
    return op->has_children && dr_uid_is_private(op->uid);
}

static enum dr_code refuse_options(const struct dr_op *parent, struct dr_err *err)
{
    return dr_fail(err, DR_REFUSED,
                   "operation %" PRId64 " takes no rollback options; roll it back without, then "
                   "give them to the rollback of the part that needs them",
                   parent->id);
}

static enum dr_code take_url(struct dr_rollback *r, const struct dr_rollback_request *request,
                             const struct dr_store_identity *planned,
                             enum dr_error_source *error_source_out, struct dr_err *err)
{
    if (request->url == NULL) {
        return request->is_same_database ? dr_fail(err, DR_INPUT, "same_database: needs a url")
                                         : check_own_url(r, planned, error_source_out, err);
    }
    if (has_unlike_parts(&r->op)) {
        return refuse_options(&r->op, err);
    }
    if (dr_runner_find(r->op.store_url, NULL) != NULL) {
        return dr_fail(err, DR_REFUSED,
                       "operation %" PRId64 " takes its nodes from the catalog, not from a URL",
                       r->op.id);
    }
    if (dr_url_is_relative(request->url)) {
        return dr_fail(err, DR_INPUT, "url: an SQLite file needs its full path");
    }
    *error_source_out = DR_AT_STORE;
    DR_TRY(
        dr_address_check(&r->op, planned, request->url, request->is_same_database, r->words, err));
    dr_copy_text(r->op.store_url, sizeof r->op.store_url, request->url);
    r->has_new_url = true;
    return DR_OK;
}

/* An operation that has moved nothing may never have reached its destination. */
static enum dr_code check_dest(const struct dr_rollback *r, struct dr_err *err)
{
    struct dr_dest *dest = NULL;
    DR_AUTO(free) char *text = dr_json_text(r->job);
    enum dr_code rc =
        text == NULL ? dr_fail_text(err) : dr_dest_create(text, r->op.uid, &dest, err);
    if (rc == DR_OK && r->op.items_done > 0) {
        rc = dr_dest_recognise(dest, err);
    }
    dr_dest_destroy(dest);
    return rc;
}

static enum dr_code take_dest(struct dr_rollback *r, const struct dr_rollback_request *request,
                              enum dr_error_source *error_source_out, struct dr_err *err)
{
    const char *url = request->dest_url;
    DR_AUTO(free) char *text = NULL;
    DR_AUTO(json) json_t *job = NULL;
    if (url == NULL && !request->keeps_dest) {
        return DR_OK;
    }
    if (url != NULL && (request->keeps_dest || dr_url_is_relative(url))) {
        return dr_fail(err, DR_INPUT, "dest: %s",
                       request->keeps_dest ? "cannot be used with keep_dest"
                                           : "an SQLite file needs its full path");
    }
    DR_TRY(dr_encryption_request(r->queue, r->op.id, &text, err));
    if (text != NULL) {
        DR_TRY(dr_json_parse_upto("stored job", text, strlen(text), strlen(text), &job, err));
    }
    if (json_object_get(job, "dest") == NULL) {
        return dr_fail(err, DR_INPUT, "%s: operation %" PRId64 " has no history table",
                       url != NULL ? "dest" : "keep_dest", r->op.id);
    }
    if (url == NULL) {
        return DR_OK;
    }
    r->job = json_incref(job);
    *error_source_out = DR_AT_STORE;
    return json_object_set_new(job, "dest", json_string(url)) == 0 ? check_dest(r, err)
                                                                   : dr_fail_text(err);
}

static enum dr_code ask_kind(const struct dr_rollback *r, struct dr_err *err)
{
    const struct dr_kind *kind = dr_kinds_find(r->op.kind);
    DR_AUTO(json) json_t *summary = NULL;
    if (kind == NULL || kind->guard_rollback == NULL || r->op.status == DR_O_ROLLED_BACK ||
        r->op.started_at == 0) {
        return DR_OK;
    }
    DR_TRY(dr_job_read_summary(r->queue, r->op.id, &summary, err));
    return kind->guard_rollback(json_object_get(summary, "layout"), r->op.uid, err);
}

/* Each batch checks this too. So a running operation may stop at once, and a store may be away. */
static bool is_retired(const struct dr_rollback *r, struct dr_err *err)
{
    struct dr_retired asked = {r->queue, r->op.store_url, .op_id = r->op.id};
    struct dr_step_fact first;
    uint32_t count = 0;
    return dr_op_status_is_resting(r->op.status) && r->op.items_done > 0 &&
           dr_queue_facts(r->queue, r->op.id, r->to_step, &first, 1, &count, err) == DR_OK &&
           count > 0 && dr_retired_check_undo(&asked, first.collection, r->fit, err) == DR_REFUSED;
}

static enum dr_code check_request(struct dr_rollback *r, const struct dr_rollback_request *request,
                                  enum dr_error_source *error_source_out, struct dr_err *err)
{
    struct dr_undo_facts facts;
    const struct dr_op *op = &r->op;
    *error_source_out = DR_AT_DATA;
    if (op->source_op != 0) {
        return dr_fail(err, DR_REFUSED,
                       "operation %" PRId64
                       " is a restore, which cannot be rolled back; to reverse "
                       "it, repeat the original job for those items; to put back the rest: drover "
                       "rollback %" PRId64,
                       op->id, op->source_op);
    }
    DR_TRY(dr_queue_undo_facts(r->queue, op->id, &facts, err));
    r->fit = facts.fit;
    *error_source_out = DR_AT_NOTHING;
    DR_TRY(merge_fit(r, request, err));
    if (op->archive_until != 0 && !op->is_archive_expired) {
        DR_TRY(dr_encryption_check(r->queue, op, err));
    }
    DR_TRY(ask_kind(r, err));
    DR_TRY(take_dest(r, request, error_source_out, err));
    DR_TRY(take_url(r, request, &facts.store, error_source_out, err));
    return is_retired(r, err) ? DR_REFUSED : DR_OK;
}

enum dr_code dr_rollback_init(struct dr_rollback *r, struct dr_queue *q,
                              const struct dr_context *context, const struct dr_op *op,
                              const struct dr_rollback_request *request,
                              enum dr_error_source *error_source_out, struct dr_err *err)
{
    struct dr_rollback_request stored = *request;
    DR_AUTO(json) json_t *home = NULL;
    *r = (struct dr_rollback){.queue = q,
                              .context = context,
                              .op = *op,
                              .to_step = request->to_step,
                              .resets_fit = request->resets_fit,
                              .is_stop = request->is_stop};
    *error_source_out = DR_AT_STORE;
    DR_TRY(dr_undo_follow_shard(q, op, request->url, request->fit, &home, err));
    if (home != NULL) {
        stored.url = dr_json_get_text(home, "url");
        stored.fit = json_object_get(home, "options");
        stored.is_same_database |= !dr_url_is_same_location(stored.url, op->store_url);
    }
    DR_AUTO(json)
    json_t *urls = json_pack("{s:s*, s:s*}", "store", stored.url, "dest", request->dest_url);
    *error_source_out = DR_AT_NOTHING;
    DR_TRY(urls == NULL ? dr_fail_text(err) : dr_logins_record_names(urls, err));
    if (dr_queue_is_shared(q)) {
        DR_TRY(dr_logins_hide(urls, true, err));
    }
    stored.url = dr_json_get_text(urls, "store");
    stored.dest_url = dr_json_get_text(urls, "dest");
    return check_request(r, &stored, error_source_out, err);
}

void dr_rollback_fini(struct dr_rollback *r)
{
    json_decref(r->fit);
    json_decref(r->job);
    r->fit = NULL;
    r->job = NULL;
}

enum dr_code dr_rollback_ask(const struct dr_rollback *r, const char *by, const char *reason,
                             struct dr_err *err)
{
    if (r->is_stop && (r->op.status == DR_O_ROLLED_BACK || dr_op_is_incomplete(&r->op))) {
        return dr_fail(err, DR_REFUSED, "operation %" PRId64 " is rolled back already", r->op.id);
    }
    if (has_unlike_parts(&r->op) &&
        json_object_size(r->fit) > (json_object_get(r->fit, DR_LATER_OPTION) != NULL)) {
        return refuse_options(&r->op, err);
    }
    dr_registry_compare_generation(r->queue, true);
    DR_TRY(r->op.archive_until == 0 ? DR_OK : dr_erasure_check_none_lost(r->queue, err));
    DR_TRY(dr_registry_catch_up(r->queue, &r->op, err));
    /* The next round forgets these conflicts, which may mean that a key had a new owner. */
    DR_TRY(r->op.items_conflict > 0 ? dr_erasure_trace(r->queue, err) : DR_OK);
    DR_AUTO(free) char *fit = r->has_new_fit ? dr_json_text(r->fit) : NULL;
    if (r->has_new_fit && fit == NULL) {
        return dr_fail_text(err);
    }
    const struct dr_rollback_order desired_state = {.to_step = r->to_step,
                                                    .fit_json = fit,
                                                    .resets_fit = r->resets_fit,
                                                    .store_url =
                                                        r->has_new_url ? r->op.store_url : NULL,
                                                    .identity = r->words,
                                                    .dest_url = dr_json_get_text(r->job, "dest"),
                                                    .by = by,
                                                    .reason = reason};
    DR_TRY(dr_queue_rollback(r->queue, r->op.id, &desired_state, err));
    dr_registry_write_generation(r->queue);
    return DR_OK;
}
