/* SPDX-License-Identifier: Apache-2.0 */
/* Confirms from folders and receipts that all peers have the same sharding method. Only reads. */
#include "jobs/qdrant_promote/promote_private.h"

#include <string.h>

#include "base/json_build.h"
#include "engine/plan/columns.h"

#define DO_NOT_START "; start no peer yet"

static enum dr_code read_folder(const struct promote_question *q, const char *storage, json_t **out,
                                struct dr_err *err)
{
    struct promote_folder f;
    const json_t *key = q->is_rollback ? NULL : q->key;
    enum dr_code rc = promote_check_storage(storage, err);
    if (rc != DR_OK) {
        return rc;
    }
    promote_folder_init(&f, storage, q->name);
    rc = promote_folder_read(&f, err);
    if (rc == DR_OK) {
        *out = promote_folder_receipt(&f, key);
        if (!promote_folder_is_done(&f, key)) {
            dr_json_put(out, "method", json_string("other"));
        }
        rc = *out == NULL ? dr_fail_nomem(err) : DR_OK;
    }
    promote_folder_fini(&f);
    return rc;
}

static enum dr_code read_receipt(const struct promote_question *q, const char *path, json_t **out,
                                 struct dr_err *err)
{
    const char *text = NULL;
    json_t *member = NULL;
    enum dr_code rc = dr_json_load(path, out, err);
    if (rc != DR_OK) {
        return rc;
    }
    if (json_unpack(*out, "{s:s, s:s, s:s, s:o, s:o, s:{}}", "collection", &text, "peer", &text,
                    "method", &text, "uuid", &member, "shards", &member, "peers") != 0) {
        return dr_fail(err, DR_INPUT, "%s is not a receipt; each peer has one in STORAGE/%s/%s/%s",
                       path, PROMOTE_SAVED, q->name, PROMOTE_RECEIPT);
    }
    if (strcmp(promote_text(*out, "collection"), q->name) != 0) {
        return dr_fail(err, DR_REFUSED, "%s is a receipt for the collection \"%s\"", path,
                       promote_text(*out, "collection"));
    }
    return DR_OK;
}

static enum dr_code check_method(const struct promote_question *q, const json_t *receipt,
                                 const char *source, struct dr_err *err)
{
    if (strcmp(promote_text(receipt, "method"), q->is_rollback ? "auto" : "custom") == 0 &&
        (q->is_rollback || json_equal(json_object_get(receipt, "shard_key"), q->key))) {
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED, "peer %s (%s) is not %s" DO_NOT_START,
                   promote_text(receipt, "peer"), source,
                   q->is_rollback ? "rolled back" : "promoted under this shard key");
}

static enum dr_code collect(const struct promote_question *q, json_t *receipts, struct dr_err *err)
{
    const size_t folders = json_array_size(q->storages);
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < folders + json_array_size(q->receipts); i++) {
        json_t *receipt = NULL;
        const char *path =
            json_string_value(i < folders ? json_array_get(q->storages, i)
                                          : json_array_get(q->receipts, i - folders));
        rc = i < folders ? read_folder(q, path, &receipt, err)
                         : read_receipt(q, path, &receipt, err);
        if (rc == DR_OK) {
            rc = check_method(q, receipt, path, err);
        }
        if (rc == DR_OK && json_array_append(receipts, receipt) != 0) {
            rc = dr_fail_nomem(err);
        }
        json_decref(receipt);
    }
    return rc;
}

static enum dr_code check_complete(const json_t *receipts, struct dr_err *err)
{
    struct dr_str names = {0};
    json_t *others = promote_other_peers(receipts);
    enum dr_code rc = others == NULL ? dr_fail_nomem(err) : DR_OK;
    if (json_object_size(others) > 0) {
        promote_print_peers(others, &names);
        rc = dr_fail(err, DR_REFUSED, "there is no --storage or --receipt for %s" DO_NOT_START,
                     dr_str_text(&names));
    }
    dr_str_fini(&names);
    json_decref(others);
    return rc;
}

static void print(const struct promote_question *q, const json_t *receipts, struct dr_str *out)
{
    const char *state = q->is_rollback ? "on automatic sharding" : "promoted";
    for (size_t i = 0; i < json_array_size(receipts); i++) {
        const json_t *receipt = json_array_get(receipts, i);
        const bool is_folder = i < json_array_size(q->storages);
        dr_str_add(out, "peer ");
        dr_print_cell(out, promote_text(receipt, "peer"), 0, false);
        dr_str_addf(out, ": %s, according to %s ", state,
                    is_folder ? "its folder" : "its receipt of");
        dr_print_cell(out, promote_text(receipt, is_folder ? "storage" : "written_at"), 0, false);
        dr_str_addc(out, '\n');
    }
    dr_str_addf(out, "Every peer of the cluster is %s. You can start them now.\n", state);
}

enum dr_code promote_confirm(const struct promote_question *q, json_t **out,
                             struct dr_str *text_out, struct dr_err *err)
{
    json_t *receipts = json_array();
    enum dr_code rc = receipts == NULL ? dr_fail_nomem(err) : collect(q, receipts, err);
    if (rc == DR_OK) {
        rc = promote_check_agreement(receipts, err);
    }
    if (rc == DR_OK) {
        rc = check_complete(receipts, err);
    }
    if (rc == DR_OK) {
        print(q, receipts, text_out);
        *out = json_pack("{s:s, s:s, s:s, s:O}", "result", "confirmed", "collection", q->name,
                         "method", q->is_rollback ? "auto" : "custom", "receipts", receipts);
        rc = *out == NULL ? dr_fail_nomem(err) : DR_OK;
    }
    json_decref(receipts);
    return rc;
}
