/* SPDX-License-Identifier: Apache-2.0 */
/* Signs and sends a row's request, and handles the response. judge_answer decides what is
 * retried. */
#include <assert.h>
#include <inttypes.h>

#include "base/array.h"
#include "base/fault.h"
#include "base/mem.h"
#include "tokenserver/purge_private.h"
#include "tokenserver/token.h"

constexpr int HTTP_CONFLICT = 409;
constexpr int HTTP_UNAVAILABLE = 503;
constexpr int64_t TOKEN_LIFETIME_S = 300; /* beyond the request's own time */
constexpr int SUSPICIOUS_ANSWERS = 20;    /* this many initial 404s suggest a wrong host or path */

static const char *purge_reason_name(enum dr_purge_reason reason)
{
    switch (reason) {
    case DR_PURGE_HTTP_5XX:
        return "http_5xx";
    case DR_PURGE_HTTP_4XX:
        return "http_4xx";
    case DR_PURGE_HTTP_OTHER:
        return "http_other";
    case DR_PURGE_TIMEOUT:
        return "timeout";
    case DR_PURGE_CONNECT:
        return "connect";
    case DR_PURGE_BIGQUERY:
        return "bigquery_delete";
    case DR_PURGE_UNKNOWN:
        return "unknown";
    }
    return "unknown";
}

/* ---- endings ---- */

void dr_purge_keep_gone(struct dr_tokenserver *t, struct dr_purge_row *row)
{
    const enum dr_purge_kind kind = row->kind;
    DR_ARRAY_GROW(t->gone[kind], t->gone_count[kind], t->gone_room[kind]);
    bool is_first = true;
    for (unsigned i = 0; i < DR_PURGE_KINDS; i++) {
        is_first = is_first && t->gone_count[i] == 0;
    }
    if (is_first) {
        t->gone_since = dr_mono_now();
    }
    t->gone[kind][t->gone_count[kind]++] = (struct dr_purge_gone){row->uid, row->replaced_at};
    dr_free(row);
}

static void count_dry_run(struct dr_tokenserver *t, const struct dr_purge_row *row)
{
    if (row->kind != DR_PURGE_NODELESS) {
        t->result.purged++;
        return;
    }
    dr_log(t->log, DR_LOG_INFO, "would delete a record without a node",
           "uid=%" PRId64 " action=delete_nodeless", row->uid);
    t->result.nodeless++;
}

void dr_purge_confirm(struct dr_tokenserver *t, struct dr_purge_row *row, enum dr_purge_kind kind)
{
    row->kind = kind;
    if (kind != DR_PURGE_NODELESS) { /* those are not counted against max_records */
        t->confirmed++;
    }
    if (t->o.is_dry_run) {
        count_dry_run(t, row);
        dr_free(row);
        return;
    }
    dr_fault_point("tokenserver.confirmed");
    if (t->last_seen_sql != nullptr && row->generation == DR_PURGE_RETIRED) {
        dr_purge_list_push(&t->retired, row);
    } else {
        dr_purge_keep_gone(t, row);
    }
}

void dr_purge_fail_row(struct dr_tokenserver *t, struct dr_purge_row *row)
{
    char tags[32];
    assert(t->begun > 0);
    t->begun--;
    t->result.failed++;
    (void)snprintf(tags, sizeof tags, "reason:%s", purge_reason_name(row->reason));
    dr_statsd_count(t->statsd, "row_failure", 1, tags);
    dr_purge_defer(t, row);
    dr_free(row);
}

/* Handles an error before the request is sent. With `is_node`, the error concerns the whole
 * node. */
static void fail_unsent(struct dr_tokenserver *t, struct dr_purge_row *row, bool is_node,
                        const struct dr_err *err)
{
    struct dr_purge_node *n = row->node;
    dr_log_err(t->log, DR_LOG_WARN, "cannot build the request for a row", err);
    if (row->is_probe && !is_node) {
        dr_breaker_forget_probe(&n->breaker);
    }
    const bool is_probe = row->is_probe;
    row->reason = DR_PURGE_UNKNOWN;
    dr_purge_fail_row(t, row);
    if (is_node) {
        dr_purge_note_result(t, n, is_probe, DR_BLAME_NODE);
    }
}

