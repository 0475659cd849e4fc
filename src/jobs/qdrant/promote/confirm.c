/* SPDX-License-Identifier: Apache-2.0 */
/* Confirms from folders and receipts that all peers have the same sharding method. It writes
 * nothing but the receipts of the folders that it is given. */
#include "jobs/qdrant/promote/promote_private.h"

#include <libgen.h>
#include <string.h>

#include "base/json_build.h"
#include "engine/plan/columns.h"

#define DO_NOT_START "; start no peer yet"

constexpr size_t TIME_BYTES = 32;

static enum dr_code read_folder(const struct promote_question *q, const char *storage, json_t **out,
                                struct dr_err *err)
{
    struct promote_folder f;
    const json_t *key = q->is_rollback ? nullptr : q->key;
    DR_TRY(promote_check_storage(storage, err));
    promote_folder_init(&f, storage, q->name);
    const bool may_write = !q->is_dry_run && promote_folder_lock(&f, nullptr) == DR_OK;
    enum dr_code rc = promote_folder_read(&f, err);
    if (rc == DR_OK) {
        *out = promote_dated_receipt(&f, key);
        if (!promote_folder_is_done(&f, key)) {
            dr_json_put(out, "method", json_string("other"));
        } else if (may_write && f.receipt != nullptr) {
            /* A folder that is read-only can still be confirmed. */
            dr_json_put(out, "renewed",
                        json_boolean(promote_write_receipt(&f, key, nullptr) == DR_OK));
        }
        rc = *out == nullptr ? dr_fail_text(err) : DR_OK;
    }
    promote_folder_fini(&f);
    return rc;
}

/* If `storage` is the folder of the receipt's peer, its files decide. The same path may also belong
 * to another peer, since the receipt can come from another machine. */
static void compare_with_files(const struct promote_question *q, const char *storage,
                               json_t **receipt)
{
    struct promote_folder f;
    char peer[PROMOTE_ID_BYTES];
    promote_folder_init(&f, storage, q->name);
    const bool is_read = promote_folder_read(&f, nullptr) == DR_OK;
    if (strcmp(promote_id(json_object_get(f.raft, "this_peer_id"), peer),
               dr_json_get_string(*receipt, "peer")) == 0) {
        if (!is_read || !promote_folder_is_done(&f, q->is_rollback ? nullptr : q->key)) {
            dr_json_put(receipt, "method", json_string("other"));
        }
        const bool has_same_peers = json_equal(json_object_get(f.raft, "peer_address_by_id"),
                                               json_object_get(*receipt, "peers"));
        dr_json_put(receipt, "applied", json_integer((json_int_t)f.applied));
        dr_json_put(receipt, "ran_ms", json_integer(f.ran_ms));
        dr_json_put(receipt, has_same_peers ? "files_read" : "outdated", json_true());
    }
    promote_folder_fini(&f);
}

