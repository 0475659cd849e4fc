/* SPDX-License-Identifier: Apache-2.0 */
/* Compares inactive operations with those seen before, and sends what is new through an outbox. */
#include "management/notify.h"

#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

#include "base/bell.h"
#include "base/json_build.h"
#include "base/mem.h"
#include "base/str.h"
#include "engine/encryption/encryption.h"
#include "engine/expiry/erasures.h"
#include "engine/operation/emptied.h"
#include "engine/operation/show.h"
#include "engine/queue/daemons.h"
#include "engine/queue/documents.h"
#include "engine/queue/neighbours.h"
#include "engine/queue/watch.h"
#include "management/outbox.h"
#include "management/policy/policy.h"

constexpr int64_t LOOK_MS = 1000;
constexpr int64_t APPROVAL_MS = 60000; /* whoever stores a plan usually approves it at once */
/* an ending becomes visible only when its transaction commits */
constexpr int64_t OVERLAP_MS = 600000;
constexpr int64_t IDLE_LOOK_MS = 10000; /* while shared state does not change */

struct dr_notifier {
    struct dr_queue *queue;
    struct dr_log *log;
    struct dr_outbox outbox;
    int64_t term;     /* of the leader that has loaded the rest, or 0 */
    uint64_t version; /* of shared state at the last poll */
    dr_mono_ms looked_at;
    dr_wall_ms since; /* earlier endings have been dealt with */
    json_t *seen;     /* the ids of the events that were true at the last poll */
    bool is_unsaved;
    struct dr_bell stop;
    pthread_t thread;
};

static enum dr_code read_hooks(const json_t *config, struct dr_receivers *out, struct dr_err *err)
{
    struct dr_jr r;
    const json_t *section = json_object_get(config, "notify");
    if (section == nullptr) {
        return DR_OK;
    }
    dr_jr_init(&r, section, "notify", err);
    return dr_receivers_read(&r, "notify", out, err);
}

enum dr_code dr_notifier_check(const json_t *config, struct dr_err *err)
{
    return read_hooks(config, &(struct dr_receivers){}, err);
}

/* False: try again later. A damaged record is not worth waiting for. */
static bool load(struct dr_notifier *n)
{
    struct dr_err err = {};
    DR_AUTO(json) json_t *state = nullptr;
    enum dr_code rc = dr_queue_load_document(n->queue, DR_DOCUMENT_NOTIFICATIONS, &state, &err);
    if (rc != DR_OK) {
        dr_log_err(n->log, DR_LOG_WARN, "unsent notifications cannot be read", &err);
    }
    if (dr_queue_is_shared(n->queue) && dr_code_retry(rc) != DR_RETRY_NEVER) {
        return false;
    }
    const json_t *since = json_object_get(state, "since");
    n->is_unsaved = !json_is_integer(since);
    n->since = n->is_unsaved ? n->since : json_integer_value(since);
    n->looked_at = 0;
    json_decref(n->seen);
    n->seen = json_incref(json_object_get(state, "seen"));
    dr_outbox_load(&n->outbox, state);
    return true;
}

static void save(struct dr_notifier *n)
{
    struct dr_err err = {};
    if (!n->is_unsaved || !dr_queue_is_leader(n->queue)) {
        return;
    }
    DR_AUTO(json)
    json_t *state = json_pack("{s:I, s:O*}", "since", (json_int_t)n->since, "seen", n->seen);
    DR_AUTO(free)
    char *text = dr_outbox_store(&n->outbox, state) != 0 ? nullptr : dr_json_text(state);
    enum dr_code rc = text == nullptr
                          ? dr_fail_text(&err)
                          : dr_queue_save_document(n->queue, DR_DOCUMENT_NOTIFICATIONS, text, &err);
    if (rc != DR_OK) {
        dr_log_err(n->log, DR_LOG_WARN, "notifications may be repeated after a restart", &err);
    }
    n->is_unsaved = rc != DR_OK && dr_queue_is_shared(n->queue);
}

static bool is_blocked(const struct dr_op *op)
{
    return op->status == DR_O_BLOCKED || op->status == DR_O_ROLLBACK_BLOCKED;
}

