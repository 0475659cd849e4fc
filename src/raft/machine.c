/* SPDX-License-Identifier: Apache-2.0 */
/* Passes libraft's state machine calls on to struct dr_fsm; a failure stops the node. Runs on the
 * node's thread, except for write_snapshot. */
#include <assert.h>

#include "base/mem.h"
#include "base/str.h"
#include "raft/raft_private.h"

constexpr int64_t SNAPSHOT_RETRY_MS = 10000;

void dr_node_fail(struct dr_node *n, const struct dr_err *why)
{
    (void)pthread_mutex_lock(&n->lock);
    bool is_first = n->status.state != DR_NODE_FAILED;
    if (is_first) {
        n->status.state = DR_NODE_FAILED;
        n->status.failure = *why;
        n->status.applied_index = raft_last_applied(&n->raft);
        (void)pthread_cond_broadcast(&n->changed);
    }
    (void)pthread_mutex_unlock(&n->lock);
    if (is_first) {
        dr_log_err(n->config.log, DR_LOG_ERROR, "raft peer failed", why);
        (void)uv_async_send(&n->wake); /* closing libraft inside its own call is not allowed */
    }
}

/* Only the node's thread writes the state, so it may read it without the lock. */
static bool is_failed(const struct dr_node *n)
{
    return n->status.state == DR_NODE_FAILED;
}

/* libraft advances its index after each entry that was applied, so the one at hand is the next.
 * libraft is not told of a failure, because 0.22 would abort. Its index lives only in memory, so
 * the next start applies the entry again. */
static int apply_entry(struct raft_fsm *fsm, const struct raft_buffer *buf, void **result_out)
{
    struct dr_node *n = fsm->data;
    uint64_t index = raft_last_applied(&n->raft) + 1;
    struct entry_header h;
    struct dr_err err = {};
    struct dr_apply_result result = {.code = DR_OK};
    const char *entry = nullptr;
    *result_out = nullptr;
    if (n->is_peeking || is_failed(n)) {
        return 0;
    }
    enum dr_code rc = dr_wire_get_entry(buf, &h, &entry, &err);
    if (rc == DR_UNSUPPORTED) {
        /* One old peer must not stop: the same no-op as for an unknown operation. */
        result.code = DR_UNSUPPORTED;
        dr_copy_text(result.message, sizeof result.message, err.msg);
        dr_log_err(n->config.log, DR_LOG_WARN, "raft entry skipped", &err);
        rc = DR_OK;
    } else if (rc == DR_OK) {
        rc = n->fsm.apply(n->fsm.arg, index, entry, (size_t)h.bytes, &result, &err);
    }
    if (rc != DR_OK) {
        json_decref(result.value);
        dr_wrap(&err, "apply log entry %llu", (unsigned long long)index);
        dr_node_fail(n, &err);
        return 0;
    }
    dr_ask_applied(n, index, &h, &result);
    return 0;
}

static int begin_snapshot(struct raft_fsm *fsm, struct raft_buffer *bufs[], unsigned *n_bufs)
{
    struct dr_node *n = fsm->data;
    struct dr_err err = {};
    /* During a change, both versions of libraft may store members that do not match the index. */
    if (n->is_peeking || is_failed(n) || libraft_is_changing_members(&n->raft) ||
        dr_mono_now() < n->no_snapshot_until) {
        return RAFT_BUSY;
    }
    assert(n->captured == nullptr); /* libraft makes one snapshot at a time */
    *n_bufs = 1;
    *bufs = raft_calloc(1, sizeof **bufs);
    if (*bufs == nullptr) {
        return RAFT_NOMEM;
    }
    if (n->fsm.snapshot_begin(n->fsm.arg, &n->captured, &err) != DR_OK) {
        dr_log_err(n->config.log, DR_LOG_WARN, "raft snapshot", &err);
        raft_free(*bufs);
        *bufs = nullptr;
        n->captured = nullptr;
        return RAFT_NOMEM;
    }
    n->captured_index = raft_last_applied(&n->raft);
    return 0;
}

