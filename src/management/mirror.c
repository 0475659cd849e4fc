/* SPDX-License-Identifier: Apache-2.0 */
/* The thread that publishes status records. A *mark* is a number derived from an operation's
 * counts; its account is rebuilt only when the mark changes. The final mark is saved in the audit,
 * so the next owner knows which records still need writing. */
#include "management/mirror.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/backoff.h"
#include "base/bell.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/json.h"
#include "base/json_scan.h"
#include "base/mem.h"
#include "engine/operation/steer.h"
#include "engine/queue/daemons.h"
#include "engine/queue/neighbours.h"
#include "management/account.h"
#include "store/store.h"

constexpr int64_t INTERVAL_MS = 5000;
constexpr int INTERVAL_TIMES = 50; /* polling takes at most 2% of the time */
constexpr int64_t EVENT_MS = 200;  /* how often the queue is asked whether something ended */
constexpr int64_t SHARED_EVENT_MS = 1000;
constexpr int64_t RETRY_FIRST_MS = 1000;
constexpr int64_t RETRY_MAX_MS = 60000;
constexpr size_t TAG_BYTES = 17;
constexpr size_t NOTE_BYTES = 96;

static const char note_by[] = "drover";

struct tracked {
    int64_t id;
    bool is_wanted;   /* its request asks for records */
    bool is_approved; /* an unapproved plan writes no records */
    bool is_resting;
    bool is_forced; /* an older operation wrote over our records */
    bool has_state;
    uint64_t location; /* where its records are: equal for operations that share them */
    uint64_t tag;      /* as seen last */
    uint64_t written;  /* the mark that was written */
    uint64_t state;    /* hash of the state that was written */
    uint32_t failures;
    dr_mono_ms not_before;
};

struct dr_mirror {
    struct dr_mirror_config config;
    pthread_t thread;
    struct dr_bell stop;
    /* All below belongs to the thread. */
    struct tracked *op; /* by id */
    size_t count, room;
    size_t sorted;       /* the count before the current poll */
    int64_t oldest_id;   /* that the current poll reads */
    dr_mono_ms whole_at; /* when a poll reads all operations again */
    uint64_t version;
    int64_t term; /* of the leader */
    dr_mono_ms asked_at;
};

static uint64_t tag_of(const struct dr_op *op)
{
    uint64_t h = dr_fnv1a(DR_FNV_START, op->count, sizeof op->count);
    h = dr_fnv1a(h, &op->items_done, sizeof op->items_done);
    h = dr_fnv1a(h, &op->items_undone, sizeof op->items_undone);
    h = dr_fnv1a(h, &op->ended_at, sizeof op->ended_at);
    return h == 0 ? 1 : h; /* 0: nothing was written yet */
}

/* --- what a request asks for -------------------------------------------------------------------
 */

struct mirror_options {
    char *text; /* the request */
    char *url;  /* of the store that keeps the records */
    uint64_t location;
};

static void dr_auto_mirror_options(struct mirror_options *w)
{
    dr_free(w->text);
    dr_free(w->url);
}

/* Leaves w->url NULL when no records are asked for. */
static enum dr_code read_mirror_options(struct dr_mirror *m, const struct dr_op *op,
                                        struct mirror_options *w, struct dr_err *err)
{
    DR_AUTO(json) json_t *j = nullptr;
    DR_TRY(dr_queue_texts(m->config.queue, op->id, &w->text, nullptr, nullptr, err));
    if (dr_json_scan_has_key(w->text, "status_database")) {
        DR_TRY(dr_json_parse("stored request", w->text, strlen(w->text), &j, err));
    }
    const char *database = dr_json_get_text_or(j, "status_database", "");
    if (database[0] != '\0') {
        const char *own = dr_json_get_text_or(j, "store", op->store_url);
        const char *target = dr_json_get_text_or(j, "database", op->target);
        w->url = dr_strdup(dr_json_get_text_or(j, "status_store", own));
        /* including the NULs, so that "a" + "bc" is not "ab" + "c" */
        w->location = dr_fnv1a(DR_FNV_START, w->url, strlen(w->url) + 1);
        w->location = dr_fnv1a(w->location, database, strlen(database) + 1);
        w->location = dr_fnv1a(w->location, target, strlen(target) + 1);
    }
    return DR_OK;
}

/* --- what was written before -------------------------------------------------------------------
 */

static struct dr_audit_event event_of(uint64_t tag, char text[static TAG_BYTES])
{
    (void)snprintf(text, TAG_BYTES, "%016" PRIx64, tag);
    return (struct dr_audit_event){.type = DR_AUDIT_STATUS_PUBLISHED, .tag = text};
}

