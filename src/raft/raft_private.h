/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of a Raft peer share. The thread rules:
 *   - everything of libraft and libuv is touched by the node's thread only;
 *   - `lock` guards what is below it; requests travel through `inbox` and uv_async_send();
 *   - a request is held by its caller and by the node's thread; the last to release it frees it. */
#pragma once

#include <pthread.h>
#include <uv.h>

#include "base/clock.h"
#include "raft/libraft.h"
#include "raft/node.h"

enum node_ask { ASK_PROPOSE, ASK_BARRIER, ASK_ADD, ASK_ASSIGN, ASK_REMOVE, ASK_TRANSFER };

struct node_request {
    struct dr_node *node;
    enum node_ask ask;
    uint64_t id; /* of a member */
    enum dr_node_role role;
    char address[DR_NODE_ADDRESS_BYTES_MAX];
    struct raft_buffer buf; /* a proposal: header, entry, padding; raft_malloc */
    uint64_t token;         /* of a proposal, also in its header */
    uint64_t index;
    union {
        struct raft_barrier barrier;
        struct raft_change change;
        struct raft_transfer transfer;
    } raft;
    /* Under the node's lock. */
    int holders;
    bool is_done;
    enum dr_code code;
    struct dr_err err;
    struct dr_node_answer answer;
    pthread_cond_t is_over;
    struct node_request *next; /* of the inbox, then of the waiting proposals */
};

/* Proposals that share one raft_apply(). */
struct node_batch {
    struct raft_apply apply;
    struct dr_node *node;
};

struct filter {
    struct raft_io inner; /* the functions that filter.c wraps */
    raft_io_tick_cb tick;
    raft_io_recv_cb receive;
    struct raft_message handover; /* waits for the disk */
    bool has_handover;
    struct raft_io_snapshot_put put, *asked_put; /* asked_put: libraft's request, while it runs */
    uint64_t put_index, put_term;                /* of the newest snapshot */
};

struct contact {
    uint64_t id;
    dr_mono_ms heard_at, accepted_at; /* its last answer, and the last that was not a rejection */
    uint64_t accepted_index;
    struct raft_request_vote_result vote; /* the answer that the last request for its vote wants */
    bool is_vote_awaited;
};
struct contacts {
    uint64_t term;
    unsigned count;
    struct contact of[DR_NODE_MEMBERS_MAX]; /* by place in the configuration */
};

/* A node that lost entries abstains until it has stored what the leader of `term` had. */
struct rejoin {
    bool is_abstaining;
    uint64_t term, index;
    /* As the leader of such a node. */
    struct raft_transfer handover;
    uint64_t handover_term;
};

struct dr_node {
    struct dr_node_config config;
    struct dr_fsm fsm;
    char *dir, *raft_dir, *abstain_path, *address, *bind, *secret;
    int lock_fd;
    bool is_fresh;   /* no log was there */
    bool is_moved;   /* the log was written for another address */
    bool is_peeking; /* the log is only looked at: nothing is applied */
    pthread_t thread;
    bool has_thread;

    /* The node's thread only. */
    uv_loop_t loop;
    uv_async_t wake;
    uv_timer_t tick;
    uv_prepare_t prepare;
    struct raft_uv_transport transport;
    struct raft_io io;
    struct raft_fsm raft_fsm;
    struct raft raft;
    struct filter filter;
    struct contacts contacts;
    struct rejoin rejoin;
    struct raft_transfer last_transfer; /* of a graceful stop */
    uint64_t nonce; /* set once: tells our tokens from those of an earlier run */
    struct node_request *first_waiting, *last_waiting; /* proposals by index */
    uint32_t waiting_count;
    void *captured; /* state of the snapshot being written */
    uint64_t captured_index, snapshot_index;
    dr_mono_ms no_snapshot_until;
    dr_mono_ms leave_by; /* 0: not leaving */
    bool is_closing;

    pthread_mutex_t lock;
    pthread_cond_t changed; /* status, or start and end of the thread */
    struct node_request *first_in, *last_in;
    uint64_t next_token;
    uint64_t waived[DR_NODE_MEMBERS_MAX]; /* dr_node_waive_votes */
    uint32_t waived_count;
    bool is_started, is_over, is_stop_asked;
    struct dr_err start_err, abort_err;
    struct dr_node_status status;
};

