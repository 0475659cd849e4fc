/* SPDX-License-Identifier: Apache-2.0 */
/* Why an operation is not moving. The names are stored in the queue and appear in JSON answers, so
 * they must not change; docs/operating/operations.md explains them. Pure. */
#pragma once

#define DR_CAUSE_MAP(X)                                                                            \
    X(NONE, "")                                                                                    \
    X(USER, "user")                                                                                \
    X(MAX_ITEMS, "max_items")                                                                      \
    X(DRIFT, "drift")                                                                              \
    X(RUN_TIME, "run_time")                                                                        \
    X(QUIET_HOURS, "quiet_hours")                                                                  \
    X(DISK_FULL, "disk_full")                                                                      \
    X(BRAKE, "brake")                                                                              \
    X(CONFIRMATION, "confirmation")                                                                \
    X(GRACE_PERIOD, "hold")                                                                        \
    X(RETRY, "retry")                                                                              \
    X(QUARANTINE, "quarantine")                                                                    \
    X(INCOMPLETE, "incomplete")                                                                    \
    X(NO_DAEMON, "no_daemon")                                                                      \
    X(CHILD, "child")                                                                              \
    X(SUPERSEDED, "superseded")                                                                    \
    X(OTHER, "other")

enum dr_cause {
#define X(name, text) DR_CAUSE_##name,
    DR_CAUSE_MAP(X)
#undef X
        DR_CAUSE_COUNT
};

const char *dr_cause_name(enum dr_cause cause);
/* DR_CAUSE_OTHER for an unknown name. */
enum dr_cause dr_cause_of_name(const char *name);