/* True if an earlier owner wrote the final records for this mark. If in doubt, they are written
 * again. */
static bool was_written(struct dr_mirror *m, int64_t op_id, uint64_t tag)
{
    char text[TAG_BYTES];
    const struct dr_audit_event event = event_of(tag, text);
    struct dr_err ignored = {};
    uint64_t count = 0;
    return dr_queue_count_events(m->config.queue, op_id, &event, &count, &ignored) == DR_OK &&
           count > 0;
}

/* If this fails, the next owner just writes the records again. */
static void note_written(struct dr_mirror *m, int64_t op_id, uint64_t tag)
{
    char text[TAG_BYTES];
    char note[NOTE_BYTES];
    const struct dr_audit_event event = event_of(tag, text);
    struct dr_err ignored = {};
    (void)snprintf(note, sizeof note, "status records are final (mark %s)", text);
    enum dr_code rc = dr_queue_audit_event(m->config.queue, op_id, note_by, note, &event, &ignored);
    (void)rc;
}

/* --- finding operations ------------------------------------------------------------------------
 */

static int compare_id(const void *a, const void *b)
{
    const struct tracked *x = a;
    const struct tracked *y = b;
    return (x->id > y->id) - (x->id < y->id);
}

static struct tracked *find_op(struct dr_mirror *m, int64_t id)
{
    const struct tracked key = {.id = id};
    return m->sorted == 0 ? nullptr : bsearch(&key, m->op, m->sorted, sizeof *m->op, compare_id);
}

static enum dr_code track(struct dr_mirror *m, const struct dr_op *op, struct tracked **out,
                          struct dr_err *err)
{
    DR_AUTO(mirror_options) struct mirror_options w = {};
    DR_TRY(read_mirror_options(m, op, &w, err));
    struct tracked fresh = {.id = op->id, .is_wanted = w.url != nullptr, .location = w.location};
    if (fresh.is_wanted && op->ended_at != 0 && was_written(m, op->id, tag_of(op))) {
        fresh.written = tag_of(op);
    }
    DR_ARRAY_GROW(m->op, m->count, m->room);
    m->op[m->count] = fresh;
    *out = &m->op[m->count++];
    return DR_OK;
}

/* An unreadable operation is retried at the next poll. */
static enum dr_code look_at(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct dr_mirror *m = arg;
    if (op->id < m->oldest_id) {
        return DR_STOPPED;
    }
    struct tracked *t = find_op(m, op->id);
    if (t == nullptr) {
        enum dr_code rc = track(m, op, &t, err);
        if (rc != DR_OK) {
            dr_log_err(m->config.log, DR_LOG_WARN, "an operation's request cannot be read", err);
            dr_err_clear(err);
            return DR_OK;
        }
    }
    t->tag = tag_of(op);
    t->is_approved = dr_op_is_approved(op);
    t->is_resting = dr_op_status_is_resting(op->status);
    return DR_OK;
}

/* The oldest operation that is recent or has records, or 0 if that leaves none out. */
static int64_t oldest_of_interest(const struct dr_mirror *m)
{
    size_t i = 0;
    while (i + DR_PAGE < m->count && !m->op[i].is_wanted) {
        i++;
    }
    return i == 0 ? 0 : m->op[i].id;
}

/* Every new operation causes a poll, so only some polls read the whole history. */
static enum dr_code look_at_all(struct dr_mirror *m, bool is_last, struct dr_err *err)
{
    const dr_mono_ms begin = dr_mono_now();
    m->sorted = m->count;
    m->oldest_id = is_last || begin >= m->whole_at ? 0 : oldest_of_interest(m);
    enum dr_code rc = dr_each_op_of(m->config.queue, DR_OPS_MIRRORED, look_at, m, err);
    if (rc == DR_OK) {
        m->whole_at = begin + (dr_mono_now() - begin) * INTERVAL_TIMES;
    }
    if (m->count > 1) {
        qsort(m->op, m->count, sizeof *m->op, compare_id);
    }
    m->sorted = m->count;
    return rc == DR_STOPPED ? DR_OK : rc;
}

/* --- writing -----------------------------------------------------------------------------------
 */

static enum dr_code publish_state(const struct mirror_options *w, const char *state,
                                  struct dr_err *err)
{
    struct dr_store *store = nullptr;
    DR_TRY(dr_store_open(w->url, &store, err));
    const enum dr_code rc = dr_store_publish(store, w->text, state, err);
    dr_store_close(store);
    return rc;
}

