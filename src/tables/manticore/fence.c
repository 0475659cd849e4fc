/* SPDX-License-Identifier: Apache-2.0 */
/* Takes a table out of use on a node that is running again after it was declared down. Manticore
 * starts with its old wrappers, so the node may have taken writes that reached no holder. Runs in
 * the caller's thread. */
#include <stdio.h>
#include <unistd.h>

#include "tables/manticore/site_private.h"

struct site_name site_stray_key(size_t shard)
{
    struct site_name key;
    (void)snprintf(key.text, sizeof key.text, "shard %zu may have stray writes", shard);
    return key;
}

/* Whether the node's copy refuses writes, or passes them on to a node in service. One that is
 * still catching up does first the one and then the other. */
static bool is_harmless(const struct manticore_site *s, const struct site_node *n, size_t shard)
{
    bool is =
        site_has_status(site_cluster(n, site_cluster_of(s, n, shard).text), "recovery-required");
    for (size_t i = 0; !is && i < s->node_count; i++) {
        is = site_is_serving(&s->node[i]) && site_in_one_cluster(s, n, &s->node[i], shard);
    }
    return is;
}

/* The notes come first, because without the wrapper nothing shows that the copies were in use. */
enum dr_code site_fence(struct manticore_site *s, struct site_node *n, struct dr_err *err)
{
    for (size_t shard = 0; shard < s->shard_count; shard++) {
        const struct site_set holders = site_holders(s, shard);
        if (site_wrapper(s, n) != nullptr && site_has_copy(s, n, shard) &&
            !site_set_has(&holders, n) && !is_harmless(s, n, shard)) {
            DR_TRY(site_note(s, n, site_stray_key(shard).text, "yes", err));
        }
    }
    DR_TRY(site_withdraw(s, n, err));
    return site_look(s, n, err);
}

enum dr_code site_fence_table(const struct dr_catalog_port *catalog, const json_t *record,
                              const char *name, const char *url, struct dr_err *err)
{
    struct manticore_site s;
    struct site_node removed = {.name = "the removed node", .url = url};
    enum dr_code rc = site_init(&s, catalog, json_incref((json_t *)record), err);
    struct site_node *n = name == nullptr ? &removed : site_find(&s, name);
    if (rc == DR_OK) {
        rc = site_look(&s, n, err);
    }
    if (rc == DR_OK && site_wrapper(&s, n) != nullptr) {
        for (size_t i = 0; i < s.node_count; i++) {
            struct dr_err ignored = {}; /* a silent node only causes more notes */
            if (!s.node[i].is_down && site_look(&s, &s.node[i], &ignored) != DR_OK) {
                json_decref(s.node[i].facts);
                s.node[i].facts = nullptr;
            }
        }
        rc = site_fence(&s, n, err);
    }
    site_node_fini(&removed);
    site_fini(&s);
    return rc;
}

/* Reads the record again under the lock, because `table node up` may have run meanwhile. */
static enum dr_code fence_if_down(struct manticore_site *seen, struct site_node *n, json_t *done,
                                  struct dr_err *err)
{
    const struct dr_catalog_port *catalog = seen->catalog;
    DR_AUTO(json) json_t *record = nullptr;
    int lock = -1;
    if (!n->is_down || site_wrapper(seen, n) == nullptr) {
        return DR_OK;
    }
    DR_TRY(site_lock(catalog, &lock, err));
    enum dr_code rc =
        catalog->read(catalog->arg, dr_json_get_string(seen->record, "name"), &record, err);
    if (rc != DR_OK || !dr_record_is_down(record, n->name)) {
        goto out;
    }
    rc = site_fence_table(catalog, record, n->name, n->url, err);
    if (rc == DR_OK) {
        (void)json_array_append_new(done,
                                    json_sprintf("withdrew %s on %s", seen->table.text, n->name));
    }
out:
    if (lock >= 0) {
        (void)close(lock);
    }
    return rc;
}

void dr_copies_fence(const struct dr_catalog_port *catalog, const json_t *records,
                     const json_t *nodes, json_t *done, json_t *failed)
{
    site_mend_nodes(catalog, records, nodes, fence_if_down, done, failed);
}
