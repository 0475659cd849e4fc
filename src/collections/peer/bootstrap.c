/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps --bootstrap from beginning a second cluster after the first peer has lost its folder.
 *
 * An emptied folder looks like a new one, so the other peers must be known from outside it: from
 * --peers, or from the note DIR.peers that lies beside it. The check runs on the starting thread,
 * and the keeper writes the note. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/file.h"
#include "base/words.h"
#include "collections/peer/peer.h"

constexpr int64_t WAIT_MS = 5000;
constexpr int64_t ASK_AGAIN_MS = 100;

struct other_peers {
    uint32_t count;
    struct peer_call call[DR_PEERS_MAX];
};

void dr_bootstrap_note(struct dr_cluster *c, json_t *peers)
{
    struct dr_err err = {};
    if (c->note_path == nullptr || peers == nullptr || json_equal(peers, c->noted_peers)) {
        return;
    }
    json_decref(c->noted_peers);
    c->noted_peers = json_incref(peers);
    if (json_array_size(peers) == 0) {
        (void)unlink(c->note_path);
        return;
    }
    DR_AUTO(json) json_t *note = json_pack("{s:s, s:O}", "raft", c->raft_listen, "peers", peers);
    DR_AUTO(free) char *text = note == nullptr ? nullptr : dr_json_text(note);
    enum dr_code rc = text == nullptr ? dr_fail_text(&err)
                                      : dr_file_replace(c->note_path, text, strlen(text), &err);
    if (rc != DR_OK) {
        dr_log_err(c->log, DR_LOG_WARN,
                   "cannot note the other peers: add --peers, or leave --bootstrap out from now on",
                   &err);
    }
}

/* False: not a URL, or one too many. */
static bool add_peer(const struct dr_cluster *c, const char *uri, size_t length,
                     struct other_peers *others)
{
    while (length > 0 && uri[length - 1] == '/') {
        length--;
    }
    if (others->count == DR_PEERS_MAX || length >= DR_URI_BYTES_MAX ||
        (!dr_starts_with(uri, "http://") && !dr_starts_with(uri, "https://"))) {
        return false;
    }
    struct peer_call *call = &others->call[others->count];
    memcpy(call->uri, uri, length);
    call->uri[length] = '\0';
    others->count += strcmp(call->uri, c->api_uri) != 0;
    return true;
}

static enum dr_code read_option(const struct dr_cluster *c, const char *list,
                                struct other_peers *others, struct dr_err *err)
{
    do {
        size_t length = strcspn(list, ",");
        if (!add_peer(c, list, length, others)) {
            return dr_fail(
                err, DR_USAGE,
                "--peers takes up to %d URLs separated by commas, such as http://10.0.0.2:8350",
                DR_PEERS_MAX);
        }
        list += length;
    } while (*list++ == ',');
    return DR_OK;
}

/* A note for another Raft address was left by another peer that used this path. */
static enum dr_code read_note(const struct dr_cluster *c, struct other_peers *others,
                              struct dr_err *err)
{
    DR_AUTO(json) json_t *note = nullptr;
    if (c->note_path == nullptr || access(c->note_path, F_OK) != 0) {
        return DR_OK;
    }
    DR_TRY(dr_json_load(c->note_path, &note, err));
    const char *raft = dr_json_get_text(note, "raft");
    const json_t *peers = raft != nullptr && strcmp(raft, c->raft_listen) == 0
                              ? json_object_get(note, "peers")
                              : nullptr;
    for (size_t i = 0; i < json_array_size(peers); i++) {
        const char *uri = dr_json_get_text(json_array_get(peers, i), "uri");
        if (uri == nullptr || !add_peer(c, uri, strlen(uri), others)) {
            return dr_fail(err, DR_INPUT, "%s: peers[%zu] has no valid URL", c->note_path, i);
        }
    }
    return DR_OK;
}

/* One peer with a log is enough to join. To begin a cluster, all must say that they have none. */
static enum dr_code ask_others(struct dr_cluster *c, struct other_peers *others, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    DR_AUTO(json) json_t *body = json_object();
    for (uint32_t i = 0; i < others->count; i++) {
        others->call[i].name = "hello";
        others->call[i].body = body;
    }
    dr_peers_ask(c, others->call, others->count, PEER_LOOK_MS);
    for (uint32_t i = 0; i < others->count; i++) {
        const struct peer_call *call = &others->call[i];
        if (dr_json_get_integer(call->reply.result, "term") > 0) {
            dr_log(c->log, DR_LOG_WARN,
                   "the other peers have a cluster: rejoining it instead of starting a new one",
                   "through=%s rejoining=yes", call->uri);
            c->join_uri = dr_strdup(call->uri);
            rc = DR_OK; /* the silence of an earlier peer no longer matters */
            break;
        }
        if (dr_peers_judge(call, nullptr) != DR_OK) {
            rc = dr_fail(
                err, DR_CONFLICT,
                "--bootstrap: the data folder is empty, and %s may have this peer's cluster but "
                "does not answer (%s). Start the other peers first, or %s%s to begin a new cluster",
                call->uri, call->detail, c->note_path == nullptr ? "leave --peers out" : "remove ",
                c->note_path == nullptr ? "" : c->note_path);
        }
    }
    dr_peers_call_fini(others->call, others->count);
    return rc;
}

static enum dr_code wait_for_others(struct dr_cluster *c, struct other_peers *others,
                                    struct dr_err *err)
{
    dr_mono_ms until = dr_mono_now() + WAIT_MS;
    enum dr_code rc = ask_others(c, others, err);
    while (rc == DR_CONFLICT && dr_mono_now() < until) {
        (void)dr_wait_ms(ASK_AGAIN_MS, nullptr, nullptr);
        rc = ask_others(c, others, err);
    }
    return rc;
}

/* A note that exists is kept current even without --bootstrap. */
static void find_note(struct dr_cluster *c, const struct dr_cluster_config *config)
{
    char *real = realpath(config->data_dir, nullptr);
    c->note_path = dr_asprintf("%s.peers", real == nullptr ? config->data_dir : real);
    free(real); /* libc's */
    if (!config->is_bootstrap && access(c->note_path, F_OK) != 0) {
        dr_free(c->note_path);
        c->note_path = nullptr;
    }
}

enum dr_code dr_bootstrap_check(struct dr_cluster *c, const struct dr_cluster_config *config,
                                struct dr_err *err)
{
    DR_AUTO(free) struct other_peers *others = dr_calloc(1, sizeof *others);
    if (config->peer_uris != nullptr) {
        DR_TRY(read_option(c, config->peer_uris, others, err));
    } else if (config->data_dir != nullptr) {
        find_note(c, config);
    }
    if (!config->is_bootstrap || dr_node_has_log(c->dir)) {
        return DR_OK;
    }
    DR_TRY(read_note(c, others, err));
    return wait_for_others(c, others, err);
}
