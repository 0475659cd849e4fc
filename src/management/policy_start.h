/* SPDX-License-Identifier: Apache-2.0 */
/* Starts a daemon's policy runner from its configuration. Main thread. */
#pragma once

#include "management/config.h"
#include "management/policy/runner.h"

/* That of a daemon. NULL if `config` is, or after a failure, which is logged. */
struct dr_policy_runner *dr_policy_daemon_start(struct dr_queue *q,
                                                const struct dr_context *context,
                                                const struct dr_config *config, struct dr_log *log,
                                                atomic_bool *is_loading);
