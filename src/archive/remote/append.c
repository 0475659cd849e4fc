/* SPDX-License-Identifier: Apache-2.0 */
/* Appends to a segment in a bucket: each sync uploads one piece. One thread per appender. */
#include "archive/remote/remote_private.h"

#include "archive/writer/writer.h"
#include "base/backoff.h"
#include "base/fault.h"
#include "base/str.h"

constexpr int64_t BRIEF_MS = 1500;
constexpr int NUMBER_SHIFT = 32;

struct upload {
    struct remote_request request;
    char key[REMOTE_KEY_BYTES];
    struct dr_str data;
    uint64_t upto, limit_ms;
};

struct appender {
    struct remote_segment found;
    struct remote_piece next; /* `from` is where the pending bytes begin */
    bool has_sent;            /* in this attempt */
    struct dr_str pending;
    struct upload upload[DR_REMOTE_UPLOADS_MAX]; /* a ring */
    uint64_t started, finished;
    enum dr_remote_wait wait;
    /* A piece that has failed may still arrive, so this attempt can write nothing in its place. */
    struct dr_err failure;
};

static struct appender *own(struct dr_appender *a)
{
    return (struct appender *)a;
}

const struct remote_segment *remote_found(const struct dr_appender *a)
{
    return &((const struct appender *)a)->found;
}

static enum dr_code check_sound(const struct appender *a, struct dr_err *err)
{
    return a->failure.code == DR_OK ? DR_OK : dr_fail_as(err, a->failure.code, &a->failure);
}

static enum dr_code run_upload(struct remote_request *r, struct dr_err *err)
{
    const struct upload *u = (const struct upload *)r;
    DR_TRY(dr_fault_pass("remote.put.before", err));
    DR_TRY(dr_s3_put(r->s3, u->key, dr_str_text(&u->data), u->data.len, u->limit_ms, err));
    return dr_fault_pass("remote.put.after", err);
}

static void finish_oldest(struct appender *a)
{
    struct upload *u = &a->upload[a->finished++ % DR_REMOTE_UPLOADS_MAX];
    const bool is_sound = a->failure.code == DR_OK;
    if (remote_finish(&u->request, is_sound ? &a->failure : nullptr) == DR_OK && is_sound) {
        a->next.durable = u->upto;
    }
    dr_str_fini(&u->data);
}

static enum dr_code await(struct appender *a, uint64_t bytes, struct dr_err *err)
{
    while (a->failure.code == DR_OK && a->finished < a->started && a->next.durable < bytes) {
        finish_oldest(a);
    }
    return a->next.durable >= bytes ? DR_OK : check_sound(a, err);
}

static enum dr_code send_pending(struct appender *a, struct dr_err *err)
{
    if (a->started - a->finished == DR_REMOTE_UPLOADS_MAX) {
        finish_oldest(a);
    }
    if (a->failure.code != DR_OK || (a->has_sent && a->pending.len == 0)) {
        return check_sound(a, err);
    }
    struct upload *u = &a->upload[a->started++ % DR_REMOTE_UPLOADS_MAX];
    a->next.upto = a->next.from + a->pending.len;
    *u = (struct upload){
        .request = {.run = run_upload, .s3 = a->found.s3},
        .data = a->pending,
        .upto = a->next.upto,
        .limit_ms = a->wait == DR_REMOTE_BRIEFLY ? BRIEF_MS : remote_limit_ms(a->pending.len)};
    (void)remote_piece_key(a->found.prefix, &a->next, u->key);
    remote_start(&u->request);
    a->pending = (struct dr_str){};
    a->next.from = a->next.upto;
    a->has_sent = true;
    return DR_OK;
}

static enum dr_code flush(struct appender *a, struct dr_err *err)
{
    DR_TRY(send_pending(a, err));
    return await(a, UINT64_MAX, err);
}

/* The step is still ours after the claim, so its next holder will see the claim and take a higher
 * number. A claim alone hides nothing. */