/* ---- starting ---- */

/* *is_node_out: the mistake is in the node's URL. */
static enum dr_code sign_request(const struct dr_tokenserver *t, const struct dr_purge_row *row,
                                 const char *url, char **header_out, bool *is_node_out,
                                 struct dr_err *err)
{
    const struct dr_token_user u = {.uid = row->uid,
                                    .node = row->node->url,
                                    .email = row->email,
                                    .generation = row->generation,
                                    .keys_changed_at = row->keys_changed_at,
                                    .has_keys_changed_at = row->has_keys_changed_at,
                                    .client_state = row->client_state};
    int64_t lifetime_s = TOKEN_LIFETIME_S + (int64_t)t->o.request_timeout_s;
    struct dr_token token;
    *header_out = nullptr;
    DR_TRY(dr_token_make(t->secret, &u, nullptr, nullptr, lifetime_s, &token, err));
    enum dr_code rc = dr_hawk_header(&token, "DELETE", url, 0, nullptr, header_out, err);
    *is_node_out = rc == DR_INPUT;
    dr_token_fini(&token);
    return rc;
}

static enum dr_code send_request(struct dr_tokenserver *t, struct dr_purge_row *row,
                                 bool *is_node_out, struct dr_err *err)
{
    DR_AUTO(free) char *url = dr_token_data_url(row->node->url, row->uid);
    DR_AUTO(free) char *header = nullptr;
    DR_TRY(sign_request(t, row, url, &header, is_node_out, err));
    const struct dr_http_request request = {.method = "DELETE",
                                            .url = url,
                                            .authorization = header,
                                            .timeout_ms = t->o.request_timeout_s * 1000,
                                            .tag = row};
    enum dr_code rc = dr_http_start(t->http, &request, err);
    *is_node_out = rc == DR_INPUT;
    return rc;
}

static enum dr_purge_kind kind_of(const struct dr_purge_row *row)
{
    return row->is_forced ? DR_PURGE_FORCED : DR_PURGE_NOT_DOWN;
}

/* The record stays as it is, so that the data is not left without one. */
static void keep_record(struct dr_tokenserver *t, struct dr_purge_row *row)
{
    dr_log(t->log, DR_LOG_INFO, "keeping the last record of data that is in use",
           "uid=%" PRId64 " action=keep_record", row->uid);
    t->begun--;
    t->result.kept++;
    dr_purge_pass_over(t, row->uid);
    dr_purge_drop_claim(t, row->uid);
    dr_free(row);
}

/* The row's data is in use, so at most the record is deleted. */
static enum dr_code spare_data(struct dr_tokenserver *t, struct dr_purge_row *row,
                               enum dr_purge_use use, struct dr_err *err)
{
    bool has_other = use == DR_USE_SHARED;
    enum dr_code rc = use == DR_USE_SOLE ? dr_purge_add_successor(t, row, &has_other, err) : DR_OK;
    dr_statsd_count(t->statsd, "override", 1, nullptr);
    if (row->is_probe) {
        dr_breaker_forget_probe(&row->node->breaker);
    }
    if (!has_other) {
        keep_record(t, row);
        return rc;
    }
    dr_log(t->log, DR_LOG_INFO, "data is in use; deleting only the record",
           "uid=%" PRId64 " action=%s", row->uid,
           use == DR_USE_SOLE ? "move_record" : "delete_record");
    dr_purge_confirm(t, row, kind_of(row));
    return DR_OK;
}

static enum dr_code report_dry_run(struct dr_tokenserver *t, struct dr_purge_row *row,
                                   struct dr_err *err)
{
    static const char *const message_text[][2] = {
        [DR_USE_NONE] = {"would purge", "purge_user"},
        [DR_USE_SHARED] = {"would delete only the record, its data is in use", "delete_record"},
        [DR_USE_SOLE] = {"would replace the record with one on the Spanner node", "move_record"}};
    enum dr_purge_use use = DR_USE_NONE;
    enum dr_code rc = dr_purge_find_use(t, row, &use, err);
    if (rc != DR_OK && rc != DR_INPUT) {
        dr_free(row);
        return rc;
    }
    dr_err_clear(err);
    if (rc == DR_OK && (use == DR_USE_UNKNOWN || (use == DR_USE_SOLE && !t->o.has_spanner_node))) {
        keep_record(t, row);
        return DR_OK;
    }
    dr_log(t->log, DR_LOG_INFO,
           rc == DR_OK ? message_text[use][0] : "would defer, the key id is not valid",
           "uid=%" PRId64 " node=%s forced=%d action=%s", row->uid, row->node->url, row->is_forced,
           rc == DR_OK ? message_text[use][1] : "defer");
    dr_purge_confirm(t, row, kind_of(row));
    return DR_OK;
}