/* --- wire.c: headers in front of entries and snapshots; pure --- */
constexpr size_t ENTRY_HEADER_BYTES = 32;
constexpr size_t SNAPSHOT_HEADER_BYTES = 24;
struct entry_header {
    uint32_t format;
    uint64_t nonce, token, bytes;
};
/* Total length, a multiple of 8 as libraft's log wants it. */
size_t dr_wire_entry_bytes(size_t bytes);
void dr_wire_put_entry(void *base, const struct entry_header *h, const char *entry);
/* DR_CORRUPT, or DR_UNSUPPORTED for a newer format (h->nonce and token are then 0). */
enum dr_code dr_wire_get_entry(const struct raft_buffer *buf, struct entry_header *h,
                               const char **entry_out, struct dr_err *err);
size_t dr_wire_snapshot_bytes(size_t bytes);
void dr_wire_put_snapshot(void *base, uint64_t index, const char *text, size_t bytes);
enum dr_code dr_wire_get_snapshot(const struct raft_buffer *buf, uint64_t *index_out,
                                  const char **text_out, size_t *bytes_out, struct dr_err *err);

/* --- ask.c: requests and their answers --- */
/* On the node's thread: passes new requests to libraft. */
void dr_ask_serve(struct dr_node *n);
/* An entry was applied: answer its proposer if it is ours, and those whose place it took. */
void dr_ask_applied(struct dr_node *n, uint64_t index, const struct entry_header *h,
                    struct dr_apply_result *result);
/* A snapshot has replaced the log up to `index`, so the outcome of those entries is unknown here.
 */
void dr_ask_skipped(struct dr_node *n, uint64_t index);
/* Fails all waiting requests when the peer stops. */
void dr_ask_end_all(struct dr_node *n);

/* --- machine.c: libraft's state machine calls, translated --- */
void dr_machine_init(struct dr_node *n);
/* The state machine failed: note why and let the loop close the peer. */
void dr_node_fail(struct dr_node *n, const struct dr_err *why);

/* --- node.c --- */
/* Note in peer.json where this peer is reached now. */
enum dr_code dr_node_note_address(struct dr_node *n, struct dr_err *err);

/* --- loop.c: the thread --- */
void *dr_loop_main(void *arg);
/* The leader, or 0 and "". The address is valid until libraft's next event. */
uint64_t dr_loop_leader(struct dr_node *n, const char **address_out);
enum dr_code dr_loop_code(int raft_code);

/* --- transport.c: libuv TCP between peers that prove to know one secret --- */
struct transport_config {
    const char *secret; /* the strings are copied */
    const char *bind;   /* NULL: the address the peer is known by */
    struct dr_log *log; /* borrowed; may be NULL */
    bool is_tls;
};
void dr_transport_open(struct raft_uv_transport *t, uv_loop_t *loop,
                       const struct transport_config *config);
/* After libraft has closed it, or when libraft never got it. */
void dr_transport_fini(struct raft_uv_transport *t);

/* --- transport_tls.c --- */
struct tls_relay;
/* Runs TLS over a duplicate of the socket, keyed by `secret` and this connection's `transcript`.
 * Returns the plain end for libraft (raft_malloc), or NULL. The relay is added to *list. */
uv_stream_t *dr_tls_relay_start(struct tls_relay **list, const uv_tcp_t *tcp, bool is_incoming,
                                const char *secret, const unsigned char *transcript, size_t bytes);
void dr_tls_relay_end_all(struct tls_relay **list); /* waits for their threads */

/* --- quiet.c: a transport for a cluster of one: no socket at all --- */
void dr_quiet_transport(struct raft_uv_transport *t);

/* --- rejoin.c --- */
/* Before libraft starts: cancels the bootstrap if a cluster calls. Blocks for discovery_ms. */
enum dr_code dr_rejoin_prepare(struct dr_node *n, struct dr_err *err);
bool dr_rejoin_is_abstaining(struct dr_node *n);
/* True: *out is a waived vote that this candidate may count now. */
bool dr_rejoin_next_vote(struct dr_node *n, struct raft_message *out);
/* False: libraft must not see the message. */
bool dr_rejoin_admit(struct dr_node *n, struct raft_message *message);

/* --- contact.c --- */
const struct raft_server *dr_contact_find_member(const struct dr_node *n, uint64_t id);
/* Brings n->contacts in line with libraft's term and members. */
void dr_contact_update(struct dr_node *n);
struct contact *dr_contact_find(struct dr_node *n, uint64_t id); /* NULL: not a member */
void dr_contact_note_sent(struct dr_node *n, const struct raft_message *message);
void dr_contact_note_received(struct dr_node *n, const struct raft_message *message);

/* --- filter.c: call between raft_init and raft_start --- */
void dr_filter_install(struct dr_node *n);
