/* SPDX-License-Identifier: Apache-2.0 */
/* Locks and reads one peer's storage folder, and decides whether it may be changed. Blocks. */
#include "jobs/qdrant/promote/promote_private.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/json_build.h"
#include "base/words.h"

constexpr int MINOR_MIN = 14;
constexpr int MINOR_MAX = 19;
constexpr size_t NAME_BYTES = 64;

#define RUN_AGAIN                                                                                  \
    "bring all peers to the same sharding method, start them, wait until they are idle, and stop " \
    "the writers before the peers"

enum dr_code promote_check_version(const char *version, struct dr_err *err)
{
    const long minor = dr_starts_with(version, "1.") ? strtol(version + 2, nullptr, 10) : 0;
    if (minor < MINOR_MIN || minor > MINOR_MAX) {
        return dr_fail(err, DR_REFUSED,
                       "drover knows the files of Qdrant 1.%d to 1.%d, and this is \"%.40s\"; "
                       "drover qdrant reshard does not depend on them",
                       MINOR_MIN, MINOR_MAX, version);
    }
    return DR_OK;
}

void promote_folder_init(struct promote_folder *f, const char *storage, const char *name)
{
    char parent[PATH_MAX];
    *f = (struct promote_folder){.storage = storage, .name = name, .lock = -1};
    (void)promote_path(promote_path(storage, "collections", parent), name, f->path);
    (void)promote_path(promote_path(storage, PROMOTE_SAVED, parent), name, f->saved);
}

static void forget(struct promote_folder *f)
{
    json_decref(f->raft);
    json_decref(f->config);
    json_decref(f->mapping);
    json_decref(f->receipt);
    json_decref(f->claim);
    f->raft = f->config = f->mapping = f->receipt = f->claim = nullptr;
}

void promote_folder_fini(struct promote_folder *f)
{
    forget(f);
    if (f->lock >= 0) {
        (void)close(f->lock);
    }
    f->lock = -1;
}

/* ---- locks: a running Qdrant holds flock on the folder of each of its logs ---- */

/* Leaves *fd_out at -1 if there is no such folder. */
static enum dr_code lock_log(const char *parent, const char *name, int *fd_out, struct dr_err *err)
{
    char path[PATH_MAX];
    *fd_out = open(promote_path(parent, name, path), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (*fd_out < 0) {
        return errno == ENOENT || errno == ENOTDIR ? DR_OK
                                                   : dr_fail_errno(err, errno, "open", path);
    }
    if (flock(*fd_out, LOCK_EX | LOCK_NB) == 0) {
        return DR_OK;
    }
    return errno != EWOULDBLOCK
               ? dr_fail_errno(err, errno, "lock", path)
               : dr_fail(err, DR_REFUSED,
                         "a running Qdrant (or another drover) holds %s; stop all peers first",
                         path);
}

typedef enum dr_code visit_fn(const char *path, struct dr_err *err);

static enum dr_code visit_entries(const char *folder, visit_fn *visit, struct dr_err *err)
{
    char path[PATH_MAX];
    enum dr_code rc = DR_OK;
    DIR *list = opendir(folder);
    if (list == nullptr) {
        return errno == ENOENT || errno == ENOTDIR ? DR_OK
                                                   : dr_fail_errno(err, errno, "list", folder);
    }
    for (const struct dirent *e; rc == DR_OK && (e = readdir(list)) != nullptr;) {
        if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0) {
            rc = visit(promote_path(folder, e->d_name, path), err);
        }
    }
    (void)closedir(list);
    return rc;
}

static enum dr_code probe_shard(const char *path, struct dr_err *err)
{
    int fd = -1;
    enum dr_code rc = lock_log(path, "wal", &fd, err);
    if (fd >= 0) {
        (void)close(fd);
    }
    return rc;
}

static enum dr_code probe_collection(const char *path, struct dr_err *err)
{
    return visit_entries(path, probe_shard, err);
}

/* A peer that is starting opens its Raft log only after all collections, which can take minutes. */
enum dr_code promote_folder_lock(struct promote_folder *f, struct dr_err *err)
{
    char path[PATH_MAX];
    DR_TRY(lock_log(f->storage, PROMOTE_LOG, &f->lock, err));
    return visit_entries(promote_path(f->storage, "collections", path), probe_collection, err);
}

/* ---- reading ---- */

static const json_t *raft_state(const struct promote_folder *f, const char *part)
{
    return json_object_get(json_object_get(f->raft, "state"), part);
}

static uint64_t committed(const struct promote_folder *f)
{
    return (uint64_t)dr_json_get_integer(raft_state(f, "hard_state"), "commit");
}

