/* SPDX-License-Identifier: Apache-2.0 */
/* Retention policies, as the queue knows them. The command line and the API both call these, and
 * docs/guides/policies.md describes the JSON. Any thread. Calls block for the queue, and ask no
 * store. */
#pragma once

#include "base/str.h"
#include "engine/queue/queue.h"

#define DR_POLICY_FIRST_RUN "first_run" /* the cause of an approval */

constexpr int DR_POLICIES_MAX = 10000;
constexpr int DR_POLICY_NAME_BYTES = 96;
/* of each policy, and always those whose operation is kept */
constexpr int DR_POLICY_RUNS_KEPT = 1000;
constexpr int DR_POLICY_RUNS_LISTED_MAX = 100000;

/* {"file": {"path", "error"}, "policies": [...]}, by name. Release *out with json_decref. Like all
 * that read policies or runs here, except dr_policy_events, it first does what dr_policy_settle
 * does (runner.h). So it may suspend policies, and start or stop their operations. */
DR_MUST enum dr_code dr_policy_list(struct dr_queue *q, json_t **out, struct dr_err *err);
/* One of them, with the same effects. DR_NOT_FOUND for an unknown or removed name. */
DR_MUST enum dr_code dr_policy_show(struct dr_queue *q, const char *name, json_t **out,
                                    struct dr_err *err);
/* Always DR_NOT_FOUND. */
enum dr_code dr_policy_fail_unknown(const char *name, struct dr_err *err);

enum dr_policy_trouble {
    DR_POLICY_FAILED,
    DR_POLICY_SILENT,
    DR_POLICY_OVERDUE,
    DR_POLICY_BEHIND,
    DR_POLICY_WAITING,
    DR_POLICY_SUSPENDED,
    DR_POLICY_IS_PAUSED,
};
/* For a policy of the list. Pure. */
bool dr_policy_has_trouble(const json_t *policy, enum dr_policy_trouble trouble);

struct dr_policy_runs_query {
    const char *name; /* NULL: all policies, also removed ones. Otherwise it may be DR_NOT_FOUND */
    dr_wall_ms since; /* the earliest start, or 0 */
    int64_t before;   /* only lower ids; 0: from the newest */
    uint32_t limit;   /* 1 to DR_POLICY_RUNS_LISTED_MAX */
};
/* {"runs": [...]}, newest first. Settles first, like dr_policy_list. */
DR_MUST enum dr_code dr_policy_runs(struct dr_queue *q, const struct dr_policy_runs_query *query,
                                    json_t **out, struct dr_err *err);

enum dr_policy_verb {
    DR_POLICY_PAUSE,
    DR_POLICY_RESUME, /* also ends a suspension; it never approves */
    DR_POLICY_RUN,    /* queues a run, which the daemon starts within a second or two */
    DR_POLICY_APPROVE,
    DR_POLICY_REJECT,
};
struct dr_policy_order {
    enum dr_policy_verb verb;
    const char *name;
    const char *by;
    const char *reason;      /* may be NULL */
    const char *approval_id; /* to approve or reject: the "id" of the approval that was shown */
};
/* Durable, and in the audit. *out (may be NULL) is the policy as dr_policy_list shows it now.
 * DR_NOT_FOUND for an unknown name, DR_REFUSED if its state does not allow this, and DR_CONFLICT if
 * another approval has replaced the one that was shown. Settles first, like dr_policy_list, even if
 * it then fails. Except for a run, it writes the archive's generation. An approval accepts the job,
 * and queues a waiting run again with its child tables accepted. */
DR_MUST enum dr_code dr_policy_steer(struct dr_queue *q, const struct dr_policy_order *order,
                                     json_t **out, struct dr_err *err);

/* Appends the drover_policy_* metrics as Prometheus text; nothing if the queue cannot be read.
 * Settles first, like dr_policy_list. */
void dr_policy_metrics(struct dr_queue *q, struct dr_str *out);

/* What a notification tells: an array of {"id", "event", "text", "run"} for each run that waits for
 * approval, or whose plan has failed at `since` or later. */
DR_MUST enum dr_code dr_policy_events(struct dr_queue *q, dr_wall_ms since, json_t **out,
                                      struct dr_err *err);
