/* SPDX-License-Identifier: Apache-2.0 */
/* The identity of the data folder: DIR/folder.json and its record in the catalog.
 *
 * The file is always written before the entry, so an intact folder is never behind its record. A
 * folder that is behind takes a new id, and registering a new id makes the peer's replicas Dead.
 * Runs on the keeper, except for the question, the answer and the addresses. */
#include <string.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/fault.h"
#include "base/file.h"
#include "base/json_build.h"
#include "collections/peer/peer.h"

constexpr int64_t GENERATION_MS = 60 * 1000; /* between generations, while points are written */

static uint64_t random_id(void)
{
    return (dr_random() >> 12) + 1; /* small enough for every JSON tool */
}

static struct dr_folder folder_from_json(const json_t *j)
{
    return (struct dr_folder){dr_json_get_count(j, "cluster"), dr_json_get_count(j, "folder"),
                              dr_json_get_count(j, "generation")};
}

static json_t *folder_to_json(const struct dr_folder *f)
{
    return json_pack("{s:I, s:I, s:I}", "cluster", (json_int_t)f->cluster_id, "folder",
                     (json_int_t)f->id, "generation", (json_int_t)f->generation);
}

static bool are_different(uint64_t a, uint64_t b)
{
    return a != 0 && b != 0 && a != b;
}

static enum dr_code fail_foreign(const struct dr_cluster *c, struct dr_err *err)
{
    return dr_fail(err, DR_CONFLICT,
                   "%s belongs to another cluster than the other peers: start with the right "
                   "--data, or move this folder away and the peer is filled again",
                   c->dir);
}

/* --- between peers --- */

json_t *dr_folder_question(struct dr_cluster *c, uint64_t to)
{
    return json_pack("{s:I, s:I, s:I}", "cluster", (json_int_t)atomic_load(&c->cluster_id), "from",
                     (json_int_t)c->id, "to", (json_int_t)to);
}

void dr_folder_answer(struct dr_cluster *c, const json_t *body, struct dr_cluster_reply *reply)
{
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    const struct dr_peer *asker = dr_catalog_peer(cat, dr_json_get_count(body, "from"));
    struct dr_folder record = {};
    if (asker != nullptr) {
        record = asker->folder;
    }
    bool is_alone = atomic_load(&c->is_caught_up) && dr_catalog_peer_count(cat) == 1;
    record.cluster_id = atomic_load(&c->cluster_id);
    /* This peer was bootstrapped again while its cluster was out of reach. */
    if (is_alone && dr_json_get_count(body, "to") == c->id &&
        are_different(record.cluster_id, dr_json_get_count(body, "cluster"))) {
        struct dr_err err = {};
        (void)fail_foreign(c, &err);
        dr_node_abort(c->node, &err);
        atomic_store(&c->is_foreign, true);
        dr_reply_err(reply, &err);
        return;
    }
    json_t *answer = folder_to_json(&record);
    dr_json_put(&answer, "stamp", json_integer((json_int_t)atomic_load(&c->write_stamp)));
    dr_reply_give(reply, answer);
}

static enum dr_code judge_answers(const struct dr_cluster *c, const struct peer_call *call,
                                  uint32_t count, bool *is_stale_out, struct dr_err *err)
{
    uint32_t own = 0;
    uint32_t foreign = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct dr_folder record = folder_from_json(call[i].reply.result);
        if (record.cluster_id == c->folder.cluster_id) {
            own++;
            *is_stale_out = *is_stale_out || record.generation > c->folder.generation;
        } else if (record.cluster_id != 0) {
            foreign++;
        }
    }
    return foreign > 0 && own == 0 ? fail_foreign(c, err) : DR_OK;
}

/* Asks the peers that the file lists, and the one of --join. */
static enum dr_code ask_others(struct dr_cluster *c, bool *is_stale_out, struct dr_err *err)
{
    const json_t *peers = json_object_get(c->folder_file, "peers");
    uint32_t listed = (uint32_t)json_array_size(peers);
    uint32_t count = listed + (c->join_uri != nullptr);
    struct peer_call *call = dr_calloc(count + 1, sizeof *call);
    for (uint32_t i = 0; i < count; i++) {
        const json_t *peer = json_array_get(peers, i);
        const char *uri = i < listed ? dr_json_get_text(peer, "uri") : c->join_uri;
        dr_copy_text(call[i].uri, sizeof call[i].uri, uri == nullptr ? "" : uri);
        call[i].name = "folder";
        call[i].body = dr_folder_question(c, dr_json_get_count(peer, "id"));
    }
    dr_peers_ask(c, call, count, PEER_LOOK_MS);
    enum dr_code rc = judge_answers(c, call, count, is_stale_out, err);
    for (uint32_t i = 0; i < count; i++) {
        json_decref(call[i].body);
    }
    dr_peers_free(call, count);
    return rc;
}

/* --- the file --- */

