/* SPDX-License-Identifier: Apache-2.0 */
/* Retries temporary failures a limited number of times, and reports all other findings. Paused,
 * held and planned operations are left alone. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "engine/archive_registry/registry.h"
#include "engine/encryption/encryption.h"
#include "engine/queue/outcome.h"
#include "management/health_private.h"
#include "tables/health/health.h"

constexpr int RETRIES_MAX = 3;
constexpr int STEPS_MAX = 256;

struct recovery {
    struct dr_queue *queue;
    const struct dr_context *context;
    const char *by, *keep;
    json_t *actions, *recovered, *failed, *person;
};

static enum dr_code act(struct recovery *v, const char *action, struct dr_err *err)
{
    return dr_json_add(v->actions, json_string(action), err);
}

static enum dr_code fail(struct recovery *v, const char *what, const char *error,
                         struct dr_err *err)
{
    return dr_json_add(v->failed, json_pack("{s:s, s:s}", "what", what, "error", error), err);
}

static enum dr_code ask_person(struct recovery *v, const char *what, const char *why,
                               struct dr_err *err)
{
    return dr_json_add(v->person, json_pack("{s:s, s:s}", "what", what, "why", why), err);
}

/* --- quarantined steps -------------------------------------------------------------------------
 */

/* The number of tries shows the class of the error: a permanent one is quarantined at once, a
 * temporary one only after retries. */
static bool can_heal(const struct dr_step *s)
{
    return s->status == DR_S_UNDO_FAILED || s->tries > 0;
}

static enum dr_code put_back(struct recovery *v, const struct dr_step *s, struct dr_err *err)
{
    char note[64];
    char what[96];
    const struct dr_audit_event retry = {.type = DR_AUDIT_RECOVERY_RETRY, .step_id = s->id};
    uint64_t retries = 0;
    uint64_t count = 0;
    struct dr_err failure = {};
    (void)snprintf(what, sizeof what, "operation %" PRId64 ", step %" PRId64, s->op_id, s->id);
    if (!can_heal(s)) {
        return ask_person(v, what, dr_encryption_conceal(s->last_error), err);
    }
    DR_TRY(dr_queue_count_events(v->queue, s->op_id, &retry, &retries, err));
    if (retries >= RETRIES_MAX) {
        return ask_person(v, what, dr_encryption_conceal(s->last_error), err);
    }
    /* Write the audit entry first, so that a crash can lose a try but never add one. */
    (void)snprintf(note, sizeof note, "recovery: step %" PRId64 " put back", s->id);
    DR_TRY(dr_queue_audit_event(v->queue, s->op_id, v->by, note, &retry, err));
    if (dr_queue_retry(v->queue, s->op_id, s->id, nullptr, v->by, &count, &failure) != DR_OK) {
        return fail(v, what, failure.msg, err);
    }
    return count == 0 ? DR_OK : dr_json_add(v->recovered, json_string(what), err);
}

/* True if the operation is meant to be making progress. */
static bool is_wanted(const struct dr_op *op)
{
    return op->desired_state == DR_DESIRED_RUN || op->desired_state == DR_DESIRED_ROLLBACK;
}

static enum dr_code put_steps_back(struct recovery *v, const struct dr_op *op,
                                   enum dr_step_status status, struct dr_err *err)
{
    uint32_t count = 0;
    if (op->count[status] == 0) {
        return DR_OK;
    }
    DR_AUTO(free) struct dr_step *step = dr_calloc(STEPS_MAX, sizeof *step);
    DR_TRY(dr_queue_steps(v->queue, op->id, status, 0, step, STEPS_MAX, &count, err));
    for (uint32_t i = 0; i < count; i++) {
        DR_TRY(put_back(v, &step[i], err));
    }
    return DR_OK;
}

static enum dr_code heal_op(struct recovery *v, int64_t op_id, struct dr_err *err)
{
    DR_AUTO(free) struct dr_op *op = dr_calloc(1, sizeof *op);
    enum dr_code rc = dr_queue_op(v->queue, op_id, op, err);
    if (rc == DR_NOT_FOUND) { /* removed since the check */
        dr_err_clear(err);
        return DR_OK;
    }
    DR_TRY(rc);
    if (is_wanted(op)) { /* the desired state may have changed since the check */
        DR_TRY(put_steps_back(v, op, DR_S_FAILED, err));
        DR_TRY(put_steps_back(v, op, DR_S_UNDO_FAILED, err));
    }
    return DR_OK;
}

