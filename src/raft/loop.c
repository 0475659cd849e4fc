/* SPDX-License-Identifier: Apache-2.0 */
/* The peer's thread: starts libraft, runs the loop, publishes its state and shuts it down.
 *
 *   (move ->) load -> run -> (hand leadership over) -> close -> end
 *
 * A failed start goes through the same closing. A move gives a cluster of one another address, so
 * that others can join it: if the log has no other member, a configuration with the new address is
 * appended. */
#include <assert.h>
#include <signal.h>

#include "base/mem.h"
#include "base/str.h"
#include "raft/raft_private.h"

constexpr int SNAPSHOT_THRESHOLD = 1024;
constexpr int SNAPSHOT_TRAILING = 128;
constexpr int64_t CONNECT_RETRY_MS = 250;
constexpr int SNAPSHOT_RESEND_ELECTIONS = 5;

enum dr_code dr_loop_code(int raft_code)
{
    static const struct {
        int raft;
        enum dr_code code;
    } rows[] = {
        {0, DR_OK},
        {RAFT_NOMEM, DR_NOMEM},
        {RAFT_BADID, DR_NOT_FOUND},
        {RAFT_NOTFOUND, DR_NOT_FOUND},
        {RAFT_DUPLICATEID, DR_EXISTS},
        {RAFT_DUPLICATEADDRESS, DR_EXISTS},
        {RAFT_BADROLE, DR_INPUT},
        {RAFT_TOOBIG, DR_INPUT},
        {RAFT_MALFORMED, DR_CORRUPT},
        {RAFT_CORRUPT, DR_CORRUPT},
        {RAFT_NOTLEADER, DR_BUSY},
        {RAFT_BUSY, DR_BUSY},
        {RAFT_LEADERSHIPLOST, DR_UNKNOWN},
        {RAFT_SHUTDOWN, DR_UNKNOWN},
        {RAFT_CANCELED, DR_UNKNOWN},
        {RAFT_CANTCHANGE, DR_CONFLICT},
        {RAFT_NOCONNECTION, DR_UNREACHABLE},
        {RAFT_IOERR, DR_IO},
        {RAFT_NOSPACE, DR_FULL},
        {RAFT_TOOMANY, DR_FULL},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        if (rows[i].raft == raft_code) {
            return rows[i].code;
        }
    }
    return DR_INTERNAL;
}

/* --- publishing --- */

static enum dr_node_state find_state(struct dr_node *n)
{
    switch (raft_state(&n->raft)) {
    case RAFT_FOLLOWER:
        return DR_NODE_FOLLOWER;
    case RAFT_CANDIDATE:
        return DR_NODE_CANDIDATE;
    case RAFT_LEADER:
        return DR_NODE_LEADER;
    default: /* libraft's codes are plain numbers */
        return DR_NODE_STOPPED;
    }
}

static enum dr_node_role find_role(int role)
{
    if (role == RAFT_VOTER) {
        return DR_NODE_VOTER;
    }
    return role == RAFT_STANDBY ? DR_NODE_STANDBY : DR_NODE_SPARE;
}

static void publish_members(struct dr_node *n, struct dr_node_status *s)
{
    const struct raft_server *servers = libraft_members(&n->raft)->servers;
    dr_mono_ms now = dr_mono_now();
    dr_contact_update(n);
    s->is_voter = false;
    s->member_count = n->contacts.count;
    for (unsigned i = 0; i < s->member_count; i++) {
        struct dr_node_member *m = &s->member[i];
        m->id = servers[i].id;
        dr_copy_text(m->address, sizeof m->address, servers[i].address);
        m->role = find_role(servers[i].role);
        s->is_voter = s->is_voter || (m->id == n->config.id && m->role == DR_NODE_VOTER);
        dr_mono_ms heard_at = m->id == n->config.id ? now : n->contacts.of[i].heard_at;
        m->heard_ms_ago = s->state == DR_NODE_LEADER && heard_at != 0 ? now - heard_at : -1;
    }
}

uint64_t dr_loop_leader(struct dr_node *n, const char **address_out)
{
    raft_id id = 0;
    const char *address = nullptr;
    if (!n->is_closing && raft_state(&n->raft) != RAFT_UNAVAILABLE) {
        raft_leader(&n->raft, &id, &address);
    }
    *address_out = address == nullptr ? "" : address;
    return id;
}