/* NULL: nothing to tell. */
static const char *event_of(const struct dr_op *op, dr_wall_ms now)
{
    const bool is_private = dr_uid_is_private(op->uid);
    if (is_private && op->parent_id != 0) { /* the erasure speaks for its parts */
        return nullptr;
    }
    if (dr_op_status_is_final(op->status)) {
        return is_private && op->status == DR_O_DONE && op->origin.op_id == 0 ? "erasure_done"
                                                                              : "ended";
    }
    if (is_blocked(op)) {
        return "blocked";
    }
    const bool is_at_limit = op->status == DR_O_PAUSED && !dr_op_is_paused_by_person(op);
    const bool is_unapproved = op->status == DR_O_PLANNED && now - op->created_at >= APPROVAL_MS;
    return is_at_limit || is_unapproved ? "needs_person" : nullptr;
}

struct cause {
    dr_wall_ms at; /* tells this event from an earlier one of the same operation */
    char text[DR_REASON_BYTES];
};

static enum dr_code find_cause(struct dr_notifier *n, const struct dr_op *op, struct cause *out,
                               struct dr_err *err)
{
    struct dr_step step;
    uint32_t count = 0;
    out->at = op->ended_at != 0 ? op->ended_at : op->progress_at;
    dr_copy_text(out->text, sizeof out->text,
                 op->desired_state != DR_DESIRED_RUN ? op->request_reason : "");
    if (!is_blocked(op)) {
        return DR_OK;
    }
    const enum dr_step_status failed = op->status == DR_O_BLOCKED ? DR_S_FAILED : DR_S_UNDO_FAILED;
    DR_TRY(dr_queue_steps(n->queue, op->id, failed, 0, &step, 1, &count, err));
    if (count > 0) {
        out->at = step.updated_at;
        dr_copy_text(out->text, sizeof out->text, dr_encryption_conceal(step.last_error));
    }
    return DR_OK;
}

static json_t *payload_json(struct dr_notifier *n, const struct dr_op *op, const char *event,
                            const char *id, const char *reason)
{
    char at[32];
    char host[DR_NAME_BYTES] = "";
    DR_AUTO(str) struct dr_str text = {};
    json_t *operation = dr_show_op_brief_json(n->queue, op);
    json_t *emptied = dr_emptied_json(n->queue, op);
    (void)gethostname(host, sizeof host - 1);
    dr_str_addf(&text, "Operation %lld (%s of %s) is %s%s%s", (long long)op->id,
                dr_kinds_shown(op->kind), op->target,
                op->status == DR_O_PLANNED ? "waiting for approval" : dr_op_status_name(op->status),
                reason[0] != '\0' ? ": " : "", reason);
    DR_JSON_EACH (name, emptied) {
        dr_str_addf(&text, "; it left %s empty, which is unusual", json_string_value(name));
    }
    dr_json_put(&operation, "emptied", emptied);
    return json_pack("{s:s, s:s, s:o, s:s, s:o, s:o, s:o?}", "event", event, "id", id, "text",
                     dr_show_text_json(dr_str_text(&text)), "at",
                     dr_wall_text(dr_wall_now(), at, sizeof at), "host", dr_show_text_json(host),
                     "data", dr_show_text_json(dr_queue_data_dir(n->queue)), "operation",
                     operation);
}

static enum dr_code enqueue(struct dr_notifier *n, json_t *payload, struct dr_err *err)
{
    n->is_unsaved = true;
    return dr_outbox_add(&n->outbox, payload, err);
}

/* Sends an event, unless the last poll has seen it. */
static enum dr_code tell(struct dr_notifier *n, const struct dr_op *op, const char *event,
                         const struct cause *cause, json_t *seen, struct dr_err *err)
{
    char id[DR_NAME_BYTES];
    struct dr_erasure e;
    (void)snprintf(id, sizeof id, "%lld-%s-%lld", (long long)op->id, event, (long long)cause->at);
    DR_TRY(dr_json_set(seen, id, json_true(), err));
    if (json_object_get(n->seen, id) != nullptr) {
        return DR_OK;
    }
    json_t *payload = payload_json(n, op, event, id, cause->text);
    if (dr_uid_is_private(op->uid) && dr_queue_erasure(n->queue, op->id, &e, nullptr) == DR_OK) {
        dr_json_put(&payload, "erasure", dr_erasure_json(n->queue, &e));
    }
    return enqueue(n, payload, err);
}