static int end_snapshot(struct raft_fsm *fsm, struct raft_buffer *bufs[], unsigned *n_bufs)
{
    struct dr_node *n = fsm->data;
    if (n->captured != nullptr) {
        n->fsm.snapshot_end(n->fsm.arg, n->captured);
        n->captured = nullptr;
    }
    if (*bufs != nullptr) {
        raft_free((*bufs)->base);
        raft_free(*bufs);
    }
    *bufs = nullptr;
    *n_bufs = 0;
    return 0;
}

static enum dr_code encode_snapshot(struct dr_node *n, struct raft_buffer **bufs,
                                    struct dr_err *err)
{
    DR_AUTO(free) char *text = nullptr;
    size_t bytes = 0;
    DR_TRY(n->fsm.snapshot_encode(n->fsm.arg, n->captured, &text, &bytes, err));
    if (bytes > DR_SNAPSHOT_BYTES_MAX) {
        return dr_fail(err, DR_REFUSED, "a snapshot of %zu bytes is larger than the %d allowed",
                       bytes, DR_SNAPSHOT_BYTES_MAX);
    }
    (*bufs)->len = dr_wire_snapshot_bytes(bytes);
    (*bufs)->base = raft_malloc((*bufs)->len);
    if ((*bufs)->base == nullptr) {
        return dr_fail_nomem(err);
    }
    dr_wire_put_snapshot((*bufs)->base, n->captured_index, text, bytes);
    return DR_OK;
}

/* With 0.15 on a worker thread, so it touches only the held state. After a failure, libraft tries
 * again later. */
static int write_snapshot(struct raft_fsm *fsm, struct raft_buffer *bufs[], unsigned *n_bufs)
{
    struct dr_node *n = fsm->data;
    struct dr_err err = {};
    enum dr_code rc = encode_snapshot(n, bufs, &err);
    if (rc != DR_OK) {
        dr_log_err(n->config.log, DR_LOG_WARN, "raft snapshot not made", &err);
    }
    if (rc != DR_OK && !LIBRAFT_ENDS_FAILED_WORK) {
        (void)end_snapshot(fsm, bufs, n_bufs);
        n->no_snapshot_until = dr_mono_now() + SNAPSHOT_RETRY_MS; /* not after every message */
    }
    return rc == DR_OK ? 0 : RAFT_NOMEM;
}

static void restore(struct dr_node *n, const struct raft_buffer *buf)
{
    struct dr_err err = {};
    uint64_t index = 0;
    const char *text = nullptr;
    size_t bytes = 0;
    enum dr_code rc = dr_wire_get_snapshot(buf, &index, &text, &bytes, &err);
    if (rc == DR_OK) {
        rc = n->fsm.restore(n->fsm.arg, index, text, bytes, &err);
    }
    if (rc != DR_OK) {
        dr_wrap(&err, "restore snapshot of entry %llu", (unsigned long long)index);
        dr_node_fail(n, &err);
        return;
    }
    dr_log(n->config.log, DR_LOG_INFO, "raft snapshot restored", "id=%llu index=%llu bytes=%zu",
           (unsigned long long)n->config.id, (unsigned long long)index, bytes);
    n->snapshot_index = index;
    dr_ask_skipped(n, index);
}

static int restore_snapshot(struct raft_fsm *fsm, struct raft_buffer *buf)
{
    struct dr_node *n = fsm->data;
    if (!n->is_peeking && !is_failed(n)) {
        restore(n, buf);
    }
    raft_free(buf->base);
    return 0;
}

void dr_machine_init(struct dr_node *n)
{
    n->raft_fsm = (struct raft_fsm){
        .version = 3,
        .data = n,
        .apply = apply_entry,
        .snapshot = begin_snapshot,
        .restore = restore_snapshot,
        .snapshot_finalize = end_snapshot,
        .snapshot_async = write_snapshot,
    };
}