static void note_in_flight(struct dr_tokenserver *t, struct dr_purge_row *row)
{
    row->prev = nullptr;
    row->next = t->in_flight;
    if (t->in_flight != nullptr) {
        t->in_flight->prev = row;
    }
    t->in_flight = row;
}

static void note_landed(struct dr_tokenserver *t, struct dr_purge_row *row)
{
    if (row->prev != nullptr) {
        row->prev->next = row->next;
    } else {
        assert(t->in_flight == row);
        t->in_flight = row->next;
    }
    if (row->next != nullptr) {
        row->next->prev = row->prev;
    }
    row->next = row->prev = nullptr;
}

enum dr_code dr_purge_start_row(struct dr_tokenserver *t, struct dr_purge_row *row,
                                struct dr_err *err)
{
    bool is_node = false;
    enum dr_purge_use use = DR_USE_NONE;
    if (t->o.is_dry_run) {
        return report_dry_run(t, row, err);
    }
    row->is_probe = dr_breaker_start(&row->node->breaker);
    enum dr_code rc = dr_purge_find_use(t, row, &use, err); /* before every try */
    if (rc == DR_OK && use != DR_USE_NONE) {
        return spare_data(t, row, use, err);
    }
    if (rc == DR_OK) {
        rc = send_request(t, row, &is_node, err);
    }
    if (rc == DR_INPUT) {
        fail_unsent(t, row, is_node, err);
        dr_err_clear(err);
        return DR_OK;
    }
    if (rc != DR_OK) {
        dr_free(row);
        return rc;
    }
    row->tries++;
    row->node->in_flight++;
    note_in_flight(t, row);
    dr_log(t->log, DR_LOG_DEBUG, "purging", "uid=%" PRId64 " node=%s forced=%d action=purge_user",
           row->uid, row->node->url, row->is_forced);
    return DR_OK;
}

/* ---- answers ---- */

/* What an answer means for its row and its node. */
struct verdict {
    bool is_done;   /* the data is gone */
    bool is_again;  /* worth another try in this run */
    bool is_denied; /* our signature was refused: the others would be, too */
    enum dr_purge_reason reason;
    enum dr_purge_blame blame;
};

static struct verdict judge_status(uint32_t status)
{
    struct verdict v = {.is_done = (status >= 200 && status < 300) || status == 404};
    if (v.is_done) {
        return v;
    }
    if (status >= 500) {
        v.reason = DR_PURGE_HTTP_5XX;
        v.blame = status == HTTP_UNAVAILABLE ? DR_BLAME_NODE_RATHER : DR_BLAME_EITHER;
        v.is_again = status > 504; /* 500 to 504: in the next run at the earliest */
    } else if (status >= 400) {
        v.reason = DR_PURGE_HTTP_4XX;
        v.is_denied = status == 401 || status == 403;
        v.is_again = !v.is_denied;
    } else {
        v.reason = DR_PURGE_HTTP_OTHER; /* a redirect: the signature is for this place only */
    }
    return v;
}

static struct verdict judge_answer(const struct dr_http_answer *a)
{
    struct verdict v = {.is_again = true, .blame = DR_BLAME_EITHER};
    switch (a->failure) {
    case DR_HTTP_NONE:
        return judge_status(a->status);
    case DR_HTTP_CONNECT:
        v.reason = DR_PURGE_CONNECT;
        v.blame = DR_BLAME_NODE;
        return v;
    case DR_HTTP_TIMEOUT: /* an unknown outcome: asking again is the only way to know */
        v.reason = DR_PURGE_TIMEOUT;
        return v;
    case DR_HTTP_BROKEN:
        v.reason = DR_PURGE_UNKNOWN;
        return v;
    }
    return v;
}

