/* SPDX-License-Identifier: Apache-2.0 */
/* Stands between libraft and its I/O (struct raft_io). It shows the messages to rejoin.c and
 * contact.c, and keeps libraft away from its own defects. Runs on the node's thread. */
#include <string.h>

#include "base/mem.h"
#include "raft/raft_private.h"

static struct dr_node *node_of(const struct raft_io *io)
{
    return libraft_data(io->data);
}

/* 0.15 adopts a change of members when its write ends, but only if the node is still a follower
 * then. A node elected in between would lead with the old members and never send the new one
 * another entry. So both ways into an election, the timer and a handover, wait for the disk. */
static bool is_writing(struct dr_node *n)
{
    return raft_state(&n->raft) == RAFT_FOLLOWER &&
           libraft_stored_index(&n->raft) < raft_last_index(&n->raft);
}

/* --- incoming --- */

static void release(struct raft_message *message)
{
    if (message->type == RAFT_APPEND_ENTRIES && message->append_entries.n_entries > 0) {
        raft_free(message->append_entries.entries[0].batch);
        raft_free(message->append_entries.entries);
    } else if (message->type == RAFT_INSTALL_SNAPSHOT) {
        raft_configuration_close(&message->install_snapshot.conf);
        raft_free(message->install_snapshot.data.base);
    }
}

/* Moves the first `count` entries of `rest` to a message of their own. False without memory. */
static bool split_entries(struct raft_append_entries *rest, unsigned count,
                          struct raft_append_entries *head_out)
{
    const char *from = rest->entries[0].buf.base; /* the entries lie in order in one batch */
    size_t bytes = (size_t)((const char *)rest->entries[count].buf.base - from);
    struct raft_entry *entries = raft_malloc(dr_array_bytes(count, sizeof *entries));
    char *batch = raft_malloc(bytes);
    if (entries == nullptr || batch == nullptr) {
        raft_free(entries);
        raft_free(batch);
        return false;
    }
    memcpy(batch, from, bytes);
    for (unsigned i = 0; i < count; i++) {
        entries[i] = rest->entries[i];
        entries[i].batch = batch;
        entries[i].buf.base = batch + ((const char *)entries[i].buf.base - from);
    }
    *head_out = *rest;
    head_out->entries = entries;
    head_out->n_entries = count;
    rest->prev_log_index += count;
    rest->prev_log_term = entries[count - 1].term;
    rest->n_entries -= count;
    memmove(rest->entries, rest->entries + count, rest->n_entries * sizeof *entries);
    return true;
}

/* A message vouches for the log only up to its own end. Beyond that, 0.15 would commit the entries
 * of an old leader, and 0.22 would move its commit index back and abort. */
static void pass_entries(struct dr_node *n, struct raft_message *message)
{
    struct raft_append_entries *sent = &message->append_entries;
    const raft_index last = sent->prev_log_index + sent->n_entries;
    sent->leader_commit = sent->leader_commit < last ? sent->leader_commit : last;
    n->filter.receive(&n->io, message);
}

/* The commit of one change of members must be seen before the next change takes its place. */
static void pass_part(struct dr_node *n, struct raft_message *message)
{
    const struct raft_append_entries *sent = &message->append_entries;
    if (sent->n_entries > 0 && sent->entries[0].type == RAFT_CHANGE &&
        libraft_is_changing_members(&n->raft)) {
        struct raft_message commit = *message;
        commit.append_entries.entries = nullptr;
        commit.append_entries.n_entries = 0;
        pass_entries(n, &commit);
    }
    pass_entries(n, message);
}

/* 0.22 files a change of members under the index of its message's first entry. It would never see
 * that change committed, and write the old members to its snapshots. So a change begins a message.
 * 0.15 must get the whole message, because it would answer a part with its whole log. */
static void pass_in_parts(struct dr_node *n, struct raft_message *message)
{
    struct raft_append_entries *rest = &message->append_entries;
    unsigned count = 1;
    while (count < rest->n_entries) {
        struct raft_message head = *message;
        if (rest->entries[count].type != RAFT_CHANGE) {
            count++;
        } else if (split_entries(rest, count, &head.append_entries)) {
            pass_part(n, &head);
            count = 1;
        } else {
            release(message); /* the leader sends it again */
            return;
        }
    }
    pass_part(n, message);
}

