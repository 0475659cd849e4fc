/* SPDX-License-Identifier: Apache-2.0 */
/* Takes a table out of use on a node that is running again after it was declared down. Manticore
 * starts with its old wrappers, so the node may have taken writes that reached no holder. Runs in
 * the caller's thread. */
#include <stdio.h>
#include <unistd.h>

#include "tables/manticore/site_private.h"

struct ms_name ms_stray_key(size_t shard)
{
    struct ms_name key;
    (void)snprintf(key.text, sizeof key.text, "shard %zu may have stray writes", shard);
    return key;
}

/* Whether the node's copy refuses writes, or passes them on to a node in service. One that is
 * still catching up does first the one and then the other. */
static bool is_harmless(const struct ms_site *s, const struct ms_node *n, size_t shard)
{
    bool is = ms_has_status(ms_cluster(n, ms_cluster_of(s, n, shard).text), "recovery-required");
    for (size_t i = 0; !is && i < s->node_count; i++) {
        is = ms_is_serving(&s->node[i]) && ms_in_one_cluster(s, n, &s->node[i], shard);
    }
    return is;
}

/* The notes come first, because without the wrapper nothing shows that the copies were in use. */
enum dr_code ms_fence(struct ms_site *s, struct ms_node *n, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    for (size_t shard = 0; rc == DR_OK && shard < s->shard_count; shard++) {
        const struct ms_set holders = ms_holders(s, shard);
        if (ms_wrapper(s, n) != NULL && ms_has_copy(s, n, shard) && !ms_set_has(&holders, n) &&
            !is_harmless(s, n, shard)) {
            rc = ms_note(s, n, ms_stray_key(shard).text, "yes", err);
        }
    }
    if (rc == DR_OK) {
        rc = ms_withdraw(s, n, err);
    }
    return rc == DR_OK ? ms_look(s, n, err) : rc;
}

enum dr_code ms_fence_table(const struct dr_catalog_port *catalog, const json_t *record,
                            const char *name, const char *url, struct dr_err *err)
{
    struct ms_site s;
    struct ms_node removed = {.name = "the removed node", .url = url};
    enum dr_code rc = ms_init(&s, catalog, json_incref((json_t *)record), err);
    struct ms_node *n = name == NULL ? &removed : ms_find(&s, name);
    if (rc == DR_OK) {
        rc = ms_look(&s, n, err);
    }
    if (rc == DR_OK && ms_wrapper(&s, n) != NULL) {
        for (size_t i = 0; i < s.node_count; i++) {
            struct dr_err ignored = {0}; /* a silent node only causes more notes */
            if (!s.node[i].is_down && ms_look(&s, &s.node[i], &ignored) != DR_OK) {
                json_decref(s.node[i].facts);
                s.node[i].facts = NULL;
            }
        }
        rc = ms_fence(&s, n, err);
    }
    ms_node_fini(&removed);
    ms_fini(&s);
    return rc;
}

/* Reads the record again under the lock, because `table node up` may have run meanwhile. */
static enum dr_code fence_if_down(struct ms_site *seen, struct ms_node *n, json_t *done,
                                  struct dr_err *err)
{
    const struct dr_catalog_port *catalog = seen->catalog;
    json_t *record = NULL;
    int lock = -1;
    if (!n->is_down || ms_wrapper(seen, n) == NULL) {
        return DR_OK;
    }
    enum dr_code rc = ms_lock(catalog, &lock, err);
    if (rc == DR_OK) {
        rc = catalog->read(catalog->arg, dr_record_text(seen->record, "name"), &record, err);
    }
    if (rc != DR_OK || !dr_record_is_down(record, n->name)) {
        goto out;
    }
    rc = ms_fence_table(catalog, record, n->name, n->url, err);
    if (rc == DR_OK) {
        (void)json_array_append_new(done,
                                    json_sprintf("withdrew %s on %s", seen->table.text, n->name));
    }
out:
    if (lock >= 0) {
        (void)close(lock);
    }
    json_decref(record);
    return rc;
}

void dr_copies_fence(const struct dr_catalog_port *catalog, const json_t *records,
                     const json_t *nodes, json_t *done, json_t *failed)
{
    ms_mend_nodes(catalog, records, nodes, fence_if_down, done, failed);
}
