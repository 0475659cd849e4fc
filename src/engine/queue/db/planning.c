/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the claim on an idempotency key as a document whose content is the daemon's id. */
#include "engine/queue/planning.h"

#include <stdio.h>
#include <string.h>

#include "base/hash.h"
#include "engine/queue/db/queue_private.h"

/* A key may name a person, so the stored hash is too short to identify anybody. Two keys with one
 * hash are only planned one after the other. */
constexpr int HASH_COUNT = 1 << 20;
constexpr size_t NAME_BYTES = 32;

struct key_claim {
    char name[NAME_BYTES];
    char daemon[NAME_BYTES];
    int64_t is_claimed;
};

static struct key_claim describe_claim(struct dr_queue *q, const char *key)
{
    struct key_claim claim = {};
    const uint64_t hash = dr_fnv1a(DR_FNV_START, key, strlen(key));
    (void)snprintf(claim.name, sizeof claim.name, "planning/%u", (unsigned)(hash % HASH_COUNT));
    (void)snprintf(claim.daemon, sizeof claim.daemon, "%lld", (long long)atomic_load(&q->owner));
    return claim;
}

static enum dr_code run_claim(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char expire[] = "DELETE FROM documents WHERE name LIKE 'planning/%' AND content"
                                 " NOT IN (SELECT CAST(id AS text) FROM live_daemons)";
    static const char add[] = "INSERT INTO documents VALUES(?, ?) ON CONFLICT(name) DO NOTHING";
    static const char count[] = "SELECT count(*) FROM documents WHERE name=? AND content=?";
    struct key_claim *claim = job->arg;
    job->is_quiet = true;
    DR_TRY(dr_q_run(&q->w, err, expire, ""));
    DR_TRY(dr_q_run(&q->w, err, add, "ss", claim->name, claim->daemon));
    return dr_q_int(&q->w, &claim->is_claimed, 0, err, count, "ss", claim->name, claim->daemon);
}

enum dr_code dr_queue_claim_key(struct dr_queue *q, const char *key, bool *is_claimed_out,
                                struct dr_err *err)
{
    *is_claimed_out = !dr_queue_is_shared(q);
    if (*is_claimed_out) {
        return DR_OK;
    }
    struct key_claim claim = describe_claim(q, key);
    DR_TRY(dr_q_commit(q, run_claim, &claim, err));
    *is_claimed_out = claim.is_claimed != 0;
    return DR_OK;
}

static enum dr_code run_release(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] = "DELETE FROM documents WHERE name=? AND content=?";
    const struct key_claim *claim = job->arg;
    job->is_quiet = true;
    return dr_q_run(&q->w, err, sql, "ss", claim->name, claim->daemon);
}

enum dr_code dr_queue_release_key(struct dr_queue *q, const char *key, struct dr_err *err)
{
    if (!dr_queue_is_shared(q)) {
        return DR_OK;
    }
    struct key_claim claim = describe_claim(q, key);
    return dr_q_commit(q, run_release, &claim, err);
}
