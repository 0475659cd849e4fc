/* SPDX-License-Identifier: Apache-2.0 */
/* Seals and opens the texts of the queue that people read too, and that can quote rows: a part of
 * the request, and the errors of steps. No state; any thread. */
#include "engine/encryption/encryption.h"

#include <stdio.h>
#include <string.h>

#include "base/json_build.h"
#include "base/str.h"
#include "base/words.h"
#include "engine/encryption/encryption_private.h"
#include "engine/plan/overrun.h"
#include "engine/queue/erasures.h"

static const char error_prefix[] = "sealed:";
/* So much fits into DR_REASON_BYTES after sealing and base64. */
constexpr size_t ERROR_BYTES =
    (DR_REASON_BYTES - sizeof error_prefix) / 4 * 3 - DR_CIPHER_OVERHEAD_BYTES;

/* What a survey adds to a request: the table's greatest key, and the evaluated condition. */
static const char *const surveyed[] = {"last_key", "moment"};

enum dr_code dr_encryption_key(struct dr_queue *q, int64_t op_id, struct dr_cipher_key *out,
                               struct dr_err *err)
{
    struct dr_op op;
    *out = (struct dr_cipher_key){};
    DR_TRY(dr_queue_op(q, op_id, &op, err));
    const struct dr_archive_location location = dr_registry_location(q, &op);
    return dr_data_key_load(&location, out, err);
}

/* ---- the request ---- */

static enum dr_code parse_request(const char *text, json_t **out, struct dr_err *err)
{
    return dr_json_parse_upto("stored job", text, strlen(text), strlen(text), out, err);
}

/* They take the place of the moment, so that the request is still a valid job. */
enum dr_code encryption_seal_request(const struct dr_cipher_key *key, const char *request,
                                     char **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = nullptr;
    DR_AUTO(json) json_t *hidden = json_object();
    const enum dr_code rc = parse_request(request, &job, err);
    for (size_t i = 0; i < sizeof surveyed / sizeof surveyed[0]; i++) {
        json_t *value = json_object_get(job, surveyed[i]);
        if (value != nullptr) {
            dr_json_put(&hidden, surveyed[i], json_incref(value));
            (void)json_object_del(job, surveyed[i]);
        }
    }
    if (hidden != nullptr && json_object_size(hidden) == 0) {
        *out = dr_strdup(request);
    } else {
        DR_AUTO(free) char *text = hidden == nullptr ? nullptr : dr_json_text_in_order(hidden);
        DR_AUTO(free)
        char *sealed = text == nullptr ? nullptr : dr_cipher_seal_text(key, "moment", text);
        dr_json_put(&job, "moment", json_pack("{s:s}", "sealed", sealed));
        *out = job == nullptr ? nullptr : dr_json_text_in_order(job);
    }
    return rc == DR_OK && *out == nullptr ? dr_fail_text(err) : rc;
}

/* What stays readable of a private operation's job and summary, for those without the key. */
static const char *const public_keys[] = {
    "kind",         "target",    "store",        "database",    "table",          "collection",
    "tuning",       "steps",     "irreversible", "estimated",   "estimate_known", "total",
    "archive_days", "no_return", "held",         "nothing_due", DR_OVERRUN_KEY};

enum dr_code dr_encryption_hash(struct dr_queue *q, const char *text,
                                char out[DR_ENCRYPTION_HASH_BYTES], struct dr_err *err)
{
    char key[DR_HASH_KEY_BYTES];
    char hash[DR_KEYED_HASH_BYTES];
    const enum dr_code rc = dr_queue_hash_key(q, false, key, err);
    out[0] = '\0';
    DR_TRY(rc);
    if (key[0] != '\0') {
        (void)snprintf(out, DR_ENCRYPTION_HASH_BYTES, "hashed:%s",
                       dr_keyed_hash(key, text, strlen(text), hash));
    }
    return DR_OK;
}

