/* SPDX-License-Identifier: Apache-2.0 */
/* Repairs tables after a crash or a power loss. A shard whose copies no longer replicate is served
 * by one copy (choose.c), which saves the rows that differ and replaces the others. Tables share
 * clusters, so each phase runs for all tables before the next one. A repair that is cut short
 * leaves a flaw that the next one finds. */
#include <string.h>
#include <unistd.h>

#include "base/json_build.h"
#include "tables/manticore/site_private.h"

constexpr int64_t FENCE_MS = DR_SHARD_FENCE_WAIT_MS;

struct repair {
    json_t *records;
    struct manticore_site *site; /* one per record; without a record where there is nothing to do */
    const char *keep;
    json_t *done;
};

/* --- quorums --- */

static enum dr_code revive_copy(struct manticore_site *s, struct site_node *n, size_t shard,
                                json_t *done, struct dr_err *err)
{
    const struct site_name cluster = site_cluster_of(s, n, shard);
    if (n->is_down || !site_has_status(site_cluster(n, cluster.text), "non-primary") ||
        !site_misses_member(s, n, cluster.text)) {
        return DR_OK;
    }
    DR_TRY(site_look(s, n, err));
    if (!site_has_status(site_cluster(n, cluster.text), "non-primary")) {
        return DR_OK;
    }
    DR_TRY(site_need_quorum(s, n, cluster.text, err));
    (void)json_array_append_new(
        done, json_sprintf("made cluster %s primary on %s", cluster.text, n->name));
    return DR_OK;
}

static enum dr_code revive_node(struct manticore_site *s, struct site_node *n, json_t *done,
                                struct dr_err *err)
{
    for (size_t shard = 0; shard < s->shard_count; shard++) {
        DR_TRY(revive_copy(s, n, shard, done, err));
    }
    return DR_OK;
}

void dr_copies_revive(const struct dr_catalog_port *catalog, const json_t *records,
                      const json_t *nodes, json_t *done, json_t *failed)
{
    site_mend_nodes(catalog, records, nodes, revive_node, done, failed);
}

/* --- the phases of a repair --- */

static bool is_broken(const struct manticore_site *s, size_t shard)
{
    const struct site_set holders = site_holders(s, shard);
    bool is = false;
    for (size_t i = 0; !is && i < s->node_count; i++) {
        is = site_flaw(s, &s->node[i], shard) != nullptr;
    }
    return is || site_compare_counts(s, &holders, shard, nullptr) == DR_CONFLICT;
}

static enum dr_code use_best_copies(struct repair *r, struct manticore_site *s, struct dr_err *err)
{
    DR_TRY(site_look_all(s, err));
    for (size_t i = 0; i < s->node_count; i++) {
        /* The plans of older versions change wrappers ahead of the catalog, and write no notes. */
        if (site_is_serving(&s->node[i]) && site_is_in_state(s, "changing") &&
            site_noted(s, &s->node[i], "uuid")[0] == '\0') {
            return dr_fail(err, DR_BUSY, "an operation holds it; finish that, or roll it back");
        }
    }
    for (size_t shard = 0; shard < s->shard_count; shard++) {
        DR_TRY(is_broken(s, shard) ? site_choose_copy(s, shard, r->keep, &s->verdict[shard], err)
                                   : DR_OK);
    }
    DR_TRY(site_route(s, site_is_in_state(s, "ready"), err));
    for (size_t shard = 0; shard < s->shard_count; shard++) {
        if (s->verdict[shard].has_differing_member &&
            site_in_sync(s, s->only[shard], s->only[shard], shard)) {
            DR_TRY(site_detach(s, s->only[shard], shard, err));
            DR_TRY(site_refresh(s, err));
        }
    }
    return DR_OK;
}

/* Whether writes to a shard of any table go to one copy at most. */
static bool has_one_writer(const struct repair *r, const char *shard)
{
    const json_t *entry = nullptr;
    const json_t *record = site_record_of(r->records, shard, &entry);
    for (size_t t = 0; record != nullptr && t < json_array_size(r->records); t++) {
        if (r->site[t].record == record &&
            r->site[t].only[dr_json_get_integer(entry, "shard")] != nullptr) {
            return true;
        }
    }
    return dr_json_get_length(entry, "holders") == 1 ||
           strcmp(dr_json_get_string(record, "state"), "making") == 0;
}