static enum dr_code heal_ops(struct recovery *v, const struct dr_finding *f, struct dr_err *err)
{
    DR_TRY(act(v, "quarantined steps with temporary errors will be tried again", err));
    DR_JSON_EACH (one, f->details) {
        DR_TRY(heal_op(v, dr_json_get_integer(one, "operation"), err));
    }
    return DR_OK;
}

/* --- the rest ----------------------------------------------------------------------------------
 */

static enum dr_code sweep_leases(struct recovery *v, struct dr_err *err)
{
    uint64_t moved = 0;
    char what[64];
    DR_TRY(dr_queue_sweep(v->queue, &moved, err));
    if (moved > 0) {
        (void)snprintf(what, sizeof what, "%" PRIu64 " dead leases", moved);
        DR_TRY(dr_json_add(v->recovered, json_string(what), err));
    }
    return act(v, "dead leases were swept", err);
}

static enum dr_code clean(struct recovery *v, struct dr_err *err)
{
    struct dr_cleanup_ages ages;
    struct dr_err failure = {};
    DR_AUTO(json) json_t *result = nullptr;
    char what[64];
    dr_cleanup_ages_default(&ages);
    enum dr_code did = dr_cleanup_run(v->queue, v->context, DR_CLEAN_CLUSTERS, &ages, false, v->by,
                                      &result, &failure);
    DR_TRY(act(v, "leftovers were cleaned up", err));
    if (did != DR_OK) {
        DR_TRY(fail(v, "cleanup", failure.msg, err));
    }
    json_int_t count = dr_json_get_integer(result, "resources_cleaned");
    if (count > 0) {
        (void)snprintf(what, sizeof what, "%lld leftovers", (long long)count);
        DR_TRY(dr_json_add(v->recovered, json_string(what), err));
    }
    const json_t *left =
        json_object_get(json_array_get(json_object_get(result, "actions_taken"), 0), "left");
    DR_JSON_EACH (one, left) {
        DR_TRY(ask_person(v, dr_json_get_text(one, "what"), dr_json_get_text(one, "error"), err));
    }
    if (json_array_extend(v->failed, json_object_get(result, "errors")) != 0 && result != nullptr) {
        return dr_fail_text(err);
    }
    return DR_OK;
}

static enum dr_code revive(struct recovery *v, const struct dr_finding *f, struct dr_err *err)
{
    size_t first = json_array_size(v->recovered);
    size_t failures = json_array_size(v->failed);
    DR_TRY(dr_table_repair_clusters(v->context, v->keep, v->recovered, v->failed, err));
    for (size_t i = first; i < json_array_size(v->recovered); i++) {
        DR_TRY(act(v, json_string_value(json_array_get(v->recovered, i)), err));
    }
    return json_array_size(v->failed) > failures ? ask_person(v, f->type, f->advice, err) : DR_OK;
}

/* A manifest can be written again from the queue. A segment needs a backup. */
static enum dr_code repair_manifests(struct recovery *v, const struct dr_finding *f,
                                     struct dr_err *err)
{
    for (size_t i = 0; i < json_array_size(f->details); i++) {
        char what[64];
        struct dr_err failure = {};
        const json_t *one = json_array_get(f->details, i);
        const int64_t op_id = dr_json_get_integer(one, "operation");
        (void)snprintf(what, sizeof what, "the archive of operation %" PRId64, op_id);
        if (dr_json_get_integer(one, "segments") > 0) {
            DR_TRY(ask_person(v, what, f->advice, err));
        } else if (dr_registry_repair(v->queue, op_id, &failure) != DR_OK) {
            DR_TRY(fail(v, what, failure.msg, err));
        } else {
            DR_TRY(dr_json_add(v->recovered, json_string(what), err));
        }
    }
    return DR_OK;
}

