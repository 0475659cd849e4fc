/* SPDX-License-Identifier: Apache-2.0 */
/* Checks a request for a rollback, and stores it. Runs on the caller's thread.
 *
 * dr_rollback_init joins the request with what earlier rounds have stored, and checks the result.
 * That can be previewed. Only dr_rollback_ask stores it, and the workers then do the rollback. */
#include "engine/rollback/rollback.h"

#include <inttypes.h>
#include <string.h>

#include "base/named.h"
#include "base/str.h"
#include "base/url.h"
#include "data/decision.h"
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
#include "store/restore_decision.h"

constexpr int FIT_BYTES_MAX = 256 * 1024;

static bool has_member(const json_t *list, const json_t *wanted)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (json_equal(json_array_get(list, i), wanted)) {
            return true;
        }
    }
    return false;
}

/* Adds an option to `fit`. Lists are joined; otherwise the new value wins. */
static enum dr_code add_option(json_t *fit, const char *key, json_t *value, struct dr_err *err)
{
    json_t *stored = json_object_get(fit, key);
    if (stored == nullptr || json_is_boolean(value)) {
        return dr_json_set(fit, key, json_incref(value), err);
    }
    if (json_is_object(stored)) {
        if (json_object_update(stored, value) != 0) {
            return dr_fail_text(err);
        }
        return DR_OK;
    }
    DR_JSON_EACH (name, value) {
        if (!has_member(stored, name)) {
            DR_TRY(dr_json_add(stored, json_incref(name), err));
        }
    }
    return DR_OK;
}

static bool changes_options(const struct dr_rollback_request *request)
{
    return request->resets_fit || request->keeps_dest || request->dest_url != nullptr ||
           request->undoes_later || json_object_size(request->fit) > 0 ||
           json_array_size(request->accept) > 0;
}

static enum dr_code add_decisions(json_t *fit, const json_t *names, struct dr_err *err)
{
    DR_JSON_EACH (name, names) {
        if (json_string_length(name) == 0) {
            return dr_fail(err, DR_INPUT, "accept: expected the names of decisions");
        }
    }
    return json_array_size(names) == 0 ? DR_OK
                                       : add_option(fit, DR_FIT_ACCEPT, (json_t *)names, err);
}

/* Adds the request's options to r->fit, which has those of earlier rounds, and sets r->has_new_fit.
 * DR_INPUT if they are invalid or too large. */
static enum dr_code merge_options(struct dr_rollback *r, const struct dr_rollback_request *request,
                                  struct dr_err *err)
{
    r->has_new_fit = changes_options(request);
    if (!r->has_new_fit) {
        return DR_OK;
    }
    if (r->fit == nullptr || request->resets_fit) {
        json_decref(r->fit);
        r->fit = json_object();
    }
    const size_t bytes = json_dumpb(request->fit, nullptr, 0, 0) +
                         json_dumpb(r->fit, nullptr, 0, 0) +
                         json_dumpb(request->accept, nullptr, 0, 0);
    if (bytes > FIT_BYTES_MAX) {
        return dr_fail(err, DR_INPUT, "the options of a rollback may have at most %d KiB",
                       FIT_BYTES_MAX / 1024);
    }
    DR_TRY(dr_fit_check(request->fit, err));
    if (request->keeps_dest) {
        DR_TRY(dr_json_set(r->fit, "keep_dest", json_true(), err));
    } else if (request->dest_url != nullptr) {
        (void)json_object_del(r->fit, "keep_dest");
    }
    if (request->undoes_later) {
        DR_TRY(dr_json_set(r->fit, DR_LATER_OPTION, json_integer(dr_queue_now(r->queue)), err));
    }
    DR_JSON_MEMBERS (key, value, request->fit) {
        DR_TRY(add_option(r->fit, key, value, err));
    }
    return add_decisions(r->fit, request->accept, err);
}

/* Whether it is an erasure. Its parts lie in several stores, so no URL or option suits them all.
 * A file of statements has parts too, but passes its options on to them. */
