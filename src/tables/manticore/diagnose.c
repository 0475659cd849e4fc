/* SPDX-License-Identifier: Apache-2.0 */
/* Finds what is wrong with the clusters and wrappers of a table, from facts that were already read.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/str.h"
#include "tables/manticore/site_private.h"

enum dr_code ms_init_seen(struct ms_site *s, const struct dr_catalog_port *catalog,
                          const json_t *record, const json_t *nodes)
{
    enum dr_code rc = ms_init(s, catalog, json_incref((json_t *)record), NULL);
    for (size_t i = 0; i < s->node_count; i++) {
        s->node[i].facts =
            json_incref(json_object_get(dr_record_find(nodes, "url", s->node[i].url), "facts"));
    }
    return strcmp(dr_record_text(record, "engine"), "manticore") == 0 ? rc : DR_UNSUPPORTED;
}

void ms_add_failure(json_t *failed, const struct ms_site *s, const struct dr_err *why)
{
    (void)json_array_append_new(
        failed, json_pack("{s:s+,s:s}", "what", "table ", s->table.text, "error", why->msg));
}

void ms_mend_nodes(const struct dr_catalog_port *catalog, const json_t *records,
                   const json_t *nodes, ms_mend_fn mend, json_t *done, json_t *failed)
{
    for (size_t t = 0; t < json_array_size(records); t++) {
        struct ms_site s;
        bool is_open = ms_init_seen(&s, catalog, json_array_get(records, t), nodes) == DR_OK;
        for (size_t i = 0; is_open && i < s.node_count; i++) {
            struct dr_err why = {0};
            if (mend(&s, &s.node[i], done, &why) != DR_OK) {
                ms_add_failure(failed, &s, &why);
            }
        }
        ms_fini(&s);
    }
}

const char *ms_flaw(const struct ms_site *s, const struct ms_node *n, size_t shard)
{
    const struct ms_set holders = ms_holders(s, shard);
    const json_t *cluster = ms_cluster(n, ms_cluster_of(s, n, shard).text);
    if (!ms_is_serving(n) || !ms_set_has(&holders, n)) {
        return NULL;
    }
    if (cluster != NULL && !ms_has_status(cluster, "primary")) {
        return dr_record_text(cluster, "status");
    }
    if (holders.count < 2 || ms_is_in_state(s, "making") ||
        (cluster == NULL && ms_is_in_state(s, "dropping"))) {
        return NULL;
    }
    if (cluster == NULL) {
        return "missing";
    }
    for (uint32_t i = 0; i < holders.count; i++) {
        if (holders.node[i]->facts == NULL) {
            return "lost a member";
        }
        if (!ms_in_sync(s, n, holders.node[i], shard)) {
            return "split";
        }
    }
    return NULL;
}

const char *ms_wrapper_flaw(const struct ms_site *s, const struct ms_node *n)
{
    if (n->is_down) {
        return ms_wrapper(s, n) == NULL ? NULL : "wrapper on a node that is down";
    }
    if (n->facts == NULL || !ms_is_in_state(s, "ready")) {
        return NULL;
    }
    if (ms_wrapper(s, n) == NULL) {
        return "wrapper missing";
    }
    bool is_right = json_array_size(ms_wrapper(s, n)) == s->shard_count;
    for (size_t shard = 0; is_right && shard < s->shard_count; shard++) {
        uint32_t others = 0;
        const struct ms_set routed = ms_routed(s, n, shard, &others);
        const struct ms_set holders = ms_holders(s, shard);
        is_right = routed.count + others <= holders.count;
        for (uint32_t i = 0; is_right && i < holders.count; i++) {
            is_right = !ms_is_serving(holders.node[i]) || ms_set_has(&routed, holders.node[i]);
        }
    }
    return is_right ? NULL : "wrapper outdated";
}

static void list_flaws(const struct ms_site *s, const struct ms_node *n, json_t *flaws)
{
    const char *flaw = ms_wrapper_flaw(s, n);
    if (flaw != NULL) {
        (void)json_array_append_new(flaws, json_pack("{s:s,s:s,s:s}", "table",
                                                     dr_record_text(s->record, "name"), "node",
                                                     n->name, "status", flaw));
    }
    for (size_t shard = 0; shard < s->shard_count; shard++) {
        const json_t *entry = json_array_get(json_object_get(s->record, "shards"), shard);
        flaw = ms_flaw(s, n, shard);
        if (flaw != NULL) {
            (void)json_array_append_new(
                flaws,
                json_pack("{s:s,s:s,s:s*,s:s}", "shard", dr_record_text(entry, "table"), "node",
                          n->name, "cluster", dr_copies_cluster(n->facts, ms_shard(s, shard).text),
                          "status", flaw));
        }
    }
}

struct ms_name ms_aside(const struct ms_site *s, size_t shard)
{
    struct ms_name name;
    (void)snprintf(name.text, sizeof name.text, "%.64s" MS_ASIDE "%" PRId64,
                   ms_shard(s, shard).text, dr_wall_now());
    return name;
}

static void list_aside(const struct ms_site *s, const struct ms_node *n, json_t *aside)
{
    const json_t *tables = json_object_get(n->facts, "system_tables");
    char pattern[MS_NAME_BYTES];
    (void)snprintf(pattern, sizeof pattern, "system.%.64s_s*" MS_ASIDE "*", s->table.text);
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
    struct ms_site s;
    if (ms_init_seen(&s, NULL, record, nodes) == DR_OK) {
        for (size_t i = 0; i < s.node_count; i++) {
            list_flaws(&s, &s.node[i], flaws);
            list_aside(&s, &s.node[i], aside);
        }
    }
    ms_fini(&s);
}
