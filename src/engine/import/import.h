/* SPDX-License-Identifier: Apache-2.0 */
/* Makes archives known to a queue from their manifests. Any process, any thread, also beside the
 * owner. Blocks while it copies and reads them. It connects to no store. */
#pragma once

#include "archive/remote/remote.h"
#include "engine/archive_registry/registry.h"

struct dr_import {
    const char *path; /* as for dr_bare_archives_find; NULL: the data folder's own archives */
    const char *by;
    bool is_dry_run;
    const char *archive_url; /* where shared state keeps what is imported from a folder, or NULL */
};

/* {"dry_run", "imported", "known", "failed", "damaged": COUNT of imported ones, "archives": [
 *   {"path", "result": "imported", "known" or "failed", "operation", "was_operation", "kind",
 *    "target", "status", "store", "items", "bytes", "expires_at",
 *    "warnings": [{"code", "message"}], "error": {"code", "message"}}]}
 * What is not known is null, such as a new number in a dry run. An archive that fails does not hold
 * up the others, and does not change the code. DR_NOT_FOUND if there is no archive; DR_BUSY during
 * another import. For a dry run, `q` may be NULL: a data folder that does not exist yet. */
DR_MUST enum dr_code dr_registry_import(struct dr_queue *q, const struct dr_import *request,
                                        json_t **out, struct dr_err *err);
/* Imports this installation's operations that the bucket has and the queue has lost. Logs each, and
 * goes on after one that fails. May be repeated at any time. */
DR_MUST enum dr_code dr_registry_adopt(struct dr_queue *q, const char *archive_url,
                                       struct dr_log *log, uint64_t *count_out, struct dr_err *err);
/* Visits such archives in every bucket that the state has marked. Sends nothing unless the state
 * was restored since a search last found none. Skips a bucket that fails, or whose URL is a key of
 * `unreachable`. Only the first few places have their op_id; it is 0 in the others. */
DR_MUST enum dr_code dr_registry_each_lost(struct dr_queue *q, const json_t *unreachable,
                                           dr_remote_visit visit, void *arg, struct dr_err *err);
