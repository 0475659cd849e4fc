/* SPDX-License-Identifier: Apache-2.0 */
/* Seals commands, slices and cursors for the queue, and opens them again. No state; any thread. */
#include "engine/encryption/encryption.h"

#include <stdio.h>
#include <string.h>

#include "base/fault.h"
#include "base/spool.h"
#include "engine/encryption/encryption_private.h"
#include "engine/plan/builder.h"
#include "engine/privacy/tombstones/record.h"
#include "engine/queue/children.h"

constexpr size_t LABEL_BYTES = 48;
constexpr size_t ARENA_BLOCK_BYTES = 16 * 1024;

static char *make_label(const char *what, uint64_t number, char label[LABEL_BYTES])
{
    (void)snprintf(label, LABEL_BYTES, "%s %" PRIu64, what, number);
    return label;
}

static bool has_sealed_command(enum dr_step_kind kind, bool is_private)
{
    return is_private || kind == DR_STEP_ERASE || kind == DR_STEP_VERIFY;
}

/* ---- storing ---- */

/* Reports list a step under its collection, so that stays readable. A title would show bounds. */
static enum dr_code seal_step(const struct dr_cipher_key *key, bool is_private,
                              struct dr_arena *arena, struct dr_plan_step *step, struct dr_err *err)
{
    DR_AUTO(json) json_t *command = nullptr;
    if (!key->is_set || !has_sealed_command(step->kind, is_private)) {
        return DR_OK;
    }
    const size_t bytes = strlen(step->query);
    command = dr_json_parse_stored(step->query, bytes);
    const json_t *range = json_object_get(command, "range");
    const char *collection = dr_json_get_text(range, "collection");
    const bool has_bounds = collection != nullptr && (json_object_get(range, "from") != nullptr ||
                                                      json_object_get(range, "upto") != nullptr);
    if (has_bounds) {
        step->title = dr_arena_printf(arena, "%s %s chunk on %s", dr_step_kind_word(step->kind),
                                      collection, step->node);
    }
    DR_AUTO(free) char *sealed = dr_cipher_seal_text(key, "command", step->query);
    DR_AUTO(json)
    json_t *stored =
        json_pack("{s:{s:s*}, s:s}", "range", "collection", collection, "sealed", sealed);
    DR_AUTO(free) char *text = stored == nullptr ? nullptr : dr_json_text(stored);
    step->query = text == nullptr ? nullptr : dr_arena_strdup(arena, text);
    return step->query == nullptr || (has_bounds && step->title == nullptr) ? dr_fail_text(err)
                                                                            : DR_OK;
}

enum dr_code dr_encryption_seal_step(const struct dr_cipher_key *key, struct dr_arena *arena,
                                     struct dr_plan_step *step, struct dr_err *err)
{
    return seal_step(key, false, arena, step, err);
}

struct sealing_feed {
    dr_step_feed next;
    void *arg;
    struct dr_cipher_key key;
    bool is_private, is_child;
    struct dr_arena *arena; /* has the texts of one step */
};

static enum dr_code next_sealed(void *arg, struct dr_plan_step *step, bool *has_out,
                                struct dr_err *err)
{
    const struct sealing_feed *f = arg;
    dr_arena_reset(f->arena);
    DR_TRY(f->next(f->arg, step, has_out, err));
    if (!*has_out) {
        return DR_OK;
    }
    if (f->is_private && f->is_child) { /* its kind does not know that it is private */
        step->title =
            dr_arena_printf(f->arena, "%s on %s", dr_step_kind_word(step->kind), step->node);
    }
    return seal_step(&f->key, f->is_private, f->arena, step, err);
}

static enum dr_code seal_slices(const struct dr_cipher_key *key, uint64_t first,
                                const struct dr_spool *from, struct dr_spool *to,
                                struct dr_err *err)
{
    for (uint64_t n = 0; n < dr_spool_count(from); n++) {
        char label[LABEL_BYTES];
        DR_AUTO(free) char *text = nullptr;
        DR_AUTO(free) char *sealed = nullptr;
        DR_TRY(dr_spool_read(from, n, &text, err));
        sealed = dr_cipher_seal_text(key, make_label("slice", first + n, label), text);
        DR_TRY(dr_spool_add(to, sealed, err));
    }
    return DR_OK;
}

