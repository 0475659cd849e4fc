/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the keys of a job. The survey reads them from the job's JSON. Pure. */
#include "jobs/qdrant/promote/promote_private.h"

#include <string.h>

#include "adapters/qdrant/collection.h"
#include "engine/request/parse.h"

enum dr_code promote_check_name(const char *name, struct dr_err *err)
{
    if (strchr(name, '/') != nullptr || strcmp(name, ".") == 0 || strcmp(name, "..") == 0) {
        return dr_fail(err, DR_INPUT, "job.collection: expected a collection's name, not a path");
    }
    return dr_request_check_name("job.collection", name, err);
}

/* Some clients leave out a key that is "" or 0, and their writes would then be refused. */
enum dr_code promote_check_key(const json_t *key, struct dr_err *err)
{
    const size_t bytes = json_string_length(key);
    bool is_text = bytes > 0 && bytes <= PROMOTE_KEY_BYTES_MAX;
    for (size_t i = 0; is_text && i < bytes; i++) {
        is_text = (unsigned char)json_string_value(key)[i] >= ' ';
    }
    if (is_text || json_integer_value(key) > 0) {
        return DR_OK;
    }
    return dr_fail(err, DR_INPUT,
                   "job.default_shard_key: expected 1 to %d bytes without control characters, or a "
                   "whole number from 1 to 2^63 - 1",
                   PROMOTE_KEY_BYTES_MAX);
}

enum dr_code promote_check_storage(const char *path, struct dr_err *err)
{
    if (path == nullptr || path[0] != '/' || strlen(path) > PROMOTE_STORAGE_BYTES_MAX) {
        return dr_fail(err, DR_INPUT,
                       "job.storage: expected the path of a folder, of at most %d bytes",
                       PROMOTE_STORAGE_BYTES_MAX);
    }
    return DR_OK;
}

enum dr_code promote_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    const json_t *key = nullptr;
    const json_t *storages = nullptr;
    bool checks_peers = true;
    dr_request_read_name(jr, "collection", r->arena, &r->target);
    (void)dr_jr_any(jr, "default_shard_key", false, &key);
    (void)dr_jr_bool(jr, "peer_check", false, &checks_peers);
    if (!dr_jr_array(jr, "storage", true, PROMOTE_PEERS_MAX, &storages)) {
        return jr->rc;
    }
    if (json_array_size(storages) == 0) {
        return dr_fail(err, DR_INPUT, "job.storage: expected at least one folder");
    }
    if (r->irreversible) {
        return dr_fail(err, DR_INPUT, "job.irreversible: a promotion can always be rolled back");
    }
    if (r->store_url != nullptr) {
        return dr_fail(err, DR_INPUT, "job.store: a promotion works on folders, not on a URL");
    }
    r->database = DR_QDRANT_DATABASE;
    r->archive_days = 0;
    DR_TRY(promote_check_name(r->target, err));
    if (key != nullptr) {
        DR_TRY(promote_check_key(key, err));
    }
    for (size_t i = 0; i < json_array_size(storages); i++) {
        DR_TRY(promote_check_storage(json_string_value(json_array_get(storages, i)), err));
    }
    return DR_OK;
}

enum dr_code promote_locate(struct dr_request *r, const struct dr_context *context,
                            struct dr_err *err)
{
    r->store_url = PROMOTE_RUNNER ":local";
    return DR_OK;
}