static enum dr_code load_files(struct promote_folder *f, struct dr_err *err)
{
    if (!promote_exists(f->storage, PROMOTE_RAFT)) {
        return dr_fail(err, DR_NOT_FOUND,
                       "%s is not the storage folder of a Qdrant peer: it has no raft_state.json",
                       f->storage);
    }
    if (!promote_exists(f->path, PROMOTE_CONFIG)) {
        return dr_fail(err, DR_NOT_FOUND,
                       "%s has no collection \"%s\"; give the collection's own name, not an alias",
                       f->storage, f->name);
    }
    DR_TRY(promote_load(f->storage, PROMOTE_RAFT, true, &f->raft, err));
    DR_TRY(promote_load(f->path, PROMOTE_CONFIG, true, &f->config, err));
    DR_TRY(promote_load(f->path, PROMOTE_MAPPING, false, &f->mapping, err));
    enum dr_code rc = promote_load(f->saved, PROMOTE_RECEIPT, false, &f->receipt, err);
    char path[PATH_MAX]; /* a receipt is for people, whose editors may change its encoding */
    if (rc == DR_CORRUPT && dr_json_load(promote_path(f->saved, PROMOTE_RECEIPT, path), &f->receipt,
                                         nullptr) == DR_OK) {
        rc = DR_OK;
    }
    DR_TRY(rc);
    DR_TRY(promote_load(f->saved, PROMOTE_CLAIM, false, &f->claim, err));
    return promote_log_read(f->storage, &f->log, err);
}

/* The change time, which a copy or a restore cannot set back. */
static dr_wall_ms changed_at(const char *folder, const char *name)
{
    char path[PATH_MAX];
    struct stat s;
    return stat(promote_path(folder, name, path), &s) != 0
               ? dr_wall_now()
               : s.st_ctim.tv_sec * DR_SECOND_MS + s.st_ctim.tv_nsec / 1000000;
}

static void read_times(struct promote_folder *f)
{
    const bool was_custom = strcmp(dr_json_get_string(f->receipt, "method"), "custom") == 0;
    const bool has_run = dr_json_get_integer(f->receipt, "applied") != (json_int_t)f->applied;
    f->ran_ms =
        has_run ? changed_at(f->storage, PROMOTE_RAFT) : dr_json_get_integer(f->receipt, "ran_ms");
    f->edited_ms = f->receipt != nullptr && was_custom != f->is_custom
                       ? changed_at(f->path, PROMOTE_CONFIG)
                       : dr_json_get_integer(f->receipt, "edited_ms");
}

enum dr_code promote_folder_read(struct promote_folder *f, struct dr_err *err)
{
    forget(f);
    DR_TRY(load_files(f, err));
    const json_t *params = json_object_get(f->config, "params");
    const char *method = dr_json_get_string(params, "sharding_method");
    const json_int_t shards = dr_json_get_integer(params, "shard_number");
    const json_int_t next =
        json_integer_value(json_array_get(json_object_get(f->raft, "apply_progress_queue"), 0));
    (void)promote_id(json_object_get(f->raft, "this_peer_id"), f->peer);
    f->is_custom = strcmp(method, "custom") == 0;
    f->shards = (uint32_t)shards;
    f->applied = next > 0 ? (uint64_t)next - 1 : 0;
    read_times(f);
    if (shards < 1 || shards > PROMOTE_SHARDS_MAX ||
        (!f->is_custom && method[0] != '\0' && strcmp(method, "auto") != 0)) {
        return dr_fail(err, DR_CORRUPT, "%s/%s: expected a sharding method and 1 to %d shards",
                       f->path, PROMOTE_CONFIG, PROMOTE_SHARDS_MAX);
    }
    if (f->peer[0] == '\0' || !json_is_object(json_object_get(f->raft, "peer_address_by_id"))) {
        return dr_fail(err, DR_CORRUPT, "%s/raft_state.json: does not name the peers", f->storage);
    }
    return DR_OK;
}

/* Qdrant stores the ids as a set, so their order varies and none is repeated. */
static bool has_all_shards(const struct promote_folder *f, const json_t *entry)
{
    const json_t *ids = json_object_get(entry, "shard_ids");
    DR_JSON_EACH (id, ids) {
        if (!json_is_integer(id) || (uint64_t)json_integer_value(id) >= f->shards) {
            return false;
        }
    }
    return json_array_size(ids) == f->shards;
}

bool promote_folder_has_key(const struct promote_folder *f, const json_t *key)
{
    DR_JSON_EACH (entry, f->mapping) {
        if (json_equal(json_object_get(entry, "key"), key)) {
            return has_all_shards(f, entry);
        }
    }
    return false;
}

