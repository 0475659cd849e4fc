/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the passwords of nodes out of the log, its snapshots and the tables' files. A URL is sealed
 * before its entry is proposed, and opened when a record is shown, so applying entries stays pure.
 * Any thread. */
#include <string.h>

#include "base/json_build.h"
#include "base/sealed_url.h"
#include "tables/catalog/table_private.h"

char *table_open_url(const char *stored)
{
    DR_AUTO(str) struct dr_str opened = {};
    return dr_sealed_url_open(stored, &opened) ? dr_str_take(&opened) : dr_strdup(stored);
}

/* A repeated entry must name a node as its first copy did, also under another key or release. */
static const char *find_stored(const struct dr_table_info *t, const char *url)
{
    for (uint32_t i = 0; t != nullptr && i < t->node_count; i++) {
        DR_AUTO(free) char *opened = table_open_url(t->node[i].url);
        if (strcmp(opened, url) == 0) {
            return t->node[i].url;
        }
    }
    return nullptr;
}

/* Changes the object's "url", if it has one. */
static enum dr_code seal_url(const struct dr_table_info *t, json_t *object, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str sealed = {};
    const char *url = dr_json_get_text(object, "url");
    if (url == nullptr || !dr_sealed_url_seal(url, &sealed)) {
        return DR_OK;
    }
    const char *stored = find_stored(t, url);
    if (stored != nullptr) {
        return dr_json_set(object, "url", json_string(stored), err);
    }
    if (!dr_sealed_url_has_key_file()) {
        return dr_fail(err, DR_REFUSED,
                       "there is no place for the key that encrypts a node's password; create a "
                       "folder DATA-key beside the data folder, or name the node as a store");
    }
    return dr_json_set(object, "url", json_string(sealed.data), err);
}

enum dr_code dr_table_seal_entry(const struct dr_table_set *set, json_t *entry, struct dr_err *err)
{
    const struct dr_table_info *t = dr_table_set_find(set, dr_json_get_string(entry, "name"));
    DR_JSON_EACH (node, json_object_get(entry, "nodes")) {
        DR_TRY(seal_url(t, node, err));
    }
    DR_JSON_EACH (node, json_object_get(entry, "add")) {
        DR_TRY(seal_url(t, node, err));
    }
    return seal_url(t, entry, err);
}

static enum dr_code list_for_table(const struct dr_table_info *t, json_t *entries,
                                   struct dr_err *err)
{
    for (const struct dr_table_node *n = t->node; n < t->node + t->node_count; n++) {
        if (dr_sealed_url_is_in(n->url)) {
            continue;
        }
        /* Any operation may send this entry, so the table's own UUID stands in for one. */
        DR_AUTO(json)
        json_t *entry =
            json_pack("{s:s, s:s, s:s, s:s, s:s, s:s}", "op", "table_seal", "name", t->name, "uuid",
                      t->uuid, "operation", t->uuid, "node", n->name, "url", n->url);
        DR_TRY(seal_url(nullptr, entry, err));
        if (dr_sealed_url_is_in(dr_json_get_string(entry, "url"))) {
            DR_TRY(dr_json_add(entries, json_incref(entry), err));
        }
    }
    return DR_OK;
}

enum dr_code table_list_sealing_entries(const void *set, json_t *entries, struct dr_err *err)
{
    for (uint32_t i = 0; i < dr_table_set_count(set); i++) {
        DR_TRY(list_for_table(dr_table_set_at(set, i), entries, err));
    }
    return DR_OK;
}
