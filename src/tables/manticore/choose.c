/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the copy that a recovery keeps.
 *
 * A row that only one copy has was either inserted there or deleted on the other, and Manticore
 * forgets its sequence numbers in a restart. So a copy wins only if there is evidence that it went
 * on serving while each other copy stood still, or if the copies are equal. Otherwise nothing is
 * changed until a person chooses. */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/str.h"
#include "base/words.h"
#include "tables/manticore/site_private.h"

constexpr int64_t UPTIME_ERROR_MS = 2000; /* two nodes, which count whole seconds */

/* Why one copy may replace another, from weak to strong. */
enum evidence { NONE, NEVER_RESTARTED, IS_IN_USE_ALONE, HAS_ALL_WRITES };

struct copy {
    struct site_node *node;
    const json_t *cluster;
    json_int_t rows, started_at;
};

struct choice {
    struct manticore_site *site;
    const char *keep;
    size_t shard, count;
    struct copy copy[SITE_SET_MAX];
    bool differs[SITE_SET_MAX][SITE_SET_MAX]; /* in their counts, although they replicate */
};

static enum dr_code read_copy(const struct manticore_site *s, struct site_node *n, size_t shard,
                              struct copy *out, struct dr_err *err)
{
    DR_AUTO(json) json_t *state = nullptr;
    DR_TRY(site_ask(n, "state_of", site_shard(s, shard).text, &state, err));
    *out = (struct copy){.node = n,
                         .cluster = site_cluster(n, site_cluster_of(s, n, shard).text),
                         .rows = dr_json_get_integer(state, "rows"),
                         .started_at = dr_json_get_integer(state, "started_at")};
    return DR_OK;
}

struct site_name site_merge_key(size_t shard)
{
    struct site_name key;
    (void)snprintf(key.text, sizeof key.text, "shard %zu is being merged", shard);
    return key;
}

/* As an interrupted recovery or move leaves it. */
static bool is_in_use_alone(const struct choice *c, const struct site_node *n)
{
    uint32_t others = 0;
    const struct site_set routed = site_routed(c->site, n, c->shard, &others);
    return routed.count == 1 && routed.node[0] == n && others == 0;
}

static json_int_t uptime_ms_of(const struct copy *c)
{
    return (json_int_t)dr_mono_now() - c->started_at;
}

/* Since the node got the table. */
static bool has_never_restarted(const struct choice *c, const struct copy *copy)
{
    int64_t since = 0;
    return dr_parse_i64(site_noted(c->site, copy->node, "since"), &since) &&
           dr_wall_now() - since <= uptime_ms_of(copy) + UPTIME_ERROR_MS / 2;
}

static enum evidence evidence_of(const struct choice *c, size_t winner, size_t loser)
{
    const struct copy *ours = &c->copy[winner], *theirs = &c->copy[loser];
    const bool replicates = site_in_sync(c->site, ours->node, theirs->node, c->shard);
    const bool stood_still = !replicates && theirs->cluster != nullptr &&
                             !dr_json_get_flag(theirs->cluster, "took_writes");
    /* A node that starts beside a failed cluster is primary too, but it is the younger one. */
    const bool has_outlived = site_has_all_writes(ours->cluster) &&
                              ours->started_at + UPTIME_ERROR_MS <= theirs->started_at;
    if (winner == loser || (replicates && !c->differs[winner][loser]) ||
        (has_outlived && stood_still)) {
        return HAS_ALL_WRITES;
    }
    if (is_in_use_alone(c, ours->node) && !is_in_use_alone(c, theirs->node)) {
        return IS_IN_USE_ALONE;
    }
    /* Any restart can add rows to a copy or lose some, so the older node is not always right. */
    return replicates && has_outlived && has_never_restarted(c, ours) && c->keep[0] == '\0'
               ? NEVER_RESTARTED
               : NONE;
}

static enum evidence weakest_evidence(const struct choice *c, size_t winner)
{
    enum evidence weakest = HAS_ALL_WRITES;
    for (size_t i = 0; i < c->count; i++) {
        const enum evidence one = evidence_of(c, winner, i);
        weakest = one < weakest ? one : weakest;
    }
    return weakest;
}

/* The earlier a name is in the list, the higher. 0 if it is not there. */
static json_int_t preference_of(const char *keep, const char *name)
{
    DR_AUTO(free) char *list = dr_asprintf(",%s,", keep);
    DR_AUTO(free) char *item = dr_asprintf(",%s,", name);
    return (json_int_t)strlen(dr_or_empty(strstr(list, item)));
}

