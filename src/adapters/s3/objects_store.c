/* SPDX-License-Identifier: Apache-2.0 */
/* The store's table of functions, and what its calls share. One thread per store, which starts
 * more for the time of a call. */
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "adapters/s3/objects_private.h"
#include "store/identity.h"

constexpr int THREADS_MAX = 8;

struct tasks {
    objects_task task;
    void *arg;
    size_t count;
    atomic_size_t next;
    atomic_bool has_failed;
    enum dr_code rc; /* these two belong to whoever sets has_failed */
    struct dr_err *err;
};

static void *run_tasks(void *arg)
{
    struct tasks *t = arg;
    for (size_t i = 0; !t->has_failed && (i = atomic_fetch_add(&t->next, 1)) < t->count;) {
        struct dr_err err = {};
        const enum dr_code rc = t->task(t->arg, i, &err);
        if (rc != DR_OK && !atomic_exchange(&t->has_failed, true)) {
            t->rc = dr_fail_as(t->err, rc, &err);
        }
    }
    return nullptr;
}

enum dr_code objects_each(size_t count, objects_task task, void *arg, struct dr_err *err)
{
    struct tasks t = {.task = task, .arg = arg, .count = count, .err = err};
    pthread_t thread[THREADS_MAX];
    size_t started = 0;
    while (started + 1 < THREADS_MAX && started + 1 < count &&
           pthread_create(&thread[started], nullptr, run_tasks, &t) == 0) {
        started++;
    }
    (void)run_tasks(&t);
    while (started > 0) {
        (void)pthread_join(thread[--started], nullptr);
    }
    return t.rc;
}

void objects_names(const struct dr_batch *batch, const char ***out)
{
    const char **name = *out = dr_arena_array(batch->arena, batch->count, sizeof *name);
    for (size_t i = 0; i < batch->count; i++) {
        const struct dr_item *item = &batch->item[i];
        name[i] =
            dr_arena_printf(batch->arena, "%.*s", (int)item->key_len, (const char *)item->key);
    }
}

static void forget_spec(struct objects_store *s)
{
    dr_arena_destroy(s->arena);
    dr_free(s->spec);
    s->arena = nullptr;
    s->spec = nullptr;
}

enum dr_code objects_begin(struct objects_store *s, const char *spec, struct dr_err *err)
{
    DR_TRY(dr_s3_versioning(s->s3, &s->versioning, err));
    if (spec == nullptr || (s->spec != nullptr && strcmp(s->spec, spec) == 0)) {
        return DR_OK;
    }
    forget_spec(s);
    DR_AUTO(json) json_t *json = json_loads(spec, 0, nullptr);
    s->arena = dr_arena_create(OBJECTS_BLOCK_BYTES);
    enum dr_code rc =
        json == nullptr ? dr_fail_text(err) : dr_objects_select(json, s->arena, &s->selection, err);
    s->spec = rc == DR_OK ? dr_strdup(spec) : nullptr;
    return rc;
}

static void close_store(void *impl)
{
    struct objects_store *s = impl;
    if (s != nullptr) {
        forget_spec(s);
        json_decref(s->example);
        dr_s3_destroy(s->s3);
        dr_free(s);
    }
}

static enum dr_code open_store(const char *url, void **impl_out, struct dr_err *err)
{
    struct objects_store *s = dr_calloc(1, sizeof *s);
    enum dr_code rc = dr_s3_create(url, &s->s3, err);
    if (rc == DR_OK && strchr(s->bucket = dr_s3_url(s->s3) + strlen("s3://"), '/') != nullptr) {
        rc = dr_fail(err, DR_INPUT,
                     "name the bucket alone, as s3://%.*s, and the folder in ‹prefixes›",
                     (int)strcspn(s->bucket, "/"), s->bucket);
    } else if (rc == DR_OK) {
        dr_s3_hide_names(s->s3);
    }
    if (rc != DR_OK) {
        close_store(s);
        return rc;
    }
    *impl_out = s;
    return DR_OK;
}

static enum dr_code refuse_survey(void *impl, const char *database, const struct dr_filter *filter,
                                  struct dr_survey *survey, struct dr_err *err)
{
    return dr_fail(err, DR_UNSUPPORTED, "an s3 URL names a bucket; use drover s3 purge");
}

/* A bucket has no layout. */
static enum dr_code read_epoch(void *impl, const char *collection, uint64_t *epoch_out,
                               struct dr_err *err)
{
    *epoch_out = 0;
    return DR_OK;
}

/* S3 shows no load. It throttles, and the client then waits. */
static enum dr_code read_health(void *impl, const char *node, struct dr_health *out,
                                struct dr_err *err)
{
    *out = (struct dr_health){.is_ok = true, .valid_ms = 60 * 1000};
    return DR_OK;
}

/* The name outlasts a change of the endpoint. Many logins may not list buckets. */
static enum dr_code identify(void *impl, const char *node, struct dr_store_identity *out,
                             struct dr_err *err)
{
    struct objects_store *s = impl;
    int64_t created = 0;
    s->is_unlisted =
        s->is_unlisted || dr_s3_created_at(s->s3, &created, &(struct dr_err){}) != DR_OK;
    (void)snprintf(out->database, sizeof out->database,
                   s->is_unlisted ? "s3:%s" : "s3:%s " DR_IDENTITY_BUCKET "%" PRIx64 "/%s",
                   s->bucket, (uint64_t)created, s->bucket);
    return DR_OK;
}

static void use_holds(void *impl, struct dr_legal_holds *holds)
{
    ((struct objects_store *)impl)->holds = holds;
}

const struct dr_store_ops *dr_store_objects_ops(void)
{
    static const struct dr_legal_ops legal = {.examine = objects_examine,
                                              .count = objects_count_hold,
                                              .use = use_holds,
                                              .read_marks = objects_read_marks,
                                              .write_mark = objects_write_mark};
    static const struct dr_store_ops ops = {
        .can = DR_CAN_SCAN | DR_CAN_COUNT | DR_CAN_RESTORE,
        .open = open_store,
        .close = close_store,
        .survey = refuse_survey,
        .survey_spec = objects_survey,
        .epoch = read_epoch,
        .health = read_health,
        .identify = identify,
        .legal = &legal,
        .count = objects_count,
        .scan = objects_scan,
        .erase = objects_erase,
        .probe = objects_probe,
        .restore = objects_restore,
        .check_undo = objects_check_undo,
    };
    return &ops;
}
