/* SPDX-License-Identifier: Apache-2.0 */
/* Writes an operation's manifest from the queue and from the seals of its segments. Runs in the
 * owner of the data folder, on any thread. */
#include <pthread.h>
#include <string.h>

#include "archive/remote/remote.h"
#include "base/fault.h"
#include "base/json_build.h"
#include "base/secret.h"
#include "engine/archive_registry/certificate.h"
#include "engine/archive_registry/generation.h"
#include "engine/archive_registry/inventory.h"
#include "engine/archive_registry/registry.h"
#include "engine/queue/archives.h"

constexpr size_t HIDING_ROOM_BYTES = 64;
/* With more steps the manifest would be slow to write, and an import reads the segments' headers.
 * Those of format 1 lack the command. */
constexpr int LISTED_STEPS_MAX = 5000;
constexpr int LISTED_OLD_STEPS_MAX = 100000;

/* Each costs two requests. With more segments, the manifest has the queue's lengths alone. */
constexpr int SEALS_IN_BUCKET_MAX = 200;

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;

void registry_lock(void)
{
    (void)pthread_mutex_lock(&mutex);
}

void registry_unlock(void)
{
    (void)pthread_mutex_unlock(&mutex);
}

/* A rollback after an import needs these exactly, even if they look like a login. */
static bool is_name(const char *key, const json_t *value)
{
    static const char *const keys[] = {"table",      "database",      "target",
                                       "dest_table", "dest_database", "sealed"};
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        if (strcmp(key, keys[i]) == 0) {
            return json_is_string(value) && strstr(json_string_value(value), "://") == nullptr;
        }
    }
    return false;
}

/* Hides the passwords in every text. The depth is limited by the parser. False if a text is not
 * UTF-8. */
static bool hide_secrets(json_t *j) // NOLINT(misc-no-recursion)
{
    bool is_fine = true;
    DR_JSON_MEMBERS (key, value, j) {
        is_fine = is_fine && (is_name(key, value) || hide_secrets(value));
    }
    for (size_t i = 0; i < json_array_size(j); i++) {
        is_fine = is_fine && hide_secrets(json_array_get(j, i));
    }
    if (!json_is_string(j) || !dr_secret_is_in(json_string_value(j))) {
        return is_fine;
    }
    const size_t bytes = json_string_length(j);
    const size_t room = 2 * bytes + HIDING_ROOM_BYTES;
    DR_AUTO(free) char *text = dr_malloc(room);
    return json_string_set(j, dr_secret_hide(json_string_value(j), bytes, text, room)) == 0;
}

/* JSON's null for a text that is missing or cannot be parsed. NULL if a text is not UTF-8. */
static json_t *parse_stored(const char *text)
{
    json_t *j = nullptr;
    enum dr_code rc = text == nullptr ? DR_INPUT
                                      : dr_json_parse_upto("queue", text, strlen(text),
                                                           strlen(text), &j, nullptr);
    return rc == DR_OK ? j : json_null();
}

/* A name that was cut inside a character is left out. */
static json_t *name_json(const char *name)
{
    json_t *j = json_string(name);
    return j != nullptr ? j : json_null();
}

static json_t *describe_op(const struct dr_op *op, const struct dr_store_identity *store)
{
    char url[DR_URL_BYTES];
    const dr_wall_ms expiry = op->ended_at == 0 ? 0 : op->archive_until;
    return json_pack("{s:s, s:o, s:s, s:o, s:o, s:o, s:I, s:I, s:I, s:I, s:o, s:o, s:o}", "kind",
                     op->kind, "target", name_json(op->target), "status",
                     dr_op_status_name(op->status), "created_at", dr_json_time(op->created_at),
                     "ended_at", dr_json_time(op->ended_at), "expires_at", dr_json_time(expiry),
                     "ended_ms", (json_int_t)op->ended_at, "expires_ms", (json_int_t)expiry,
                     "items_done", (json_int_t)op->items_done, "items_undone",
                     (json_int_t)op->items_undone, "store",
                     name_json(dr_secret_hide_url(op->store_url, url, sizeof url)), "database",
                     name_json(store->database), "hosts", name_json(store->hosts));
}

static void add_texts(json_t **facts, const char *request, const char *summary, bool has_key)
{
    json_t *job = parse_stored(request);
    json_t *plan = parse_stored(summary);
    json_t *note = json_object_get(job, "note");
    if (json_object_get(job, "store") != nullptr) {
        dr_json_put(&job, "store", json_incref(json_object_get(*facts, "store")));
    }
    dr_json_put(facts, "note", job != nullptr && note != nullptr ? json_incref(note) : json_null());
    dr_json_put(facts, "job", job);
    if (!has_key) { /* a hash of the job; in a data folder, with its password */
        (void)json_object_del(plan, "asked_hash");
    }
    dr_json_put(facts, "plan", plan);
}

