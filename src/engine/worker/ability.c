/* SPDX-License-Identifier: Apache-2.0 */
/* Says whether this process has what an operation of shared state needs. Connects to no store. Any
 * thread. */
#include <string.h>

#include "base/named.h"
#include "base/url.h"
#include "engine/encryption/encryption.h"
#include "engine/kind.h"
#include "engine/operation/logins.h"
#include "engine/operation/stored.h"
#include "engine/queue/tier.h"
#include "engine/worker/worker_private.h"
#include "store/sharded.h"

static bool is_file_url(const char *url)
{
    return url != nullptr && dr_url_is_file(url);
}

/* On another machine, the same path is another file. */
static enum dr_code check_location(struct dr_queue *q, const struct dr_op *op,
                                   const struct dr_kind *kind, const json_t *job,
                                   struct dr_err *err)
{
    struct dr_home home;
    const bool needs_folder = (kind->runner != nullptr && kind->runner->needs_folder) ||
                              strcmp(op->store_url, DR_SHARDED_URL) == 0;
    DR_AUTO(tier_op) struct dr_tier_op tier = {};
    DR_TRY(dr_queue_tier_op(q, op->id, &tier, err));
    if (!needs_folder && !is_file_url(op->store_url) && tier.place[0] != '/' &&
        !is_file_url(dr_json_get_text(job, "dest")) &&
        !json_is_string(json_object_get(job, "log_deleted"))) {
        return DR_OK;
    }
    DR_TRY(dr_queue_home(q, op->id, &home, err));
    if (needs_folder ? home.is_this_folder : home.is_this_host) {
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED, "it needs %s where it was planned, %s",
                   needs_folder ? "the data folder" : "files of the host", home.name);
}

static enum dr_code check_job(struct pool *p, const struct dr_op *op, const json_t *job,
                              struct dr_err *err)
{
    struct dr_queue *q = p->config->queue;
    const struct dr_context *context = p->config->context;
    const struct dr_kind *kind = dr_kinds_find(op->kind);
    if (kind == nullptr) {
        return dr_fail(err, DR_UNSUPPORTED, "this drover does not know the kind %s", op->kind);
    }
    DR_TRY(check_location(q, op, kind, job, err));
    if (kind->runner != nullptr && kind->runner->needs_catalog &&
        (context == nullptr || context->catalog == nullptr)) {
        return dr_fail(err, DR_REFUSED, "it needs the catalog, which this process has not opened");
    }
    DR_TRY(dr_named_check(op->store_url, err));
    if (op->desired_state == DR_DESIRED_RUN) { /* a rollback may not need the other URLs */
        DR_TRY(dr_logins_check(job, err));
    }
    if (op->ended_at != 0) {
        return DR_OK;
    }
    /* A bucket that does not answer, or a damaged key, is for the steps to report. */
    return dr_encryption_check(q, op, err) == DR_REFUSED ? DR_REFUSED : DR_OK;
}

enum dr_code dr_claims_check_ability(struct pool *p, int64_t op_id, struct dr_err *err)
{
    struct dr_op op;
    DR_AUTO(json) json_t *job = nullptr;
    DR_TRY(dr_queue_op(p->config->queue, op_id, &op, err));
    const enum dr_code rc = dr_job_read_stored(p->config->queue, op_id, &job, err);
    DR_TRY(rc == DR_NOT_FOUND ? DR_OK : rc);
    dr_err_clear(err);
    return check_job(p, &op, job, err);
}
