/* SPDX-License-Identifier: Apache-2.0 */
/* Recognises a job that was asked for before, by its hash or its idempotency key. Only reads the
 * queue, on the caller's thread. */
#include <stdio.h>
#include <string.h>

#include "base/json_build.h"
#include "base/url.h"
#include "engine/encryption/encryption.h"
#include "engine/job/job_private.h"
#include "engine/kind.h"
#include "engine/operation/logins.h"
#include "engine/operation/stored.h"
#include "engine/queue/earlier.h"

enum dr_code job_hash_asked(const struct dr_queue *q, const json_t *asked,
                            char hash_out[JOB_HASH_BYTES], struct dr_err *err)
{
    DR_AUTO(json) json_t *copy = json_copy((json_t *)asked);
    (void)json_object_del(copy, "clock_us"); /* a file's statement is the same job in each run */
    if (dr_queue_is_shared(q)) {
        const enum dr_code rc = dr_logins_hide(copy, false, err);
        if (rc != DR_OK) {
            return dr_fail_text(err);
        }
    }
    uint64_t hash = 0;
    const bool is_hashed = dr_json_hash(copy, &hash);
    if (!is_hashed) {
        return dr_fail_text(err);
    }
    (void)snprintf(hash_out, JOB_HASH_BYTES, "%016llx", (unsigned long long)hash);
    return DR_OK;
}

/* Adds the numbers of the job's earlier operations to `ids`. A job is the same with and without its
 * consent to take everything, and its hash may be stored plain or keyed, so there are four. */
static enum dr_code list_earlier(struct dr_queue *q, const struct dr_prepared *p, json_t *ids,
                                 struct dr_err *err)
{
    char plain[2][JOB_HASH_BYTES], keyed[2][DR_ENCRYPTION_HASH_BYTES];
    const char *hash[DR_EARLIER_HASHES];
    DR_AUTO(json) json_t *job = json_copy(p->stored_as != nullptr ? p->stored_as : p->job);
    for (size_t i = 0; i < 2; i++) {
        DR_TRY(job_hash_asked(q, job, plain[i], err));
        DR_TRY(dr_encryption_hash(q, plain[i], keyed[i], err));
        hash[2 * i] = plain[i];
        hash[2 * i + 1] = keyed[i][0] != '\0' ? keyed[i] : plain[i];
        if (dr_json_get_flag(job, "whole_collection")) {
            (void)json_object_del(job, "whole_collection");
        } else {
            dr_json_put(&job, "whole_collection", json_true());
        }
    }
    return dr_queue_find_earlier(q, p->request->kind->name, hash, DR_EARLIER_RUNS_MAX, ids, err);
}

enum dr_code job_find_earlier(struct dr_queue *q, struct dr_prepared *p, struct dr_err *err)
{
    struct dr_request *r = p->request;
    DR_AUTO(json) json_t *ids = json_array();
    DR_TRY(list_earlier(q, p, ids, err));
    for (size_t i = 0; i < json_array_size(ids); i++) {
        struct dr_op op;
        DR_TRY(dr_queue_op(q, json_integer_value(json_array_get(ids, i)), &op, err));
        /* A run that a person has stopped may have been a mistake. */
        const bool is_precedent = op.status == DR_O_DONE || op.pause_cause == DR_CAUSE_RUN_TIME;
        if (!is_precedent || !dr_url_is_same_location(op.store_url, r->store_url)) {
            continue;
        }
        if (i == 0) {
            r->earlier_items = op.items_done;
        }
        struct dr_earlier_run run = {.items = op.items_done, .is_done = op.status == DR_O_DONE};
        DR_TRY(dr_job_read_summary(q, op.id, &run.summary, err));
        r->earlier_run[r->earlier_run_count++] = run;
    }
    return DR_OK;
}

enum dr_code job_check_same(struct dr_queue *q, int64_t op_id, const char *key, const char *asked,
                            struct dr_err *err)
{
    char hashed[DR_ENCRYPTION_HASH_BYTES] = "";
    DR_AUTO(json) json_t *summary = nullptr;
    DR_TRY(dr_job_read_summary(q, op_id, &summary, err));
    DR_TRY(dr_encryption_hash(q, asked, hashed, err));
    const char *before = dr_json_get_text(summary, DR_ASKED_KEY);
    const bool is_same =
        before != nullptr && (strcmp(before, asked) == 0 || strcmp(before, hashed) == 0);
    if (!is_same) {
        return dr_fail(
            err, DR_EXISTS,
            "the key \"%.100s\" was used for another job (operation %lld); a new job needs "
            "a new key",
            key, (long long)op_id);
    }
    return DR_OK;
}

enum dr_code dr_job_find(struct dr_queue *q, const char *key, const json_t *asked,
                         int64_t *op_id_out, struct dr_err *err)
{
    char hash[JOB_HASH_BYTES];
    char hashed_key[DR_ENCRYPTION_HASH_BYTES] = "";
    DR_TRY(dr_queue_find_key(q, key, op_id_out, err));
    if (*op_id_out == 0) {
        DR_TRY(dr_encryption_hash(q, key, hashed_key, err));
    }
    if (hashed_key[0] != '\0') {
        DR_TRY(dr_queue_find_key(q, hashed_key, op_id_out, err));
    }
    if (*op_id_out == 0) {
        return DR_OK;
    }
    DR_TRY(job_hash_asked(q, asked, hash, err));
    return job_check_same(q, *op_id_out, key, hash, err);
}