/* A crash between the key and the put leaves a key that has sealed nothing. */
static enum dr_code put_with_key(struct dr_queue *q, struct dr_put put, struct sealing_feed *feed,
                                 int64_t *op_id_out, struct dr_err *err)
{
    struct dr_op op = {};
    dr_copy_text(op.uid, sizeof op.uid, put.uid);
    dr_copy_text(op.origin.archive_url, sizeof op.origin.archive_url,
                 put.archive_url != nullptr ? put.archive_url : "");
    enum dr_code rc = dr_queue_reserve_number(q, false, &op.id, err);
    const struct dr_archive_location location = dr_registry_location(q, &op);
    DR_TRY(rc);
    DR_TRY(dr_data_key_store(&location, &feed->key, err));
    dr_fault_point("key.stored");
    put.op_id = op.id;
    rc = dr_queue_put(q, &put, next_sealed, feed, op_id_out, err);
    if (rc == DR_REFUSED || (rc == DR_OK && *op_id_out != op.id)) { /* certainly not stored */
        const enum dr_code ignored = dr_data_key_destroy(&location, nullptr);
        (void)ignored;
    }
    return rc;
}

/* `sealed` is the put with its new uid, and `slices` is empty. */
static enum dr_code seal_and_put(struct dr_queue *q, struct dr_put sealed, struct dr_spool *slices,
                                 struct sealing_feed *feed, int64_t *op_id_out, struct dr_err *err)
{
    DR_AUTO(free) char *request = nullptr;
    DR_AUTO(free) char *summary = nullptr;
    DR_TRY(seal_slices(&feed->key, 0, sealed.slices, slices, err));
    DR_TRY(feed->is_private
               ? encryption_seal_private(q, &feed->key, sealed.request_json, &request, err)
               : encryption_seal_request(&feed->key, sealed.request_json, &request, err));
    if (feed->is_private && sealed.summary_json != nullptr) {
        DR_TRY(encryption_seal_private(q, &feed->key, sealed.summary_json, &summary, err));
        sealed.summary_json = summary;
    }
    sealed.slices = slices;
    sealed.request_json = request;
    return put_with_key(q, sealed, feed, op_id_out, err);
}

static enum dr_code put_sealed(struct dr_queue *q, const struct dr_put *put,
                               struct sealing_feed feed, int64_t *op_id_out, struct dr_err *err)
{
    char uid[DR_ARCHIVE_ID_BYTES];
    struct dr_spool *slices = dr_spool_create();
    struct dr_put sealed = *put;
    sealed.uid = uid;
    feed.arena = dr_arena_create(ARENA_BLOCK_BYTES);
    dr_data_key_make(&feed.key, uid);
    if (feed.is_private) {
        dr_uid_make_private(uid);
        sealed.plan_hash = 0; /* a name could be guessed from it */
    }
    const enum dr_code rc = seal_and_put(q, sealed, slices, &feed, op_id_out, err);
    dr_cipher_key_wipe(&feed.key);
    dr_arena_destroy(feed.arena);
    dr_spool_destroy(slices);
    return rc;
}

/* An application may well make its idempotency key from the person's address. */
static enum dr_code put_erasure(struct dr_queue *q, const struct dr_erasure_record *erasure,
                                struct dr_put put, struct sealing_feed feed, int64_t *op_id_out,
                                struct dr_err *err)
{
    char key[DR_ENCRYPTION_HASH_BYTES];
    DR_AUTO(erasure_draft) struct dr_erasure_draft draft = {};
    DR_TRY(dr_erasure_draft(q, erasure, &draft, err));
    if (put.idempotency_key != nullptr) {
        DR_TRY(dr_encryption_hash(q, put.idempotency_key, key, err));
        put.idempotency_key = key;
    }
    put.erasure = &draft;
    feed.is_private = true;
    return put_sealed(q, &put, feed, op_id_out, err);
}