/* Sets *did_out if records were overwritten. */
static enum dr_code write_state(struct tracked *t, const struct mirror_options *w,
                                const struct dr_account *a, bool *did_out, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    DR_AUTO(free) char *state = dr_account_state(a);
    if (state == nullptr) {
        return dr_fail_text(err);
    }
    uint64_t hash = dr_fnv1a(DR_FNV_START, state, strlen(state));
    *did_out = a->row_count > 0 && (t->is_forced || !t->has_state || t->state != hash);
    if (*did_out) {
        rc = publish_state(w, state, err);
    }
    t->has_state = rc == DR_OK; /* after a failure their content is unknown */
    t->state = hash;
    return rc;
}

static enum dr_code bring_up(struct dr_mirror *m, struct tracked *t, bool *did_out,
                             struct dr_err *err)
{
    struct dr_op op;
    DR_AUTO(mirror_options) struct mirror_options w = {};
    DR_AUTO(account) struct dr_account *a = nullptr;
    *did_out = false;
    /* Read the mark before the account, so that a change in between causes another update. */
    const enum dr_code rc = dr_queue_op(m->config.queue, t->id, &op, err);
    if (rc == DR_NOT_FOUND) { /* forgotten by a cleanup */
        t->is_wanted = false;
        return DR_OK;
    }
    DR_TRY(rc);
    DR_TRY(read_mirror_options(m, &op, &w, err));
    if (w.url == nullptr) {
        return DR_OK;
    }
    DR_TRY(dr_account_make(m->config.queue, t->id, &a, err));
    DR_TRY(write_state(t, &w, a, did_out, err));
    t->tag = tag_of(&op);
    t->written = t->tag;
    t->is_forced = false;
    if (op.ended_at != 0 && !was_written(m, t->id, t->tag)) {
        note_written(m, t->id, t->tag);
    }
    return DR_OK;
}

static void note_failure(struct dr_mirror *m, struct tracked *t, bool is_last,
                         const struct dr_err *err)
{
    const struct dr_backoff backoff = {m->config.retry_first_ms, m->config.retry_max_ms};
    t->failures++;
    uint64_t wait_ms = dr_backoff_ms(&backoff, t->failures, dr_random());
    t->not_before = dr_mono_now() + (dr_mono_ms)wait_ms;
    if (is_last) {
        dr_log(m->config.log, DR_LOG_WARN,
               "status records are not up to date; whoever works on this data folder next "
               "writes them",
               "op=%lld code=%s msg=%s", (long long)t->id, dr_code_name(err->code), err->msg);
    } else {
        dr_log(m->config.log, DR_LOG_WARN, "status records cannot be written, trying again",
               "op=%lld code=%s msg=%s tries=%u retry_ms=%llu", (long long)t->id,
               dr_code_name(err->code), err->msg, t->failures, (unsigned long long)wait_ms);
    }
}

static bool is_due(const struct tracked *t)
{
    return t->is_wanted && t->is_approved && (t->is_forced || t->tag != t->written);
}

/* Oldest first, so that newer operations overwrite shared records. */
static void write_due(struct dr_mirror *m, bool is_last)
{
    for (size_t i = 0; i < m->count; i++) {
        struct tracked *t = &m->op[i];
        struct dr_err err = {};
        bool did = false;
        if (!is_due(t) || (!is_last && dr_mono_now() < t->not_before)) {
            continue;
        }
        if (bring_up(m, t, &did, &err) != DR_OK) {
            note_failure(m, t, is_last, &err);
            continue;
        }
        if (t->failures > 0) {
            dr_log(m->config.log, DR_LOG_INFO, "status records are written again", "op=%lld",
                   (long long)t->id);
            t->failures = 0;
            t->not_before = 0;
        }
        for (size_t n = i + 1; did && n < m->count; n++) {
            m->op[n].is_forced |= m->op[n].is_wanted && m->op[n].location == t->location;
        }
    }
}

static void look(struct dr_mirror *m, bool is_last)
{
    struct dr_err err = {};
    const int64_t term =
        dr_queue_begin_exclusive_task(m->config.queue, DR_EXCLUSIVE_TASK_MIRROR, is_last);
    if (term == 0) {
        return;
    }
    if (term != m->term) { /* what was written is no longer known */
        m->count = 0;
        m->term = term;
    }
    if (look_at_all(m, is_last, &err) != DR_OK) {
        dr_log_err(m->config.log, DR_LOG_WARN, "the queue cannot be read for status records", &err);
    }
    write_due(m, is_last);
    dr_queue_end_exclusive_task(m->config.queue, DR_EXCLUSIVE_TASK_MIRROR);
}

