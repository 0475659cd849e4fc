/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a follower from becoming a candidate while it writes entries. Runs on the node's thread.
 *
 * libraft 0.15 adopts a change of members when its write ends, but only if the node is still a
 * follower then. A node elected in between would lead with the old members and never send the new
 * one another entry. So both ways into an election, the timer and a handover, wait for the disk. */
#include "raft/raft_private.h"

static struct dr_node *node_of(const struct raft_io *io)
{
    const struct raft *raft = io->data;
    return raft->data;
}

static bool is_writing(struct dr_node *n)
{
    return n->raft.state == RAFT_FOLLOWER && n->raft.last_stored < raft_last_index(&n->raft);
}

static void on_message(struct raft_io *io, struct raft_message *message)
{
    struct dr_node *n = node_of(io);
    struct candidacy *c = &n->candidacy;
    if (!dr_rejoin_admit(n, message)) {
        return;
    }
    if (message->type != RAFT_IO_TIMEOUT_NOW || !is_writing(n)) {
        c->receive(io, message);
        return;
    }
    c->handover = *message;
    c->handover.server_address = ""; /* borrowed, and not needed: a handover gets no reply */
    c->has_handover = true;
}

static void on_tick(struct raft_io *io)
{
    struct dr_node *n = node_of(io);
    struct candidacy *c = &n->candidacy;
    if (is_writing(n) || dr_rejoin_is_abstaining(n)) {
        return;
    }
    if (c->has_handover) { /* libraft ignores it if the term or the log has moved on */
        c->has_handover = false;
        c->receive(io, &c->handover);
    }
    c->tick(io);
    struct raft_message vote;
    while (!n->is_closing && dr_rejoin_next_vote(n, &vote)) {
        c->receive(io, &vote);
    }
}

static int start_io(struct raft_io *io, unsigned tick_ms, raft_io_tick_cb tick,
                    raft_io_recv_cb receive)
{
    struct candidacy *c = &node_of(io)->candidacy;
    c->tick = tick;
    c->receive = receive;
    return c->start(io, tick_ms, on_tick, on_message);
}

void dr_candidacy_guard(struct dr_node *n)
{
    n->candidacy = (struct candidacy){.start = n->io.start};
    n->io.start = start_io;
}
