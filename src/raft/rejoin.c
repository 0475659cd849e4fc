/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a member come back with an empty or older log. Raft assumes that disks never forget, so
 * libraft alone would let such a member vote, and would never resend what it once acknowledged.
 * Runs on the node's thread, except for dr_node_waive_votes. */
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/file.h"
#include "base/str.h"
#include "raft/hello.h"
#include "raft/raft_private.h"

constexpr int BACKLOG = 8;
constexpr int64_t GREETING_MS = 500;

/* Returns -1 on failure; libraft reports the reason when it tries the same address. */
static int listen_at(const char *address)
{
    char host[DR_NODE_ADDRESS_BYTES_MAX];
    struct sockaddr_in at;
    uint64_t port = 0;
    const int on = 1;
    size_t colon = strcspn(address, ":");
    dr_copy_text(host, sizeof host, address);
    host[colon] = '\0';
    if (!dr_parse_u64(address + colon + 1, &port) || uv_ip4_addr(host, (int)port, &at) != 0) {
        return -1;
    }
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd >= 0 &&
        (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
         bind(fd, (const struct sockaddr *)&at, sizeof at) != 0 || listen(fd, BACKLOG) != 0)) {
        (void)close(fd);
        return -1;
    }
    return fd;
}

static bool wait_readable(int fd, dr_mono_ms timeout_ms)
{
    struct pollfd p = {.fd = fd, .events = POLLIN};
    return timeout_ms > 0 && poll(&p, 1, (int)timeout_ms) > 0;
}

/* Tells a peer from a health check by the first bytes of its handshake. */
static bool is_peer(const struct dr_node *n, int fd)
{
    static const unsigned char libraft_head[HELLO_HEAD_BYTES] = {1}; /* its protocol version */
    unsigned char nonce[HELLO_NONCE_BYTES];
    unsigned char challenge[HELLO_CHALLENGE_BYTES];
    unsigned char head[HELLO_HEAD_BYTES];
    if (n->secret != nullptr && dr_hello_nonce(nonce, nullptr) == DR_OK) {
        dr_hello_put_challenge(nonce, challenge);
        (void)send(fd, challenge, sizeof challenge, MSG_NOSIGNAL);
    }
    if (!wait_readable(fd, GREETING_MS) || read(fd, head, sizeof head) != (ssize_t)sizeof head) {
        return false;
    }
    return memcmp(head, libraft_head, sizeof head) == 0 ||
           dr_hello_check_head(head, nullptr) == DR_OK;
}

/* The members of a cluster keep reconnecting to one that they have lost. */
static bool is_called_by_cluster(const struct dr_node *n)
{
    dr_mono_ms until = dr_mono_now() + n->config.discovery_ms;
    bool is_called = false;
    int listener = listen_at(n->bind != nullptr ? n->bind : n->address);
    if (listener < 0) {
        return false;
    }
    while (!is_called && wait_readable(listener, until - dr_mono_now())) {
        int fd = accept(listener, nullptr, nullptr);
        if (fd >= 0) {
            is_called = is_peer(n, fd);
            (void)close(fd);
        }
    }
    (void)close(listener);
    return is_called;
}

enum dr_code dr_rejoin_prepare(struct dr_node *n, struct dr_err *err)
{
    struct dr_node_config *c = &n->config;
    if (n->is_fresh && c->is_bootstrap && c->listen != nullptr && c->discovery_ms > 0 &&
        is_called_by_cluster(n)) {
        c->is_bootstrap = false;
        dr_log(c->log, DR_LOG_WARN,
               "a cluster already has this peer: rejoining it instead of starting a new one",
               "raft=%s rejoining=yes", n->address);
    }
    /* The file keeps a restart from taking a log that is half refilled for a whole one. */
    bool was_abstaining = access(n->abstain_path, F_OK) == 0;
    n->rejoin.is_abstaining = was_abstaining || (n->is_fresh ? !c->is_bootstrap : c->is_log_stale);
    return n->rejoin.is_abstaining ? dr_file_replace(n->abstain_path, "", 0, err) : DR_OK;
}

bool dr_rejoin_is_abstaining(struct dr_node *n)
{
    struct rejoin *r = &n->rejoin;
    if (r->is_abstaining && (raft_state(&n->raft) == RAFT_LEADER ||
                             (r->term != 0 && libraft_stored_index(&n->raft) >= r->index))) {
        r->is_abstaining = false;
        if (unlink(n->abstain_path) != 0 || dr_dir_sync(n->dir, nullptr) != DR_OK) {
            dr_log(n->config.log, DR_LOG_WARN,
                   "cannot remove a file, so the next start waits for a leader", "path=%s",
                   n->abstain_path);
        }
    }
    return r->is_abstaining;
}

