/* SPDX-License-Identifier: Apache-2.0 */
/* The forced election, for a cluster in which too many peers have lost their folders to elect a
 * leader. Every voter must answer, so no part of the cluster can go on elsewhere. Any thread. */
#include <inttypes.h>
#include <string.h>

#include "collections/peer/peer.h"

struct election {
    struct dr_node_status status;
    uint32_t voter_count, lost_count;
    struct peer_call voter[DR_NODE_MEMBERS_MAX]; /* the others */
    uint64_t lost[DR_NODE_MEMBERS_MAX];
};

static enum dr_code judge_voter(struct election *e, const struct peer_call *call,
                                struct dr_err *err)
{
    const json_t *hello = call->reply.result;
    if (dr_peers_judge(call, err) != DR_OK) {
        dr_wrap(err, "every peer must run for a forced election, with an empty folder if it has "
                     "lost its own");
        return DR_UNREACHABLE;
    }
    if (dr_json_get_count(hello, "peer_id") != call->peer_id) {
        return dr_fail(err, DR_REFUSED, "%s must run with --raft-id %" PRIu64, call->uri,
                       call->peer_id);
    }
    if (!dr_json_get_flag(hello, "is_abstaining")) {
        return DR_OK;
    }
    if (dr_json_get_count(hello, "last_index") > e->status.last_index) {
        return dr_fail(err, DR_REFUSED,
                       "peer %" PRIu64 " has log entries that this peer lacks: ask another intact "
                       "peer, or give them up by moving its folder away",
                       call->peer_id);
    }
    e->lost[e->lost_count++] = call->peer_id;
    return DR_OK;
}

static enum dr_code find_lost(struct dr_cluster *c, struct election *e, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    DR_AUTO(json) json_t *body = json_object();
    for (uint32_t i = 0; i < e->status.member_count; i++) {
        const struct dr_node_member *m = &e->status.member[i];
        if (m->role == DR_NODE_VOTER && m->id != c->id) {
            struct peer_call *call = &e->voter[e->voter_count++];
            dr_folder_address(c, m->id, call);
            call->name = "hello";
            call->body = body;
        }
    }
    dr_peers_ask(c, e->voter, e->voter_count, PEER_LOOK_MS);
    for (uint32_t i = 0; rc == DR_OK && i < e->voter_count; i++) {
        rc = judge_voter(e, &e->voter[i], err);
    }
    dr_peers_call_fini(e->voter, e->voter_count);
    return rc;
}

static enum dr_code await_leader(struct dr_cluster *c, struct dr_err *err)
{
    uint64_t leader = 0;
    DR_TRY(dr_node_wait_leader(c->node, DR_CLUSTER_TIMEOUT_MS, &leader, err));
    return dr_member_sync(
        c, err); /* the leader may be one that is gone, until a quorum has confirmed it */
}

static enum dr_code elect(struct dr_cluster *c, const struct dr_cluster_caller *who,
                          struct election *e, struct dr_err *err)
{
    dr_node_status(c->node, &e->status);
    if (e->status.is_abstaining || !e->status.is_voter) {
        return dr_fail(err, DR_REFUSED, "this peer cannot lead: ask one that has kept its folder");
    }
    DR_TRY(find_lost(c, e, err));
    dr_log(c->log, DR_LOG_WARN, "forcing an election", "audit=yes lost_folders=%u by=%s",
           e->lost_count, who->who == nullptr ? "unknown" : who->who);
    dr_node_waive_votes(c->node, e->lost, e->lost_count);
    enum dr_code rc = await_leader(c, err);
    dr_node_waive_votes(c->node, nullptr, 0);
    if (rc != DR_OK) {
        dr_wrap(err, "this peer was not elected; try another intact peer, whose log may be newer");
    }
    return rc;
}

void dr_cluster_force_election(struct dr_cluster *c, const struct dr_cluster_caller *who,
                               struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    memset(reply, 0, sizeof *reply);
    if (!dr_reply_need_cluster(c, reply)) {
        return;
    }
    DR_AUTO(free) struct election *e = dr_calloc(1, sizeof *e);
    if (elect(c, who, e, &err) == DR_OK) {
        dr_reply_true(reply);
    } else {
        dr_reply_err(reply, &err);
    }
}