/* Chooses the remedy for a type of finding. */
static const struct answer {
    const char *type;
    enum { HEAL_OPS, CLEAN, SWEEP, REVIVE, REPAIR, TELL } how;
} answers[] = {
    {"failed_operations", HEAL_OPS},  {"rollback_failures", HEAL_OPS},
    {"quarantine", HEAL_OPS},         {"orphaned_resources", CLEAN},
    {"cleanup_failing", CLEAN},       {"dead_workers", SWEEP},
    {"stuck_operations", TELL},       {"owner_missing", TELL},
    {"table_mismatch", TELL},         {"under_replicated", TELL},
    {"unreachable_nodes", TELL},      {"high_queue_depth", TELL},
    {"non_primary_clusters", REVIVE}, {"damaged_archives", REPAIR},
    {"incomplete_rollbacks", TELL},   {"overdue_archives", TELL},
    {"orphaned_archives", TELL},      {"outdated_queue", TELL},
    {"low_disk_space", TELL},         {"locked_archives", TELL},
    {"unreachable_archives", TELL},   {"overdue_erasures", TELL},
    {"unfinalized_erasures", TELL},   {"wrong_policy_file", TELL},
    {"failed_policies", TELL},        {"silent_policies", TELL},
    {"overdue_policies", TELL},       {"waiting_policies", TELL},
    {"lagging_policies", TELL},       {"suspended_policies", TELL},
    {"shrunken_holds", TELL},         {"uncounted_holds", TELL},
    {"detached_partitions", TELL},    {"old_key_versions", TELL},
    {"restored_state", TELL},         {"waiting_tasks", TELL},
    {"unverified_erasures", TELL},    {"failed_reload", TELL},
};

static enum dr_code answer_all(struct recovery *v, const struct dr_health_report *r,
                               struct dr_err *err)
{
    bool is_clean = false;
    DR_TRY(r->count == 0 ? DR_OK : sweep_leases(v, err));
    for (uint32_t i = 0; i < r->count; i++) {
        const struct dr_finding *f = &r->finding[i];
        for (size_t n = 0; n < sizeof answers / sizeof answers[0]; n++) {
            if (strcmp(answers[n].type, f->type) != 0) {
                continue;
            }
            switch (answers[n].how) {
            case HEAL_OPS:
                DR_TRY(heal_ops(v, f, err));
                break;
            case CLEAN:
                DR_TRY(is_clean ? DR_OK : clean(v, err));
                is_clean = true;
                break;
            case REVIVE:
                DR_TRY(revive(v, f, err));
                break;
            case REPAIR:
                DR_TRY(repair_manifests(v, f, err));
                break;
            case SWEEP:
                break;
            case TELL:
                DR_TRY(ask_person(v, f->type, f->advice, err));
                break;
            }
        }
    }
    return DR_OK;
}

static void dr_auto_recovery(struct recovery *v)
{
    json_decref(v->actions);
    json_decref(v->recovered);
    json_decref(v->failed);
    json_decref(v->person);
}

enum dr_code dr_health_recover(struct dr_queue *q, const struct dr_context *context,
                               const struct dr_health_report *r, const char *by, const char *keep,
                               json_t **out, struct dr_err *err)
{
    char at[32];
    char what[256];
    DR_AUTO(recovery)
    struct recovery v = {.queue = q,
                         .context = context,
                         .by = by,
                         .keep = keep,
                         .actions = json_array(),
                         .recovered = json_array(),
                         .failed = json_array(),
                         .person = json_array()};
    *out = nullptr;
    DR_TRY(dr_queue_own(q, err));
    DR_TRY(answer_all(&v, r, err));
    if (json_array_size(v.recovered) > 0) {
        (void)snprintf(what, sizeof what, "recovery: %zu recovered, %zu failed%s%.150s",
                       json_array_size(v.recovered), json_array_size(v.failed),
                       keep[0] == '\0' ? "" : ", keeping ", keep);
        DR_TRY(dr_queue_audit(q, 0, by, what, err));
    }
    *out = json_pack("{s:s, s:O, s:O, s:O, s:O}", "timestamp",
                     dr_wall_text(dr_wall_now(), at, sizeof at), "actions_taken", v.actions,
                     "recovered", v.recovered, "failed", v.failed, "needs_a_person", v.person);
    if (*out == nullptr) {
        return dr_fail_text(err);
    }
    return DR_OK;
}