static bool is_erasure_with_parts(const struct dr_op *op)
{
    return op->has_children && dr_uid_is_private(op->uid);
}

/* Checks the operation's stored URL, and may connect to it. A store name or a password that is
 * missing on this machine would otherwise only show as a blocked rollback. */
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
    if (dr_op_status_is_resting(r->op.status) && r->op.items_done > 0 &&
        !is_erasure_with_parts(&r->op)) {
        DR_TRY(dr_address_check_file(&r->op, planned, err));
    }
    const bool is_imported = r->op.origin.op_id != 0;
    if (is_imported) {
        return dr_address_check_login(&r->op, err);
    }
    return DR_OK;
}

static enum dr_code refuse_options(const struct dr_op *parent, struct dr_err *err)
{
    return dr_fail(err, DR_REFUSED,
                   "operation %" PRId64 " takes no rollback options; roll it back without, then "
                   "give them to the rollback of the part that needs them",
                   parent->id);
}

/* Checks the URL that the rollback will use. A new one is connected to, and goes into
 * r->op.store_url, with r->words and r->has_new_url. DR_REFUSED if it leads to another database. */
static enum dr_code choose_store_url(struct dr_rollback *r,
                                     const struct dr_rollback_request *request,
                                     const struct dr_store_identity *planned,
                                     enum dr_error_source *error_source_out, struct dr_err *err)
{
    if (request->url == nullptr && request->is_same_database) {
        return dr_fail(err, DR_INPUT, "same_database: needs a url");
    }
    if (request->url == nullptr) {
        return check_own_url(r, planned, error_source_out, err);
    }
    if (is_erasure_with_parts(&r->op)) {
        return refuse_options(&r->op, err);
    }
    if (dr_runner_find(r->op.store_url, nullptr) != nullptr) {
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

/* DR_REFUSED unless the history table of r->job is the one that the operation has filled. An
 * operation that has moved nothing may never have reached its history table, so it passes. */
static enum dr_code check_dest(const struct dr_rollback *r, struct dr_err *err)
{
    DR_AUTO(free) char *text = dr_json_text(r->job);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    struct dr_dest *dest = nullptr;
    enum dr_code rc = dr_dest_create(text, r->op.uid, nullptr, &dest, err);
    if (rc == DR_OK && r->op.items_done > 0) {
        rc = dr_dest_recognise(dest, err);
    }
    dr_dest_destroy(dest);
    return rc;
}

/* Leaves *job_out alone if the operation has no stored job. */
static enum dr_code read_job(const struct dr_rollback *r, json_t **job_out, struct dr_err *err)
{
    DR_AUTO(free) char *text = nullptr;
    DR_TRY(dr_encryption_request(r->queue, r->op.id, &text, err));
    if (text == nullptr) {
        return DR_OK;
    }
    return dr_json_parse_upto("stored job", text, strlen(text), strlen(text), job_out, err);
}

/* Checks the options for the history table. For a new URL, sets r->job to the stored job with that
 * URL in it. */
static enum dr_code choose_dest_url(struct dr_rollback *r,
                                    const struct dr_rollback_request *request,
                                    enum dr_error_source *error_source_out, struct dr_err *err)
{
    const char *url = request->dest_url;
    if (url == nullptr && !request->keeps_dest) {
        return DR_OK;
    }
    if (url != nullptr && request->keeps_dest) {
        return dr_fail(err, DR_INPUT, "dest: cannot be used with keep_dest");
    }
    if (url != nullptr && dr_url_is_relative(url)) {
        return dr_fail(err, DR_INPUT, "dest: an SQLite file needs its full path");
    }
    DR_AUTO(json) json_t *job = nullptr;
    DR_TRY(read_job(r, &job, err));
    if (json_object_get(job, "dest") == nullptr) {
        return dr_fail(err, DR_INPUT, "%s: operation %" PRId64 " has no history table",
                       url != nullptr ? "dest" : "keep_dest", r->op.id);
    }
    if (url == nullptr) {
        return DR_OK;
    }
    r->job = json_incref(job);
    *error_source_out = DR_AT_STORE;
    DR_TRY(dr_json_set(r->job, "dest", json_string(url), err));
    return check_dest(r, err);
}

/* Lets the operation's kind refuse the rollback, if there is anything to undo. */
static enum dr_code run_kind_guard(const struct dr_rollback *r, struct dr_err *err)
{
    const struct dr_kind *kind = dr_kinds_find(r->op.kind);
    const bool has_guard = kind != nullptr && kind->guard_rollback != nullptr;
    const bool is_in_effect = r->op.started_at != 0 && r->op.status != DR_O_ROLLED_BACK;
    if (!has_guard || !is_in_effect) {
        return DR_OK;
    }
    DR_AUTO(json) json_t *summary = nullptr;
    DR_TRY(dr_job_read_summary(r->queue, r->op.id, &summary, err));
    return kind->guard_rollback(json_object_get(summary, "layout"), r->op.uid, err);
}

/* DR_REFUSED if the items would return to a retired table (operation/retired.h). Each batch checks
 * this too, so other failures are ignored, and a running operation is not kept from stopping. */
static enum dr_code refuse_retired_table(const struct dr_rollback *r, struct dr_err *err)
{
    if (!dr_op_status_is_resting(r->op.status) || r->op.items_done == 0) {
        return DR_OK;
    }
    struct dr_step_fact first;
    uint32_t count = 0;
    enum dr_code rc = dr_queue_facts(r->queue, r->op.id, r->to_step, &first, 1, &count, err);
    if (rc != DR_OK || count == 0) {
        return DR_OK;
    }
    struct dr_retired retired = {r->queue, r->op.store_url, .op_id = r->op.id};
    rc = dr_retired_check_undo(&retired, first.collection, r->fit, err);
    return rc == DR_REFUSED ? DR_REFUSED : DR_OK;
}

/* Runs every check, and fills `r` with the options and URLs that the rollback will use. */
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
    DR_TRY(merge_options(r, request, err));
    if (op->archive_until != 0 && !op->is_archive_expired) {
        DR_TRY(dr_encryption_check(r->queue, op, err));
    }
    DR_TRY(run_kind_guard(r, err));
    DR_TRY(choose_dest_url(r, request, error_source_out, err));
    DR_TRY(choose_store_url(r, request, &facts.store, error_source_out, err));
    return refuse_retired_table(r, err);
}

/* Replaces the URLs of `request` by the form in which they are stored: with a name's record, and in
 * a shared state without passwords. They then point into *urls_out; release it also on failure. */
static enum dr_code use_stored_urls(struct dr_queue *q, struct dr_rollback_request *request,
                                    json_t **urls_out, struct dr_err *err)
{
    json_t *urls = json_pack("{s:s*, s:s*}", "store", request->url, "dest", request->dest_url);
    *urls_out = urls;
    if (urls == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(dr_logins_record_names(urls, err));
    if (dr_queue_is_shared(q)) {
        DR_TRY(dr_logins_hide(urls, true, err));
    }
    request->url = dr_json_get_text(urls, "store");
    request->dest_url = dr_json_get_text(urls, "dest");
    return DR_OK;
}

enum dr_code dr_rollback_init(struct dr_rollback *r, struct dr_queue *q,
                              const struct dr_context *context, const struct dr_op *op,
                              const struct dr_rollback_request *request,
                              enum dr_error_source *error_source_out, struct dr_err *err)
{
    struct dr_rollback_request stored = *request;
    DR_AUTO(json) json_t *moved_shard = nullptr;
    DR_AUTO(json) json_t *urls = nullptr;
    *r = (struct dr_rollback){.queue = q,
                              .context = context,
                              .op = *op,
                              .to_step = request->to_step,
                              .resets_fit = request->resets_fit,
                              .is_stop = request->is_stop};
    *error_source_out = DR_AT_STORE;
    DR_TRY(dr_undo_follow_shard(q, op, request->url, request->fit, &moved_shard, err));
    if (moved_shard != nullptr) {
        stored.url = dr_json_get_text(moved_shard, "url");
        stored.fit = json_object_get(moved_shard, "options");
        stored.is_same_database |= !dr_url_is_same_location(stored.url, op->store_url);
    }
    *error_source_out = DR_AT_NOTHING;
    DR_TRY(use_stored_urls(q, &stored, &urls, err));
    return check_request(r, &stored, error_source_out, err);
}

void dr_rollback_fini(struct dr_rollback *r)
{
    json_decref(r->fit);
    json_decref(r->job);
    r->fit = nullptr;
    r->job = nullptr;
}

enum dr_code dr_rollback_guard(const struct dr_rollback *r, struct dr_warnings *list,
                               json_t **preview_out, struct dr_err *err)
{
    struct dr_err ignored = {};
    enum dr_error_source error_source = DR_AT_NOTHING;
    if (!dr_op_status_is_resting(r->op.status) || r->op.items_done == 0 ||
        dr_rollback_preview(r, DR_RESTORE_COMPARE, preview_out, &error_source, &ignored) != DR_OK ||
        r->is_stop) {
        return DR_OK;
    }
    dr_restore_list_decisions(json_object_get(*preview_out, "differences"), list);
    const enum dr_code rc = dr_decisions_guard(list, r->fit, err);
    if (rc != DR_OK) {
        dr_wrap(err, "the rollback of operation %" PRId64, r->op.id);
    }
    return rc;
}

/* Decisions name their tables, so they suit all parts. */
static bool has_options_for_one_store(const json_t *fit)
{
    const size_t allowed = (size_t)(json_object_get(fit, DR_LATER_OPTION) != nullptr) +
                           (json_object_get(fit, DR_FIT_ACCEPT) != nullptr);
    return json_object_size(fit) > allowed;
}

/* Brings the state up to date with what only the archives know, which matters after the state has
 * come back from a backup. Writes to the queue. DR_REFUSED if records of erasures are lost. */
static enum dr_code catch_up_with_archives(const struct dr_rollback *r, struct dr_err *err)
{
    dr_registry_compare_generation(r->queue, true);
    if (r->op.archive_until != 0) {
        DR_TRY(dr_erasure_check_none_lost(r->queue, err));
    }
    DR_TRY(dr_registry_catch_up(r->queue, &r->op, err));
    /* The next round forgets these conflicts, which may mean that a key had a new owner. */
    if (r->op.items_conflict > 0) {
        DR_TRY(dr_erasure_trace(r->queue, err));
    }
    return DR_OK;
}

static enum dr_code store_order(const struct dr_rollback *r, const char *by, const char *reason,
                                struct dr_err *err)
{
    DR_AUTO(free) char *fit = nullptr;
    if (r->has_new_fit) {
        fit = dr_json_text(r->fit);
        if (fit == nullptr) {
            return dr_fail_text(err);
        }
    }
    const struct dr_rollback_order order = {
        .to_step = r->to_step,
        .fit_json = fit,
        .resets_fit = r->resets_fit,
        .store_url = r->has_new_url ? r->op.store_url : nullptr,
        .identity = r->words,
        .dest_url = dr_json_get_text(r->job, "dest"),
        .by = by,
        .reason = reason,
    };
    return dr_queue_rollback(r->queue, r->op.id, &order, err);
}

enum dr_code dr_rollback_ask(const struct dr_rollback *r, const char *by, const char *reason,
                             struct dr_err *err)
{
    if (r->is_stop && (r->op.status == DR_O_ROLLED_BACK || dr_op_is_incomplete(&r->op))) {
        return dr_fail(err, DR_REFUSED, "operation %" PRId64 " is rolled back already", r->op.id);
    }
    if (is_erasure_with_parts(&r->op) && has_options_for_one_store(r->fit)) {
        return refuse_options(&r->op, err);
    }
    DR_TRY(catch_up_with_archives(r, err));
    DR_TRY(store_order(r, by, reason, err));
    dr_registry_write_generation(r->queue);
    return DR_OK;
}