/* Commands are not hidden: they have no logins, and a rollback needs them exactly. */
static enum dr_code add_steps(struct dr_queue *q, const struct dr_op *op, json_t **facts,
                              struct dr_err *err)
{
    json_t *commands = nullptr;
    json_t *ranges = json_null();
    enum dr_code rc = dr_queue_undo_steps(q, op, false, &commands, err);
    if (rc == DR_OK &&
        op->steps <= (op->uid[0] != '\0' ? LISTED_STEPS_MAX : LISTED_OLD_STEPS_MAX)) {
        rc = dr_queue_undo_steps(q, op, true, &ranges, err);
    }
    dr_json_put(facts, "commands", commands);
    dr_json_put(facts, "ranges", ranges);
    return rc == DR_OK && *facts == nullptr ? dr_fail_text(err) : rc;
}

/* So that it outlives the machine. */
static enum dr_code add_certificate(struct dr_queue *q, const struct dr_op *op, json_t **facts,
                                    struct dr_err *err)
{
    json_t *certificate = nullptr;
    enum dr_code rc = dr_certificate_read(q, op->id, &certificate, err);
    if (certificate != nullptr) {
        dr_json_put(facts, "certificate", certificate);
    }
    return rc == DR_OK && *facts == nullptr ? dr_fail_text(err) : rc;
}

static enum dr_code gather_facts(struct dr_queue *q, const struct dr_op *op, json_t **out,
                                 struct dr_err *err)
{
    struct dr_undo_facts undo = {};
    DR_AUTO(free) char *request = nullptr;
    DR_AUTO(free) char *summary = nullptr;
    DR_AUTO(json) json_t *key = nullptr;
    DR_TRY(dr_queue_undo_facts(q, op->id, &undo, err));
    json_decref(undo.fit);
    if (dr_queue_is_shared(q)) { /* a failover may lose it */
        DR_TRY(dr_queue_key_of(q, op->id, &key, err));
    }
    DR_TRY(dr_queue_texts(q, op->id, &request, &summary, nullptr, err));
    *out = describe_op(op, &undo.store);
    add_texts(out, request, summary, key != nullptr);
    dr_json_put(out, "started_at", dr_json_time(op->started_at));
    dr_json_put(out, "items_conflict", json_integer((json_int_t)op->items_conflict));
    if (*out == nullptr || !hide_secrets(*out)) {
        return dr_fail_text(err);
    }
    if (key != nullptr) {
        dr_json_put(out, "idempotency_key", json_incref(key));
    }
    DR_TRY(add_steps(q, op, out, err));
    if (op->origin.archive_url[0] != '\0') {
        DR_TRY(add_certificate(q, op, out, err));
    }
    return DR_OK;
}

/* Only segments that have grown are looked at, so a loss is never recorded as the new truth. */
static enum dr_code describe_segments(struct dr_inventory *v, struct dr_err *err)
{
    struct dr_archive_location location = v->location;
    if (dr_remote_is_repository(&location.repository) && v->expected.count > SEALS_IN_BUCKET_MAX) {
        return DR_OK;
    }
    for (size_t i = 0; i < v->expected.count; i++) {
        struct dr_archive_object *object = &v->expected.at[i];
        const struct dr_archive_object *found = dr_archive_objects_find(&v->found, object->id);
        location.step_id = object->id;
        if (found != nullptr && (found->bytes > object->bytes || !object->has_checksum)) {
            DR_TRY(dr_archive_describe(&location, object, err));
        }
    }
    return DR_OK;
}

static enum dr_code write_manifest(struct dr_queue *q, const struct dr_op *op,
                                   struct dr_inventory *v, struct dr_err *err)
{
    DR_AUTO(json) json_t *facts = nullptr;
    const enum dr_code found = v->manifest_error.code;
    if (found != DR_OK && found != DR_NOT_FOUND && found != DR_CORRUPT) {
        return dr_fail_as(err, found, &v->manifest_error);
    }
    DR_TRY(op->ended_at == 0 ? DR_OK : describe_segments(v, err));
    DR_TRY(gather_facts(q, op, &facts, err));
    dr_fault_point("manifest.before");
    return dr_manifest_save(&v->location, &(struct dr_manifest){facts, v->expected}, err);
}

enum occasion {
    BEFORE_ARCHIVING,
    WHEN_DUE, /* makes no folder, and gives up on a folder that is another's */
    TO_REPAIR,
};

/* The owner's manifest says whether it is done with the archive, and when that expires. So an
 * importer leaves it as it is, unless it has rolled back items itself. */
