/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the copy that a recovery keeps.
 *
 * A row that only one copy has was either inserted there or deleted on the other, and Manticore
 * forgets its sequence numbers in a restart. So a copy wins only if there is evidence that it went
 * on serving while each other copy stood still, or if the copies are equal. Otherwise nothing is
 * changed until a person chooses. */
#include <stdio.h>
#include <string.h>

#include "base/words.h"
#include "tables/manticore/site_private.h"

enum { UPTIME_ERROR_MS = 2000 }; /* two nodes, which count whole seconds */

/* Why one copy may replace another, from weak to strong. */
enum evidence { NONE, WAS_AT_THAT_STATE, IS_IN_USE_ALONE, HAS_ALL_WRITES };

struct copy {
    struct site_node *node;
    const json_t *cluster;
    struct site_name fingerprint;
    json_int_t rows, started_at;
};

struct choice {
    struct manticore_site *site;
    size_t shard, count;
    struct copy copy[SITE_SET_MAX];
    bool differs[SITE_SET_MAX][SITE_SET_MAX]; /* in their counts, although they replicate */
};

static enum dr_code read_copy(const struct manticore_site *s, struct site_node *n, size_t shard,
                              struct copy *out, struct dr_err *err)
{
    DR_AUTO(json) json_t *state = NULL;
    DR_TRY(site_ask(n, "state_of", site_shard(s, shard).text, &state, err));
    *out = (struct copy){.node = n,
                         .cluster = site_cluster(n, site_cluster_of(s, n, shard).text),
                         .rows = dr_json_get_integer(state, "rows"),
                         .started_at = dr_json_get_integer(state, "started_at")};
    (void)snprintf(out->fingerprint.text, SITE_NAME_BYTES, "%lld %lld", out->rows,
                   dr_json_get_integer(state, "id_sum"));
    return DR_OK;
}

static struct site_name state_key(size_t shard)
{
    struct site_name key;
    (void)snprintf(key.text, sizeof key.text, "shard %zu when it lost its quorum", shard);
    return key;
}

enum dr_code site_note_state(struct manticore_site *s, struct site_node *n, size_t shard,
                             struct dr_err *err)
{
    struct copy now;
    DR_AUTO(json) json_t *size = NULL;
    DR_TRY(site_ask(n, "size_of", site_shard(s, shard).text, &size, err));
    DR_AUTO(free) char *rows = dr_asprintf("%lld ", dr_json_get_integer(size, "rows"));
    if (dr_starts_with(site_noted(s, n, state_key(shard).text), rows)) {
        return DR_OK; /* a daemon comes here every few seconds, and the sum reads all ids */
    }
    DR_TRY(site_look(s, n, err)); /* checks whose table it is */
    DR_TRY(read_copy(s, n, shard, &now, err));
    return site_note(s, n, state_key(shard).text, now.fingerprint.text, err);
}

/* As an interrupted recovery or move leaves it. */
static bool is_in_use_alone(const struct choice *c, const struct site_node *n)
{
    uint32_t others = 0;
    const struct site_set routed = site_routed(c->site, n, c->shard, &others);
    return routed.count == 1 && routed.node[0] == n && others == 0;
}

static enum evidence evidence_of(const struct choice *c, size_t winner, size_t loser)
{
    const struct copy *ours = &c->copy[winner], *theirs = &c->copy[loser];
    const char *noted = site_noted(c->site, ours->node, state_key(c->shard).text);
    const bool replicates = site_in_sync(c->site, ours->node, theirs->node, c->shard);
    const bool stood_still =
        !replicates && theirs->cluster != NULL && !dr_json_get_flag(theirs->cluster, "took_writes");
    /* A node that starts beside a failed cluster is primary too, but it is the younger one. */
    const bool has_outlived = site_has_all_writes(ours->cluster) &&
                              ours->started_at + UPTIME_ERROR_MS <= theirs->started_at;
    /* A rejoin can bring old rows back, but takes none away. */
    if (winner == loser || (replicates && !c->differs[winner][loser]) ||
        (has_outlived && (replicates ? ours->rows < theirs->rows : stood_still))) {
        return HAS_ALL_WRITES;
    }
    if (is_in_use_alone(c, ours->node) && !is_in_use_alone(c, theirs->node)) {
        return IS_IN_USE_ALONE;
    }
    return stood_still && strcmp(noted, theirs->fingerprint.text) == 0 &&
                   strcmp(noted, ours->fingerprint.text) != 0
               ? WAS_AT_THAT_STATE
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
static bool is_better(const struct choice *c, size_t one, size_t other, const char *keep)
{
    const struct copy *a = &c->copy[one], *b = &c->copy[other];
    const json_int_t leads[] = {
        (json_int_t)weakest_evidence(c, one) - weakest_evidence(c, other),
        preference_of(keep, a->node->name) - preference_of(keep, b->node->name),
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
                   "the copies of %s differ (%lld rows on %s, %lld on %s), and drover cannot tell "
                   "which one went on serving. Name that node with drover health --recover --keep "
                   "NODE. --keep all merges them, which can bring deleted rows back",
                   table.text, a->rows, a->node->name, b->rows, b->node->name);
}

enum dr_code site_choose_copy(struct manticore_site *s, size_t shard, const char *keep,
                              struct site_verdict *out, struct dr_err *err)
{
    struct choice c = {.site = s, .shard = shard};
    const bool may_merge = preference_of(keep, "all") > 0;
    size_t best = 0;
    DR_TRY(read_copies(&c, &out->has_differing_member, err));
    for (size_t i = 1; i < c.count; i++) {
        best = is_better(&c, i, best, keep) ? i : best;
    }
    for (size_t i = 0; i < c.count; i++) {
        const enum evidence evidence = evidence_of(&c, best, i);
        /* A copy is also in use alone if a merge was interrupted. */
        out->merges |= may_merge && (evidence == NONE || evidence == IS_IN_USE_ALONE);
        if (evidence == NONE && !may_merge && preference_of(keep, c.copy[best].node->name) == 0) {
            DR_TRY(need_equal(&c, &c.copy[best], &c.copy[i], err));
        }
    }
    out->has_all_writes = weakest_evidence(&c, best) == HAS_ALL_WRITES;
    s->only[shard] = c.copy[best].node;
    return DR_OK;
}
