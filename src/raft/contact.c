/* SPDX-License-Identifier: Apache-2.0 */
/* What each member has answered in this term. libraft knows it too, but does not tell, so it is
 * read from the messages. Runs on the node's thread. */
#include "raft/raft_private.h"

const struct raft_server *dr_contact_find_member(const struct dr_node *n, uint64_t id)
{
    const struct raft_configuration *members = libraft_members(&n->raft);
    for (unsigned i = 0; i < members->n; i++) {
        if (members->servers[i].id == id) {
            return &members->servers[i];
        }
    }
    return nullptr;
}

void dr_contact_update(struct dr_node *n)
{
    const struct raft_configuration *members = libraft_members(&n->raft);
    struct contacts *c = &n->contacts;
    if (c->term != raft_current_term(&n->raft)) {
        c->term = raft_current_term(&n->raft);
        c->count = 0;
    }
    unsigned count = members->n < DR_NODE_MEMBERS_MAX ? members->n : DR_NODE_MEMBERS_MAX;
    unsigned old = 0; /* libraft keeps the order of its members, and adds at the end */
    for (unsigned i = 0; i < count; i++) {
        while (old < c->count && c->of[old].id != members->servers[i].id) {
            old++;
        }
        c->of[i] = old < c->count ? c->of[old++] : (struct contact){.id = members->servers[i].id};
    }
    c->count = count;
}

struct contact *dr_contact_find(struct dr_node *n, uint64_t id)
{
    dr_contact_update(n);
    for (unsigned i = 0; i < n->contacts.count; i++) {
        if (n->contacts.of[i].id == id) {
            return &n->contacts.of[i];
        }
    }
    return nullptr;
}

void dr_contact_note_sent(struct dr_node *n, const struct raft_message *message)
{
    const struct raft_request_vote *asked = &message->request_vote;
    struct contact *c =
        message->type == RAFT_REQUEST_VOTE ? dr_contact_find(n, message->server_id) : nullptr;
    if (c != nullptr) {
        c->vote = libraft_vote(asked->term, asked->pre_vote);
        c->is_vote_awaited = true;
    }
}

static void note_result(struct dr_node *n, struct contact *c,
                        const struct raft_append_entries_result *result)
{
    uint64_t last = raft_last_index(&n->raft);
    uint64_t index = result->last_log_index < last ? result->last_log_index : last;
    c->heard_at = dr_mono_now();
    if (result->rejected == 0) {
        c->accepted_at = c->heard_at;
        c->accepted_index = index > c->accepted_index ? index : c->accepted_index;
    }
}

void dr_contact_note_received(struct dr_node *n, const struct raft_message *message)
{
    const struct raft_request_vote_result *vote = &message->request_vote_result;
    struct contact *c = dr_contact_find(n, message->server_id);
    if (c == nullptr) {
        return;
    }
    if (message->type == RAFT_REQUEST_VOTE_RESULT && vote->vote_granted &&
        vote->term == c->vote.term && vote->pre_vote == c->vote.pre_vote) {
        c->is_vote_awaited = false;
    } else if (message->type == RAFT_APPEND_ENTRIES_RESULT && raft_state(&n->raft) == RAFT_LEADER &&
               message->append_entries_result.term == n->contacts.term) {
        note_result(n, c, &message->append_entries_result);
    }
}
