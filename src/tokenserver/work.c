/* SPDX-License-Identifier: Apache-2.0 */
/* The loop of one run: fetches rows, starts requests, handles responses and deletes records.
 * README.md has a diagram. A slow or broken node must not delay the others. It gets only its share
 * of the requests. When its queue is long or it is suspended, the main walk skips it, and it
 * continues with its own walk once its queue is short again. */
#include "base/mem.h"
#include "tokenserver/purge_private.h"

constexpr int QUEUE_SHARES = 4; /* a node's queue limit, in multiples of its concurrency */
constexpr int FETCHES_MAX = 32; /* in a row, before checking for responses and a stop */
constexpr int64_t PASS_WAIT_MS_MIN = 50;
constexpr int64_t PASS_WAIT_MS_MAX = 5000;
constexpr int64_t WAIT_MS_MAX = 100; /* the longest delay before a stop is noticed */

static bool is_limit_reached(const struct dr_tokenserver *t)
{
    return t->o.max_records != 0 && t->confirmed >= t->o.max_records;
}

/* May one more counted row be begun? */
static bool may_begin(const struct dr_tokenserver *t)
{
    return t->o.max_records == 0 || t->begun < t->o.max_records;
}

/* Otherwise only the open requests are awaited. */
static bool takes_new_work(const struct dr_tokenserver *t)
{
    return !t->is_stopping && !is_limit_reached(t) && !dr_purge_last_seen_is_full(t);
}

/* ---- fetching ---- */

static uint32_t queue_max(const struct dr_tokenserver *t)
{
    uint64_t of_batches = 2 * t->o.max_per_loop;
    uint64_t of_requests = (uint64_t)QUEUE_SHARES * t->o.requests_per_node_max;
    uint64_t max = of_batches > of_requests ? of_batches : of_requests;
    return max > UINT32_MAX ? UINT32_MAX : (uint32_t)max;
}

/* Rows that could be started if there were room for one more request. */
static uint64_t count_useful(const struct dr_tokenserver *t, bool is_full, dr_mono_ms now)
{
    uint64_t useful = 0;
    for (size_t i = 0; i < t->node_count; i++) {
        const struct dr_purge_node *n = t->node[i];
        bool has_room = n->in_flight < t->o.requests_per_node_max;
        if (!dr_purge_node_is_blocked(n, now) && (is_full || has_room)) {
            useful += dr_purge_node_waiting(n);
        }
    }
    return useful;
}

static void split_off_blocked(struct dr_tokenserver *t, dr_mono_ms now)
{
    for (size_t i = 0; i < t->node_count; i++) {
        struct dr_purge_node *n = t->node[i];
        bool is_long = dr_purge_node_waiting(n) >= queue_max(t);
        /* A suspended node with an empty queue may have no rows left, and is not waited for. */
        bool is_stuck = n->is_dead || (n->fresh.count > 0 && dr_purge_node_is_blocked(n, now));
        if (!n->has_scan && (is_long || is_stuck)) {
            dr_purge_split_off(t, n);
        }
    }
}

/* Enough to fill the room for requests, or one batch ahead when they fill it. */
static bool wants_main(const struct dr_tokenserver *t, dr_mono_ms now)
{
    if (t->scan.is_done || !may_begin(t)) {
        return false;
    }
    uint32_t open = dr_http_open_count(t->http);
    bool is_full = open >= t->o.requests_max;
    uint64_t wanted = is_full ? t->o.max_per_loop : t->o.requests_max - open;
    return count_useful(t, is_full, now) < wanted;
}

/* Retries count as waiting: while many rows fail there is no need for more. */
static bool wants_own(const struct dr_tokenserver *t, const struct dr_purge_node *n)
{
    return n->has_scan && !n->scan.is_done && may_begin(t) &&
           dr_purge_node_waiting(n) < t->o.requests_per_node_max;
}

static enum dr_code fetch_main(struct dr_tokenserver *t, struct dr_err *err)
{
    dr_mono_ms now = dr_mono_now();
    for (unsigned i = 0; i < FETCHES_MAX && wants_main(t, now); i++) {
        split_off_blocked(t, now);
        DR_TRY(dr_purge_fetch(t, nullptr, &t->scan, err));
        if (t->gone_count[DR_PURGE_NODELESS] >= t->tuning.erase_rows_max ||
            dr_purge_last_seen_is_full(t)) {
            break; /* these need no node: delete them before there are more */
        }
    }
    return DR_OK;
}

static enum dr_code fetch_wanted(struct dr_tokenserver *t, struct dr_err *err)
{
    dr_mono_ms now = dr_mono_now();
    DR_TRY(fetch_main(t, err));
    for (size_t i = 0; i < t->node_count; i++) {
        struct dr_purge_node *n = t->node[i];
        if (n->trial.wanted > 0) {
            DR_TRY(dr_purge_call_witnesses(t, n, err));
        } else if (wants_own(t, n) && !dr_purge_node_is_blocked(n, now)) {
            DR_TRY(dr_purge_fetch(t, n, &n->scan, err));
        }
    }
    return DR_OK;
}