/* True when the copies that exist are fine, and others are only missing. */
static bool only_lacks_copies(const struct manticore_site *s, size_t shard)
{
    const struct site_set holders = site_holders(s, shard);
    bool is_fine = true;
    for (uint32_t i = 0; is_fine && i < holders.count; i++) {
        is_fine = !site_has_copy(s, holders.node[i], shard) ||
                  site_in_sync(s, s->only[shard], holders.node[i], shard);
    }
    return is_fine;
}

static enum dr_code dissolve(struct repair *r, struct manticore_site *s, struct site_node *n,
                             const char *cluster, struct dr_err *err)
{
    const json_t *tables = json_object_get(site_cluster(n, cluster), "tables");
    for (size_t i = 0; i < json_array_size(tables); i++) {
        const char *shard = json_string_value(json_array_get(tables, i));
        if (!has_one_writer(r, shard)) {
            return dr_fail(err, DR_BUSY, "cluster %s cannot be rebuilt while %s uses it", cluster,
                           shard);
        }
    }
    return site_end_cluster(s, n, DR_MC_DELETE_CLUSTER, cluster, err);
}

static enum dr_code dissolve_clusters(struct repair *r, struct manticore_site *s,
                                      struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    for (size_t i = 0; i < s->node_count; i++) {
        DR_JSON_MEMBERS (name, cluster, json_object_get(s->node[i].facts, "clusters")) {
            bool is_bad = false;
            for (size_t shard = 0; !is_bad && shard < s->shard_count; shard++) {
                is_bad = s->only[shard] != nullptr &&
                         dr_record_lists(cluster, "tables", site_shard(s, shard).text) &&
                         !only_lacks_copies(s, shard);
            }
            if (rc == DR_OK && is_bad) {
                rc = dissolve(r, s, &s->node[i], name, err);
            }
        }
    }
    return rc;
}

/* Goes by the facts from before the clusters were dissolved. The other copy is dropped at once, so
 * that no later repair brings back rows that were deleted since. */
static enum dr_code absorb(struct manticore_site *s, struct site_node *other, size_t shard,
                           struct dr_err *err)
{
    const struct site_name table = site_shard(s, shard);
    if (!site_in_sync(s, s->only[shard], other, shard)) {
        const enum dr_code rc = site_send(
            s->only[shard], err, .verb = s->verdict[shard].merges ? DR_MC_MERGE : DR_MC_SET_ASIDE,
            .table = table.text, .node = dr_json_get_string(other->facts, "sql"),
            .aside = site_aside(s, shard).text);
        /* Rows with a field that is not stored cannot be saved, and outdated ones need not be. */
        DR_TRY(rc == DR_CONFLICT && s->verdict[shard].has_all_writes ? DR_OK : rc);
    }
    return site_drop_old(s, s->only[shard], other, shard, err);
}

static enum dr_code merge_copies(struct repair *r, struct manticore_site *s, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    for (size_t shard = 0; shard < s->shard_count; shard++) {
        const struct site_set holders = site_holders(s, shard);
        bool is_needed = s->only[shard] != nullptr && !only_lacks_copies(s, shard);
        for (uint32_t i = 0; rc == DR_OK && is_needed && i < holders.count; i++) {
            if (holders.node[i] != s->only[shard] && site_has_copy(s, holders.node[i], shard)) {
                rc = absorb(s, holders.node[i], shard, err);
            }
        }
    }
    return rc;
}

