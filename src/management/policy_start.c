/* SPDX-License-Identifier: Apache-2.0 */
/* Starts a daemon's policy runner from its configuration. Main thread. */
#include "management/policy_start.h"

struct dr_policy_runner *dr_policy_daemon_start(struct dr_queue *q,
                                                const struct dr_context *context,
                                                const struct dr_config *config, struct dr_log *log,
                                                atomic_bool *is_loading)
{
    struct dr_policy_runner *r = nullptr;
    struct dr_err err = {};
    if (config == nullptr || context == nullptr) {
        return nullptr;
    }
    const struct dr_policy_runner_config c = {.queue = q,
                                              .context = context,
                                              .rules = &config->rules,
                                              .log = log,
                                              .path = config->policies,
                                              .is_loading = is_loading};
    if (dr_policy_runner_start(&c, &r, &err) != DR_OK) {
        dr_log_err(log, DR_LOG_ERROR, "policies will not run", &err);
    }
    return r;
}
