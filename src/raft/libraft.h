/* SPDX-License-Identifier: Apache-2.0 */
/* One interface to libraft 0.15 (Debian 12) and 0.22 (Debian 13). No other file asks for the
 * version or reads a member of struct raft. Only the node's thread may call these functions. */
#pragma once

#include <limits.h>
#include <raft.h>
#include <raft/uv.h>

#ifdef RAFT_VERSION_NUMBER /* 0.22 */

constexpr int LIBRAFT_APPLY_MAX = 1;        /* entries in one raft_apply() */
constexpr int LIBRAFT_ENDS_FAILED_WORK = 0; /* snapshot_finalize follows a failed snapshot_async */
constexpr int LIBRAFT_MISFILES_CHANGES = 1; /* see filter.c */

/* Turns off two limits that 0.15 does not have. With the first, a leader refuses entries until its
 * files are preallocated. With the second, a message may end before the leader's log does, and
 * rejoin.c could not tell when a member has caught up. */
static inline void libraft_lift_limits(struct raft *r)
{
    raft_set_capacity_threshold(r, 0);
    raft_set_max_inflight_entries(r, INT_MAX);
}

/* Otherwise all threads format their traces into the same buffers, even if nobody reads them. */
static inline void libraft_stop_tracing(struct raft *r, struct raft_io *io)
{
    r->tracer = nullptr;
    raft_uv_set_tracer(io, nullptr);
}

static inline bool libraft_is_changing_members(const struct raft *r)
{
    return r->configuration_uncommitted_index != 0;
}

static inline void libraft_set_transport_version(struct raft_uv_transport *t)
{
    t->version = 1;
}

/* 0.15 refuses a message with a version. Without one, 0.22 infers it from the length. */
static inline void libraft_clear_message_version(struct raft_message *m)
{
    m->append_entries.version = 0; /* the first member of every message */
}

static inline struct raft_request_vote_result libraft_vote(raft_term term, bool is_pre_vote)
{
    return (struct raft_request_vote_result){
        .version = 2, .term = term, .vote_granted = true, .pre_vote = is_pre_vote};
}

#else /* 0.15 */

constexpr int LIBRAFT_APPLY_MAX = INT_MAX;
constexpr int LIBRAFT_ENDS_FAILED_WORK = 1;
constexpr int LIBRAFT_MISFILES_CHANGES = 0;

#define RAFT_APPEND_ENTRIES RAFT_IO_APPEND_ENTRIES
#define RAFT_APPEND_ENTRIES_RESULT RAFT_IO_APPEND_ENTRIES_RESULT
#define RAFT_REQUEST_VOTE RAFT_IO_REQUEST_VOTE
#define RAFT_REQUEST_VOTE_RESULT RAFT_IO_REQUEST_VOTE_RESULT
#define RAFT_INSTALL_SNAPSHOT RAFT_IO_INSTALL_SNAPSHOT
#define RAFT_TIMEOUT_NOW RAFT_IO_TIMEOUT_NOW

#define libraft_lift_limits(r) ((void)(r))
#define libraft_stop_tracing(r, io) ((void)(r))
#define libraft_set_transport_version(t) ((void)(t))
#define libraft_clear_message_version(m) ((void)(m))
#define raft_current_term(r) ((r)->current_term)
#define raft_commit_index(r) ((r)->commit_index)

/* The index stays set when a snapshot replaces the change. */
static inline bool libraft_is_changing_members(const struct raft *r)
{
    return r->configuration_uncommitted_index > r->last_applied;
}

static inline struct raft_request_vote_result libraft_vote(raft_term term, bool is_pre_vote)
{
    return (struct raft_request_vote_result){
        .term = term, .vote_granted = true, .pre_vote = TO_RAFT_TRIBOOL(is_pre_vote)};
}

#endif

/* Both versions document the following members, and neither has a function for them. */

static inline void *libraft_data(const struct raft *r)
{
    return r->data;
}

static inline void libraft_set_data(struct raft *r, void *data)
{
    r->data = data;
}

static inline raft_index libraft_stored_index(const struct raft *r)
{
    return r->last_stored;
}

static inline const struct raft_configuration *libraft_members(const struct raft *r)
{
    return &r->configuration;
}

static inline bool libraft_is_handing_over(const struct raft *r)
{
    return r->transfer != nullptr;
}