void dr_node_waive_votes(struct dr_node *n, const uint64_t *id, uint32_t count)
{
    (void)pthread_mutex_lock(&n->lock);
    for (n->waived_count = 0; n->waived_count < count; n->waived_count++) {
        n->waived[n->waived_count] = id[n->waived_count];
    }
    (void)pthread_mutex_unlock(&n->lock);
}

static bool is_waived(struct dr_node *n, uint64_t id)
{
    bool is_listed = false;
    (void)pthread_mutex_lock(&n->lock);
    for (uint32_t i = 0; i < n->waived_count; i++) {
        is_listed = is_listed || n->waived[i] == id;
    }
    (void)pthread_mutex_unlock(&n->lock);
    return is_listed;
}

/* Every other vote is required. So a term still has one leader, and it has the newest log left. */
bool dr_rejoin_next_vote(struct dr_node *n, struct raft_message *out)
{
    const struct contact *missing = nullptr;
    if (raft_state(&n->raft) != RAFT_CANDIDATE) {
        return false;
    }
    dr_contact_update(n);
    for (unsigned i = 0; i < n->contacts.count; i++) {
        const struct contact *c = &n->contacts.of[i];
        if (!c->is_vote_awaited || libraft_members(&n->raft)->servers[i].role != RAFT_VOTER) {
            continue;
        }
        if (!is_waived(n, c->id)) {
            return false;
        }
        missing = c;
    }
    if (missing != nullptr) {
        *out = (struct raft_message){.type = RAFT_REQUEST_VOTE_RESULT,
                                     .server_id = missing->id,
                                     .server_address = "",
                                     .request_vote_result = missing->vote};
    }
    return missing != nullptr;
}

static void note_leader(struct dr_node *n, const struct raft_append_entries *sent)
{
    uint64_t last = sent->prev_log_index + sent->n_entries;
    if (sent->term > n->rejoin.term) {
        n->rejoin.term = sent->term;
        n->rejoin.index = last > sent->leader_commit ? last : sent->leader_commit;
    }
}

/* The voter that has accepted entries most recently, or 0 if none has within an election time. */
static uint64_t choose_successor(const struct dr_node *n)
{
    dr_mono_ms newest = dr_mono_now() - n->config.election_ms;
    uint64_t successor = 0;
    for (unsigned i = 0; i < n->contacts.count; i++) {
        const struct contact *c = &n->contacts.of[i];
        if (libraft_members(&n->raft)->servers[i].role == RAFT_VOTER && c->accepted_at != 0 &&
            c->accepted_at > newest) {
            newest = c->accepted_at;
            successor = c->id;
        }
    }
    return successor;
}

/* A leader never resends what a member has accepted in its term, so the term has to end. A handover
 * does that at once. If it is impossible or has failed, a higher term makes the leader step down.
 */
static bool end_term(struct dr_node *n, struct raft_message *message)
{
    struct rejoin *r = &n->rejoin;
    if (libraft_is_handing_over(&n->raft)) {
        return false;
    }
    uint64_t successor = r->handover_term == n->contacts.term ? 0 : choose_successor(n);
    r->handover_term = n->contacts.term;
    dr_log(n->config.log, DR_LOG_WARN,
           "a member has lost entries: electing a leader to resend them", "member=%llu heir=%llu",
           message->server_id, (unsigned long long)successor);
    if (successor != 0 && raft_transfer(&n->raft, &r->handover, successor, nullptr) == 0) {
        return false;
    }
    message->append_entries_result.term++;
    return true;
}

/* A rejection of what the member has accepted before is either late, or shows a loss. */
static bool admit_result(struct dr_node *n, struct raft_message *message)
{
    const struct raft_append_entries_result *result = &message->append_entries_result;
    const struct contact *c = dr_contact_find(n, message->server_id);
    if (c == nullptr || raft_state(&n->raft) != RAFT_LEADER || result->term != n->contacts.term ||
        result->rejected == 0 ||
        (result->rejected > c->accepted_index && result->last_log_index >= c->accepted_index)) {
        return true;
    }
    return dr_mono_now() - c->accepted_at > n->config.election_ms && end_term(n, message);
}

bool dr_rejoin_admit(struct dr_node *n, struct raft_message *message)
{
    const struct raft_configuration *members = libraft_members(&n->raft);
    if (raft_state(&n->raft) == RAFT_LEADER && members->n == 1 &&
        members->servers[0].id == n->config.id) {
        return false; /* from another cluster, whose log must not mix with this one */
    }
    if (message->type == RAFT_APPEND_ENTRIES) {
        note_leader(n, &message->append_entries);
    } else if (message->type == RAFT_APPEND_ENTRIES_RESULT) {
        return admit_result(n, message);
    }
    bool is_election = message->type == RAFT_REQUEST_VOTE || message->type == RAFT_TIMEOUT_NOW;
    return !is_election || !dr_rejoin_is_abstaining(n);
}