/* Of equal copies the first node's is chosen, so that shards of one set are replicated together. */
static bool is_better(const struct choice *c, size_t one, size_t other)
{
    const struct copy *a = &c->copy[one], *b = &c->copy[other];
    const json_int_t leads[] = {
        (json_int_t)weakest_evidence(c, one) - weakest_evidence(c, other),
        preference_of(c->keep, a->node->name) - preference_of(c->keep, b->node->name),
        dr_json_get_flag(a->cluster, "took_writes") - dr_json_get_flag(b->cluster, "took_writes"),
        a->rows - b->rows,
        site_has_status(a->cluster, "primary") - site_has_status(b->cluster, "primary")};
    for (size_t i = 0; i < sizeof leads / sizeof leads[0]; i++) {
        if (leads[i] != 0) {
            return leads[i] > 0;
        }
    }
    return a->node < b->node;
}

static enum dr_code read_copies(struct choice *c, bool *any_differs_out, struct dr_err *err)
{
    const struct site_set holders = site_holders(c->site, c->shard);
    for (uint32_t i = 0; i < holders.count; i++) {
        DR_TRY(site_need_caught_up(c->site, holders.node[i], c->shard, err));
        if (site_has_copy(c->site, holders.node[i], c->shard)) {
            DR_TRY(read_copy(c->site, holders.node[i], c->shard, &c->copy[c->count++], err));
        }
    }
    for (size_t i = 0; i < c->count; i++) {
        for (size_t k = 0; k < i; k++) {
            const struct site_set pair = {2, {c->copy[i].node, c->copy[k].node}};
            const enum dr_code rc = site_compare_counts(c->site, &pair, c->shard, err);
            DR_TRY(rc == DR_CONFLICT ? DR_OK : rc);
            c->differs[i][k] = c->differs[k][i] = rc == DR_CONFLICT;
            *any_differs_out |= rc == DR_CONFLICT;
        }
    }
    return DR_OK;
}

static struct site_name describe(const struct copy *c)
{
    struct site_name out;
    char uptime[32];
    (void)snprintf(out.text, sizeof out.text, "%lld rows, up for %s%s", c->rows,
                   dr_human_ms((uint64_t)uptime_ms_of(c), uptime, sizeof uptime),
                   dr_json_get_flag(c->cluster, "took_writes") ? ", has taken writes" : "");
    return out;
}

static enum dr_code need_equal(const struct choice *c, const struct copy *a, const struct copy *b,
                               struct dr_err *err)
{
    const struct site_name table = site_shard(c->site, c->shard);
    const enum dr_code rc =
        a->rows != b->rows ? DR_CONFLICT
                           : site_send(a->node, err, .verb = DR_MC_SAME_COUNT, .table = table.text,
                                       .node = dr_json_get_string(b->node->facts, "sql"));
    if (rc != DR_CONFLICT) {
        return rc;
    }
    return dr_fail(err, rc,
                   "the copies of %s differ on %s (%s) and %s (%s). Name the node that went on "
                   "serving: drover health --recover --keep NODE. If they served apart, --keep all "
                   "merges them, which can bring deleted rows back",
                   table.text, a->node->name, describe(a).text, b->node->name, describe(b).text);
}

enum dr_code site_choose_copy(struct manticore_site *s, size_t shard, const char *keep,
                              struct site_verdict *out, struct dr_err *err)
{
    struct choice c = {.site = s, .keep = keep, .shard = shard};
    const bool may_merge = preference_of(keep, "all") > 0;
    size_t best = 0;
    DR_TRY(read_copies(&c, &out->has_differing_member, err));
    for (size_t i = 1; i < c.count; i++) {
        best = is_better(&c, i, best) ? i : best;
    }
    for (size_t i = 0; i < c.count; i++) {
        const enum evidence evidence = evidence_of(&c, best, i);
        out->merges |= evidence == NONE ? may_merge
                                        : evidence == IS_IN_USE_ALONE &&
                                              site_noted(s, c.copy[best].node,
                                                         site_merge_key(shard).text)[0] != '\0';
        if (evidence == NONE && !may_merge && preference_of(keep, c.copy[best].node->name) == 0) {
            DR_TRY(need_equal(&c, &c.copy[best], &c.copy[i], err));
        }
    }
    out->has_all_writes = weakest_evidence(&c, best) == HAS_ALL_WRITES;
    s->only[shard] = c.copy[best].node;
    return c.count == 0 ? DR_OK
                        : site_note(s, s->only[shard], site_merge_key(shard).text,
                                    out->merges ? "yes" : "", err);
}
