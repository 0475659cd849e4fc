/* SPDX-License-Identifier: Apache-2.0 */
/* Removes orphaned shards and logs, unless rows could be lost. */
#include <stdio.h>
#include <string.h>

#include "shard_admin/admin.h"
#include "tables/health/health_private.h"

static enum dr_code add_error(json_t *list, const char *what, const char *why, struct dr_err *err)
{
    return dr_json_add(list, json_pack("{s:s, s:s}", "what", what, "error", why), err);
}

static struct dr_shard_id id_of(const json_t *orphan)
{
    return (struct dr_shard_id){.name = dr_json_get_string(orphan, "name"),
                                .table = dr_json_get_string(orphan, "table"),
                                .owner = dr_json_get_string(orphan, "owner"),
                                .operation = dr_json_get_string(orphan, "operation")};
}

/* Sets *why_left to "" if the orphan may be dropped. One with rows must be known to be retired or
 * redundant. */
static enum dr_code decide(const struct dr_seen *seen, const json_t *orphan, struct dr_store *store,
                           char *why_left, size_t why_bytes, struct dr_err *err)
{
    struct dr_shard_facts facts = {};
    const struct dr_shard_id id = id_of(orphan);
    const json_t *table = dr_record_find(seen->tables, "name", id.table);
    bool is_gone = strcmp(dr_json_get_string(table, "uuid"), id.owner) != 0;
    bool is_soft_dropped = strcmp(dr_json_get_string(orphan, "role"), "held") == 0;
    why_left[0] = '\0';
    if (strcmp(dr_json_get_string(orphan, "role"), "log") == 0 ||
        !dr_json_get_flag(orphan, "exists") || (is_soft_dropped && is_gone) ||
        dr_json_get_flag(orphan, "is_copy")) {
        return DR_OK;
    }
    DR_TRY(is_soft_dropped ? DR_OK : dr_shard_facts(store, &id, &facts, err));
    if (is_soft_dropped || facts.rows > 0) {
        (void)snprintf(why_left, why_bytes,
                       "it holds rows, and no other node is known to hold them; check it, then "
                       "drop it by hand");
    }
    return DR_OK;
}

/* Checks again just before dropping, because an operation may have started since the survey. */
static enum dr_code is_still_orphan(const struct dr_table_sweep *w, const json_t *orphan,
                                    struct dr_store *store, bool *out, struct dr_err *err)
{
    DR_AUTO(json) json_t *busy = nullptr;
    DR_AUTO(json) json_t *table = nullptr;
    const struct dr_catalog_port *port = w->context->catalog;
    *out = false;
    enum dr_code rc = port->read(port->arg, dr_json_get_string(orphan, "table"), &table, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        rc = DR_OK;
    }
    DR_TRY(rc);
    DR_TRY(dr_busy_read(w->queue, &busy, err));
    *out = json_object_get(busy, dr_json_get_string(orphan, "operation")) == nullptr &&
           dr_json_get_string(table, "operation")[0] == '\0'; /* it may run at another peer */
    if (*out && strcmp(dr_json_get_string(orphan, "role"), "shard") == 0) {
        const struct dr_shard_id id = id_of(orphan);
        bool is_holder = false;
        rc = dr_identity_is_holder(table, store, &id, &is_holder, err);
        *out = !is_holder;
    }
    return rc;
}

static enum dr_code remove_orphan(const json_t *orphan, struct dr_store *store, struct dr_err *err)
{
    const struct dr_shard_id id = id_of(orphan);
    if (strcmp(dr_json_get_string(orphan, "role"), "log") == 0) {
        return dr_shard_capture(store, &id, false, err);
    }
    return dr_shard_drop(store, &id, strcmp(dr_json_get_string(orphan, "role"), "held") == 0, err);
}

static enum dr_code clean_orphan(const struct dr_table_sweep *w, const struct dr_seen *seen,
                                 const json_t *orphan, struct dr_err *err)
{
    struct dr_err failure = {};
    struct dr_store *store = nullptr;
    char why_left[DR_REASON_BYTES] = "";
    char what[2 * DR_NAME_BYTES];
    bool is_orphan = true;
    enum dr_code did = dr_shard_open(dr_json_get_string(orphan, "url"), &store, nullptr, &failure);
    did = did == DR_OK ? decide(seen, orphan, store, why_left, sizeof why_left, &failure) : did;
    if (did == DR_OK && why_left[0] == '\0' && !w->is_dry_run) {
        did = is_still_orphan(w, orphan, store, &is_orphan, &failure);
        did = did == DR_OK && is_orphan ? remove_orphan(orphan, store, &failure) : did;
    }
    dr_store_close(store);
    (void)snprintf(what, sizeof what, "%.100s on %.100s", dr_json_get_string(orphan, "name"),
                   dr_json_get_string(orphan, "node"));
    if (did != DR_OK) {
        return add_error(w->errors, what, failure.msg, err);
    }
    if (why_left[0] != '\0') {
        return add_error(w->left, what, why_left, err);
    }
    return !is_orphan ? DR_OK
                      : dr_json_add(w->items,
                                    json_pack("{s:s, s:s, s:s, s:s, s:s, s:s}", "kind", "shard",
                                              "node", dr_json_get_string(orphan, "node"), "name",
                                              dr_json_get_string(orphan, "name"), "role",
                                              dr_json_get_string(orphan, "role"), "operation",
                                              dr_json_get_string(orphan, "operation"), "why",
                                              dr_json_get_string(orphan, "why")),
                                    err);
}

enum dr_code dr_table_clean_orphans(const struct dr_table_sweep *w, struct dr_err *err)
{
    struct dr_seen seen = {};
    if (w->context == nullptr || w->context->catalog == nullptr) {
        return DR_OK;
    }
    enum dr_code rc = dr_seen_look(w->queue, w->context, w->wait_ms, &seen, err);
    DR_JSON_EACH (one, seen.orphans) {
        json_int_t made = dr_json_get_integer(one, "created_at");
        if (rc != DR_OK || made > w->made_before) {
            continue;
        }
        rc = strcmp(dr_json_get_string(one, "kind"), "shard") == 0
                 ? clean_orphan(w, &seen, one, err)
                 : add_error(w->left, dr_json_get_string(one, "name"),
                             "a cluster has no record of its owner; check it, then run DELETE "
                             "CLUSTER by hand",
                             err);
    }
    dr_seen_fini(&seen);
    return rc;
}
