/* SPDX-License-Identifier: Apache-2.0 */
/* Notices a state that has come back from a backup or from elsewhere. It may have forgotten a
 * pause, a rollback or a legal hold, so its policies wait for a person. Any thread.
 *
 *     what happened                              what shows it
 *     an older queue.db or database is in use    its mark is ahead
 * (engine/archive_registry/generation.h) a whole folder or a dump was put back      the file or
 * table is another one operations were imported or migrated       their origin */
#include <stdio.h>

#include "engine/archive_registry/generation.h"
#include "engine/queue/generation.h"
#include "management/policy/policy_private.h"

constexpr size_t NUMBER_BYTES = 24;

static enum dr_code suspend(void *arg, struct dr_policy_change *c, struct dr_err *err)
{
    const char *reason = arg;
    c->is_changed = true;
    if (!policy_is_halted(&c->policy)) {
        c->policy.halt = DR_HALT_RESTORED;
        c->policy.halt_by = c->by = DR_BY_GUARD;
        c->policy.halt_reason = reason;
        c->policy.halt_at = c->now;
        c->audit = dr_arena_printf(c->arena, "policy %s suspended: %s", c->policy.name, reason);
    }
    return DR_OK;
}

static enum dr_code suspend_all(struct dr_queue *q, const char *reason, struct dr_err *err)
{
    struct dr_policy_rows rows = {};
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(POLICY_ARENA_BYTES);
    DR_TRY(dr_queue_policies(q, nullptr, 0, a, &rows, err));
    DR_AUTO(free) const char **names = dr_calloc(rows.count + 1, sizeof *names);
    for (size_t i = 0; i < rows.count; i++) {
        names[i] = rows.at[i].name;
    }
    struct dr_policy_changes all = {
        .names = names, .count = rows.count, .change = suspend, .arg = (void *)reason};
    return dr_queue_change_policies(q, &all, err);
}

enum dr_code dr_policy_find_restored(struct dr_queue *q, struct policy_restored *out,
                                     struct dr_err *err)
{
    char copy[DR_ERR_BYTES];
    char imported[DR_ERR_BYTES];
    int64_t imported_op = 0;
    char accepted_at[DR_ERR_BYTES];
    *out = (struct policy_restored){};
    dr_registry_compare_generation(q, false); /* the bucket's is compared when a run is stored */
    DR_TRY(dr_queue_policy_fact(q, "copy", copy, err));
    DR_TRY(dr_queue_policy_fact(q, "imported", imported, err));
    DR_TRY(dr_queue_policy_fact(q, DR_FACT_RESTORED_AT, out->restored_at, err));
    DR_TRY(dr_queue_policy_fact(q, "accepted_restore", accepted_at, err));
    DR_TRY(dr_queue_policy_versions(q, &out->versions, err));
    (void)dr_parse_i64(imported, &imported_op);
    if (strcmp(out->restored_at, accepted_at) != 0) {
        out->reason = "the state is older than it was, or a copy, probably from a backup";
    } else if (out->versions.imported_op > imported_op) {
        out->reason = "operations were imported or migrated into this state";
    } else if (copy[0] != '\0' && strcmp(copy, out->versions.copy) != 0) {
        out->reason = "the state is a copy, probably from a backup";
    }
    out->is_first_look = copy[0] == '\0';
    return DR_OK;
}

enum dr_code dr_policy_accept_state(struct dr_queue *q, const struct policy_restored *found,
                                    struct dr_err *err)
{
    char number[NUMBER_BYTES];
    DR_TRY(found->reason != nullptr ? suspend_all(q, found->reason, err) : DR_OK);
    if (found->reason == nullptr && !found->is_first_look) {
        return DR_OK;
    }
    (void)snprintf(number, sizeof number, "%lld", (long long)found->versions.imported_op);
    DR_TRY(dr_queue_set_policy_fact(q, "imported", number, err));
    DR_TRY(dr_queue_set_policy_fact(q, "copy", found->versions.copy, err));
    return dr_queue_set_policy_fact(q, "accepted_restore", found->restored_at, err);
}

enum dr_code dr_policy_check_restored(struct dr_queue *q, struct dr_err *err)
{
    struct policy_restored found;
    DR_TRY(dr_policy_find_restored(q, &found, err));
    /* Without policies, it is left for dr_policy_sync to find. */
    return found.versions.version != 0 ? dr_policy_accept_state(q, &found, err) : DR_OK;
}
