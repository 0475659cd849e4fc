/* SPDX-License-Identifier: Apache-2.0 */
/* Finds what is wrong with the copies, clusters and wrappers of a table. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/str.h"
#include "tables/manticore/site_private.h"

enum dr_code site_init_seen(struct manticore_site *s, const struct dr_catalog_port *catalog,
                            const json_t *record, const json_t *nodes)
{
    enum dr_code rc = site_init(s, catalog, json_incref((json_t *)record), nullptr);
    for (size_t i = 0; i < s->node_count; i++) {
        s->node[i].facts =
            json_incref(json_object_get(dr_record_find(nodes, "url", s->node[i].url), "facts"));
    }
    return strcmp(dr_json_get_string(record, "engine"), "manticore") == 0 ? rc : DR_UNSUPPORTED;
}

void site_add_failure(json_t *failed, const struct manticore_site *s, const struct dr_err *why)
{
    (void)json_array_append_new(
        failed, json_pack("{s:s+,s:s}", "what", "table ", s->table.text, "error", why->msg));
}

void site_mend_nodes(const struct dr_catalog_port *catalog, const json_t *records,
                     const json_t *nodes, site_mend_fn mend, json_t *done, json_t *failed)
{
    for (size_t t = 0; t < json_array_size(records); t++) {
        struct manticore_site s;
        bool is_open = site_init_seen(&s, catalog, json_array_get(records, t), nodes) == DR_OK;
        for (size_t i = 0; is_open && i < s.node_count; i++) {
            struct dr_err why = {};
            if (mend(&s, &s.node[i], done, &why) != DR_OK) {
                site_add_failure(failed, &s, &why);
            }
        }
        site_fini(&s);
    }
}

const char *site_flaw(const struct manticore_site *s, const struct site_node *n, size_t shard)
{
    const struct site_set holders = site_holders(s, shard);
    const json_t *cluster = site_cluster(n, site_cluster_of(s, n, shard).text);
    if (!site_is_serving(n) || !site_set_has(&holders, n)) {
        return nullptr;
    }
    if (cluster != nullptr && !site_has_status(cluster, "primary")) {
        return dr_json_get_string(cluster, "status");
    }
    if (holders.count < 2 || site_is_in_state(s, "making") ||
        (cluster == nullptr && site_is_in_state(s, "dropping"))) {
        return nullptr;
    }
    if (cluster == nullptr) {
        return "missing";
    }
    for (uint32_t i = 0; i < holders.count; i++) {
        if (holders.node[i]->facts == nullptr) {
            return "lost a member";
        }
        if (!site_in_sync(s, n, holders.node[i], shard)) {
            return "split";
        }
    }
    return nullptr;
}

const char *site_wrapper_flaw(const struct manticore_site *s, const struct site_node *n)
{
    if (n->is_down) {
        return site_wrapper(s, n) == nullptr ? nullptr : "wrapper on a node that is down";
    }
    if (n->facts == nullptr || !site_is_in_state(s, "ready")) {
        return nullptr;
    }
    if (site_wrapper(s, n) == nullptr) {
        return "wrapper missing";
    }
    bool is_right = json_array_size(site_wrapper(s, n)) == s->shard_count;
    for (size_t shard = 0; is_right && shard < s->shard_count; shard++) {
        uint32_t others = 0;
        const struct site_set routed = site_routed(s, n, shard, &others);
        const struct site_set holders = site_holders(s, shard);
        is_right = routed.count + others <= holders.count;
        for (uint32_t i = 0; is_right && i < holders.count; i++) {
            is_right = !site_is_serving(holders.node[i]) || site_set_has(&routed, holders.node[i]);
        }
    }
    return is_right ? nullptr : "wrapper outdated";
}

static void list_flaws(const struct manticore_site *s, const struct site_node *n, json_t *flaws)
{
    const char *flaw = site_wrapper_flaw(s, n);
    if (flaw != nullptr) {
        (void)json_array_append_new(flaws, json_pack("{s:s,s:s,s:s}", "table",
                                                     dr_json_get_string(s->record, "name"), "node",
                                                     n->name, "status", flaw));
    }
    for (size_t shard = 0; shard < s->shard_count; shard++) {
        const json_t *entry = json_array_get(json_object_get(s->record, "shards"), shard);
        flaw = site_flaw(s, n, shard);
        if (flaw != nullptr) {
            (void)json_array_append_new(
                flaws,
                json_pack("{s:s,s:s,s:s*,s:s}", "shard", dr_json_get_string(entry, "table"), "node",
                          n->name, "cluster",
                          dr_copies_cluster(n->facts, site_shard(s, shard).text), "status", flaw));
        }
    }
}

/* Stops at the first shard that differs, or the third with a failure: each may take seconds. */
static void list_differing(const struct manticore_site *s, json_t *flaws)
{
    enum dr_code rc = DR_OK;
    for (size_t shard = 0, failed = 0; rc != DR_CONFLICT && failed < 3 && shard < s->shard_count;
         shard++) {
        const json_t *entry = json_array_get(json_object_get(s->record, "shards"), shard);
        const struct site_set holders = site_holders(s, shard);
        struct dr_err why = {};
        rc = site_compare_counts(s, &holders, shard, &why);
        if (rc != DR_OK) {
            failed++;
            (void)json_array_append_new(
                flaws,
                json_pack("{s:s,s:s,s:s,s:s}", "shard", dr_json_get_string(entry, "table"), "node",
                          holders.node[0]->name, "status",
                          rc == DR_CONFLICT ? "counts differ" : "counts unknown", "why", why.msg));
        }
    }
}

struct site_name site_aside(const struct manticore_site *s, size_t shard)
{
    struct site_name name;
    (void)snprintf(name.text, sizeof name.text, "%.64s" SITE_ASIDE "%" PRId64,
                   site_shard(s, shard).text, dr_wall_now());
    return name;
}

void site_list_aside(const struct manticore_site *s, const struct site_node *n, json_t *aside)
{
    const json_t *tables = json_object_get(n->facts, "system_tables");
    char pattern[SITE_NAME_BYTES];
    (void)snprintf(pattern, sizeof pattern, "system.%.64s_s*" SITE_ASIDE "*", s->table.text);
    for (size_t i = 0; i < json_array_size(tables); i++) {
        const char *name = json_string_value(json_array_get(tables, i));
        if (dr_glob_match(pattern, name)) {
            (void)json_array_append_new(aside,
                                        json_pack("{s:s,s:s,s:s,s:s}", "kind", "table", "node",
                                                  n->name, "name", name, "why",
                                                  "rows in which copies differed at a recovery; "
                                                  "review them, then drop the table"));
        }
    }
}

void dr_copies_diagnose(const json_t *record, const json_t *nodes, json_t *flaws, json_t *aside)
{
    struct manticore_site s;
    if (site_init_seen(&s, nullptr, record, nodes) == DR_OK) {
        for (size_t i = 0; i < s.node_count; i++) {
            list_flaws(&s, &s.node[i], flaws);
            site_list_aside(&s, &s.node[i], aside);
        }
        list_differing(&s, flaws);
    }
    site_fini(&s);
}