enum dr_code dr_encryption_put(struct dr_queue *q, const struct dr_plan *plan,
                               const struct dr_put *put, dr_step_feed next, void *arg,
                               int64_t *op_id_out, struct dr_err *err)
{
    struct sealing_feed feed = {.next = next, .arg = arg, .is_child = put->parent_id != 0};
    struct dr_op parent = {};
    bool is_encrypted = false;
    *op_id_out = 0;
    DR_TRY(dr_encryption_decide(q, plan, &is_encrypted, err));
    if (feed.is_child) {
        DR_TRY(dr_queue_op(q, put->parent_id, &parent, err));
    }
    if (plan->request->erasure != nullptr) {
        return put_erasure(q, plan->request->erasure, *put, feed, op_id_out, err);
    }
    feed.is_private = dr_uid_is_private(parent.uid);
    return is_encrypted || feed.is_private ? put_sealed(q, put, feed, op_id_out, err)
                                           : dr_queue_put(q, put, next, arg, op_id_out, err);
}

/* ---- opening ---- */

enum dr_code dr_encryption_check(const struct dr_queue *q, const struct dr_op *op,
                                 struct dr_err *err)
{
    const struct dr_archive_location location = dr_registry_location(q, op);
    struct dr_cipher_key key;
    const enum dr_code rc = dr_data_key_load(&location, &key, err);
    dr_cipher_key_wipe(&key);
    return rc;
}

static enum dr_code open_command(const struct dr_cipher_key *key, const char *stored, char **out,
                                 struct dr_err *err)
{
    DR_AUTO(json) json_t *j = dr_json_parse_stored(stored, strlen(stored));
    return dr_cipher_open_text(key, "command", dr_json_get_text(j, "sealed"), out, err);
}

enum dr_code dr_encryption_last_command(struct dr_queue *q, int64_t op_id, json_t **out,
                                        struct dr_err *err)
{
    DR_AUTO(str) struct dr_str stored = {};
    DR_AUTO(free) char *text = nullptr;
    struct dr_cipher_key key;
    DR_TRY(dr_queue_last_command(q, op_id, &stored, err));
    DR_TRY(dr_encryption_key(q, op_id, &key, err));
    const enum dr_code rc = open_command(&key, dr_str_text(&stored), &text, err);
    dr_cipher_key_wipe(&key);
    return rc == DR_OK ? dr_json_parse_upto("step", text, strlen(text), strlen(text), out, err)
                       : rc;
}

static size_t label_cursor(const struct dr_lease *l, char label[LABEL_BYTES])
{
    return strlen(make_label("cursor", (uint64_t)(l->step_id - l->origin.step_shift), label));
}

static enum dr_code open_cursor(const struct dr_cipher_key *key, struct dr_lease *l,
                                struct dr_err *err)
{
    char label[LABEL_BYTES];
    struct dr_checkpoint *m = &l->checkpoint;
    void *cursor = dr_malloc(m->cursor_len);
    if (!dr_cipher_open(key, label, label_cursor(l, label), m->cursor, m->cursor_len, cursor)) {
        dr_free(cursor);
        return dr_fail(err, DR_CORRUPT,
                       "the encrypted cursor of step %" PRId64 " was changed or damaged",
                       l->step_id);
    }
    dr_free(m->cursor);
    m->cursor = cursor;
    m->cursor_len -= DR_CIPHER_OVERHEAD_BYTES;
    return DR_OK;
}

static enum dr_code open_with_key(const struct dr_cipher_key *key, struct dr_lease *l,
                                  struct dr_err *err)
{
    DR_AUTO(free) char *command = nullptr;
    if (key->is_set && has_sealed_command(l->kind, dr_uid_is_private(l->op_uid))) {
        DR_TRY(open_command(key, l->query, &command, err));
    }
    if (key->is_set && l->checkpoint.cursor_len > 0) {
        DR_TRY(open_cursor(key, l, err));
    }
    if (command != nullptr) {
        char *stored = l->query;
        l->query = command;
        command = stored;
    }
    l->key = *key;
    return DR_OK;
}

