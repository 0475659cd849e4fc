/* SPDX-License-Identifier: Apache-2.0 */
/* GET /events: server-sent events with the whole state of a list of operations, or of one. A client
 * that reconnects has therefore missed nothing. Runs in the connection's thread. */
#include <stdlib.h>
#include <string.h>

#include "api/order_private.h"
#include "base/backoff.h"
#include "base/json_build.h"
#include "base/mem.h"
#include "data/literals.h"
#include "engine/operation/selection.h"
#include "engine/operation/show.h"
#include "engine/operation/steer.h"
#include "engine/queue/literals.h"
#include "engine/queue/policies.h"
#include "engine/queue/watch.h"

constexpr int STREAMS_MAX = 48;
constexpr int64_t INTERVAL_MS = 1000;
constexpr size_t BLOCK_BYTES = 16 * 1024;
constexpr size_t SELECTION_BYTES_MAX = 2048;
constexpr int RECOUNT_EVENTS = 10;
constexpr int WAITS_FOR_MAX = 5;
constexpr int SEARCH_REST_RATIO = 20;

struct stream {
    struct dr_api *api;
    const struct dr_call *call;
    int64_t op_id; /* 0: the list */
    int64_t offset;
    int64_t is_folded;
    struct dr_api_filter asked;
    struct dr_api_order order;
    struct dr_op_ids found; /* by the filter */
    int64_t passed;         /* matches before those */
    dr_mono_ms next_search;
    json_t *titles,
        *old_titles;    /* {"ID STATUS": {"note", "selection"}} of this event and the last */
    char *event;        /* the last one */
    const char *unsent; /* the rest of `event` or of a heartbeat */
    uint64_t events;
    struct dr_op_ids needing_attention; /* those that needed a person at the last recount */
    json_t *working; /* for this event, once it is needed: [{id, target, store}] */
};

/* As a scan has measured it; by items where some are going; otherwise by steps. */
static json_t *eta_json(const struct dr_op *op, struct dr_speed speed, uint64_t done,
                        uint64_t total)
{
    const bool counts_steps =
        op->is_atomic && (op->desired_state == DR_DESIRED_ROLLBACK || op->items_estimated == 0);
    if (op->scan_left_ms > 0 && op->status == DR_O_RUNNING) {
        return json_real((double)op->scan_left_ms / 1000);
    }
    if (!counts_steps && speed.items_s > 0 && total > done) {
        return json_real((double)(total - done) / speed.items_s);
    }
    const uint64_t left =
        op->count[DR_S_CREATED] + op->count[DR_S_LEASED] + op->count[DR_S_UNDOING];
    return speed.steps_s > 0 && left > 0 ? json_real((double)left / speed.steps_s) : json_null();
}

static bool can_roll_back_again(struct dr_queue *q, const struct dr_op *op)
{
    struct dr_err ignored = {};
    bool can = false;
    return op->source_op == 0 && (op->status == DR_O_ROLLED_BACK || dr_op_is_incomplete(op)) &&
           dr_queue_can_repeat(q, op->id, &can, &ignored) == DR_OK && can;
}

/* As in health, a loss that no repetition can make good is not counted. */
static bool needs_person(const struct dr_op *op)
{
    if (op->ended_at != 0) {
        return dr_op_is_incomplete(op) && op->source_op == 0 && !op->is_archive_expired;
    }
    return op->status == DR_O_PLANNED || op->count[DR_S_FAILED] + op->count[DR_S_UNDO_FAILED] > 0 ||
           (op->status == DR_O_PAUSED && !dr_op_is_paused_by_person(op)) ||
           op->waiting_cause == DR_CAUSE_DISK_FULL || op->waiting_cause == DR_CAUSE_NO_DAEMON;
}

static json_t *policy_json(struct dr_queue *q, const struct dr_op *op)
{
    struct dr_policy_run_list runs = {};
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(BLOCK_BYTES);
    const bool has_run =
        dr_queue_policy_run_of_op(q, op->id, arena, &runs, nullptr) == DR_OK && runs.count > 0;
    return dr_show_text_json(has_run ? runs.at[0].policy : nullptr);
}

static json_t *read_working(struct dr_queue *q)
{
    struct dr_op op;
    struct dr_op_ids ids;
    struct dr_err ignored = {};
    json_t *list = json_array();
    const uint32_t count = dr_queue_latest(q, true, 0, &ids, &ignored) == DR_OK ? ids.count : 0;
    for (uint32_t i = 0;
         i < count && dr_queue_op(q, ids.id[i], &op, &ignored) == DR_OK && op.ended_at == 0; i++) {
        if (op.count[DR_S_LEASED] > 0 && !op.has_children) {
            dr_json_push(&list, json_pack("{s:I, s:o, s:o}", "id", (json_int_t)op.id, "target",
                                          dr_show_text_json(op.target), "store",
                                          dr_show_text_json(op.store_url)));
        }
    }
    return list;
}