static bool is_harmful(struct dr_node *n, const struct raft_message *message)
{
    /* 0.22 crashes when it gets a snapshot while it writes one. The leader sends it again. */
    if (message->type == RAFT_INSTALL_SNAPSHOT) {
        return n->filter.asked_put != nullptr;
    }
    /* 0.22 takes the term of a late pre-vote for a real one, and deposes its leader. */
    return message->type == RAFT_REQUEST_VOTE_RESULT && raft_state(&n->raft) != RAFT_CANDIDATE;
}

static void on_message(struct raft_io *io, struct raft_message *message)
{
    struct dr_node *n = node_of(io);
    struct filter *f = &n->filter;
    if (is_harmful(n, message) || !dr_rejoin_admit(n, message)) {
        release(message);
        return;
    }
    dr_contact_note_received(n, message);
    if (message->type == RAFT_APPEND_ENTRIES) {
        (LIBRAFT_MISFILES_CHANGES ? pass_in_parts : pass_entries)(n, message);
    } else if (message->type == RAFT_TIMEOUT_NOW && is_writing(n)) {
        f->handover = *message;
        f->handover.server_address = ""; /* borrowed, and not needed: a handover gets no reply */
        f->has_handover = true;
    } else {
        f->receive(io, message);
    }
}

static void on_tick(struct raft_io *io)
{
    struct dr_node *n = node_of(io);
    struct filter *f = &n->filter;
    if (is_writing(n) || dr_rejoin_is_abstaining(n)) {
        return;
    }
    if (f->has_handover) { /* libraft ignores it if the term or the log has moved on */
        f->has_handover = false;
        f->receive(io, &f->handover);
    }
    f->tick(io);
    struct raft_message vote;
    while (!n->is_closing && dr_rejoin_next_vote(n, &vote)) {
        on_message(io, &vote);
    }
}

static int start_io(struct raft_io *io, unsigned tick_ms, raft_io_tick_cb tick,
                    raft_io_recv_cb receive)
{
    struct filter *f = &node_of(io)->filter;
    f->tick = tick;
    f->receive = receive;
    return f->inner.start(io, tick_ms, on_tick, on_message);
}

/* --- outgoing --- */

static int send_message(struct raft_io *io, struct raft_io_send *req,
                        const struct raft_message *message, raft_io_send_cb cb)
{
    struct dr_node *n = node_of(io);
    struct raft_message sent = *message;
    /* 0.22 sends a snapshot after reading it, whatever has happened meanwhile: the node may be
     * closing, the address freed, or the snapshot replaced by one of another term. */
    if (sent.type == RAFT_INSTALL_SNAPSHOT) {
        const struct raft_server *to = dr_contact_find_member(n, sent.server_id);
        if (n->is_closing || to == nullptr) {
            return RAFT_CANCELED;
        }
        sent.server_address = to->address;
        if (sent.install_snapshot.last_index == n->filter.put_index) {
            sent.install_snapshot.last_term = n->filter.put_term;
        }
    }
    dr_contact_note_sent(n, &sent);
    libraft_clear_message_version(&sent);
    return n->filter.inner.send(io, req, &sent, cb);
}

static void on_put(struct raft_io_snapshot_put *put, int status)
{
    struct dr_node *n = put->data;
    struct raft_io_snapshot_put *asked = n->filter.asked_put;
    n->filter.asked_put = nullptr;
    if (status == 0) {
        n->snapshot_index = n->filter.put_index;
    }
    asked->cb(asked, status);
}

static int put_snapshot(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
                        const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
    struct dr_node *n = node_of(io);
    struct filter *f = &n->filter;
    req->cb = cb;
    f->asked_put = req;
    f->put.data = n;
    f->put_index = snapshot->index;
    f->put_term = snapshot->term;
    int failure = f->inner.snapshot_put(io, trailing, &f->put, snapshot, on_put);
    if (failure != 0) {
        f->asked_put = nullptr;
    }
    return failure;
}

void dr_filter_install(struct dr_node *n)
{
    libraft_set_data(&n->raft, n);
    n->filter = (struct filter){.inner = n->io};
    n->io.start = start_io;
    n->io.send = send_message;
    n->io.snapshot_put = put_snapshot;
}