/* Versions before 1.14 wrote the mapping as an object. */
static size_t count_keys(const struct promote_folder *f)
{
    return json_array_size(f->mapping) + json_object_size(f->mapping);
}

/* A change removes the receipt first and writes it last. A peer that joined later has none. */
bool promote_folder_is_done(const struct promote_folder *f, const json_t *key)
{
    if (f->receipt == nullptr && promote_exists(f->saved, ".")) {
        return false;
    }
    return key == nullptr
               ? !f->is_custom && count_keys(f) == 0
               : f->is_custom && promote_folder_has_key(f, key) && f->log.head[0] == '\0';
}

json_t *promote_folder_receipt(const struct promote_folder *f, const json_t *key)
{
    return json_pack("{s:s, s:O?, s:I, s:s, s:O, s:s, s:O?, s:s}", "collection", f->name, "uuid",
                     json_object_get(f->config, "uuid"), "shards", (json_int_t)f->shards, "peer",
                     f->peer, "peers", json_object_get(f->raft, "peer_address_by_id"), "method",
                     key != nullptr ? "custom" : "auto", "shard_key", key, "storage", f->storage);
}

enum dr_code promote_folder_replicas(const struct promote_folder *f, json_t **out,
                                     struct dr_err *err)
{
    char name[NAME_BYTES];
    *out = json_array();
    for (uint32_t id = 0; id < f->shards; id++) {
        DR_AUTO(json) json_t *state = nullptr;
        (void)snprintf(name, sizeof name, "%" PRIu32 "/replica_state.json", id);
        DR_TRY(promote_load(f->path, name, true, &state, err));
        dr_json_push(out, json_pack("O?", json_object_get(state, "peers")));
    }
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

/* ---- checks; their caller names the folder ---- */

/* The collection's version.info is that of a library, and does not follow Qdrant's releases. */
static enum dr_code check_versions(const struct promote_folder *f, struct dr_err *err)
{
    json_t *peers = json_object_get(f->raft, "peer_metadata_by_id");
    DR_TRY(json_object_size(peers) > 0 ? DR_OK : promote_check_version("unknown", err));
    DR_JSON_MEMBERS (id, metadata, peers) {
        DR_TRY(promote_check_version(dr_json_get_string(metadata, "version"), err));
    }
    return DR_OK;
}

/* Entries beyond the applied one run at the next start, against a collection that they were not
 * written for. Those of elections are empty, and common when peers stop one after another. */
static enum dr_code check_log(const struct promote_folder *f, struct dr_err *err)
{
    const uint64_t snapshot =
        (uint64_t)dr_json_get_integer(json_object_get(f->raft, "latest_snapshot_meta"), "index");
    if (f->log.has_segments && f->log.last < committed(f) && snapshot < committed(f)) {
        return dr_fail(err, DR_CORRUPT, "its Raft log ends before the committed entry %" PRIu64,
                       committed(f));
    }
    if ((f->applied != 0 && f->applied < committed(f)) || f->applied < f->log.last_change) {
        return dr_fail(err, DR_REFUSED,
                       "the peer stopped before it applied the Raft entries after %" PRIu64
                       "; " RUN_AGAIN,
                       f->applied);
    }
    return DR_OK;
}

/* Refuses unless the file is missing, null or an empty list. */
static enum dr_code check_idle(const struct promote_folder *f, const char *file, const char *what,
                               struct dr_err *err)
{
    DR_AUTO(json) json_t *state = nullptr;
    enum dr_code rc = promote_load(f->path, file, false, &state, err);
    if (state != nullptr && !json_is_null(state) &&
        (!json_is_array(state) || json_array_size(state) > 0)) {
        return dr_fail(err, DR_REFUSED, "%s was in progress when the peer stopped; " RUN_AGAIN,
                       what);
    }
    return rc;
}

static enum dr_code check_resharding(const struct promote_folder *f, struct dr_err *err)
{
    return check_idle(f, "resharding_state.json", "resharding", err);
}

static enum dr_code check_transfers(const struct promote_folder *f, struct dr_err *err)
{
    return check_idle(f, "shard_transfers", "a shard transfer", err);
}

static enum dr_code check_membership(const struct promote_folder *f, struct dr_err *err)
{
    const json_t *members = raft_state(f, "conf_state");
    if (committed(f) == 0) {
        return dr_fail(err, DR_REFUSED,
                       "this Qdrant runs without consensus, and so cannot create shard keys; run "
                       "it once with cluster.enabled and --uri first");
    }
    if (dr_json_get_length(members, "learners") > 0 ||
        dr_json_get_length(members, "voters_outgoing") > 0) {
        return dr_fail(err, DR_REFUSED, "a peer was joining or leaving the cluster; " RUN_AGAIN);
    }
    return DR_OK;
}

static enum dr_code check_shard(const struct promote_folder *f, uint32_t id, json_t *replicas,
                                struct dr_err *err)
{
    char config[NAME_BYTES];
    char flag[NAME_BYTES];
    (void)snprintf(config, sizeof config, "%" PRIu32 "/shard_config.json", id);
    (void)snprintf(flag, sizeof flag, "shard_%" PRIu32 ".initializing", id);
    if (!promote_exists(f->path, config) || promote_exists(f->path, flag) ||
        json_object_size(replicas) == 0) {
        return dr_fail(err, DR_REFUSED, "shard %" PRIu32 " is incomplete; " RUN_AGAIN, id);
    }
    DR_JSON_MEMBERS (peer, value, replicas) {
        const char *state = dr_json_get_string(replicas, peer);
        if (strcmp(state, "Active") != 0 && strcmp(state, "Listener") != 0) {
            return dr_fail(err, DR_REFUSED, "shard %" PRIu32 " is %s on peer %s; " RUN_AGAIN, id,
                           state, peer);
        }
    }
    return DR_OK;
}

static enum dr_code check_shards(const struct promote_folder *f, struct dr_err *err)
{
    DR_AUTO(json) json_t *replicas = nullptr;
    DR_TRY(promote_folder_replicas(f, &replicas, err));
    for (uint32_t id = 0; id < f->shards; id++) {
        DR_TRY(check_shard(f, id, json_array_get(replicas, id), err));
    }
    return DR_OK;
}

/* The entries before the cut must be applied, and one applied entry must stay. */
static enum dr_code check_cut(const struct promote_folder *f, struct dr_err *err)
{
    char folder[PATH_MAX];
    if (f->log.head[0] == '\0') {
        return DR_OK;
    }
    if (f->applied <= (f->log.head_last < f->log.last ? f->log.head_last : 1)) {
        return dr_fail(err, DR_REFUSED, "its Raft log cannot be shortened yet; " RUN_AGAIN);
    }
    return promote_check_writable(promote_path(f->storage, PROMOTE_LOG, folder), f->log.head, err);
}

static enum dr_code check_rights(const struct promote_folder *f, struct dr_err *err)
{
    DR_TRY(promote_check_writable(f->path, PROMOTE_CONFIG, err));
    DR_TRY(promote_check_writable(f->path, PROMOTE_MAPPING, err));
    DR_TRY(promote_check_writable(f->storage, PROMOTE_RAFT, err));
    return promote_check_writable(f->storage, PROMOTE_SAVED, err);
}

typedef enum dr_code check_fn(const struct promote_folder *f, struct dr_err *err);

static enum dr_code run_checks(const struct promote_folder *f, check_fn *const *check,
                               struct dr_err *err)
{
    for (; *check != nullptr; check++) {
        DR_TRY((*check)(f, err));
    }
    return DR_OK;
}

/* A promotion or its rollback leaves one of these states, wherever it is interrupted. */
static bool has_only_key(const struct promote_folder *f, const json_t *key)
{
    return count_keys(f) == 0 ? !f->is_custom
                              : count_keys(f) == 1 && promote_folder_has_key(f, key);
}

enum dr_code promote_folder_check(const struct promote_folder *f, const json_t *key,
                                  struct dr_err *err)
{
    static check_fn *const checks[] = {check_membership, check_versions,  check_log,
                                       check_resharding, check_transfers, check_shards,
                                       check_cut,        check_rights,    nullptr};
    /* A peer that was restored from a snapshot may have more keys. Only its log needs the cut. */
    if (!has_only_key(f, key) && !(f->is_custom && promote_folder_has_key(f, key))) {
        return dr_fail(err, DR_REFUSED, "%s",
                       f->is_custom
                           ? "the collection has custom sharding already, with other keys or shards"
                           : "an interrupted promotion used another shard key; repeat it with "
                             "that key, or roll it back");
    }
    return run_checks(f, checks, err);
}

/* Transfers and dead replicas do not depend on the method, and must not block the way back. */
enum dr_code promote_folder_check_revert(const struct promote_folder *f, const json_t *key,
                                         struct dr_err *err)
{
    static check_fn *const checks[] = {check_versions, check_log, check_resharding, check_rights,
                                       nullptr};
    if (!has_only_key(f, key)) {
        return dr_fail(err, DR_REFUSED,
                       "the collection now has other shard keys or shards, whose points automatic "
                       "sharding would lose; delete those keys first");
    }
    return run_checks(f, checks, err);
}
