/* SPDX-License-Identifier: Apache-2.0 */
/* GET /events: server-sent events with the whole state of a list of operations, or of one. A client
 * that reconnects has therefore missed nothing. Runs in the connection's thread. */
#include <stdlib.h>
#include <string.h>

#include "api/api_private.h"
#include "base/backoff.h"
#include "base/json_build.h"
#include "base/mem.h"
#include "engine/operation/show.h"
#include "engine/operation/steer.h"
#include "engine/queue/watch.h"

enum { STREAMS_MAX = 48, INTERVAL_MS = 1000, BLOCK_BYTES = 16 * 1024, SEARCH_BYTES = 1024 };

struct stream {
    struct dr_api *api;
    int64_t op_id; /* 0: the list */
    int64_t offset;
    char search[SEARCH_BYTES];
    char *event;        /* the last one */
    const char *unsent; /* the rest of `event` or of a heartbeat */
};

/* As a scan has measured it; by items where some are going; otherwise by steps. */
static json_t *eta_json(const struct dr_op *op, struct dr_speed speed, uint64_t done,
                        uint64_t total)
{
    const bool counts_steps =
        op->is_atomic && (op->wish == DR_WISH_ROLLBACK || op->items_estimated == 0);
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
    struct dr_err ignored = {0};
    bool can = false;
    return op->source_op == 0 && (op->status == DR_O_ROLLED_BACK || dr_op_is_incomplete(op)) &&
           dr_queue_can_repeat(q, op->id, &can, &ignored) == DR_OK && can;
}

static json_t *live_json(struct dr_api *api, const struct dr_op *op)
{
    uint64_t done = 0;
    uint64_t total = 0;
    struct dr_speed speed = {0};
    dr_show_progress_of(op, &done, &total);
    if (!dr_op_status_is_resting(op->status)) {
        speed = dr_timeline_speed(api->timeline, dr_mono_now(), op->id);
    }
    json_t *j = dr_show_op_brief_json(api->serve->queue, op);
    dr_json_put(&j, "progress",
                json_pack("{s:I, s:I, s:f, s:o}", "done", (json_int_t)done, "total",
                          (json_int_t)total, "rate", speed.items_s, "eta_s",
                          eta_json(op, speed, done, total)));
    dr_json_put(&j, "approved", json_boolean(dr_op_is_approved(op)));
    dr_json_put(&j, "can_roll_back", json_boolean(dr_show_is_undo_possible(op)));
    dr_json_put(&j, "can_roll_back_again",
                json_boolean(can_roll_back_again(api->serve->queue, op)));
    return j;
}

static enum dr_code read_list(const struct stream *s, json_t **out, struct dr_err *err)
{
    struct dr_op op;
    struct dr_op_ids ids;
    DR_AUTO(json) json_t *list = json_array();
    DR_TRY(dr_queue_search(s->api->serve->queue, s->search, s->offset, &ids, err));
    for (uint32_t i = 0; i < ids.count; i++) {
        const enum dr_code rc = dr_queue_op(s->api->serve->queue, ids.id[i], &op, err);
        if (rc != DR_NOT_FOUND) { /* else cleaned up meanwhile */
            DR_TRY(rc);
            dr_json_push(&list, live_json(s->api, &op));
        }
    }
    *out = json_pack("{s:O, s:i}", "operations", list, "limit", DR_WATCH_OPS);
    return DR_OK;
}

static enum dr_code read_one(const struct stream *s, json_t **out, struct dr_err *err)
{
    struct dr_op op;
    DR_TRY(dr_queue_op(s->api->serve->queue, s->op_id, &op, err));
    /* The charts of an ended operation stop where it ended. */
    const dr_mono_ms until = dr_mono_now() - (op.ended_at != 0 ? dr_wall_now() - op.ended_at : 0);
    *out = json_pack("{s:o, s:o}", "operation", live_json(s->api, &op), "timeline",
                     dr_timeline_json(s->api->timeline, until, op.id));
    return DR_OK;
}

static enum dr_code next_event(struct stream *s, struct dr_err *err)
{
    DR_AUTO(json) json_t *state = NULL;
    DR_TRY(s->op_id != 0 ? read_one(s, &state, err) : read_list(s, &state, err));
    char *text = state != NULL ? json_dumps(state, JSON_COMPACT | JSON_REAL_PRECISION(4)) : NULL;
    if (text == NULL) {
        return dr_fail_text(err);
    }
    char *event = dr_asprintf("data: %s\n\n", text);
    free(text);
    s->unsent = s->event != NULL && strcmp(s->event, event) == 0 ? ":\n\n" : event;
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
    struct dr_err err = {0};
    if (s->unsent[0] == '\0' &&
        (dr_wait_ms(INTERVAL_MS, is_stopping, s->api) || next_event(s, &err) != DR_OK)) {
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
}

static enum dr_code read_query(const struct dr_call *c, struct stream *s, struct dr_err *err)
{
    const char *search = dr_call_query(c, "search");
    if (search != NULL && strlen(search) >= sizeof s->search) {
        return dr_fail(err, DR_INPUT, "query.search: is longer than %d bytes", SEARCH_BYTES - 1);
    }
    dr_copy_text(s->search, sizeof s->search, search != NULL ? search : "");
    (void)MHD_http_unescape(s->search);
    DR_TRY(dr_call_query_i64(c, "operation", 1, INT64_MAX, &s->op_id, err));
    return dr_call_query_i64(c, "offset", 0, INT32_MAX, &s->offset, err);
}

static enum dr_code open_stream(struct dr_call *c, struct stream *s, struct dr_err *err)
{
    if (atomic_fetch_add(&c->api->streams, 1) >= STREAMS_MAX) {
        return dr_fail(err, DR_BUSY, "%d viewers are connected; try again later", STREAMS_MAX);
    }
    DR_TRY(read_query(c, s, err));
    c->place = DR_AT_DATA;
    DR_TRY(next_event(s, err));
    c->stream = MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, BLOCK_BYTES, read_stream, s,
                                                  destroy_stream);
    return c->stream == NULL ? dr_fail_nomem(err) : DR_OK;
}

enum dr_code dr_api_events(struct dr_call *c, struct dr_err *err)
{
    struct stream *s = dr_calloc(1, sizeof *s);
    s->api = c->api;
    const enum dr_code rc = open_stream(c, s, err);
    if (rc != DR_OK) {
        destroy_stream(s);
        return rc;
    }
    c->content_type = "text/event-stream";
    (void)MHD_add_response_header(c->stream, "X-Accel-Buffering", "no"); /* for nginx */
    return DR_OK;
}
