/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the process's S3 clients, and runs each request on a thread of its own, so that several
 * overlap and the caller can say that it waits. Any thread. */
#include "archive/remote/remote_private.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/str.h"

constexpr int64_t LIMIT_MS = 10000;
constexpr int64_t BYTES_PER_MS_MIN = 50;
constexpr int64_t LATE_MS = 1000;
constexpr size_t ARENA_BLOCK_BYTES = 16 * 1024;

struct remote_bucket {
    struct remote_bucket *next;
    struct dr_s3 *s3; /* NULL until its settings were found good */
    char url[DR_REMOTE_URL_BYTES];
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct remote_bucket *buckets;
static thread_local struct dr_remote_watcher *watcher;

struct remote_bucket *remote_bucket_of(const char *url)
{
    (void)pthread_mutex_lock(&mutex);
    struct remote_bucket *b = buckets;
    while (b != nullptr && strcmp(b->url, url) != 0) {
        b = b->next;
    }
    if (b == nullptr) {
        b = dr_calloc(1, sizeof *b);
        dr_copy_text(b->url, sizeof b->url, url);
        b->next = buckets;
        buckets = b;
    }
    (void)pthread_mutex_unlock(&mutex);
    return b;
}

const char *remote_bucket_url(const struct remote_bucket *b)
{
    return b == nullptr ? "s3:/" : b->url;
}

enum dr_code remote_client(struct remote_bucket *b, struct dr_s3 **out, struct dr_err *err)
{
    (void)pthread_mutex_lock(&mutex);
    enum dr_code rc = b->s3 == nullptr ? dr_s3_create(b->url, &b->s3, err) : DR_OK;
    *out = b->s3;
    (void)pthread_mutex_unlock(&mutex);
    return rc;
}

uint64_t remote_limit_ms(uint64_t bytes)
{
    return LIMIT_MS + bytes / BYTES_PER_MS_MIN;
}

void dr_remote_watch(struct dr_remote_watcher *w)
{
    watcher = w;
}

enum dr_code remote_check_mine(struct dr_err *err)
{
    return watcher == nullptr ? DR_OK : watcher->still_mine(watcher->arg, err);
}

static void *request_main(void *arg)
{
    struct remote_request *r = arg;
    r->rc = r->run(r, &r->err);
    dr_bell_close(&r->ended);
    return nullptr;
}

void remote_start(struct remote_request *r)
{
    dr_bell_init(&r->ended);
    r->is_running = pthread_create(&r->thread, nullptr, request_main, r) == 0;
    if (!r->is_running) {
        (void)request_main(r);
        dr_bell_fini(&r->ended);
    }
}

static void watch_request(struct remote_request *r)
{
    char reason[DR_ERR_BYTES];
    const int64_t begin_us = dr_mono_us();
    bool is_late = false;
    while (dr_bell_wait(&r->ended, LATE_MS)) {
        (void)snprintf(reason, sizeof reason, "%s is slow or does not answer", dr_s3_url(r->s3));
        watcher->tell_wait(watcher->arg, reason);
        is_late = true;
    }
    if (is_late && r->rc != DR_UNREACHABLE) {
        watcher->tell_wait(watcher->arg, nullptr);
    }
    watcher->waited_us += dr_mono_us() - begin_us;
}

enum dr_code remote_finish(struct remote_request *r, struct dr_err *err)
{
    if (r->is_running) {
        if (watcher != nullptr) {
            watch_request(r);
        }
        (void)pthread_join(r->thread, nullptr);
        dr_bell_fini(&r->ended);
        r->is_running = false;
    }
    if (watcher != nullptr && r->rc == DR_UNREACHABLE) {
        watcher->was_unreachable = true;
    }
    return r->rc == DR_OK ? DR_OK : dr_fail_as(err, r->rc, &r->err);
}

enum dr_code remote_run(struct remote_request *r, struct dr_err *err)
{
    remote_start(r);
    return remote_finish(r, err);
}

struct listing {
    struct remote_request request;
    struct dr_s3_listing asked;
    struct remote_objects *list;
};

static enum dr_code take_object(void *arg, const struct dr_s3_object *object, struct dr_err *err)
{
    const struct listing *l = arg;
    struct remote_objects *list = l->list;
    const size_t skipped = strlen(l->asked.prefix);
    if (strncmp(object->name, l->asked.prefix, skipped) != 0 || object->name[skipped] == '\0') {
        return DR_OK;
    }
    const char *name = dr_arena_strdup(list->arena, object->name + skipped);
    DR_ARRAY_GROW(list->at, list->count, list->room);
    list->at[list->count++] = (struct remote_object){name, object->bytes};
    return DR_OK;
}

static enum dr_code run_listing(struct remote_request *r, struct dr_err *err)
{
    struct listing *l = (struct listing *)r;
    return dr_s3_list(r->s3, &l->asked, take_object, l, err);
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(((const struct remote_object *)a)->name, ((const struct remote_object *)b)->name);
}

enum dr_code remote_list(struct dr_s3 *s3, const char *prefix, bool is_recursive,
                         struct remote_objects *out, struct dr_err *err)
{
    struct listing l = {
        .request = {.run = run_listing, .s3 = s3},
        .asked = {.prefix = prefix, .is_recursive = is_recursive, .limit_ms = LIMIT_MS},
        .list = out};
    *out = (struct remote_objects){.arena = dr_arena_create(ARENA_BLOCK_BYTES)};
    enum dr_code rc = remote_run(&l.request, err);
    if (out->count > 0) {
        qsort(out->at, out->count, sizeof *out->at, compare_names);
    }
    return rc;
}

void remote_objects_fini(struct remote_objects *list)
{
    dr_free(list->at);
    dr_arena_destroy(list->arena);
    *list = (struct remote_objects){};
}
