/* SPDX-License-Identifier: Apache-2.0 */
/* Surveys, promotes and reverts a set of folders. All of them are locked and checked before the
 * first is changed, so a refusal never leaves mixed peers. Any thread; blocks.
 *
 * The survey's result is also the plan's facts and, under the runner's name, its step's command:
 * {collection, shard_key, peer_check, due, others: {id: address}, folders: [receipt + applied +
 * was_custom + follows]}. `follows` is the turn of the last operation that had claimed the folder.
 */
#include "jobs/qdrant/promote/promote_private.h"

#include <string.h>

#include "base/json_build.h"
#include "base/json_scan.h"
#include "engine/step/step.h"

constexpr size_t ARENA_BLOCK_BYTES = 4096;

struct folder_set {
    const json_t *facts;
    const json_t *planned; /* their list of folders */
    const json_t *key;
    const char *op_uid; /* NULL in a survey */
    size_t count;
    struct promote_folder *folder; /* `config` is NULL in one that is gone */
};

static void close_set(struct folder_set *s)
{
    for (size_t i = 0; i < s->count; i++) {
        promote_folder_fini(&s->folder[i]);
    }
    dr_free(s->folder);
}

/* Close *out in any case. */
static enum dr_code open_set(const json_t *facts, struct folder_set *out, struct dr_err *err)
{
    *out = (struct folder_set){.facts = facts,
                               .planned = json_object_get(facts, "folders"),
                               .key = json_object_get(facts, "shard_key")};
    if (json_array_size(out->planned) == 0 || out->key == nullptr) {
        return dr_fail(err, DR_INPUT, "the promotion names no folders or no shard key");
    }
    out->folder = dr_calloc(json_array_size(out->planned), sizeof *out->folder);
    for (; out->count < json_array_size(out->planned); out->count++) {
        promote_folder_init(&out->folder[out->count],
                            dr_json_get_string(json_array_get(out->planned, out->count), "storage"),
                            dr_json_get_string(facts, "collection"));
    }
    return DR_OK;
}

static enum dr_code lock_all(const struct folder_set *s, struct dr_err *err)
{
    for (size_t i = 0; i < s->count; i++) {
        DR_TRY(promote_folder_lock(&s->folder[i], err));
    }
    return DR_OK;
}

static enum dr_code read_all(const struct folder_set *s, struct dr_err *err)
{
    for (size_t i = 0; i < s->count; i++) {
        DR_TRY(promote_folder_read(&s->folder[i], err));
    }
    return DR_OK;
}

static bool is_due(const struct promote_folder *f, const json_t *key)
{
    return f->config != nullptr && !promote_folder_is_done(f, key);
}

static size_t count_due(const struct folder_set *s, const json_t *key)
{
    size_t count = 0;
    for (size_t i = 0; i < s->count; i++) {
        count += is_due(&s->folder[i], key);
    }
    return count;
}

static enum dr_code check_others(const json_t *facts, struct dr_err *err)
{
    return json_is_false(json_object_get(facts, "peer_check"))
               ? DR_OK
               : promote_check_stopped(json_object_get(facts, "others"), err);
}

static enum dr_code check_identity(const struct promote_folder *f, const json_t *planned,
                                   struct dr_err *err)
{
    const json_t *uuid = json_object_get(f->config, "uuid");
    if (strcmp(f->peer, dr_json_get_string(planned, "peer")) != 0 ||
        f->shards != dr_json_get_integer(planned, "shards") ||
        !json_equal(uuid != nullptr ? uuid : json_null(), json_object_get(planned, "uuid"))) {
        return dr_fail(err, DR_REFUSED,
                       "the peer, the collection or its number of shards is not the planned one");
    }
    return DR_OK;
}

static enum dr_code in_folder(const struct promote_folder *f, enum dr_code rc, struct dr_err *err)
{
    if (rc != DR_OK) {
        dr_wrap(err, "%s", f->storage);
    }
    return rc;
}

/* ---- claims: the operation that changed a folder last supersedes all that were planned before
 * ---- */

static bool is_superseded(const struct folder_set *s, size_t i)
{
    const json_t *claim = s->folder[i].claim;
    return claim != nullptr && strcmp(dr_json_get_string(claim, "uid"), s->op_uid) != 0 &&
           strcmp(dr_json_get_string(claim, "turn"),
                  dr_json_get_string(json_array_get(s->planned, i), "follows")) != 0;
}