static bool is_owners_to_write(struct dr_queue *q, const struct dr_op *op,
                               const struct dr_inventory *v)
{
    return op->origin.op_id != 0 && v->manifest_error.code == DR_OK &&
           (json_int_t)op->items_undone <= dr_json_get_integer(v->manifest.facts, "items_undone") &&
           dr_registry_check_owner(q, op, nullptr) != DR_OK;
}

static enum dr_code record(struct dr_queue *q, int64_t op_id, enum occasion occasion,
                           struct dr_err *err)
{
    struct dr_op op;
    DR_AUTO(inventory) struct dr_inventory v = {};
    DR_TRY(dr_queue_op(q, op_id, &op, err));
    if (op.is_archive_expired) {
        return DR_OK;
    }
    DR_TRY(dr_inventory_take(q, &op, &v, err));
    const bool is_empty = v.found.count == 0 && v.manifest.facts == nullptr;
    const bool is_wanted =
        occasion == BEFORE_ARCHIVING ||
        (occasion == TO_REPAIR ? v.manifest_error.code != DR_OK
                               : v.manifest_error.code != DR_CONFLICT && !is_empty);
    if (is_empty && occasion != BEFORE_ARCHIVING && op.origin.archive_url[0] != '\0') {
        DR_TRY(dr_registry_check_generation_of(q, &op, err)); /* this may be the wrong bucket */
    }
    if (is_wanted && !is_owners_to_write(q, &op, &v)) {
        DR_TRY(write_manifest(q, &op, &v, err));
    }
    if (is_wanted || (occasion == WHEN_DUE && op.ended_at != 0)) {
        DR_TRY(dr_queue_note_manifest(q, &op, err));
    }
    return DR_OK;
}

static enum dr_code record_next(struct dr_queue *q, int64_t from, int64_t upto,
                                enum occasion occasion, int64_t *op_id_out, struct dr_err *err)
{
    DR_TRY(dr_queue_find_manifest_due(q, from, upto, op_id_out, err));
    if (*op_id_out == 0) {
        return DR_OK;
    }
    int64_t due = 0;
    registry_lock();
    enum dr_code rc = dr_queue_find_manifest_due(q, *op_id_out, *op_id_out + 1, &due, err);
    if (rc == DR_OK && due != 0) { /* no other thread was faster */
        rc = record(q, due, occasion, err);
    }
    registry_unlock();
    return rc;
}

enum dr_code dr_registry_begin(struct dr_queue *q, const struct dr_lease *l, struct dr_err *err)
{
    int64_t op_id = 0;
    return l->is_undo || l->kind != DR_STEP_ERASE
               ? DR_OK
               : record_next(q, l->op_id, l->op_id + 1, BEFORE_ARCHIVING, &op_id, err);
}

enum dr_code dr_registry_record(struct dr_queue *q, struct dr_err *err)
{
    enum dr_code first = DR_OK;
    int64_t op_id = 0;
    do {
        const int64_t from = op_id + 1;
        op_id = 0;
        enum dr_code rc =
            record_next(q, from, INT64_MAX, WHEN_DUE, &op_id, first == DR_OK ? err : nullptr);
        first = first == DR_OK ? rc : first;
    } while (op_id != 0 && first != DR_UNREACHABLE);
    return first;
}

enum dr_code dr_registry_record_certificate(struct dr_queue *q, const struct dr_op *op,
                                            struct dr_err *err)
{
    registry_lock();
    enum dr_code rc = op->origin.archive_url[0] == '\0' ? DR_OK : record(q, op->id, WHEN_DUE, err);
    registry_unlock();
    return rc;
}

static enum dr_code record_rewrite(struct dr_queue *q, const struct dr_op *op,
                                   const struct dr_archive_objects *segments, struct dr_err *err)
{
    DR_AUTO(inventory) struct dr_inventory v = {};
    DR_TRY(dr_inventory_take(q, op, &v, err));
    for (size_t i = 0; i < v.expected.count; i++) {
        struct dr_archive_object *object = &v.expected.at[i];
        object->has_checksum &= dr_archive_objects_find(segments, object->id) == nullptr;
    }
    return write_manifest(q, op, &v, err);
}

enum dr_code dr_registry_record_rewrite(struct dr_queue *q, const struct dr_op *op,
                                        const struct dr_archive_objects *segments,
                                        struct dr_err *err)
{
    registry_lock();
    const enum dr_code rc = record_rewrite(q, op, segments, err);
    registry_unlock();
    return rc;
}

enum dr_code dr_registry_repair(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    registry_lock();
    enum dr_code rc = record(q, op_id, TO_REPAIR, err);
    registry_unlock();
    return rc;
}