struct final_look {
    struct dr_notifier *notifier;
    json_t *seen;
};

static enum dr_code look_at_final(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    const struct final_look *l = arg;
    const struct cause cause = {e->final_at, "the erasure is final"};
    struct dr_op op;
    const enum dr_code rc = dr_queue_op(l->notifier->queue, e->op_id, &op, err);
    return rc == DR_OK          ? tell(l->notifier, &op, "erasure_final", &cause, l->seen, err)
           : rc == DR_NOT_FOUND ? DR_OK
                                : rc;
}

static enum dr_code look_at(struct dr_notifier *n, int64_t op_id, json_t *seen, struct dr_err *err)
{
    struct dr_op op;
    enum dr_code rc = dr_queue_op(n->queue, op_id, &op, err);
    const char *event = rc == DR_OK ? event_of(&op, dr_queue_now(n->queue)) : nullptr;
    if (event == nullptr) {
        return rc == DR_NOT_FOUND ? DR_OK : rc;
    }
    struct cause cause;
    rc = find_cause(n, &op, &cause, err);
    return rc == DR_OK ? tell(n, &op, event, &cause, seen, err) : rc;
}

/* These runs have no operation. A command starts its notifier only after they have ended. */
static enum dr_code look_at_policies(struct dr_notifier *n, json_t *seen, struct dr_err *err)
{
    char at[32];
    char host[DR_NAME_BYTES] = "";
    DR_AUTO(json) json_t *events = nullptr;
    DR_TRY(dr_policy_events(n->queue, n->since - OVERLAP_MS, &events, err));
    (void)gethostname(host, sizeof host - 1);
    for (size_t i = 0; i < json_array_size(events); i++) {
        const char *id = dr_json_get_text(json_array_get(events, i), "id");
        DR_TRY(dr_json_set(seen, id, json_true(), err));
        if (json_object_get(n->seen, id) == nullptr) {
            json_t *payload = json_copy(json_array_get(events, i));
            dr_json_put(&payload, "at", json_string(dr_wall_text(dr_wall_now(), at, sizeof at)));
            dr_json_put(&payload, "host", dr_show_text_json(host));
            dr_json_put(&payload, "data", dr_show_text_json(dr_queue_data_dir(n->queue)));
            dr_json_put(&payload, "operation", json_null());
            DR_TRY(enqueue(n, payload, err));
        }
    }
    return DR_OK;
}

/* Queues the events since n->since, and notes all of them in `seen`. */
static enum dr_code look_at_all(struct dr_notifier *n, json_t *seen, struct dr_err *err)
{
    struct dr_op_ids ids = {.count = DR_WATCH_OPS};
    int64_t after = 0;
    while (ids.count == DR_WATCH_OPS) {
        DR_TRY(dr_queue_resting(n->queue, n->since, after, &ids, err));
        for (uint32_t i = 0; i < ids.count; i++) {
            after = ids.id[i];
            DR_TRY(look_at(n, after, seen, err));
        }
    }
    DR_TRY(dr_queue_each_final_erasure(n->queue, n->since, look_at_final,
                                       &(struct final_look){n, seen}, err));
    return look_at_policies(n, seen, err);
}

static void look(struct dr_notifier *n)
{
    struct dr_err err = {};
    const dr_wall_ms now = dr_queue_now(n->queue);
    json_t *seen = json_object();
    if (n->since > now) { /* the clock was set back */
        n->since = now - LOOK_MS;
    }
    if (look_at_all(n, seen, &err) != DR_OK) {
        dr_log_err(n->log, DR_LOG_WARN, "notifications are delayed", &err);
        (void)json_object_update(seen, n->seen);
        n->looked_at = 0;
    } else if (n->since < now - OVERLAP_MS) {
        n->since = now - OVERLAP_MS;
    }
    n->is_unsaved |= !json_equal(seen, n->seen);
    json_decref(n->seen);
    n->seen = seen;
}