static enum dr_code check_claims(const struct folder_set *s, const json_t *key, struct dr_err *err)
{
    for (size_t i = 0; i < s->count; i++) {
        const struct promote_folder *f = &s->folder[i];
        if (is_due(f, key) && is_superseded(s, i)) {
            return dr_fail(err, DR_REFUSED,
                           "%s: operation %lld, of this or another data folder, has changed the "
                           "collection since and supersedes this one; %s",
                           f->storage, dr_json_get_integer(f->claim, "id"),
                           key != nullptr ? "plan again" : "roll back that one");
        }
    }
    return DR_OK;
}

/* Whether all that an undo would revert is the work of other operations. */
static bool has_nothing_to_undo(const struct folder_set *s)
{
    size_t count = 0;
    for (size_t i = 0; i < s->count; i++) {
        const struct promote_folder *f = &s->folder[i];
        const bool is_earlier = dr_json_get_flag(json_array_get(s->planned, i), "was_custom") &&
                                strcmp(dr_json_get_string(f->claim, "uid"), s->op_uid) != 0;
        count += is_due(f, nullptr) && (is_earlier || is_superseded(s, i));
    }
    return count > 0 && count == count_due(s, nullptr);
}

static bool has_finished(const struct promote_folder *f, const json_t *claim)
{
    return f->receipt != nullptr && json_equal(f->claim, claim);
}

/* ---- survey ---- */

static enum dr_code describe(const struct promote_folder *f, const json_t *key, json_t **receipts,
                             struct dr_err *err)
{
    DR_AUTO(json) json_t *replicas = nullptr;
    DR_TRY(is_due(f, key) ? in_folder(f, promote_folder_check(f, key, err), err) : DR_OK);
    DR_TRY(promote_folder_replicas(f, &replicas, err));
    json_t *receipt = promote_folder_receipt(f, key);
    dr_json_put(&receipt, "replicas", json_incref(replicas));
    dr_json_put(&receipt, "applied", json_integer((json_int_t)f->applied));
    if (f->is_custom) {
        dr_json_put(&receipt, "was_custom", json_true());
    }
    if (f->claim != nullptr) {
        dr_json_put(&receipt, "follows", json_string(dr_json_get_string(f->claim, "turn")));
    }
    dr_json_push(receipts, receipt);
    return *receipts == nullptr ? dr_fail_text(err) : DR_OK;
}

/* The second lock on one folder would look like a running Qdrant. */
static enum dr_code check_distinct(const struct folder_set *s, struct dr_err *err)
{
    struct stat seen[PROMOTE_PEERS_MAX];
    for (size_t i = 0; i < s->count && stat(s->folder[i].storage, &seen[i]) == 0; i++) {
        for (size_t k = 0; k < i; k++) {
            if (seen[k].st_dev == seen[i].st_dev && seen[k].st_ino == seen[i].st_ino) {
                return dr_fail(err, DR_INPUT, "job.storage: %s is given twice",
                               s->folder[i].storage);
            }
        }
    }
    return DR_OK;
}

static enum dr_code describe_all(const struct folder_set *s, json_t **receipts, size_t *due_out,
                                 struct dr_err *err)
{
    DR_TRY(check_distinct(s, err));
    DR_TRY(lock_all(s, err));
    DR_TRY(read_all(s, err));
    for (size_t i = 0; i < s->count; i++) {
        DR_TRY(describe(&s->folder[i], s->key, receipts, err));
    }
    *due_out = count_due(s, s->key);
    return promote_check_agreement(*receipts, err);
}

static enum dr_code inspect(json_t *facts, struct dr_err *err)
{
    struct folder_set s;
    DR_AUTO(json) json_t *receipts = json_array();
    size_t due = 0;
    DR_TRY(open_set(facts, &s, err));
    const enum dr_code rc = describe_all(&s, &receipts, &due, err);
    close_set(&s);
    for (size_t i = 0; i < json_array_size(receipts); i++) {
        (void)json_object_del(json_array_get(receipts, i), "replicas");
    }
    DR_TRY(rc);
    if (json_object_update_new(facts, json_pack("{s:O, s:o, s:I}", "folders", receipts, "others",
                                                promote_other_peers(receipts), "due",
                                                (json_int_t)due)) != 0) {
        return dr_fail_text(err);
    }
    return due > 0 ? check_others(facts, err) : DR_OK;
}