/* What a queued operation waits for: those that work in its store, or else in any. */
static json_t *waits_for_json(struct stream *s, const struct dr_op *op)
{
    DR_AUTO(json) json_t *here = json_array();
    DR_AUTO(json) json_t *elsewhere = json_array();
    const bool is_waiting = op->status == DR_O_QUEUED && op->waiting_cause == DR_CAUSE_NONE;
    if (is_waiting && s->working == nullptr) {
        s->working = read_working(s->api->serve->queue);
    }
    for (size_t i = 0; is_waiting && i < json_array_size(s->working); i++) {
        const json_t *other = json_array_get(s->working, i);
        json_t **list =
            strcmp(dr_json_get_string(other, "store"), op->store_url) == 0 ? &here : &elsewhere;
        if (json_array_size(*list) < WAITS_FOR_MAX && dr_json_get_integer(other, "id") != op->id) {
            dr_json_push(list, json_pack("{s:O, s:O}", "id", json_object_get(other, "id"), "target",
                                         json_object_get(other, "target")));
        }
    }
    return json_incref(json_array_size(here) > 0 ? here : elsewhere);
}

static json_t *live_json(struct stream *s, const struct dr_op *op)
{
    struct dr_api *api = s->api;
    uint64_t done = 0;
    uint64_t total = 0;
    struct dr_speed speed = {};
    dr_show_progress_of(op, &done, &total);
    if (!dr_op_status_is_resting(op->status)) {
        speed = dr_timeline_speed(api->timeline, dr_mono_now(), op->id);
    }
    if (needs_person(op) || op->ended_at == 0) { /* its error may quote its condition */
        dr_queue_note_literals(api->serve->queue, op->id);
    }
    json_t *j = dr_show_op_brief_json(api->serve->queue, op);
    dr_json_put(&j, "progress",
                json_pack("{s:I, s:I, s:f, s:o}", "done", (json_int_t)done, "total",
                          (json_int_t)total, "rate", speed.items_s, "eta_s",
                          eta_json(op, speed, done, total)));
    dr_json_put(&j, "approved", json_boolean(dr_op_is_approved(op)));
    dr_json_put(&j, "can_roll_back", json_boolean(dr_show_is_undo_possible(api->serve->queue, op)));
    dr_json_put(&j, "can_roll_back_again",
                json_boolean(can_roll_back_again(api->serve->queue, op)));
    dr_json_put(&j, "needs_person", json_boolean(needs_person(op)));
    dr_json_put(&j, "policy", policy_json(api->serve->queue, op));
    dr_json_put(&j, "waits_for", waits_for_json(s, op));
    return j;
}

/* A list of many keys would be sent again with every event. */
static json_t *short_selection(struct dr_queue *q, const struct dr_op *op)
{
    DR_AUTO(json) json_t *whole = dr_selection_json(q, op);
    DR_AUTO(json) json_t *shown = dr_literals_hide(dr_literals_recorded(), whole);
    const size_t bytes = json_dumpb(shown, nullptr, 0, JSON_COMPACT);
    return bytes <= SELECTION_BYTES_MAX ? dr_json_share(shown, "selection") : json_null();
}

struct parts {
    struct stream *stream;
    json_t *list;
};

static enum dr_code add_part(void *arg, const struct dr_op *part, struct dr_err *err)
{
    struct parts *p = arg;
    return dr_json_add(p->list, live_json(p->stream, part), err);
}

/* Reading an erasure's note may ask a bucket for its key, so that is done once for each status. */
static enum dr_code fold(struct stream *s, const struct dr_op *op, json_t **j, struct dr_err *err)
{
    struct dr_queue *q = s->api->serve->queue;
    DR_AUTO(json) json_t *parts = json_array();
    DR_AUTO(free) char *key = dr_asprintf("%lld %d", (long long)op->id, (int)op->status);
    json_t *known = json_object_get(s->old_titles, key);
    (void)json_object_set_new(s->titles, key,
                              known != nullptr
                                  ? json_incref(known)
                                  : json_pack("{s:o, s:o}", "note", dr_history_note(q, op),
                                              "selection", short_selection(q, op)));
    (void)json_object_update(*j, json_object_get(s->titles, key));
    DR_TRY(op->has_children ? dr_each_child(q, op->id, add_part, &(struct parts){s, parts}, err)
                            : DR_OK);
    dr_json_put(j, "parts", json_incref(parts));
    return DR_OK;
}

