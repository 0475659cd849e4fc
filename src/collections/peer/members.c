/* SPDX-License-Identifier: Apache-2.0 */
/* Membership: announcing this peer, joining, admitting and removing others, and leadership. */
#include <inttypes.h>
#include <string.h>

#include "base/backoff.h"
#include "base/version.h"
#include "base/words.h"
#include "collections/peer/peer.h"

constexpr int64_t ANNOUNCE_MS = 3000;
constexpr int64_t JOIN_MS = 15000;
constexpr int64_t ASK_AGAIN_MS = 100;

static void describe_self(const struct dr_cluster *c, struct dr_peer *p)
{
    memset(p, 0, sizeof *p);
    p->id = c->id;
    p->format = DR_CATALOG_FORMAT;
    dr_copy_text(p->uri, sizeof p->uri, c->api_uri);
    dr_copy_text(p->raft, sizeof p->raft, c->raft_listen == nullptr ? "" : c->raft_listen);
    dr_copy_text(p->version, sizeof p->version, DROVER_VERSION);
    if (strlen(c->shards.store) < sizeof p->store) { /* a truncated address would be wrong */
        dr_copy_text(p->store, sizeof p->store, c->shards.store);
    }
}

/* A peer that was removed or is not yet admitted announces nothing. The leader lists it on
 * admission. */
enum dr_code dr_member_announce(struct dr_cluster *c, struct dr_err *err)
{
    struct dr_peer self;
    struct proposal p;
    DR_AUTO(free) char *entry = nullptr;
    describe_self(c, &self);
    DR_AUTO(free) struct dr_node_status *s = dr_calloc(1, sizeof *s);
    dr_node_status(c->node, s);
    bool is_known_leader = s->leader_id != 0;
    bool is_voter = s->is_voter;
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    const struct dr_peer *listed = dr_catalog_peer(cat, c->id);
    bool is_same = listed != nullptr && listed->format == self.format &&
                   strcmp(listed->uri, self.uri) == 0 && strcmp(listed->raft, self.raft) == 0 &&
                   strcmp(listed->version, self.version) == 0 &&
                   strcmp(listed->store, self.store) == 0;
    bool is_listed = listed != nullptr;
    if (is_same) {
        return DR_OK;
    }
    if (!is_known_leader || (!is_listed && !is_voter)) {
        return dr_fail(err, DR_BUSY, "not a member yet");
    }
    /* An admitted peer is listed by then; if it is not, it was removed. */
    DR_TRY(is_listed || c->join_uri != nullptr ? dr_entry_peer_news(&self, &entry, err)
                                               : dr_entry_peer(&self, &entry, err));
    DR_TRY(dr_propose(c, entry, ANNOUNCE_MS, &p, err));
    json_decref(p.result.value);
    if (p.result.code == DR_NOT_FOUND) {
        return dr_fail(err, DR_BUSY, "not a member");
    }
    return p.result.code == DR_OK ? DR_OK : dr_fail(err, p.result.code, "%s", p.result.message);
}

static bool is_member(struct dr_cluster *c)
{
    DR_AUTO(free) struct dr_node_status *s = dr_calloc(1, sizeof *s);
    dr_node_status(c->node, s);
    bool is_in = s->is_voter;
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    is_in = is_in && dr_catalog_peer(cat, c->id) != nullptr;
    return is_in;
}

static enum dr_code judge_join(struct dr_cluster *c, struct peer_call *call, struct dr_err *err)
{
    DR_TRY(dr_peers_judge(call, err));
    enum dr_code code = DR_UNKNOWN;
    const char *message = dr_json_get_text(call->reply.result, "message");
    (void)dr_code_parse(dr_json_get_text(call->reply.result, "code"), &code);
    return code == DR_OK ? DR_OK
                         : dr_fail(err, code, "%s refused: %s", c->join_uri, dr_or_empty(message));
}

enum dr_code dr_member_join(struct dr_cluster *c, struct dr_err *err)
{
    struct dr_peer self;
    struct peer_call call = {.name = "join", .is_once = true};
    if (is_member(c)) {
        return DR_OK; /* since before a restart */
    }
    describe_self(c, &self);
    dr_copy_text(call.uri, sizeof call.uri, c->join_uri);
    call.body = json_pack("{s:I, s:s, s:s, s:I, s:s, s:I}", "id", (json_int_t)self.id, "uri",
                          self.uri, "raft", self.raft, "format", (json_int_t)self.format, "version",
                          self.version, "timeout_ms", (json_int_t)JOIN_MS);
    if (call.body == nullptr) {
        return dr_fail_text(err);
    }
    dr_peers_ask(c, &call, 1, JOIN_MS + 1000);
    enum dr_code rc = judge_join(c, &call, err);
    dr_peers_call_fini(&call, 1);
    json_decref(call.body);
    return rc;
}