/* --- the thread --------------------------------------------------------------------------------
 */

/* True if an operation has stopped running or a new one has arrived. */
static bool has_news(struct dr_mirror *m)
{
    struct dr_op op;
    struct dr_err ignored = {};
    struct dr_id_list ids;
    uint64_t version = 0;
    if (dr_queue_version(m->config.queue, &version, &ignored) != DR_OK || version == m->version) {
        return false;
    }
    m->version = version;
    const struct dr_op_range newest = {DR_OPS_MIRRORED, INT64_MAX, 1};
    if (dr_queue_find_page(m->config.queue, newest, &ids, &ignored) == DR_OK && ids.count == 1 &&
        (m->count == 0 || ids.id[0] > m->op[m->count - 1].id)) {
        return true;
    }
    for (size_t i = 0; i < m->count; i++) {
        const struct tracked *t = &m->op[i];
        if (t->is_wanted && !t->is_resting &&
            dr_queue_op(m->config.queue, t->id, &op, &ignored) == DR_OK &&
            dr_op_status_is_resting(op.status)) {
            return true;
        }
    }
    return false;
}

static bool is_time_over(struct dr_mirror *m)
{
    dr_mono_ms now = dr_mono_now();
    const bool is_shared = dr_queue_is_shared(m->config.queue);
    if (now - m->asked_at < (is_shared ? SHARED_EVENT_MS : EVENT_MS) ||
        !dr_queue_is_leader(m->config.queue)) {
        return false;
    }
    m->asked_at = now;
    return has_news(m);
}

/* Until the next poll or the first retry, whichever is sooner. */
static uint64_t wait_of(const struct dr_mirror *m, uint64_t took_ms)
{
    uint64_t wait_ms = m->config.interval_ms;
    if (took_ms * INTERVAL_TIMES > wait_ms) {
        wait_ms = took_ms * INTERVAL_TIMES;
    }
    dr_mono_ms now = dr_mono_now();
    for (size_t i = 0; i < m->count; i++) {
        const struct tracked *t = &m->op[i];
        if (t->failures > 0 && is_due(t) && t->not_before - now < (dr_mono_ms)wait_ms) {
            wait_ms = t->not_before > now ? (uint64_t)(t->not_before - now) : 1;
        }
    }
    return wait_ms;
}

static void *mirror_main(void *arg)
{
    struct dr_mirror *m = arg;
    dr_mono_ms due_at = 0;
    for (dr_mono_ms left = 0; dr_bell_wait(&m->stop, (uint64_t)left);) {
        const dr_mono_ms begin = dr_mono_now();
        if (begin >= due_at || is_time_over(m)) {
            look(m, false);
            due_at = dr_mono_now() + (dr_mono_ms)wait_of(m, (uint64_t)(dr_mono_now() - begin));
        }
        left = due_at - dr_mono_now();
        left = left < 0 ? 0 : left < EVENT_MS ? left : EVENT_MS;
    }
    look(m, true);
    return nullptr;
}

enum dr_code dr_mirror_start(const struct dr_mirror_config *c, struct dr_mirror **out,
                             struct dr_err *err)
{
    *out = nullptr;
    struct dr_mirror *m = dr_calloc(1, sizeof *m);
    m->config = *c;
    m->config.interval_ms = c->interval_ms == 0 ? INTERVAL_MS : c->interval_ms;
    m->config.retry_first_ms = c->retry_first_ms == 0 ? RETRY_FIRST_MS : c->retry_first_ms;
    m->config.retry_max_ms = c->retry_max_ms == 0 ? RETRY_MAX_MS : c->retry_max_ms;
    dr_bell_init(&m->stop);
    if (pthread_create(&m->thread, nullptr, mirror_main, m) != 0) {
        dr_bell_fini(&m->stop);
        dr_free(m);
        return dr_fail(err, DR_NOMEM,
                       "cannot start a thread for the status records; raise the limit of processes "
                       "(ulimit -u)");
    }
    *out = m;
    return DR_OK;
}

void dr_mirror_stop(struct dr_mirror *m)
{
    if (m != nullptr) {
        dr_bell_close(&m->stop);
        (void)pthread_join(m->thread, nullptr);
        dr_bell_fini(&m->stop);
        dr_free(m->op);
        dr_free(m);
    }
}