static enum dr_code add_ops(struct stream *s, const struct dr_op_ids *ids, json_t **list,
                            struct dr_err *err)
{
    struct dr_op op;
    for (uint32_t i = 0; i < ids->count; i++) {
        const enum dr_code rc = dr_queue_op(s->api->serve->queue, ids->id[i], &op, err);
        if (rc != DR_NOT_FOUND) { /* else cleaned up meanwhile */
            DR_TRY(rc);
            DR_AUTO(json) json_t *one = live_json(s, &op);
            DR_TRY(s->is_folded != 0 ? fold(s, &op, &one, err) : DR_OK);
            dr_json_push(list, json_incref(one));
        }
    }
    return DR_OK;
}

static enum dr_code take_if_needing_attention(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct stream *s = arg;
    struct dr_op_ids *ids = &s->needing_attention;
    if (ids->count < DR_WATCH_OPS && needs_person(op) &&
        (s->is_folded == 0 || op->parent_id == 0)) {
        ids->id[ids->count++] = op->id;
    }
    return DR_OK;
}

/* A blocked rollback may be older than a whole page of operations. Finding it reads all that are
 * not settled, so that is not done for every event. */
static enum dr_code add_needing_attention(struct stream *s, json_t **list, struct dr_err *err)
{
    if (s->events++ % RECOUNT_EVENTS == 0) {
        s->needing_attention.count = 0;
        DR_TRY(dr_each_unsettled_op(s->api->serve->queue, take_if_needing_attention, s, err));
    }
    return add_ops(s, &s->needing_attention, list, err);
}

static void take_match(struct stream *s, const struct dr_op *op)
{
    if ((s->is_folded == 0 || op->parent_id == 0) && s->found.count < DR_WATCH_OPS &&
        s->passed++ >= s->offset) {
        s->found.id[s->found.count++] = op->id;
    }
}

static enum dr_code take_if_open(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct stream *s = arg;
    bool is_match = false;
    if (op->ended_at == 0) {
        DR_TRY(dr_history_matches(s->api->serve->queue, &s->asked.filter, op, &is_match, err));
    }
    if (is_match) {
        take_match(s, op);
    }
    return DR_OK;
}

static enum dr_code take_if_ended(struct dr_history_walk *w, const struct dr_op *op,
                                  struct dr_err *err)
{
    struct stream *s = w->arg;
    if (op->ended_at != 0) {
        take_match(s, op);
    }
    w->is_over = s->found.count == DR_WATCH_OPS;
    return DR_OK;
}

/* A filter or an order may have to read every operation, so it gets only a small share of the time.
 */
static enum dr_code search(struct stream *s, struct dr_err *err)
{
    struct dr_queue *q = s->api->serve->queue;
    const dr_mono_ms begun = dr_mono_now();
    struct dr_history_walk w = {.filter = &s->asked.filter, .each = take_if_ended, .arg = s};
    if (begun < s->next_search) {
        return DR_OK;
    }
    s->found.count = 0;
    s->passed = 0;
    if (s->order.key != SORT_NONE) {
        DR_TRY(dr_api_order_find(q, &s->asked.filter, &s->order, &s->found, err));
    } else {
        DR_TRY(dr_each_unsettled_op(q, take_if_open, s, err));
        DR_TRY(dr_history_each(q, &w, err));
    }
    s->next_search = begun + (dr_mono_now() - begun) * SEARCH_REST_RATIO;
    return DR_OK;
}

static enum dr_code read_list(struct stream *s, json_t **out, struct dr_err *err)
{
    const bool needs_search = dr_history_is_filtered(&s->asked.filter) || s->order.key != SORT_NONE;
    DR_AUTO(json) json_t *list = json_array();
    DR_AUTO(json) json_t *needing_attention = json_array();
    json_decref(s->old_titles);
    s->old_titles = s->titles;
    s->titles = json_object();
    DR_TRY(needs_search ? search(s, err)
                        : dr_queue_latest(s->api->serve->queue, s->is_folded == 0, s->offset,
                                          &s->found, err));
    DR_TRY(add_ops(s, &s->found, &list, err));
    if (!needs_search && s->offset == 0 && s->found.count == DR_WATCH_OPS) {
        DR_TRY(add_needing_attention(s, &needing_attention, err));
    }
    *out = json_pack("{s:O, s:O, s:i}", "operations", list, "attention", needing_attention, "limit",
                     DR_WATCH_OPS);
    return DR_OK;
}