static json_t *facts_of_job(const json_t *job)
{
    const json_t *storages = json_object_get(job, "storage");
    json_t *key = json_object_get(job, "default_shard_key");
    json_t *folders = json_array();
    for (size_t i = 0; i < json_array_size(storages); i++) {
        dr_json_push(&folders, json_pack("{s:O}", "storage", json_array_get(storages, i)));
    }
    return json_pack("{s:s, s:o, s:b, s:o}", "collection", dr_json_get_string(job, "collection"),
                     "shard_key", key != nullptr ? json_incref(key) : json_string("default"),
                     "peer_check", !json_is_false(json_object_get(job, "peer_check")), "folders",
                     folders);
}

static enum dr_code make_survey(const json_t *facts, struct dr_survey **out, struct dr_err *err)
{
    DR_AUTO(free) char *text = dr_json_text(facts);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    *out = dr_calloc(1, sizeof **out);
    (*out)->arena = dr_arena_create(ARENA_BLOCK_BYTES);
    (*out)->extra = dr_arena_strdup((*out)->arena, text);
    return DR_OK;
}

static enum dr_code survey(void *impl, const char *spec, struct dr_survey **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = nullptr;
    DR_TRY(dr_json_parse("job", spec, strlen(spec), &job, err));
    DR_AUTO(json) json_t *facts = facts_of_job(job);
    if (facts == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(inspect(facts, err));
    return make_survey(facts, out, err);
}

/* ---- promotion ---- */

static enum dr_code check_unchanged(const struct folder_set *s, size_t i, const json_t *claim,
                                    struct dr_err *err)
{
    const struct promote_folder *f = &s->folder[i];
    const json_t *planned = json_array_get(s->planned, i);
    DR_TRY(check_identity(f, planned, err));
    if (f->applied != (uint64_t)dr_json_get_integer(planned, "applied")) {
        return dr_fail(err, DR_REFUSED, "the peer has run since the plan was made; plan again");
    }
    if (is_due(f, s->key)) {
        DR_TRY(has_finished(f, claim)
                   ? dr_fail(err, DR_REFUSED, "somebody has put the former files back; plan again")
                   : promote_folder_check(f, s->key, err));
    }
    return DR_OK;
}

/* Finished work is recognised without the locks, since the peers may be running again. */
static enum dr_code promote_all(const struct folder_set *s, const json_t *claim, struct dr_err *err)
{
    DR_TRY(read_all(s, err));
    if (count_due(s, s->key) == 0) {
        return DR_OK;
    }
    DR_TRY(check_others(s->facts, err));
    DR_TRY(lock_all(s, err));
    DR_TRY(read_all(s, err));
    DR_TRY(check_claims(s, s->key, err));
    for (size_t i = 0; i < s->count; i++) {
        DR_TRY(in_folder(&s->folder[i], check_unchanged(s, i, claim, err), err));
    }
    /* A folder that is promoted already is claimed too, or an older rollback could revert it. */
    for (size_t i = 0; i < s->count; i++) {
        if (!has_finished(&s->folder[i], claim)) {
            DR_TRY(promote_apply(&s->folder[i], s->key, claim, err));
        }
    }
    DR_TRY(read_all(s, err));
    return count_due(s, s->key) > 0
               ? dr_fail(err, DR_CONFLICT, "the files changed while they were being promoted")
               : DR_OK;
}

/* ---- rollback ---- */

static bool has_left(const struct folder_set *s, const char *peer)
{
    for (size_t i = 0; i < s->count; i++) {
        const json_t *members = json_object_get(s->folder[i].raft, "peer_address_by_id");
        if (members != nullptr && json_object_get(members, peer) == nullptr &&
            json_object_size(members) > 1) {
            return true;
        }
    }
    return false;
}

/* The folder of a peer that has left the cluster may be gone. */
static enum dr_code read_remaining(const struct folder_set *s, struct dr_err *err)
{
    for (size_t i = 0; i < s->count; i++) {
        enum dr_code rc = promote_folder_read(&s->folder[i], err);
        if (rc != DR_OK && (rc != DR_NOT_FOUND || s->folder[i].config != nullptr)) {
            return rc;
        }
    }
    for (size_t i = 0; i < s->count; i++) {
        const struct promote_folder *f = &s->folder[i];
        if (f->config == nullptr &&
            !has_left(s, dr_json_get_string(json_array_get(s->planned, i), "peer"))) {
            return dr_fail(err, DR_REFUSED, "%s no longer holds the collection \"%s\"", f->storage,
                           f->name);
        }
    }
    dr_err_clear(err);
    return DR_OK;
}

static enum dr_code check_revert(const struct folder_set *s, size_t i, struct dr_err *err)
{
    const struct promote_folder *f = &s->folder[i];
    const json_t *planned = json_array_get(s->planned, i);
    DR_TRY(check_identity(f, planned, err));
    DR_JSON_MEMBERS (peer, address, json_object_get(f->raft, "peer_address_by_id")) {
        if (json_object_get(json_object_get(planned, "peers"), peer) == nullptr) {
            return dr_fail(
                err, DR_REFUSED,
                "peer %s joined after the promotion and would keep custom sharding; move "
                "its shards away and remove it from the cluster first",
                peer);
        }
    }
    return promote_folder_check_revert(f, s->key, err);
}

/* Takes the locks unless there is nothing to revert. */
static enum dr_code prepare_revert(const struct folder_set *s, struct dr_err *err)
{
    DR_TRY(read_remaining(s, err));
    if (count_due(s, nullptr) == 0) {
        return DR_OK;
    }
    DR_TRY(lock_all(s, err));
    DR_TRY(read_remaining(s, err));
    DR_TRY(check_claims(s, nullptr, err));
    for (size_t i = 0; i < s->count; i++) {
        DR_TRY(is_due(&s->folder[i], nullptr)
                   ? in_folder(&s->folder[i], check_revert(s, i, err), err)
                   : DR_OK);
    }
    return check_others(s->facts, err);
}

static enum dr_code revert_all(const struct folder_set *s, const json_t *claim,
                               const char **note_out, struct dr_err *err)
{
    if (read_remaining(s, err) == DR_OK && has_nothing_to_undo(s)) {
        *note_out = "nothing was put back, because another operation promoted these folders";
        return DR_OK;
    }
    DR_TRY(prepare_revert(s, err));
    for (size_t i = 0; i < s->count; i++) {
        DR_TRY(is_due(&s->folder[i], nullptr) ? promote_revert(&s->folder[i], claim, err) : DR_OK);
    }
    DR_TRY(read_remaining(s, err));
    return count_due(s, nullptr) > 0
               ? dr_fail(err, DR_CONFLICT, "the files changed while they were being put back")
               : DR_OK;
}

enum dr_code promote_guard_rollback(const json_t *facts, const char *op_uid, struct dr_err *err)
{
    struct folder_set s;
    DR_TRY(open_set(facts, &s, err));
    s.op_uid = op_uid;
    const enum dr_code rc = prepare_revert(&s, err);
    close_set(&s);
    return rc;
}

/* ---- the runner ---- */

static enum dr_code run_batch(void *impl, const struct dr_step_env *env, struct dr_lease *lease,
                              const struct dr_budget *budget, struct dr_cursor *cursor,
                              struct dr_step_report *report, struct dr_err *err)
{
    struct folder_set s = {};
    DR_AUTO(json) json_t *command = nullptr;
    DR_AUTO(json)
    json_t *claim =
        json_pack("{s:I, s:s, s:o}", "id", (json_int_t)lease->op_id, "uid", lease->op_uid, "turn",
                  json_sprintf("%s-%s-%u", lease->op_uid, lease->is_undo ? "revert" : "promote",
                               lease->undo_round));
    if (claim == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(dr_json_parse("command", lease->query, strlen(lease->query), &command, err));
    DR_TRY(open_set(json_object_get(command, PROMOTE_RUNNER), &s, err));
    const uint64_t shards = dr_json_get_count(json_array_get(s.planned, 0), "shards");
    const struct dr_checkpoint *m = &lease->checkpoint;
    s.op_uid = lease->op_uid;
    const enum dr_code rc =
        lease->is_undo ? revert_all(&s, claim, &report->note, err) : promote_all(&s, claim, err);
    report->items = lease->is_undo ? m->done - m->undone : shards - m->done;
    report->is_done = true;
    close_set(&s);
    return rc;
}

/* The step looks at the folders itself, under its locks. */
static enum dr_code check_command(void *impl, const char *node, const char *text, bool is_now,
                                  struct dr_err *err)
{
    return dr_json_scan_has_key(text, PROMOTE_RUNNER)
               ? DR_OK
               : dr_fail(err, DR_INPUT, "this is not the command of a promotion");
}

static enum dr_code open_runner(const struct dr_context *context, struct dr_store *store,
                                void **impl_out, struct dr_err *err)
{
    *impl_out = nullptr;
    return store == nullptr ? DR_OK : dr_fail(err, DR_INPUT, "a promotion takes no store");
}

const struct dr_runner promote_runner = {
    .obeys_legal_holds = true,
    .needs_folder = true,
    .name = PROMOTE_RUNNER,
    .open = open_runner,
    .survey = survey,
    .check = check_command,
    .batch = run_batch,
};
