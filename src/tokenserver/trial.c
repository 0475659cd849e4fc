/* SPDX-License-Identifier: Apache-2.0 */
/* Tells failing users from a failing node. Users whose deletion always fails are deferred together,
 * so they come in a row and look like an outage. Before a node is suspended for such failures, it
 * gets a trial: a few witnesses, which are records from all over its backlog. One success ends the
 * trial. One thread. */
#include "tokenserver/purge_private.h"

constexpr int WITNESSES = 8;
constexpr int PASSED_TRIALS_COUNTED_MAX = 6;

/* Each trial that the node has passed doubles the failures that the next one needs. */
static bool is_too_much(const struct dr_tokenserver *t, const struct dr_purge_node *n)
{
    const uint32_t doublings = n->trial.passed_trials < PASSED_TRIALS_COUNTED_MAX
                                   ? n->trial.passed_trials
                                   : PASSED_TRIALS_COUNTED_MAX;
    const uint64_t failures_max = (uint64_t)t->breaker_rule.failures_max << doublings;
    return failures_max != 0 && n->breaker.failures >= failures_max;
}

static void suspend(struct dr_tokenserver *t, struct dr_purge_node *n, dr_mono_ms now)
{
    n->trial = (struct dr_purge_trial){};
    dr_log(t->log, DR_LOG_WARN, "node is suspended", "node=%s ms=%lld", n->url,
           (long long)(n->breaker.open_until_ms - now));
    if (++n->openings > 1) {
        dr_purge_give_up(t, n, "it failed again after a suspension");
    }
}

static void note_success(struct dr_tokenserver *t, struct dr_purge_node *n)
{
    if (n->trial.is_open) {
        dr_log(t->log, DR_LOG_WARN, "node works, but fails for some users", "node=%s", n->url);
        n->trial = (struct dr_purge_trial){.passed_trials = n->trial.passed_trials + 1};
    }
}

void dr_purge_note_result(struct dr_tokenserver *t, struct dr_purge_node *n, bool is_probe,
                          enum dr_purge_blame blame)
{
    const dr_mono_ms now = dr_mono_now();
    const bool is_in_doubt =
        blame == DR_BLAME_EITHER || (blame == DR_BLAME_NODE_RATHER &&
                                     (is_probe || n->trial.passed_trials > 0 || n->trial.is_open));
    if (blame == DR_BLAME_NOBODY) {
        note_success(t, n);
    }
    if (!is_in_doubt) {
        if (dr_breaker_note(&n->breaker, &t->breaker_rule, is_probe, blame == DR_BLAME_NOBODY,
                            now)) {
            suspend(t, n, now);
        }
        return;
    }
    if (dr_breaker_doubt(&n->breaker, is_probe) && !n->trial.is_open &&
        (is_probe || is_too_much(t, n))) {
        n->trial.is_open = true;
        n->trial.wanted = blame == DR_BLAME_EITHER || n->trial.passed_trials > 0 ? WITNESSES : 1;
    }
}

enum dr_code dr_purge_call_witnesses(struct dr_tokenserver *t, struct dr_purge_node *n,
                                     struct dr_err *err)
{
    struct dr_purge_list queued = n->fresh;
    const uint32_t wanted = n->trial.wanted;
    n->trial.wanted = 0;
    n->fresh = (struct dr_purge_list){};
    enum dr_code rc = dr_purge_fetch_spread(t, n, wanted, err);
    /* Where the walk is nearly over, the last rows of the queue are the furthest. */
    const uint32_t missing = wanted - (n->fresh.count < wanted ? n->fresh.count : wanted);
    struct dr_purge_list others = {};
    while (queued.count > 0) {
        struct dr_purge_list *to = queued.count > missing ? &others : &n->fresh;
        dr_purge_list_push(to, dr_purge_list_pop(&queued));
    }
    n->trial.unsent = n->fresh.count;
    while (others.count > 0) {
        dr_purge_list_push(&n->fresh, dr_purge_list_pop(&others));
    }
    return rc;
}

void dr_purge_convict(struct dr_tokenserver *t, struct dr_purge_node *n)
{
    const dr_mono_ms now = dr_mono_now();
    dr_breaker_open(&n->breaker, &t->breaker_rule, now);
    suspend(t, n, now);
}