static enum dr_code read_one(struct stream *s, json_t **out, struct dr_err *err)
{
    struct dr_op op;
    DR_TRY(dr_queue_op(s->api->serve->queue, s->op_id, &op, err));
    /* The charts of an ended operation stop where it ended. */
    const dr_mono_ms until = dr_mono_now() - (op.ended_at != 0 ? dr_wall_now() - op.ended_at : 0);
    *out = json_pack("{s:o, s:o}", "operation", live_json(s, &op), "timeline",
                     dr_timeline_json(s->api->timeline, until, op.id));
    return DR_OK;
}

static enum dr_code next_event(struct stream *s, struct dr_err *err)
{
    DR_AUTO(json) json_t *state = nullptr;
    json_decref(s->working);
    s->working = nullptr;
    dr_call_record_literals(s->call);
    const enum dr_code rc = s->op_id != 0 ? read_one(s, &state, err) : read_list(s, &state, err);
    DR_AUTO(json) json_t *shown = dr_literals_hide(dr_literals_recorded(), state);
    dr_literals_record(0);
    DR_TRY(rc);
    char *text =
        shown != nullptr ? json_dumps(shown, JSON_COMPACT | JSON_REAL_PRECISION(4)) : nullptr;
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    char *event = dr_asprintf("data: %s\n\n", text);
    free(text);
    s->unsent = s->event != nullptr && strcmp(s->event, event) == 0 ? ":\n\n" : event;
    dr_free(s->event);
    s->event = event;
    return DR_OK;
}

static bool is_stopping(void *arg)
{
    struct dr_api *api = arg;
    return atomic_load(&api->is_stopping);
}

/* A failure ends the stream. The client learns the reason when it connects again. */
static ssize_t read_stream(void *arg, uint64_t position, char *buf, size_t buf_bytes)
{
    struct stream *s = arg;
    struct dr_err err = {};
    if (s->unsent[0] == '\0' && (dr_wait_ms(INTERVAL_MS, is_stopping, s->api) ||
                                 dr_call_is_revoked(s->call) || next_event(s, &err) != DR_OK)) {
        return MHD_CONTENT_READER_END_OF_STREAM;
    }
    const size_t bytes = strnlen(s->unsent, buf_bytes);
    memcpy(buf, s->unsent, bytes);
    s->unsent += bytes;
    return (ssize_t)bytes;
}

static void destroy_stream(void *arg)
{
    DR_AUTO(free) struct stream *s = arg;
    (void)atomic_fetch_sub(&s->api->streams, 1);
    dr_free(s->event);
    json_decref(s->working);
    json_decref(s->titles);
    json_decref(s->old_titles);
    dr_api_filter_fini(&s->asked);
}

static enum dr_code read_query(const struct dr_call *c, struct stream *s, struct dr_err *err)
{
    DR_TRY(dr_api_filter_read(c, &s->asked, err));
    DR_TRY(dr_call_query_i64(c, "folded", 0, 1, &s->is_folded, err));
    DR_TRY(dr_call_query_i64(c, "operation", 1, INT64_MAX, &s->op_id, err));
    DR_TRY(dr_call_query_i64(c, "offset", 0, INT32_MAX, &s->offset, err));
    s->order = (struct dr_api_order){.leaves_out_parts = s->is_folded != 0, .offset = s->offset};
    return dr_api_order_read(c, &s->order, err);
}

static enum dr_code open_stream(struct dr_call *c, struct stream *s, struct dr_err *err)
{
    if (atomic_fetch_add(&c->api->streams, 1) >= STREAMS_MAX) {
        return dr_fail(err, DR_BUSY, "%d viewers are connected; try again later", STREAMS_MAX);
    }
    DR_TRY(read_query(c, s, err));
    c->error_source = DR_AT_DATA;
    /* HEAD only has to learn whether the operation exists. A list may need a long search. */
    if (!c->is_head || s->op_id != 0) {
        DR_TRY(next_event(s, err));
    }
    c->stream = MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, BLOCK_BYTES, read_stream, s,
                                                  destroy_stream);
    return c->stream == nullptr ? dr_fail_nomem(err) : DR_OK;
}

enum dr_code dr_api_events(struct dr_call *c, struct dr_err *err)
{
    struct stream *s = dr_calloc(1, sizeof *s);
    s->api = c->api;
    s->call = c;
    s->unsent = "";
    const enum dr_code rc = open_stream(c, s, err);
    if (rc != DR_OK) {
        destroy_stream(s);
        return rc;
    }
    c->content_type = "text/event-stream";
    (void)MHD_add_response_header(c->stream, "X-Accel-Buffering", "no"); /* for nginx */
    return DR_OK;
}