enum dr_code encryption_seal_private(struct dr_queue *q, const struct dr_cipher_key *key,
                                     const char *text, char **out, struct dr_err *err)
{
    char hash[DR_ENCRYPTION_HASH_BYTES];
    DR_AUTO(json) json_t *whole = nullptr;
    DR_AUTO(json) json_t *stored = json_object();
    enum dr_code rc = parse_request(text, &whole, err);
    const char *asked = dr_json_get_text(whole, DR_ASKED_KEY);
    for (size_t i = 0; i < sizeof public_keys / sizeof public_keys[0]; i++) {
        json_t *value = json_object_get(whole, public_keys[i]);
        if (value != nullptr) {
            dr_json_put(&stored, public_keys[i], json_incref(value));
        }
    }
    if (asked != nullptr && (rc = dr_encryption_hash(q, asked, hash, err)) == DR_OK) {
        dr_json_put(&stored, DR_ASKED_KEY, json_string(hash));
    }
    DR_AUTO(free) char *sealed = dr_cipher_seal_text(key, "private", text);
    dr_json_put(&stored, "private", json_pack("{s:s}", "sealed", sealed));
    *out = stored == nullptr ? nullptr : dr_json_text_in_order(stored);
    return rc == DR_OK && *out == nullptr ? dr_fail_text(err) : rc;
}

static const char *sealed_in(const json_t *job, const char *member)
{
    return dr_json_get_text(json_object_get(job, member), "sealed");
}

/* The readable members win, because a rollback may have given the job a new URL. */
static enum dr_code open_private(const struct dr_cipher_key *key, json_t **job, struct dr_err *err)
{
    DR_AUTO(free) char *text = nullptr;
    DR_AUTO(json) json_t *whole = nullptr;
    DR_TRY(dr_cipher_open_text(key, "private", sealed_in(*job, "private"), &text, err));
    DR_TRY(parse_request(text, &whole, err));
    (void)json_object_del(*job, "private");
    if (json_object_update(whole, *job) != 0) {
        return dr_fail_text(err);
    }
    json_decref(*job);
    *job = json_incref(whole);
    return DR_OK;
}

enum dr_code encryption_open_job(const struct dr_archive_location *location, json_t *stored,
                                 json_t **out, struct dr_err *err)
{
    struct dr_cipher_key key = {};
    *out = json_copy(stored);
    enum dr_code rc = *out == nullptr ? dr_fail_text(err) : DR_OK;
    if (sealed_in(*out, "private") != nullptr) {
        rc = dr_data_key_load(location, &key, err);
    }
    if (key.is_set) {
        rc = open_private(&key, out, err);
    }
    dr_cipher_key_wipe(&key);
    return rc;
}

static enum dr_code open_moment(const struct dr_cipher_key *key, const char *sealed, json_t *job,
                                struct dr_err *err)
{
    DR_AUTO(free) char *text = nullptr;
    DR_AUTO(json) json_t *hidden = nullptr;
    DR_TRY(dr_cipher_open_text(key, "moment", sealed, &text, err));
    DR_TRY(parse_request(text, &hidden, err));
    (void)json_object_del(job, "moment");
    if (json_object_update(job, hidden) != 0) {
        return dr_fail_text(err);
    }
    return DR_OK;
}

static enum dr_code open_request(struct dr_queue *q, int64_t op_id, char **request,
                                 struct dr_err *err)
{
    struct dr_cipher_key key = {};
    DR_AUTO(json) json_t *job = nullptr;
    enum dr_code rc = parse_request(*request, &job, err);
    const char *sealed = sealed_in(job, "moment");
    if (sealed != nullptr || sealed_in(job, "private") != nullptr) {
        rc = dr_encryption_key(q, op_id, &key, err);
    }
    if (key.is_set) {
        rc =
            sealed != nullptr ? open_moment(&key, sealed, job, err) : open_private(&key, &job, err);
    }
    if (key.is_set && rc == DR_OK) {
        dr_free(*request);
        *request = dr_json_text_in_order(job);
        rc = *request == nullptr ? dr_fail_text(err) : DR_OK;
    }
    dr_cipher_key_wipe(&key);
    return rc;
}