static bool is_leader(void *arg)
{
    const struct dr_notifier *n = arg;
    return dr_queue_is_leader(n->queue);
}

static void note_change(void *arg)
{
    struct dr_notifier *n = arg;
    n->is_unsaved = true;
    if (dr_queue_is_shared(n->queue)) {
        save(n);
    }
}

static bool has_news(struct dr_notifier *n)
{
    uint64_t version = 0;
    const dr_mono_ms now = dr_mono_now();
    if (!dr_queue_is_shared(n->queue) || dr_queue_version(n->queue, &version, nullptr) != DR_OK) {
        return true;
    }
    if (version == n->version && n->looked_at != 0 && now - n->looked_at < IDLE_LOOK_MS) {
        return false;
    }
    n->version = version;
    n->looked_at = now;
    return true;
}

static void look_and_send(struct dr_notifier *n, bool is_last)
{
    if (has_news(n)) {
        look(n);
    }
    save(n);
    if (!n->is_unsaved) {
        const struct dr_delivery delivery = {is_last, is_leader, note_change, n};
        dr_outbox_deliver(&n->outbox, &delivery);
        save(n);
    }
}

static void *notifier_main(void *arg)
{
    struct dr_notifier *n = arg;
    for (bool is_last = false; !is_last;) {
        is_last = !dr_bell_wait(&n->stop, LOOK_MS);
        const int64_t term =
            dr_queue_begin_exclusive_task(n->queue, DR_EXCLUSIVE_TASK_NOTIFY, is_last);
        if (term == 0) {
            continue;
        }
        if (term == n->term || load(n)) {
            n->term = term;
            look_and_send(n, is_last);
        }
        dr_queue_end_exclusive_task(n->queue, DR_EXCLUSIVE_TASK_NOTIFY);
    }
    return nullptr;
}

static void destroy(struct dr_notifier *n)
{
    if (n == nullptr) {
        return;
    }
    dr_outbox_fini(&n->outbox);
    json_decref(n->seen);
    dr_bell_fini(&n->stop);
    dr_free(n);
}

static enum dr_code start(struct dr_notifier *n, const json_t *config, struct dr_err *err)
{
    struct dr_receivers hooks = {};
    DR_TRY(read_hooks(config, &hooks, err));
    dr_outbox_init(&n->outbox, &hooks, "notification", n->log);
    n->since = dr_queue_now(n->queue);
    n->term = dr_queue_is_shared(n->queue)
                  ? 0
                  : dr_queue_begin_exclusive_task(n->queue, DR_EXCLUSIVE_TASK_NOTIFY, false);
    if (n->term != 0) {
        (void)load(n);
        save(n); /* before any work, so that a crash cannot hide the first ending */
        dr_queue_end_exclusive_task(n->queue, DR_EXCLUSIVE_TASK_NOTIFY);
    }
    return pthread_create(&n->thread, nullptr, notifier_main, n) == 0
               ? DR_OK
               : dr_fail(err, DR_NOMEM, "a thread cannot be started");
}

struct dr_notifier *dr_notifier_start(struct dr_queue *q, const json_t *config, struct dr_log *log)
{
    struct dr_err err = {};
    if (json_object_size(json_object_get(config, "notify")) == 0) {
        return nullptr;
    }
    struct dr_notifier *n = dr_calloc(1, sizeof *n);
    n->queue = q;
    n->log = log;
    dr_bell_init(&n->stop);
    if ((start(n, config, &err)) != DR_OK) {
        dr_log_err(log, DR_LOG_WARN, "no notifications will be sent", &err);
        destroy(n);
        return nullptr;
    }
    return n;
}

void dr_notifier_stop(struct dr_notifier *n)
{
    if (n != nullptr) {
        dr_bell_close(&n->stop);
        (void)pthread_join(n->thread, nullptr);
        destroy(n);
    }
}