static enum dr_code read_peer(const json_t *body, struct dr_peer *p, struct dr_err *err)
{
    struct dr_jr r;
    uint64_t format = 0;
    uint64_t timeout_ms = 0;
    const char *uri = "";
    const char *raft = "";
    const char *version = "";
    memset(p, 0, sizeof *p);
    dr_jr_init(&r, body, "join", err);
    (void)dr_jr_u64(&r, "id", true, 1, (uint64_t)INT64_MAX, &p->id);
    (void)dr_jr_u64(&r, "format", true, 0, UINT32_MAX, &format);
    (void)dr_jr_string(&r, "uri", true, &uri);
    (void)dr_jr_string(&r, "raft", true, &raft);
    (void)dr_jr_string(&r, "version", true, &version);
    (void)dr_jr_u64(&r, "timeout_ms", false, 1, INT32_MAX, &timeout_ms);
    DR_TRY(dr_jr_finish(&r));
    if (raft[0] == '\0' || strlen(raft) >= DR_NODE_ADDRESS_BYTES_MAX ||
        strlen(uri) >= sizeof p->uri || strlen(version) >= sizeof p->version) {
        return dr_fail(err, DR_INPUT, "join: an address is missing or too long");
    }
    p->format = (uint32_t)format;
    dr_copy_text(p->uri, sizeof p->uri, uri);
    dr_copy_text(p->raft, sizeof p->raft, raft);
    dr_copy_text(p->version, sizeof p->version, version);
    return DR_OK;
}

/* Refuses an id that is taken, and an old program, which would skip unknown entries and diverge. */
static enum dr_code check_newcomer(struct dr_cluster *c, const struct dr_peer *p,
                                   struct dr_err *err)
{
    DR_AUTO(free) struct dr_node_status *s = dr_calloc(1, sizeof *s);
    dr_node_status(c->node, s);
    for (uint32_t i = 0; i < s->member_count; i++) {
        if (s->member[i].id == p->id && strcmp(s->member[i].address, p->raft) != 0) {
            return dr_fail(err, DR_CONFLICT,
                           "peer %" PRIu64 " is in the cluster with the raft address %s: give the "
                           "new one another --raft-id",
                           p->id, s->member[i].address);
        }
    }
    if (p->format < DR_CATALOG_FORMAT) {
        return dr_fail(err, DR_REFUSED,
                       "peer %" PRIu64
                       " understands entries up to format %u, this cluster writes %d: "
                       "update its program first",
                       p->id, p->format, DR_CATALOG_FORMAT);
    }
    return DR_OK;
}

static enum dr_code lead_join(struct dr_cluster *c, const json_t *body, uint64_t timeout_ms,
                              struct dr_node_answer *answer, struct dr_err *err)
{
    struct dr_peer p;
    DR_AUTO(free) char *entry = nullptr;
    uint32_t wait_ms = (uint32_t)timeout_ms;
    DR_TRY(read_peer(body, &p, err));
    DR_TRY(dr_lead_barrier(c, nullptr, timeout_ms, answer,
                           err)); /* only a confirmed leader may decide */
    DR_TRY(check_newcomer(c, &p, err));
    DR_TRY(dr_node_add(c->node, p.id, p.raft, wait_ms, answer, err));
    DR_TRY(dr_entry_peer(&p, &entry, err));
    DR_TRY(dr_node_propose(c->node, entry, strlen(entry), wait_ms, answer, err));
    if (answer->result.code != DR_OK) {
        DR_TRY(dr_fail(err, answer->result.code, "%s", answer->result.message));
    }
    json_decref(answer->result.value);
    DR_TRY(dr_node_assign(c->node, p.id, DR_NODE_VOTER, wait_ms, answer, err));
    dr_log(c->log, DR_LOG_INFO, "took a peer in", "peer=%llu raft=%s api=%s",
           (unsigned long long)p.id, p.raft, p.uri);
    return DR_OK;
}

void dr_member_take_in(struct dr_cluster *c, const json_t *body, struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    json_int_t timeout_ms = dr_json_get_integer(body, "timeout_ms");
    if (timeout_ms <= 0 || timeout_ms > JOIN_MS) {
        timeout_ms = JOIN_MS;
    }
    enum dr_code rc = DR_UNSUPPORTED;
    if (c->is_distributed) {
        rc = dr_lead_or_ask(c, "join", body, (uint64_t)timeout_ms, lead_join, &err);
    } else {
        (void)dr_fail(&err, rc, "this peer has no raft listener: nobody can join it");
    }
    dr_reply_give(reply, json_pack("{s:s, s:s}", "code", dr_code_name(rc), "message", err.msg));
}

static bool is_raft_member(struct dr_cluster *c, uint64_t id)
{
    DR_AUTO(free) struct dr_node_status *s = dr_calloc(1, sizeof *s);
    bool is_in = false;
    dr_node_status(c->node, s);
    for (uint32_t i = 0; i < s->member_count; i++) {
        is_in = is_in || s->member[i].id == id;
    }
    return is_in;
}

