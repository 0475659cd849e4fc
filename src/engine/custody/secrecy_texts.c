/* SPDX-License-Identifier: Apache-2.0 */
/* Seals and opens the texts of the queue that people read too, and that can quote rows: a part of
 * the request, and the errors of steps. No state; any thread. */
#include "engine/custody/secrecy.h"

#include <stdio.h>
#include <string.h>

#include "base/json_build.h"
#include "base/str.h"
#include "engine/custody/custody_private.h"

static const char error_mark[] = "sealed:";
/* So much fits into DR_REASON_BYTES after sealing and base64. */
enum { ERROR_BYTES = (DR_REASON_BYTES - sizeof error_mark) / 4 * 3 - DR_CIPHER_OVERHEAD_BYTES };

/* What a survey adds to a request: the table's greatest key, and the evaluated condition. */
static const char *const surveyed[] = {"last_key", "moment"};

enum dr_code dr_secrecy_key(struct dr_queue *q, int64_t op_id, struct dr_cipher_key *out,
                            struct dr_err *err)
{
    struct dr_op op;
    *out = (struct dr_cipher_key){0};
    const enum dr_code rc = dr_queue_op(q, op_id, &op, err);
    if (rc != DR_OK) {
        return rc;
    }
    const struct dr_archive_place place = dr_custody_place(q, &op);
    return dr_data_key_load(&place, out, err);
}

/* ---- the request ---- */

static enum dr_code parse_request(const char *text, json_t **out, struct dr_err *err)
{
    return dr_json_parse_upto("stored job", text, strlen(text), strlen(text), out, err);
}

/* They take the place of the moment, so that the request is still a valid job. */
enum dr_code custody_seal_request(const struct dr_cipher_key *key, const char *request, char **out,
                                  struct dr_err *err)
{
    json_t *job = NULL;
    json_t *hidden = json_object();
    const enum dr_code rc = parse_request(request, &job, err);
    for (size_t i = 0; i < sizeof surveyed / sizeof surveyed[0]; i++) {
        json_t *value = json_object_get(job, surveyed[i]);
        if (value != NULL) {
            dr_json_put(&hidden, surveyed[i], json_incref(value));
            (void)json_object_del(job, surveyed[i]);
        }
    }
    if (hidden != NULL && json_object_size(hidden) == 0) {
        *out = dr_strdup(request);
    } else {
        char *text = hidden == NULL ? NULL : dr_json_text_in_order(hidden);
        char *sealed = text == NULL ? NULL : dr_cipher_seal_text(key, "moment", text);
        dr_json_put(&job, "moment", json_pack("{s:s}", "sealed", sealed));
        *out = job == NULL ? NULL : dr_json_text_in_order(job);
        dr_free(sealed);
        dr_free(text);
    }
    json_decref(hidden);
    json_decref(job);
    return rc == DR_OK && *out == NULL ? dr_fail_nomem(err) : rc;
}

static enum dr_code open_moment(const struct dr_cipher_key *key, const char *sealed, json_t *job,
                                struct dr_err *err)
{
    char *text = NULL;
    json_t *hidden = NULL;
    enum dr_code rc = dr_cipher_open_text(key, "moment", sealed, &text, err);
    if (rc == DR_OK) {
        rc = parse_request(text, &hidden, err);
    }
    (void)json_object_del(job, "moment");
    if (rc == DR_OK && json_object_update(job, hidden) != 0) {
        rc = dr_fail_nomem(err);
    }
    json_decref(hidden);
    dr_free(text);
    return rc;
}

static enum dr_code open_request(struct dr_queue *q, int64_t op_id, char **request,
                                 struct dr_err *err)
{
    struct dr_cipher_key key = {0};
    json_t *job = NULL;
    enum dr_code rc = parse_request(*request, &job, err);
    const char *sealed =
        json_string_value(json_object_get(json_object_get(job, "moment"), "sealed"));
    if (sealed != NULL) {
        rc = dr_secrecy_key(q, op_id, &key, err);
    }
    if (key.is_set) {
        rc = open_moment(&key, sealed, job, err);
    }
    if (key.is_set && rc == DR_OK) {
        dr_free(*request);
        *request = dr_json_text_in_order(job);
        rc = *request == NULL ? dr_fail_nomem(err) : DR_OK;
    }
    dr_cipher_key_wipe(&key);
    json_decref(job);
    return rc;
}

enum dr_code dr_secrecy_request(struct dr_queue *q, int64_t op_id, char **out, struct dr_err *err)
{
    enum dr_code rc = dr_queue_texts(q, op_id, out, NULL, NULL, err);
    if (rc == DR_OK && *out != NULL && strstr(*out, "\"sealed\"") != NULL) {
        rc = open_request(q, op_id, out, err);
    }
    if (rc != DR_OK) {
        dr_free(*out);
        *out = NULL;
    }
    return rc;
}

/* ---- errors ---- */

/* Alerts need these, and they are about the server, not about a row. */
static bool is_about_server(enum dr_code code)
{
    return code == DR_UNREACHABLE || code == DR_DENIED || code == DR_FULL || code == DR_READONLY ||
           code == DR_BRAKED;
}

const char *custody_seal_error(const struct dr_cipher_key *key, const struct dr_finish *f,
                               char stored[DR_REASON_BYTES])
{
    char head[ERROR_BYTES + 1];
    if (!key->is_set || f->error == NULL || is_about_server(f->error_code)) {
        return f->error;
    }
    size_t bytes = strnlen(f->error, ERROR_BYTES);
    while (bytes > 0 && ((unsigned char)f->error[bytes] & 0xc0) == 0x80) {
        bytes--;
    }
    dr_copy_text(head, bytes + 1, f->error);
    char *sealed = dr_cipher_seal_text(key, "error", head);
    (void)snprintf(stored, DR_REASON_BYTES, "%s%s", error_mark, sealed == NULL ? "" : sealed);
    dr_free(sealed);
    return stored;
}

static bool is_sealed(const char *error)
{
    return strncmp(error, error_mark, strlen(error_mark)) == 0 && strchr(error, ' ') == NULL;
}

const char *dr_secrecy_conceal(const char *error)
{
    return is_sealed(error) ? "the error is encrypted; with the key, drover explain shows it"
                            : error;
}

void dr_secrecy_reveal(struct dr_queue *q, int64_t op_id, char error[DR_REASON_BYTES])
{
    struct dr_cipher_key key;
    char *plain = NULL;
    if (!is_sealed(error)) {
        return;
    }
    const bool is_open =
        dr_secrecy_key(q, op_id, &key, NULL) == DR_OK &&
        dr_cipher_open_text(&key, "error", error + strlen(error_mark), &plain, NULL) == DR_OK;
    dr_copy_text(error, DR_REASON_BYTES, is_open ? plain : dr_secrecy_conceal(error));
    dr_cipher_key_wipe(&key);
    dr_free(plain);
}

enum dr_code dr_secrecy_steps(struct dr_queue *q, int64_t op_id, enum dr_step_status status,
                              int64_t after, struct dr_step *step, uint32_t max,
                              uint32_t *count_out, struct dr_err *err)
{
    const enum dr_code rc = dr_queue_steps(q, op_id, status, after, step, max, count_out, err);
    for (uint32_t i = 0; rc == DR_OK && i < *count_out; i++) {
        dr_secrecy_reveal(q, op_id, step[i].last_error);
    }
    return rc;
}