enum dr_code dr_encryption_request(struct dr_queue *q, int64_t op_id, char **out,
                                   struct dr_err *err)
{
    enum dr_code rc = dr_queue_texts(q, op_id, out, nullptr, nullptr, err);
    if (rc == DR_OK && *out != nullptr && strstr(*out, "\"sealed\"") != nullptr) {
        rc = open_request(q, op_id, out, err);
    }
    if (rc != DR_OK) {
        dr_free(*out);
        *out = nullptr;
    }
    return rc;
}

enum dr_code dr_encryption_complete(struct dr_queue *q, int64_t op_id, char **text,
                                    bool *is_whole_out, struct dr_err *err)
{
    struct dr_err why = {};
    const bool is_sealed = *text != nullptr && strstr(*text, "\"private\":{\"sealed\"") != nullptr;
    const enum dr_code rc = is_sealed ? open_request(q, op_id, text, &why) : DR_OK;
    if (is_whole_out != nullptr) {
        *is_whole_out = rc == DR_OK;
    }
    return rc == DR_OK || rc == DR_REFUSED || rc == DR_CORRUPT ? DR_OK : dr_fail_as(err, rc, &why);
}

/* ---- errors ---- */

/* Alerts need these, and they are about the server, not about a row. */
static bool is_about_server(enum dr_code code)
{
    return code == DR_UNREACHABLE || code == DR_DENIED || code == DR_FULL || code == DR_READONLY ||
           code == DR_BRAKED;
}

const char *dr_encryption_public_error(const char *op_uid, enum dr_code code, const char *message)
{
    if (!dr_uid_is_private(op_uid) || code == DR_BRAKED) {
        return message;
    }
    return code == DR_UNREACHABLE ? "the store does not answer; drover explain has the details"
                                  : "the error is encrypted; drover explain shows it";
}

/* Even a failure to connect may quote a private operation's key, as part of an object's URL. */
const char *encryption_seal_error(const struct dr_lease *l, const struct dr_finish *f,
                                  char stored[DR_REASON_BYTES])
{
    char head[ERROR_BYTES + 1];
    const struct dr_cipher_key *key = &l->key;
    const bool is_public =
        dr_uid_is_private(l->op_uid) ? f->error_code == DR_BRAKED : is_about_server(f->error_code);
    if (!key->is_set || f->error == nullptr || is_public) {
        return f->error;
    }
    size_t bytes = strnlen(f->error, ERROR_BYTES);
    while (bytes > 0 && ((unsigned char)f->error[bytes] & 0xc0) == 0x80) {
        bytes--;
    }
    dr_copy_text(head, bytes + 1, f->error);
    DR_AUTO(free) char *sealed = dr_cipher_seal_text(key, "error", head);
    (void)snprintf(stored, DR_REASON_BYTES, "%s%s", error_prefix, sealed);
    return stored;
}

static bool is_sealed(const char *error)
{
    return dr_starts_with(error, error_prefix) && strchr(error, ' ') == nullptr;
}

const char *dr_encryption_conceal(const char *error)
{
    return is_sealed(error) ? "the error is encrypted; with the key, drover explain shows it"
                            : error;
}

void dr_encryption_reveal(struct dr_queue *q, int64_t op_id, char error[DR_REASON_BYTES])
{
    struct dr_cipher_key key;
    DR_AUTO(free) char *plain = nullptr;
    if (!is_sealed(error)) {
        return;
    }
    const bool is_open =
        dr_encryption_key(q, op_id, &key, nullptr) == DR_OK &&
        dr_cipher_open_text(&key, "error", error + strlen(error_prefix), &plain, nullptr) == DR_OK;
    dr_copy_text(error, DR_REASON_BYTES, is_open ? plain : dr_encryption_conceal(error));
    dr_cipher_key_wipe(&key);
}

enum dr_code dr_encryption_steps(struct dr_queue *q, int64_t op_id, enum dr_step_status status,
                                 int64_t after, struct dr_step *step, uint32_t max,
                                 uint32_t *count_out, struct dr_err *err)
{
    DR_TRY(dr_queue_steps(q, op_id, status, after, step, max, count_out, err));
    for (uint32_t i = 0; i < *count_out; i++) {
        dr_encryption_reveal(q, op_id, step[i].last_error);
    }
    return DR_OK;
}