/* Removes the peer from the catalog, which refuses while it has shards, then from Raft. Repeating
 * the call finishes an interrupted removal. */
void dr_cluster_remove_peer(struct dr_cluster *c, const struct dr_cluster_caller *who, uint64_t id,
                            bool is_forced, struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    struct proposal p;
    char *entry = nullptr;
    memset(reply, 0, sizeof *reply);
    if (!dr_reply_need_cluster(c, reply)) {
        return;
    }
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    bool is_listed = dr_catalog_peer(cat, id) != nullptr;
    bool is_last = is_listed && dr_catalog_peer_count(cat) == 1;
    enum dr_code rc = DR_OK;
    if (is_last) {
        rc =
            dr_fail(&err, DR_REFUSED, "peer %" PRIu64 " is the only one and cannot be removed", id);
    } else if (is_listed || !is_raft_member(c, id)) {
        rc = dr_entry_remove_peer(cat, id, is_forced, &entry, &err);
    }
    if (rc != DR_OK || entry != nullptr) {
        if (!dr_propose_for(c, who, entry, rc, &err, &p, reply)) {
            return;
        }
        json_decref(p.result.value);
    }
    DR_AUTO(json) json_t *body = json_pack("{s:I}", "id", (json_int_t)id);
    rc = dr_lead_or_ask(c, "remove", body, dr_caller_timeout(who), dr_lead_remove, &err);
    if (rc != DR_OK) {
        dr_reply_err(reply, &err);
        return;
    }
    dr_log(c->log, DR_LOG_INFO, "removed a peer", "audit=yes peer=%llu force=%d by=%s",
           (unsigned long long)id, (int)is_forced,
           who == nullptr || who->who == nullptr ? "unknown" : who->who);
    dr_reply_true(reply);
}

void dr_cluster_transfer_leader(struct dr_cluster *c, uint64_t id, struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    memset(reply, 0, sizeof *reply);
    if (!dr_reply_need_cluster(c, reply)) {
        return;
    }
    DR_AUTO(json) json_t *body = json_pack("{s:I}", "id", (json_int_t)id);
    enum dr_code rc =
        dr_lead_or_ask(c, "transfer", body, DR_CLUSTER_TIMEOUT_MS, dr_lead_transfer, &err);
    if (rc != DR_OK) {
        dr_reply_err(reply, &err);
        return;
    }
    dr_reply_true(reply);
}

/* How far a leader that a quorum confirms has committed. DR_BUSY: no such leader answered. */
static enum dr_code ask_confirmed_commit(struct dr_cluster *c, uint64_t timeout_ms,
                                         uint64_t *index_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *body = json_object();
    DR_AUTO(free) struct dr_node_status *s = dr_calloc(1, sizeof *s);
    DR_TRY(dr_lead_or_ask(c, "barrier", body, timeout_ms, dr_lead_barrier, err));
    dr_node_status(c->node, s);
    if (!dr_cluster_ask_commit(c, s, index_out)) {
        return dr_fail(err, DR_BUSY, "the leader does not answer");
    }
    return DR_OK;
}

/* The leader may change between the two questions; then the new one is asked both. */
static enum dr_code find_commit(struct dr_cluster *c, uint64_t *index_out, struct dr_err *err)
{
    dr_mono_ms until = dr_mono_now() + DR_CLUSTER_TIMEOUT_MS;
    enum dr_code rc = DR_BUSY;
    for (dr_mono_ms left = DR_CLUSTER_TIMEOUT_MS; rc == DR_BUSY && left > 0;
         left = until - dr_mono_now()) {
        rc = ask_confirmed_commit(c, (uint64_t)left, index_out, err);
        if (rc == DR_BUSY && dr_wait_ms(ASK_AGAIN_MS, dr_cluster_is_stopping, c)) {
            return dr_fail(err, DR_STOPPED, "this peer is stopping");
        }
    }
    return rc;
}

uint64_t dr_member_leader(struct dr_cluster *c)
{
    uint64_t id = 0;
    return dr_node_wait_leader(c->node, 0, &id, nullptr) == DR_OK ? id : 0;
}

enum dr_code dr_member_sync(struct dr_cluster *c, struct dr_err *err)
{
    uint64_t index = 0;
    DR_TRY(find_commit(c, &index, err));
    return dr_node_wait_applied(c->node, index, DR_CLUSTER_TIMEOUT_MS, err);
}

/* Catch up with what the cluster has agreed on; the leader sends the log or a snapshot by itself.
 */
void dr_cluster_recover(struct dr_cluster *c, struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    memset(reply, 0, sizeof *reply);
    if (!dr_reply_need_cluster(c, reply)) {
        return;
    }
    if (dr_member_sync(c, &err) != DR_OK) {
        dr_reply_err(reply, &err);
        return;
    }
    dr_reply_true(reply);
}
