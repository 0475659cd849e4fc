/* SPDX-License-Identifier: Apache-2.0 */
/* The reasons for which a store asks drover to wait. Their names appear in JSON answers, so they
 * must not change; docs/operating/operations.md lists them. */
#pragma once

#define DR_BRAKE_MAP(X)                                                                            \
    X(OTHER, "other")                                                                              \
    X(READ_ONLY, "read_only")                                                                      \
    X(REPLICA_DOWN, "replica_down")                                                                \
    X(REPLICA_LAG, "replica_lag")                                                                  \
    X(HISTORY_LENGTH, "history_length")                                                            \
    X(REPLICATION_SLOT, "replication_slot")                                                        \
    X(OLD_SNAPSHOT, "old_snapshot")                                                                \
    X(VACUUM, "vacuum")                                                                            \
    X(LOCK_WAITS, "lock_waits")                                                                    \
    X(THROTTLE_QUERY, "throttle_query")                                                            \
    X(LOADING, "loading")                                                                          \
    X(FORK, "fork")                                                                                \
    X(LATENCY, "latency")                                                                          \
    X(DISK_SPACE, "disk_space")                                                                    \
    X(WAL_SIZE, "wal_size")                                                                        \
    X(STATE_TRANSFER, "state_transfer")                                                            \
    X(FLOW_CONTROL, "flow_control")                                                                \
    X(DIRTY_CACHE, "dirty_cache")                                                                  \
    X(WRITE_TICKETS, "write_tickets")                                                              \
    X(WRITE_QUEUE, "write_queue")                                                                  \
    X(CHUNK_MIGRATION, "chunk_migration")                                                          \
    X(ARCHIVE, "archive")

enum dr_brake {
#define X(name, text) DR_BRAKE_##name,
    DR_BRAKE_MAP(X)
#undef X
};

const char *dr_brake_name(enum dr_brake brake);