static enum dr_code begin_attempt(struct appender *a, uint64_t claimed, uint64_t parent,
                                  uint64_t base, struct dr_err *err)
{
    const uint64_t number = (claimed >> NUMBER_SHIFT) + 1;
    struct upload claim = {.request = {.run = run_upload, .s3 = a->found.s3},
                           .limit_ms = remote_limit_ms(0)};
    a->next = (struct remote_piece){.attempt = number << NUMBER_SHIFT | (uint32_t)dr_random(),
                                    .from = base,
                                    .durable = base,
                                    .parent = parent,
                                    .base = base};
    a->has_sent = false;
    (void)remote_claim_key(a->found.prefix, a->next.attempt, claim.key);
    if (number > UINT32_MAX) {
        (void)dr_fail(&a->failure, DR_CORRUPT, "%s/%s: has an object that drover did not write",
                      dr_s3_url(a->found.s3), a->found.prefix);
    } else if (remote_run(&claim.request, &a->failure) == DR_OK) {
        a->failure.code = remote_check_mine(&a->failure);
    }
    return check_sound(a, err);
}

enum dr_code remote_open(const struct dr_repository *r, const char *name, bool may_create,
                         struct dr_appender **out, struct dr_err *err)
{
    struct appender *a = dr_calloc(1, sizeof *a);
    *out = nullptr;
    enum dr_code rc = remote_segment_find(r, name, &a->found, err);
    if (rc == DR_OK || (rc == DR_NOT_FOUND && may_create)) {
        const struct remote_map *m = &a->found.map;
        dr_err_clear(err);
        rc = begin_attempt(a, m->claimed, m->attempt, m->bytes, err);
    }
    if (rc != DR_OK) {
        remote_close((struct dr_appender *)a);
        return rc;
    }
    *out = (struct dr_appender *)a;
    return DR_OK;
}

enum dr_code remote_append(struct dr_appender *appender, const void *data, size_t bytes,
                           struct dr_err *err)
{
    struct appender *a = own(appender);
    if (a->failure.code == DR_OK) {
        dr_str_addn(&a->pending, data, bytes);
    }
    return check_sound(a, err);
}

enum dr_code remote_resize(struct dr_appender *appender, uint64_t bytes, struct dr_err *err)
{
    struct appender *a = own(appender);
    if (a->failure.code != DR_OK) {
        return check_sound(a, err);
    }
    if (bytes >= a->next.from && bytes - a->next.from <= a->pending.len) {
        a->pending.len = (size_t)(bytes - a->next.from);
        return DR_OK;
    }
    if (bytes < a->next.from) {
        dr_str_clear(&a->pending);
    }
    DR_TRY(a->has_sent || a->pending.len > 0 ? flush(a, err) : DR_OK);
    if (a->has_sent) {
        const uint64_t kept = bytes < a->next.from ? bytes : a->next.from;
        DR_TRY(begin_attempt(a, a->next.attempt, a->next.attempt, kept, err));
    }
    /* bytes that no piece has are zeros */
    a->next.base = bytes < a->next.base ? bytes : a->next.base;
    a->next.from = a->next.durable = bytes;
    return DR_OK;
}

enum dr_code remote_sync(struct dr_appender *appender, struct dr_err *err)
{
    struct appender *a = own(appender);
    return a->wait == DR_REMOTE_LATER ? send_pending(a, err) : flush(a, err);
}

void remote_close(struct dr_appender *appender)
{
    DR_AUTO(free) struct appender *a = own(appender);
    if (a == nullptr) {
        return;
    }
    while (a->finished < a->started) {
        finish_oldest(a);
    }
    dr_str_fini(&a->pending);
    dr_free(a->found.map.at);
}

/* NULL for a writer in a folder. */
static struct appender *appender_of(struct dr_archive_writer *w)
{
    const struct dr_repository_ops *ops = nullptr;
    struct dr_appender *a = dr_archive_appender(w, &ops);
    return ops->open == remote_open ? own(a) : nullptr;
}

void dr_remote_set_wait(struct dr_archive_writer *w, enum dr_remote_wait wait)
{
    struct appender *a = appender_of(w);
    if (a != nullptr) {
        a->wait = wait;
    }
}

enum dr_code dr_remote_await(struct dr_archive_writer *w, uint64_t bytes, struct dr_err *err)
{
    struct appender *a = appender_of(w);
    return a == nullptr ? DR_OK : await(a, bytes, err);
}

enum dr_code dr_remote_flush(struct dr_archive_writer *w, struct dr_err *err)
{
    struct appender *a = appender_of(w);
    return a == nullptr ? DR_OK : flush(a, err);
}
