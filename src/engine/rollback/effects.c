/* SPDX-License-Identifier: Apache-2.0 */
/* Announces what a rollback or a restore does to policies, cold tiers, certificates and erasures.
 * Any thread. */
#include "engine/rollback/effects.h"

#include <inttypes.h>

#include "engine/archive_registry/certificate.h"
#include "engine/expiry/erasures.h"
#include "engine/outside/outside.h"
#include "engine/queue/policies.h"
#include "engine/queue/tier.h"

constexpr size_t BLOCK_BYTES = 4096;

static enum dr_code warn_of_policy(struct dr_queue *q, int64_t op_id, struct dr_warnings *list,
                                   struct dr_err *err)
{
    struct dr_policy_rows rows = {};
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(BLOCK_BYTES);
    DR_TRY(dr_queue_policy_of_op(q, op_id, arena, &rows, err));
    if (rows.count == 0 || rows.at->is_removed) {
        return DR_OK;
    }
    const char *text = dr_arena_printf(arena,
                                       "this suspends policy %s, so that it does not take the "
                                       "items again; it does not run until you resume it",
                                       rows.at->name);
    dr_warnings_add(list, &(struct dr_warning){.code = DR_WARN_SUSPENDS_POLICY,
                                               .text = text,
                                               .policy = rows.at->name});
    return DR_OK;
}

static enum dr_code warn_of_certificate(struct dr_queue *q, int64_t op_id, struct dr_return how,
                                        struct dr_warnings *list, struct dr_err *err)
{
    DR_AUTO(json) json_t *facts = nullptr;
    DR_TRY(dr_certificate_read(q, op_id, &facts, err));
    if (facts == nullptr) {
        return DR_OK;
    }
    const char *change = "is withdrawn";
    if (how.is_restore) {
        change = how.is_copy ? "will list this copy" : "will no longer count as verified";
    }
    (void)dr_warn(list, DR_WARN_CHANGES_CERTIFICATE, "the certificate of operation %" PRId64 " %s",
                  op_id, change);
    return DR_OK;
}

/* An archive does not list its tier's files, and drover changes only files that it has recorded. */
static enum dr_code warn_of_tier(struct dr_queue *q, int64_t op_id, struct dr_warnings *list,
                                 struct dr_err *err)
{
    DR_AUTO(tier_op) struct dr_tier_op tier = {};
    DR_TRY(dr_queue_tier_op(q, op_id, &tier, err));
    if (tier.is_imported) {
        (void)dr_warn(list, DR_WARN_ABOUT_UNDO,
                      "the rows also stay in the cold tier %s, because operation %" PRId64
                      " was imported without the record of its files; remove them there yourself",
                      tier.place, op_id);
    }
    return DR_OK;
}

static enum dr_code warn_of_erasure(struct dr_queue *q, int64_t erasure, struct dr_return how,
                                    struct dr_warnings *list, struct dr_err *err)
{
    if (!how.is_copy) {
        (void)dr_warn(list, DR_WARN_REVOKES_ERASURE,
                      "the people who come back no longer count as erased by operation %" PRId64,
                      erasure);
        DR_TRY(dr_outside_warn_of_own(q, erasure, how.is_restore, list, err));
    }
    return dr_outside_warn_of_others(q, erasure, list, err);
}

enum dr_code dr_rollback_warn_of_effects(struct dr_queue *q, const struct dr_op *op,
                                         struct dr_return how, struct dr_warnings *list,
                                         struct dr_err *err)
{
    int64_t erasure = 0;
    if (!how.spares_policy) {
        DR_TRY(warn_of_policy(q, op->id, list, err));
    }
    if (!how.is_copy) {
        DR_TRY(warn_of_tier(q, op->id, list, err));
    }
    DR_TRY(warn_of_certificate(q, op->id, how, list, err));
    DR_TRY(dr_erasure_keeps(q, op, &erasure, err));
    /* The rollback of a part only repeats that of its erasure. */
    if (erasure == 0 || (!how.is_restore && erasure != op->id)) {
        return DR_OK;
    }
    DR_TRY(warn_of_certificate(q, erasure, how, list, err));
    return warn_of_erasure(q, erasure, how, list, err);
}

json_t *dr_rollback_effects(struct dr_queue *q, const struct dr_op *op)
{
    struct dr_err failure = {};
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(BLOCK_BYTES);
    struct dr_warnings *list = dr_warnings_create(arena);
    if (dr_rollback_warn_of_effects(q, op, (struct dr_return){}, list, &failure) != DR_OK) {
        (void)dr_warn(list, DR_WARN_NOT_CHECKED, "cannot tell what else the rollback changes: %s",
                      failure.msg);
    }
    dr_warnings_sort(list);
    return dr_warnings_to_json(list);
}