enum dr_code dr_encryption_open_lease(const struct dr_queue *q, struct dr_lease *l,
                                      struct dr_err *err)
{
    const struct dr_archive_location location = dr_registry_step_location(q, l);
    struct dr_cipher_key key;
    enum dr_code rc = dr_data_key_load(&location, &key, err);
    if (rc == DR_OK) {
        rc = open_with_key(&key, l, err);
    }
    dr_cipher_key_wipe(&key);
    return rc;
}

enum dr_code dr_encryption_peek_undo(struct dr_queue *q, const struct dr_op *op, int64_t after,
                                     struct dr_lease *out, struct dr_err *err)
{
    DR_TRY(dr_queue_peek_undo(q, op, after, out, err));
    return out->step_id != 0 ? dr_encryption_open_lease(q, out, err) : DR_OK;
}

enum dr_code dr_encryption_slice(struct dr_queue *q, const struct dr_lease *l, uint64_t n,
                                 char **out, struct dr_err *err)
{
    char label[LABEL_BYTES];
    DR_TRY(dr_queue_slice(q, l->op_id, n, out, err));
    if (l->key.is_set) {
        DR_AUTO(free) char *sealed = *out;
        DR_TRY(dr_cipher_open_text(&l->key, make_label("slice", n, label), sealed, out, err));
    }
    return DR_OK;
}

/* ---- saving ---- */

enum dr_code dr_encryption_put_slices(struct dr_queue *q, const struct dr_lease *l, uint64_t first,
                                      const struct dr_spool *slices, struct dr_err *err)
{
    if (!l->key.is_set) {
        return dr_queue_put_slices(q, l, first, slices, err);
    }
    struct dr_spool *sealed = dr_spool_create();
    enum dr_code rc = seal_slices(&l->key, first, slices, sealed, err);
    if (rc == DR_OK) {
        rc = dr_queue_put_slices(q, l, first, sealed, err);
    }
    dr_spool_destroy(sealed);
    return rc;
}

/* Saves the mark with a sealed cursor, and with `f` also ends the lease. */
static enum dr_code hand_over(struct dr_queue *q, struct dr_lease *l, uint32_t lease_ms,
                              const struct dr_finish *f, bool is_durable, struct dr_err *err)
{
    char label[LABEL_BYTES];
    struct dr_checkpoint *m = &l->checkpoint;
    void *cursor = m->cursor;
    const size_t bytes = m->cursor_len;
    DR_AUTO(free) uint8_t *sealed = nullptr;
    if (l->key.is_set && bytes > 0) {
        sealed = dr_try_malloc(bytes + DR_CIPHER_OVERHEAD_BYTES);
        if (sealed == nullptr) {
            return dr_fail_nomem(err);
        }
        memcpy(sealed + DR_CIPHER_NONCE_BYTES, cursor, bytes);
        dr_cipher_seal(&l->key, label, label_cursor(l, label), sealed, bytes);
        m->cursor = sealed;
        m->cursor_len += DR_CIPHER_OVERHEAD_BYTES;
    }
    const enum dr_code rc = f != nullptr ? dr_queue_finish(q, l, f, is_durable, err)
                                         : dr_queue_save(q, l, lease_ms, is_durable, err);
    m->cursor = cursor;
    m->cursor_len = bytes;
    return rc;
}

enum dr_code dr_encryption_save(struct dr_queue *q, struct dr_lease *l, uint32_t lease_ms,
                                bool is_durable, struct dr_err *err)
{
    return hand_over(q, l, lease_ms, nullptr, is_durable, err);
}

enum dr_code dr_encryption_finish(struct dr_queue *q, struct dr_lease *l, const struct dr_finish *f,
                                  bool is_durable, struct dr_err *err)
{
    char error[DR_REASON_BYTES];
    struct dr_finish sealed = *f;
    sealed.error = encryption_seal_error(l, f, error);
    return hand_over(q, l, 0, &sealed, is_durable, err);
}
