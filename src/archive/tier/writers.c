/* SPDX-License-Identifier: Apache-2.0 */
/* Writes several files at once, each on one of a few threads.
 *
 * The caller's go_on may run only on the caller's thread, and must have agreed just before a file
 * appears. So that thread writes nothing itself: a writer puts its question to it, and waits for
 * the answer. That costs two switches of threads for each megabyte and each file. */
#include <assert.h>
#include <pthread.h>

#include "archive/tier/file.h"

struct team {
    const struct dr_tier_io *io;
    const struct dr_tier_writing *writing;
    pthread_mutex_t mutex; /* for all that follows */
    pthread_cond_t has_news, has_answer;
    size_t next_file, running;
    uint64_t asked, answered; /* counts of questions */
    enum dr_code rc;          /* the first failure */
    struct dr_err why;
};

/* The mutex is held. */
static void note_result(struct team *t, enum dr_code rc, const struct dr_err *why)
{
    if (rc != DR_OK && t->rc == DR_OK) {
        t->rc = rc;
        t->why = *why;
    }
}

/* ---- a writer's thread ---- */

static enum dr_code ask_caller(void *team, struct dr_err *err)
{
    struct team *t = team;
    (void)pthread_mutex_lock(&t->mutex);
    const uint64_t question = ++t->asked;
    (void)pthread_cond_signal(&t->has_news);
    while (t->answered < question) {
        (void)pthread_cond_wait(&t->has_answer, &t->mutex);
    }
    const bool has_failed = t->rc != DR_OK;
    (void)pthread_mutex_unlock(&t->mutex);
    return has_failed ? dr_fail(err, DR_STOPPED, "the other files were given up") : DR_OK;
}

static bool take_file(struct team *t, size_t *n_out)
{
    (void)pthread_mutex_lock(&t->mutex);
    *n_out = t->next_file++;
    const bool has_file = t->rc == DR_OK && *n_out < t->writing->count;
    (void)pthread_mutex_unlock(&t->mutex);
    return has_file;
}

static enum dr_code write_share(struct team *t, struct dr_err *err)
{
    const struct dr_tier_io io = {.place = t->io->place, .go_on = ask_caller, .arg = t};
    for (size_t n = 0; take_file(t, &n);) {
        DR_TRY(t->writing->write(t->writing->arg, &io, n, err));
    }
    return DR_OK;
}

static void *writer_main(void *team)
{
    struct team *t = team;
    struct dr_err why = {};
    const enum dr_code rc = write_share(t, &why);
    (void)pthread_mutex_lock(&t->mutex);
    note_result(t, rc, &why);
    t->running--;
    (void)pthread_cond_signal(&t->has_news);
    (void)pthread_mutex_unlock(&t->mutex);
    return nullptr;
}

/* ---- the caller's thread ---- */

/* Answers the questions that are open now. The mutex is held, but not during go_on. */
static void answer(struct team *t)
{
    const uint64_t asked = t->asked;
    if (t->rc == DR_OK && t->io->go_on != nullptr) {
        struct dr_err why = {};
        (void)pthread_mutex_unlock(&t->mutex);
        const enum dr_code rc = t->io->go_on(t->io->arg, &why);
        (void)pthread_mutex_lock(&t->mutex);
        note_result(t, rc, &why);
    }
    t->answered = asked;
    (void)pthread_cond_broadcast(&t->has_answer);
}

/* Returns false if no thread could be started. */
static bool run_team(struct team *t, size_t threads)
{
    pthread_t thread[DR_TIER_WRITERS_MAX];
    size_t started = 0;
    (void)pthread_mutex_lock(&t->mutex);
    while (started < threads && pthread_create(&thread[started], nullptr, writer_main, t) == 0) {
        started++;
    }
    for (t->running = started; t->running > 0;) {
        if (t->answered < t->asked) {
            answer(t);
        } else {
            (void)pthread_cond_wait(&t->has_news, &t->mutex);
        }
    }
    (void)pthread_mutex_unlock(&t->mutex);
    for (size_t i = 0; i < started; i++) {
        (void)pthread_join(thread[i], nullptr);
    }
    return started > 0;
}

enum dr_code dr_tier_write_files(const struct dr_tier_io *io, const struct dr_tier_writing *writing,
                                 struct dr_err *err)
{
    struct team t = {.io = io,
                     .writing = writing,
                     .mutex = PTHREAD_MUTEX_INITIALIZER,
                     .has_news = PTHREAD_COND_INITIALIZER,
                     .has_answer = PTHREAD_COND_INITIALIZER};
    const size_t threads = writing->threads < writing->count ? writing->threads : writing->count;
    assert(threads <= DR_TIER_WRITERS_MAX);
    if (threads > 1 && run_team(&t, threads)) {
        return t.rc == DR_OK ? DR_OK : dr_fail_as(err, t.rc, &t.why);
    }
    for (size_t n = 0; n < writing->count; n++) {
        DR_TRY(writing->write(writing->arg, io, n, err));
    }
    return DR_OK;
}