/* ---- starting ---- */

/* A row whose pause is over, out of the few that wait for another try. */
static struct dr_purge_row *take_retry(struct dr_purge_list *l, dr_mono_ms now)
{
    struct dr_purge_row *prev = nullptr;
    for (struct dr_purge_row *row = l->head; row != nullptr; prev = row, row = row->next) {
        if (row->not_before > now) {
            continue;
        }
        if (prev != nullptr) {
            prev->next = row->next;
        } else {
            l->head = row->next;
        }
        l->tail = l->tail == row ? prev : l->tail;
        l->count--;
        row->next = nullptr;
        return row;
    }
    return nullptr;
}

static bool has_witness(const struct dr_tokenserver *t, const struct dr_purge_node *n)
{
    return n->trial.unsent > 0 && may_begin(t);
}

static struct dr_purge_row *take_witness(struct dr_tokenserver *t, struct dr_purge_node *n)
{
    if (has_witness(t, n)) {
        n->trial.unsent--;
        t->begun++;
        return dr_purge_list_pop(&n->fresh);
    }
    if (n->in_flight == 0 && n->trial.wanted == 0) {
        dr_purge_convict(t, n);
    }
    return nullptr;
}

static struct dr_purge_row *take_next(struct dr_tokenserver *t, struct dr_purge_node *n,
                                      dr_mono_ms now)
{
    if (dr_purge_node_is_blocked(n, now) || n->in_flight >= t->o.requests_per_node_max) {
        return nullptr;
    }
    if (n->trial.is_open) {
        return take_witness(t, n);
    }
    struct dr_purge_row *row = take_retry(&n->retries, now);
    n->delayed -= row != nullptr && row->is_delayed;
    if (row == nullptr && may_begin(t)) {
        row = dr_purge_list_pop(&n->fresh);
        t->begun += row != nullptr;
    }
    return row;
}

/* Nodes take turns, so that none uses all request slots. */
static enum dr_code start_ready(struct dr_tokenserver *t, struct dr_err *err)
{
    dr_mono_ms now = dr_mono_now();
    size_t idle = 0;
    while (idle < t->node_count && dr_http_open_count(t->http) < t->o.requests_max) {
        t->turn = (t->turn + 1) % t->node_count;
        struct dr_purge_row *row = take_next(t, t->node[t->turn], now);
        if (row == nullptr) {
            idle++;
            continue;
        }
        idle = 0;
        DR_TRY(dr_purge_start_row(t, row, err));
    }
    return DR_OK;
}

/* ---- waiting ---- */

static dr_mono_ms earliest_retry(const struct dr_purge_list *l, dr_mono_ms otherwise)
{
    dr_mono_ms at = otherwise;
    for (const struct dr_purge_row *row = l->head; row != nullptr; row = row->next) {
        at = row->not_before < at ? row->not_before : at;
    }
    return at;
}

/* When the node may be called next; far in the future if that depends on a pending response. */
static dr_mono_ms next_start(const struct dr_tokenserver *t, const struct dr_purge_node *n,
                             dr_mono_ms now)
{
    dr_mono_ms far = now + WAIT_MS_MAX;
    if (!dr_purge_node_is_pending(n) || n->breaker.state == DR_BREAKER_PROBING ||
        n->in_flight >= t->o.requests_per_node_max ||
        (n->trial.is_open && n->in_flight > 0 && !has_witness(t, n))) {
        return far;
    }
    bool has_fresh = (n->fresh.count > 0 && may_begin(t)) || wants_own(t, n);
    dr_mono_ms at = has_fresh ? now : earliest_retry(&n->retries, far);
    at = at > n->pause_until ? at : n->pause_until;
    if (n->breaker.state == DR_BREAKER_OPEN && n->breaker.open_until_ms > at) {
        at = n->breaker.open_until_ms;
    }
    return at;
}

static uint64_t choose_wait(const struct dr_tokenserver *t)
{
    dr_mono_ms now = dr_mono_now();
    dr_mono_ms at = now + WAIT_MS_MAX;
    bool is_full = dr_http_open_count(t->http) >= t->o.requests_max;
    if (takes_new_work(t) && wants_main(t, now)) {
        return 0;
    }
    for (size_t i = 0; takes_new_work(t) && !is_full && i < t->node_count; i++) {
        dr_mono_ms next = next_start(t, t->node[i], now);
        at = next < at ? next : at;
    }
    for (unsigned kind = 0; kind < DR_PURGE_KINDS; kind++) {
        dr_mono_ms due = t->gone_since + (dr_mono_ms)t->tuning.erase_wait_ms;
        at = t->gone_count[kind] > 0 && due < at ? due : at;
    }
    return at <= now ? 0 : (uint64_t)(at - now);
}

static enum dr_code take_answers(struct dr_tokenserver *t, uint64_t wait_ms, struct dr_err *err)
{
    for (;;) {
        struct dr_http_answer a;
        bool has = false;
        DR_TRY(dr_http_wait(t->http, wait_ms, &a, &has, err));
        if (!has) {
            return DR_OK;
        }
        dr_purge_take_answer(t, &a);
        wait_ms = 0; /* then take all others that have arrived */
    }
}