/* If all of the first responses are 404, the host or path is probably wrong. */
static void watch_not_found(struct dr_tokenserver *t, struct dr_purge_node *n, uint32_t status)
{
    n->answers++;
    n->not_found += status == 404;
    if (n->answers == SUSPICIOUS_ANSWERS && n->not_found == SUSPICIOUS_ANSWERS) {
        dr_log(t->log, DR_LOG_WARN, "node does not know any of its users; is its URL right?",
               "node=%s answers=%u", n->url, n->answers);
    }
}

/* Suspends the node for as long as it asks. The Retry-After of a 409 concerns only one user. */
static void honour_pause(struct dr_tokenserver *t, struct dr_purge_node *n,
                         const struct dr_http_answer *a, dr_mono_ms now)
{
    uint64_t pause_ms = a->status == HTTP_CONFLICT ? 0 : a->retry_after_ms;
    pause_ms = a->backoff_ms > pause_ms ? a->backoff_ms : pause_ms;
    if (pause_ms == 0) {
        return;
    }
    dr_mono_ms until = now + (dr_mono_ms)pause_ms;
    n->pause_until = until > n->pause_until ? until : n->pause_until;
    dr_log(t->log, DR_LOG_INFO, "node asks for a pause", "node=%s ms=%" PRIu64, n->url, pause_ms);
    if (pause_ms > t->tuning.pause_ms_max) {
        dr_purge_give_up(t, n, "it asks for a long pause");
    }
}

/* Records a failure in the node's breaker, and may skip the node for this run. */
static void note_node_failure(struct dr_tokenserver *t, struct dr_purge_node *n,
                              const struct verdict *v, const struct dr_http_answer *a,
                              bool is_probe, dr_mono_ms now)
{
    dr_purge_note_result(t, n, is_probe, v->blame);
    honour_pause(t, n, a, now);
    if (v->is_denied) {
        t->is_denied = true;
        dr_log(t->log, DR_LOG_ERROR, "node refuses our signature; check the secret and both clocks",
               "node=%s status=%u answer=%s", n->url, a->status, a->detail);
        dr_purge_give_up(t, n, "it refuses our signature");
    }
}

static void take_failure(struct dr_tokenserver *t, struct dr_purge_row *row,
                         const struct dr_http_answer *a, const struct verdict *v)
{
    struct dr_purge_node *n = row->node;
    dr_mono_ms now = dr_mono_now();
    row->reason = v->reason;
    if (a->status >= 400) {
        dr_statsd_count(t->statsd, "error.gone", 1, nullptr);
    }
    dr_log(t->log, DR_LOG_WARN, "deletion failed",
           "uid=%" PRId64 " node=%s reason=%s status=%u try=%u answer=%s", row->uid, n->url,
           purge_reason_name(v->reason), a->status, row->tries, a->detail);
    note_node_failure(t, n, v, a, row->is_probe, now);
    if (!v->is_again || n->is_dead || row->tries >= t->tuning.tries_max ||
        a->retry_after_ms > t->tuning.pause_ms_max) {
        dr_purge_fail_row(t, row);
        return;
    }
    uint64_t delay_ms = dr_backoff_ms(&t->tuning.retry, row->tries, dr_random());
    delay_ms = delay_ms > a->retry_after_ms ? delay_ms : a->retry_after_ms;
    row->not_before = now + (dr_mono_ms)delay_ms;
    row->is_delayed = a->status == HTTP_CONFLICT;
    n->delayed += row->is_delayed;
    dr_purge_list_push(&n->retries, row);
}

void dr_purge_take_answer(struct dr_tokenserver *t, const struct dr_http_answer *a)
{
    struct dr_purge_row *row = a->tag;
    struct dr_purge_node *n = row->node;
    assert(n->in_flight > 0);
    n->in_flight--;
    note_landed(t, row);
    struct verdict v = judge_answer(a);
    if (!v.is_done) {
        take_failure(t, row, a, &v);
        return;
    }
    dr_purge_note_result(t, n, row->is_probe, DR_BLAME_NOBODY);
    honour_pause(t, n, a, dr_mono_now());
    watch_not_found(t, n, a->status);
    t->deletes_uncounted++;
    dr_purge_confirm(t, row, kind_of(row));
}