static void loop_publish(struct dr_node *n)
{
    const char *address = nullptr;
    uint64_t leader = dr_loop_leader(n, &address);
    bool is_abstaining = dr_rejoin_is_abstaining(n);
    (void)pthread_mutex_lock(&n->lock);
    struct dr_node_status *s = &n->status;
    enum dr_node_state state = s->state == DR_NODE_FAILED ? DR_NODE_FAILED : find_state(n);
    enum dr_node_state before = s->state;
    uint64_t applied = state == DR_NODE_FAILED ? s->applied_index : raft_last_applied(&n->raft);
    bool is_news = s->state != state || s->leader_id != leader || s->applied_index != applied;
    s->state = state;
    s->is_abstaining = is_abstaining;
    s->term = raft_current_term(&n->raft);
    s->commit_index = raft_commit_index(&n->raft);
    s->last_index = raft_last_index(&n->raft);
    s->applied_index = applied;
    s->snapshot_index = n->snapshot_index;
    s->leader_id = leader;
    dr_copy_text(s->leader_address, sizeof s->leader_address, address);
    s->waiting = n->waiting_count;
    publish_members(n, s);
    if (is_news) {
        (void)pthread_cond_broadcast(&n->changed);
    }
    (void)pthread_mutex_unlock(&n->lock);
    if (before != state) {
        dr_log(n->config.log, DR_LOG_INFO, "raft state", "id=%llu from=%s to=%s term=%llu",
               (unsigned long long)n->config.id, dr_node_state_name(before),
               dr_node_state_name(state), raft_current_term(&n->raft));
    }
}

static enum dr_code fail_raft(struct dr_err *err, int failure, const char *what, const char *more)
{
    enum dr_code code = dr_loop_code(failure);
    return dr_fail(err, code == DR_OK ? DR_INTERNAL : code, "%s: %s", what,
                   more != nullptr && more[0] != '\0' ? more : raft_strerror(failure));
}

/* --- the transport: none, libraft's own, or ours that asks for the secret --- */

static enum dr_code open_transport(struct dr_node *n, struct dr_err *err)
{
    const struct transport_config config = {
        .secret = n->secret, .is_tls = n->config.is_tls, .bind = n->bind, .log = n->config.log};
    if (n->config.listen == nullptr) {
        dr_quiet_transport(&n->transport);
        return DR_OK;
    }
    if (n->secret != nullptr) {
        dr_transport_open(&n->transport, &n->loop, &config);
        return DR_OK;
    }
    libraft_set_transport_version(&n->transport);
    int failure = raft_uv_tcp_init(&n->transport, &n->loop);
    if (failure != 0) {
        return fail_raft(err, failure, "raft listener", n->transport.errmsg);
    }
    failure = n->bind == nullptr ? 0 : raft_uv_tcp_set_bind_address(&n->transport, n->bind);
    if (failure != 0) {
        (void)fail_raft(err, failure, n->bind, n->transport.errmsg);
        raft_uv_tcp_close(&n->transport);
        return err->code;
    }
    return DR_OK;
}

static void close_transport(struct dr_node *n)
{
    if (n->config.listen != nullptr && n->secret != nullptr) {
        dr_transport_fini(&n->transport);
    } else if (n->config.listen != nullptr) {
        raft_uv_tcp_close(&n->transport);
    }
}

/* --- closing --- */

static void on_raft_closed(struct raft *r)
{
    struct dr_node *n = libraft_data(r);
    raft_uv_close(&n->io);
    close_transport(n);
    uv_close((uv_handle_t *)&n->wake, nullptr);
    uv_close((uv_handle_t *)&n->tick, nullptr);
    uv_close((uv_handle_t *)&n->prepare, nullptr);
}

static void close_raft(struct dr_node *n)
{
    if (n->is_closing) {
        return;
    }
    n->is_closing = true;
    (void)pthread_mutex_lock(&n->lock);
    n->is_over = true; /* from here on nobody adds to the inbox or touches `wake` */
    (void)pthread_mutex_unlock(&n->lock);
    raft_close(&n->raft, on_raft_closed);
}

static void on_last_transfer(struct raft_transfer *req)
{
    close_raft(req->data);
}

/* Hands leadership over before stopping, so that the others need not wait for an election. */
static void leave(struct dr_node *n)
{
    if (n->leave_by != 0) {
        return;
    }
    n->leave_by = dr_mono_now() + n->config.election_ms;
    n->last_transfer.data = n;
    if (raft_state(&n->raft) != RAFT_LEADER || libraft_is_handing_over(&n->raft) ||
        raft_transfer(&n->raft, &n->last_transfer, 0, on_last_transfer) != 0) {
        close_raft(n);
    }
}

/* --- the loop's callbacks --- */

static void on_wake(uv_async_t *handle)
{
    struct dr_node *n = handle->data;
    (void)pthread_mutex_lock(&n->lock);
    bool is_stop_asked = n->is_stop_asked;
    bool is_aborted = n->abort_err.code != DR_OK;
    bool is_failed = n->status.state == DR_NODE_FAILED;
    (void)pthread_mutex_unlock(&n->lock);
    if (n->is_closing) {
        return;
    }
    if (is_aborted) {
        dr_node_fail(n, &n->abort_err);
    }
    if (is_failed || is_aborted) {
        close_raft(n);
        return;
    }
    dr_ask_serve(n);
    if (is_stop_asked) {
        leave(n);
    }
}