/* Leaves *out alone when there is no file. */
static enum dr_code load(const struct dr_cluster *c, json_t **out, struct dr_err *err)
{
    DR_AUTO(free) char *path = dr_asprintf("%s/folder.json", c->dir);
    return access(path, F_OK) == 0 ? dr_json_load(path, out, err) : DR_OK;
}

void dr_folder_address(struct dr_cluster *c, uint64_t peer_id, struct peer_call *call)
{
    DR_AUTO(json) json_t *file = nullptr;
    struct dr_catalog *cat = dr_cluster_catalog(c);
    dr_peers_address(cat, peer_id, call);
    dr_catalog_unref(cat);
    (void)load(c, &file, nullptr);
    DR_JSON_EACH (peer, json_object_get(file, "peers")) {
        const char *uri = dr_json_get_text(peer, "uri");
        if (dr_json_get_count(peer, "id") == peer_id && uri != nullptr) {
            dr_copy_text(call->uri, sizeof call->uri, uri);
        }
    }
}

enum dr_code dr_folder_open(struct dr_cluster *c, bool *is_stale_out, struct dr_err *err)
{
    enum dr_code rc = load(c, &c->folder_file, err);
    c->folder = folder_from_json(c->folder_file);
    atomic_store(&c->cluster_id, c->folder.cluster_id);
    if (rc == DR_OK && c->folder.cluster_id != 0) {
        rc = ask_others(c, is_stale_out, err);
    }
    if (*is_stale_out) {
        dr_log(c->log, DR_LOG_WARN,
               "the data folder is an older copy: not voting until a leader has sent the rest",
               "dir=%s voting=no", c->dir);
    }
    return rc;
}

/* Writes the file if it changed. It lists the peers, since a start needs them before the log. */
static enum dr_code save(struct dr_cluster *c, const struct dr_catalog *cat, struct dr_err *err)
{
    json_t *peers = json_array();
    for (uint32_t i = 0; i < dr_catalog_peer_count(cat); i++) {
        const struct dr_peer *p = dr_catalog_peer_at(cat, i);
        if (p->id != c->id) {
            dr_json_push(&peers, json_pack("{s:I, s:s}", "id", (json_int_t)p->id, "uri", p->uri));
        }
    }
    if (c->folder.cluster_id == 0) {
        c->folder.cluster_id = dr_catalog_cluster_id(cat);
        atomic_store(&c->cluster_id, c->folder.cluster_id);
    }
    dr_bootstrap_note(c, peers);
    DR_AUTO(json) json_t *file = folder_to_json(&c->folder);
    dr_json_put(&file, "peers", peers);
    if (json_equal(file, c->folder_file)) {
        return DR_OK;
    }
    DR_AUTO(free) char *path = dr_asprintf("%s/folder.json", c->dir);
    DR_AUTO(free) char *text = file == nullptr ? nullptr : dr_json_text(file);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(dr_file_replace(path, text, strlen(text), err));
    json_decref(c->folder_file);
    c->folder_file = json_incref(file);
    return DR_OK;
}

/* --- the record --- */

static enum dr_code next_generation(struct dr_cluster *c, const struct dr_catalog *cat,
                                    const struct dr_folder *record, struct dr_err *err)
{
    char *entry = nullptr;
    uint64_t stamp = atomic_load(&c->write_stamp);
    bool is_replaced = record->id != 0 &&
                       (record->id != c->folder.id || record->generation > c->folder.generation);
    if (is_replaced) {
        dr_log(c->log, DR_LOG_WARN,
               "the data folder was replaced: its replicas are dead until they are filled again",
               "dir=%s found=%s", c->dir, c->folder.id == 0 ? "empty" : "older");
    }
    if (is_replaced || c->folder.id == 0) {
        c->folder.id = random_id();
        c->folder.generation = record->generation;
    }
    c->folder.generation++;
    DR_TRY(save(c, cat, err));
    dr_fault_point("cluster.folder.before_propose");
    struct dr_folder next = c->folder;
    next.cluster_id = next.cluster_id == 0 ? random_id() : next.cluster_id;
    DR_TRY(dr_entry_folder(c->id, &next, &entry, err));
    DR_TRY(dr_propose_entry(c, entry, err));
    c->registered_at = dr_mono_now();
    c->registered_stamp = stamp;
    return DR_OK;
}

static bool is_due(struct dr_cluster *c)
{
    return c->registered_at == 0 ||
           (dr_mono_now() - c->registered_at >= GENERATION_MS &&
            atomic_load(&c->write_stamp) != c->registered_stamp && dr_member_leader(c) != 0);
}

enum dr_code dr_folder_register(struct dr_cluster *c, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    const struct dr_peer *self = dr_catalog_peer(cat, c->id);
    if (are_different(c->folder.cluster_id, dr_catalog_cluster_id(cat))) {
        rc = fail_foreign(c, err);
        dr_node_abort(c->node, err);
    } else if (self != nullptr && is_due(c)) {
        DR_TRY(next_generation(c, cat, &self->folder, err));
    }
    DR_TRY(rc);
    DR_AUTO(catalog) struct dr_catalog *now = dr_cluster_catalog(c);
    return save(c, now, err);
}