static bool is_erase_due(const struct dr_tokenserver *t)
{
    uint32_t waiting = 0;
    for (unsigned kind = 0; kind < DR_PURGE_KINDS; kind++) {
        waiting += t->gone_count[kind];
    }
    return waiting >= t->tuning.erase_rows_max ||
           (uint64_t)(dr_mono_now() - t->gone_since) >= t->tuning.erase_wait_ms;
}

/* ---- the end ---- */

/* True if some node can be used soon. Nodes with a long suspension are skipped once nothing else is
 * left. */
static bool has_pending_nodes(struct dr_tokenserver *t)
{
    dr_mono_ms now = dr_mono_now();
    bool has_pending = false;
    for (size_t i = 0; i < t->node_count; i++) {
        struct dr_purge_node *n = t->node[i];
        if (!dr_purge_node_is_pending(n)) {
            continue;
        }
        dr_mono_ms rest_ms =
            n->breaker.state == DR_BREAKER_OPEN ? n->breaker.open_until_ms - now : 0;
        if (rest_ms > (dr_mono_ms)t->breaker_rule.open_ms ||
            n->pause_until - now > (dr_mono_ms)t->tuning.pause_ms_max) {
            dr_purge_give_up(t, n, "it is still suspended from an earlier run");
            continue;
        }
        has_pending = true;
    }
    return has_pending;
}

static bool is_over(struct dr_tokenserver *t)
{
    if (dr_http_open_count(t->http) > 0) {
        return false;
    }
    return t->is_stopping || is_limit_reached(t) || (t->scan.is_done && !has_pending_nodes(t));
}

static bool is_last_seen_due(struct dr_tokenserver *t)
{
    return t->retired.count > 0 && dr_http_open_count(t->http) == 0 &&
           (dr_purge_last_seen_is_full(t) || is_over(t));
}

static enum dr_code work_one_pass(struct dr_tokenserver *t, struct dr_err *err)
{
    for (;;) {
        t->is_stopping =
            t->is_stopping || (t->should_stop != nullptr && t->should_stop(t->stop_arg));
        if (takes_new_work(t)) {
            DR_TRY(fetch_wanted(t, err));
            DR_TRY(start_ready(t, err));
        }
        if (is_last_seen_due(t)) {
            dr_purge_delete_last_seen(t);
        }
        bool is_last = t->retired.count == 0 && is_over(t);
        if (is_last || is_erase_due(t)) {
            DR_TRY(dr_purge_erase_gone(t, err));
        }
        dr_purge_release_claims(t);
        if (is_last) {
            return DR_OK;
        }
        DR_TRY(take_answers(t, choose_wait(t), err));
        dr_log_tick(t->log);
    }
}

/* The holder of a skipped record may die or stop, so the run looks again. After one request timeout
 * it ignores claims: the database can take hours to notice that a machine has vanished. */
static void wait_for_other_purgers(struct dr_tokenserver *t)
{
    struct dr_purge_claims *c = &t->claims;
    uint64_t wait_ms = PASS_WAIT_MS_MIN + c->waited_ms / 2;
    wait_ms = wait_ms < PASS_WAIT_MS_MAX ? wait_ms : PASS_WAIT_MS_MAX;
    if (c->waited_ms == 0) {
        dr_log(t->log, DR_LOG_INFO, "waiting for records that another purger holds", "action=wait");
    }
    (void)dr_wait_ms(wait_ms, t->should_stop, t->stop_arg);
    c->waited_ms += wait_ms;
    c->is_contended = false;
    if (c->waited_ms >= t->o.request_timeout_s * 1000) {
        dr_log_event(t->log, DR_LOG_WARN, "taking over records that another purger still holds");
        c->is_off = true;
    }
}

static bool begin_next_pass(struct dr_tokenserver *t)
{
    if (t->is_stopping || is_limit_reached(t) || (!t->claims.is_contended && !t->skips_retired)) {
        return false;
    }
    if (t->claims.is_contended) {
        wait_for_other_purgers(t);
    } else {
        t->skips_retired = false;
    }
    dr_purge_restart_walks(t);
    return true;
}

enum dr_code dr_purge_work(struct dr_tokenserver *t, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    /* Only its last record shows that an account was deleted. Without that record, the older ones
     * would look like a migrated user's, and their data would stay on the override node. */
    t->skips_retired = t->o.is_forced && t->override_node != nullptr && !t->o.is_dry_run;
    do {
        rc = work_one_pass(t, err);
    } while (rc == DR_OK && begin_next_pass(t));
    t->result.is_limit_reached = is_limit_reached(t);
    if (rc != DR_OK && dr_code_retry(rc) == DR_RETRY_NEVER) {
        struct dr_err own = {}; /* report the first failure */
        if (dr_purge_erase_gone(t, &own) != DR_OK) {
            dr_log_err(t->log, DR_LOG_WARN, "records stay for the next run", &own);
        }
    }
    return rc;
}