/* Also wakes the loop for on_prepare. */
static void on_tick(uv_timer_t *handle)
{
    struct dr_node *n = handle->data;
    if (n->leave_by != 0 && dr_mono_now() >= n->leave_by) {
        close_raft(n); /* 0.22 would wait for the next leader without a limit */
    }
}

static void on_prepare(uv_prepare_t *handle)
{
    struct dr_node *n = handle->data;
    if (!n->is_closing) {
        loop_publish(n);
    }
}

/* --- starting --- */

static enum dr_code open_handles(struct dr_node *n, struct dr_err *err)
{
    n->wake.data = n->tick.data = n->prepare.data = n;
    int failure = uv_async_init(&n->loop, &n->wake, on_wake);
    if (failure != 0) {
        return dr_fail(err, DR_IO, "raft loop: %s", uv_strerror(failure));
    }
    (void)uv_timer_init(&n->loop, &n->tick); /* these two only fill in their structs */
    (void)uv_prepare_init(&n->loop, &n->prepare);
    return DR_OK;
}

static void close_handles(struct dr_node *n)
{
    uv_close((uv_handle_t *)&n->wake, nullptr);
    uv_close((uv_handle_t *)&n->tick, nullptr);
    uv_close((uv_handle_t *)&n->prepare, nullptr);
}

static enum dr_code open_raft(struct dr_node *n, struct dr_err *err)
{
    DR_TRY(open_transport(n, err));
    int failure = raft_uv_init(&n->io, &n->loop, n->raft_dir, &n->transport);
    if (failure != 0) {
        (void)fail_raft(err, failure, n->raft_dir, n->io.errmsg);
        goto out;
    }
    n->io.version = 2; /* 0.15 can encode snapshots in a thread, although it reports version 1 */
    raft_uv_set_connect_retry_delay(&n->io, CONNECT_RETRY_MS);
    dr_machine_init(n);
    failure = raft_init(&n->raft, &n->io, &n->raft_fsm, n->config.id, n->address);
    if (failure != 0) {
        (void)fail_raft(err, failure, n->raft_dir, raft_errmsg(&n->raft));
        raft_uv_close(&n->io);
        goto out;
    }
    libraft_stop_tracing(&n->raft, &n->io);
    dr_filter_install(n);
    return DR_OK;
out:
    close_transport(n);
    return err->code;
}

static void configure_raft(struct dr_node *n)
{
    const struct dr_node_config *c = &n->config;
    uint32_t election_ms = c->election_ms;
    uint32_t beat_ms = c->heartbeat_ms == 0 ? (election_ms + 9) / 10 : c->heartbeat_ms;
    raft_set_election_timeout(&n->raft, election_ms);
    raft_set_heartbeat_timeout(&n->raft, beat_ms);
    /* A peer whose snapshot was lost gets no entries until it is sent again: by default for 30 s,
     * longer than any caller waits. */
    raft_set_install_snapshot_timeout(&n->raft, SNAPSHOT_RESEND_ELECTIONS * election_ms);
    raft_set_pre_vote(&n->raft, true);
    libraft_lift_limits(&n->raft);
    raft_set_snapshot_threshold(&n->raft, c->snapshot_threshold == 0 ? SNAPSHOT_THRESHOLD
                                                                     : c->snapshot_threshold);
    raft_set_snapshot_trailing(&n->raft, c->snapshot_trailing == 0 ? SNAPSHOT_TRAILING
                                                                   : c->snapshot_trailing);
    (void)uv_timer_start(&n->tick, on_tick, beat_ms, beat_ms);
    (void)uv_prepare_start(&n->prepare, on_prepare);
}

/* Write the first configuration, or with raft_recover() another one: this peer alone. */
static enum dr_code write_alone(struct dr_node *n,
                                int (*write)(struct raft *, const struct raft_configuration *),
                                const char *what, struct dr_err *err)
{
    struct raft_configuration c;
    raft_configuration_init(&c);
    int failure = raft_configuration_add(&c, n->config.id, n->address, RAFT_VOTER);
    if (failure == 0) {
        failure = write(&n->raft, &c);
    }
    raft_configuration_close(&c);
    if (failure != 0 && failure != RAFT_CANTBOOTSTRAP) {
        return fail_raft(err, failure, what, raft_errmsg(&n->raft));
    }
    return DR_OK;
}