/* Replicates `first` together with the later shards that have the same best copy and holders. */
static enum dr_code spread_group(struct repair *r, struct manticore_site *s, size_t first,
                                 struct dr_err *err)
{
    const struct site_set members = site_holders(s, first);
    struct site_node *source = s->only[first];
    DR_AUTO(json) json_t *group = json_array();
    for (size_t shard = first; shard < s->shard_count; shard++) {
        const struct site_set holders = site_holders(s, shard);
        bool is_alike = s->only[shard] == source && holders.count == members.count;
        for (uint32_t i = 0; is_alike && i < holders.count; i++) {
            is_alike = site_set_has(&members, holders.node[i]);
        }
        if (is_alike) {
            dr_json_push(&group, json_integer((json_int_t)shard));
        }
    }
    if (group == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(site_replicate(s, group, source, &members, FENCE_MS, err));
    for (size_t i = 0; i < json_array_size(group); i++) {
        size_t shard = site_number_at(group, i);
        DR_TRY(site_note(s, source, site_merge_key(shard).text, "", err));
        s->only[shard] = nullptr;
        (void)json_array_append_new(r->done, json_sprintf("replicated %s from its copy on %s",
                                                          site_shard(s, shard).text, source->name));
    }
    return DR_OK;
}

static enum dr_code spread_and_route(struct repair *r, struct manticore_site *s, struct dr_err *err)
{
    DR_TRY(site_look_all(s, err));
    for (size_t shard = 0; shard < s->shard_count; shard++) {
        DR_TRY(s->only[shard] == nullptr ? DR_OK : spread_group(r, s, shard, err));
    }
    return site_route(s, site_is_in_state(s, "ready"), err);
}

static enum dr_code spread_copies(struct repair *r, struct manticore_site *s, struct dr_err *err)
{
    DR_AUTO(json) json_t *aside = json_array();
    enum dr_code rc = spread_and_route(r, s, err);
    for (size_t i = 0; i < s->node_count; i++) {
        site_list_aside(s, &s->node[i], aside);
    }
    if (json_array_size(aside) > 0) {
        (void)json_array_append_new(
            r->done,
            json_sprintf("rows of %s that differed are set aside; drover health lists them",
                         s->table.text));
    }
    if (rc == DR_OK) {
        (void)json_array_append_new(r->done,
                                    json_sprintf("updated the wrappers of %s", s->table.text));
    } else if (rc == DR_UNKNOWN || rc == DR_BRAKED) {
        dr_wrap(err, "it takes writes, and the next recovery goes on with its copies");
    }
    return rc;
}

/* Whether the table needs a repair and can have it. The wrapper of a silent node could still write
 * to any copy. */
static bool triage(struct manticore_site *s)
{
    bool is_flawed = false;
    bool is_complete = true;
    for (size_t shard = 0; shard < s->shard_count; shard++) {
        is_flawed = is_flawed || is_broken(s, shard);
    }
    for (size_t i = 0; i < s->node_count; i++) {
        const struct site_node *n = &s->node[i];
        if (!n->is_down) {
            is_complete = is_complete && n->facts != nullptr;
            is_flawed = is_flawed || site_wrapper_flaw(s, n) != nullptr;
        }
    }
    for (size_t i = 0; i < s->node_count; i++) {
        json_decref(s->node[i].facts);
        s->node[i].facts = nullptr;
    }
    return is_flawed && is_complete;
}

enum dr_code dr_copies_repair(const struct dr_catalog_port *catalog, const json_t *nodes,
                              const char *keep, json_t *done, json_t *failed, struct dr_err *err)
{
    static enum dr_code (*const phases[])(struct repair *, struct manticore_site *,
                                          struct dr_err *) = {use_best_copies, dissolve_clusters,
                                                              merge_copies, spread_copies};
    struct repair r = {.keep = keep, .done = done};
    int lock = -1;
    DR_TRY(site_lock(catalog, &lock, err));
    enum dr_code rc = catalog->list(catalog->arg, &r.records, err);
    size_t count = json_array_size(r.records);
    r.site = dr_calloc(count + 1, sizeof *r.site);
    for (size_t t = 0; t < count; t++) {
        if (site_init_seen(&r.site[t], catalog, json_array_get(r.records, t), nodes) != DR_OK ||
            !triage(&r.site[t])) {
            site_fini(&r.site[t]);
        }
    }
    for (size_t p = 0; p < sizeof phases / sizeof phases[0]; p++) {
        for (size_t t = 0; t < count; t++) {
            struct dr_err why = {};
            if (r.site[t].record != nullptr && phases[p](&r, &r.site[t], &why) != DR_OK) {
                site_add_failure(failed, &r.site[t], &why);
                site_fini(&r.site[t]);
            }
        }
    }
    for (size_t t = 0; t < count; t++) {
        site_fini(&r.site[t]);
    }
    if (lock >= 0) {
        (void)close(lock);
    }
    dr_free(r.site);
    json_decref(r.records);
    return rc;
}