static enum dr_code read_receipt(const struct promote_question *q, const char *path, json_t **out,
                                 struct dr_err *err)
{
    const char *text = nullptr;
    json_t *member = nullptr;
    DR_TRY(dr_json_load(path, out, err));
    if (json_unpack(*out, "{s:s, s:s, s:s, s:o, s:o, s:{}}", "collection", &text, "peer", &text,
                    "method", &text, "uuid", &member, "shards", &member, "peers") != 0) {
        return dr_fail(err, DR_INPUT, "%s is not a receipt; each peer has one in STORAGE/%s/%s/%s",
                       path, PROMOTE_SAVED, q->name, PROMOTE_RECEIPT);
    }
    if (strcmp(dr_json_get_string(*out, "collection"), q->name) != 0) {
        return dr_fail(err, DR_REFUSED, "%s is a receipt for the collection \"%s\"", path,
                       dr_json_get_string(*out, "collection"));
    }
    char storage[PATH_MAX];
    char around[PATH_MAX];
    dr_copy_text(storage, sizeof storage, dr_json_get_string(*out, "storage"));
    compare_with_files(q, storage, out);
    dr_copy_text(storage, sizeof storage, path);
    compare_with_files(q, promote_path(dirname(storage), "../..", around), out);
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

static enum dr_code check_method(const struct promote_question *q, const json_t *receipt,
                                 const char *source, struct dr_err *err)
{
    if (strcmp(dr_json_get_string(receipt, "method"), q->is_rollback ? "auto" : "custom") == 0 &&
        (q->is_rollback || json_equal(json_object_get(receipt, "shard_key"), q->key))) {
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED, "peer %s (%s) is not %s" DO_NOT_START,
                   dr_json_get_string(receipt, "peer"), source,
                   q->is_rollback ? "rolled back" : "promoted under this shard key");
}

static enum dr_code collect(const struct promote_question *q, json_t *receipts, struct dr_err *err)
{
    const size_t folders = json_array_size(q->storages);
    for (size_t i = 0; i < folders + json_array_size(q->receipts); i++) {
        DR_AUTO(json) json_t *receipt = nullptr;
        const char *path =
            json_string_value(i < folders ? json_array_get(q->storages, i)
                                          : json_array_get(q->receipts, i - folders));
        DR_TRY(i < folders ? read_folder(q, path, &receipt, err)
                           : read_receipt(q, path, &receipt, err));
        DR_TRY(check_method(q, receipt, path, err));
        DR_TRY(dr_json_add(receipts, json_incref(receipt), err));
    }
    return DR_OK;
}

static bool has_only_receipt(const struct promote_question *q, const json_t *receipts, size_t i)
{
    return i >= json_array_size(q->storages) &&
           json_object_get(json_array_get(receipts, i), "files_read") == nullptr;
}

static bool is_older(const json_t *receipt, dr_wall_ms moment)
{
    char text[TIME_BYTES];
    return strcmp(dr_json_get_string(receipt, "written_at"),
                  dr_wall_text(moment, text, sizeof text)) < 0;
}

/* All peers are stopped when a receipt is written. If one has run or was edited since, the receipt
 * belongs to an earlier attempt. Equal Raft positions show without a clock that none has run. */
static bool is_outdated(const json_t *receipt, const json_t *other)
{
    return json_object_get(receipt, "outdated") != nullptr ||
           is_older(receipt, dr_json_get_integer(other, "edited_ms")) ||
           (dr_json_get_integer(other, "applied") != dr_json_get_integer(receipt, "applied") &&
            is_older(receipt, dr_json_get_integer(other, "ran_ms")));
}

static enum dr_code check_fresh(const struct promote_question *q, const json_t *receipts,
                                struct dr_err *err)
{
    for (size_t i = 0; i < json_array_size(receipts); i++) {
        const json_t *receipt = json_array_get(receipts, i);
        for (size_t k = 0; has_only_receipt(q, receipts, i) && k < json_array_size(receipts); k++) {
            if (is_outdated(receipt, json_array_get(receipts, k))) {
                return dr_fail(err, DR_REFUSED,
                               "the receipt of peer %s is older than the cluster's files; on its "
                               "machine, run this command with --storage, which reads the files "
                               "and renews the receipt, then copy it again" DO_NOT_START,
                               dr_json_get_string(receipt, "peer"));
            }
        }
    }
    return DR_OK;
}

static enum dr_code check_complete(const json_t *receipts, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str names = {};
    DR_AUTO(json) json_t *others = promote_other_peers(receipts);
    enum dr_code rc = others == nullptr ? dr_fail_text(err) : DR_OK;
    if (json_object_size(others) > 0) {
        promote_print_peers(others, &names);
        return dr_fail(err, DR_REFUSED, "there is no --storage or --receipt for %s" DO_NOT_START,
                       dr_str_text(&names));
    }
    return rc;
}

static void print(const struct promote_question *q, const json_t *receipts, struct dr_str *out)
{
    const char *state = q->is_rollback ? "on automatic sharding" : "promoted";
    for (size_t i = 0; i < json_array_size(receipts); i++) {
        const json_t *receipt = json_array_get(receipts, i);
        const bool is_folder = !has_only_receipt(q, receipts, i);
        dr_str_add(out, "peer ");
        dr_print_cell(out, dr_json_get_string(receipt, "peer"), 0, false);
        dr_str_addf(out, ": %s, according to %s ", state,
                    is_folder ? "its folder" : "its receipt of");
        dr_print_cell(out, dr_json_get_string(receipt, is_folder ? "storage" : "written_at"), 0,
                      false);
        dr_str_add(out, is_folder ? "\n" : "; its files must not have changed since\n");
    }
    dr_str_addf(out, "Every peer of the cluster is %s. You can start them now.\n", state);
}

enum dr_code promote_confirm(const struct promote_question *q, json_t **out,
                             struct dr_str *text_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *receipts = json_array();
    DR_TRY(collect(q, receipts, err));
    DR_TRY(promote_check_agreement(receipts, err));
    DR_TRY(check_complete(receipts, err));
    DR_TRY(check_fresh(q, receipts, err));
    print(q, receipts, text_out);
    *out = json_pack("{s:s, s:s, s:s, s:O}", "result", "confirmed", "collection", q->name, "method",
                     q->is_rollback ? "auto" : "custom", "receipts", receipts);
    if (*out == nullptr) {
        return dr_fail_text(err);
    }
    return DR_OK;
}