static enum dr_code start_raft(struct dr_node *n, bool is_recovery, struct dr_err *err)
{
    if (is_recovery) {
        DR_TRY(write_alone(n, raft_recover, "write the new address", err));
    } else if (n->is_fresh && n->config.is_bootstrap) {
        DR_TRY(write_alone(n, raft_bootstrap, "bootstrap", err));
    }
    int failure = raft_start(&n->raft);
    if (failure != 0 && n->status.state != DR_NODE_FAILED) {
        return fail_raft(err, failure, "load the raft log", raft_errmsg(&n->raft));
    }
    if (n->status.state == DR_NODE_FAILED) {
        *err = n->status.failure;
        return err->code;
    }
    return DR_OK;
}

static void report_start(struct dr_node *n, const struct dr_err *err)
{
    (void)pthread_mutex_lock(&n->lock);
    n->start_err = *err;
    n->is_started = true;
    n->is_over = n->is_over || err->code != DR_OK;
    (void)pthread_cond_broadcast(&n->changed);
    (void)pthread_mutex_unlock(&n->lock);
}

static void bring_down(struct dr_node *n)
{
    close_raft(n);
    (void)uv_run(&n->loop, UV_RUN_DEFAULT);
    (void)uv_loop_close(&n->loop);
}

static enum dr_code bring_up_once(struct dr_node *n, bool is_recovery, struct dr_err *err)
{
    int failure = uv_loop_init(&n->loop);
    if (failure != 0) {
        return dr_fail(err, DR_IO, "raft loop: %s", uv_strerror(failure));
    }
    enum dr_code rc = open_handles(n, err);
    if (rc != DR_OK) {
        (void)uv_loop_close(&n->loop);
        return rc;
    }
    rc = open_raft(n, err);
    if (rc != DR_OK) {
        close_handles(n);
        (void)uv_run(&n->loop, UV_RUN_DEFAULT);
        (void)uv_loop_close(&n->loop);
        return rc;
    }
    configure_raft(n);
    rc = start_raft(n, is_recovery, err);
    if (rc != DR_OK) {
        bring_down(n);
    }
    return rc;
}

/* Whether this peer is the only member in its log. Reads the log and applies nothing. */
static enum dr_code find_alone(struct dr_node *n, struct dr_err *err)
{
    n->is_peeking = true;
    enum dr_code rc = bring_up_once(n, false, err);
    n->is_peeking = false;
    DR_TRY(rc);
    const struct raft_configuration *c = libraft_members(&n->raft);
    if (c->n != 1 || c->servers[0].id != n->config.id) {
        rc = dr_fail(err, DR_CONFLICT,
                     "the other members know this peer by another address than %s; start it there, "
                     "or remove it from the cluster and join again with an empty folder",
                     n->address);
    }
    n->is_peeking = true; /* closing may still hand over entries */
    bring_down(n);
    n->is_peeking = false;
    n->is_closing = false;
    (void)pthread_mutex_lock(&n->lock);
    n->is_over = rc != DR_OK;
    (void)pthread_mutex_unlock(&n->lock);
    return rc;
}

static enum dr_code bring_up(struct dr_node *n, struct dr_err *err)
{
    if (n->is_moved) {
        DR_TRY(find_alone(n, err));
    }
    DR_TRY(bring_up_once(n, n->is_moved, err));
    enum dr_code rc = DR_OK;
    if (n->is_moved) {
        rc = dr_node_note_address(n, err); /* until it is recorded, every start repeats the move */
        if (rc != DR_OK) {
            bring_down(n);
        }
    }
    return rc;
}

static enum dr_code start_loop(struct dr_node *n, struct dr_err *err)
{
    DR_TRY(dr_rejoin_prepare(n, err));
    DR_TRY(bring_up(n, err));
    loop_publish(n);
    return DR_OK;
}

void *dr_loop_main(void *arg)
{
    struct dr_node *n = arg;
    struct dr_err err = {};
    sigset_t all; /* the main thread handles signals; a broken pipe is an error code here */
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_BLOCK, &all, nullptr);
    enum dr_code rc = start_loop(n, &err);
    report_start(n, &err);
    if (rc != DR_OK) {
        return nullptr;
    }
    (void)uv_run(&n->loop, UV_RUN_DEFAULT);
    int failure = uv_loop_close(&n->loop);
    assert(failure == 0); /* a handle left open would be used after it is freed */
    (void)failure;
    dr_ask_end_all(n);
    (void)pthread_mutex_lock(&n->lock);
    bool is_failed = n->status.state == DR_NODE_FAILED;
    if (!is_failed) {
        n->status.state = DR_NODE_STOPPED;
    }
    n->status.leader_id = 0;
    n->status.waiting = 0;
    (void)pthread_cond_broadcast(&n->changed);
    (void)pthread_mutex_unlock(&n->lock);
    if (is_failed && n->config.on_failed != nullptr) {
        n->config.on_failed(n->config.on_failed_arg, &n->status.failure);
    }
    return nullptr;
}
