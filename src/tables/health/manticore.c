/* SPDX-License-Identifier: Apache-2.0 */
/* Asks the nodes of tables on Manticore and starts their recovery. Runs in the caller's thread. */
#include <string.h>

#include "tables/catalog/table.h"
#include "tables/health/health_private.h"
#include "tables/manticore/copies.h"

constexpr int64_t NODE_WAIT_MS = 5000;

static void keep_manticore(json_t *tables)
{
    for (size_t i = json_array_size(tables); i > 0; i--) {
        if (strcmp(dr_json_get_string(json_array_get(tables, i - 1), "engine"), "manticore") != 0) {
            (void)json_array_remove(tables, i - 1);
        }
    }
}

static enum dr_code recover(const struct dr_catalog_port *port, bool repairs, const char *keep,
                            json_t *done, json_t *failed, struct dr_err *err)
{
    DR_AUTO(json) json_t *tables = nullptr;
    DR_AUTO(json) json_t *nodes = nullptr;
    enum dr_code rc = port->list(port->arg, &tables, err);
    keep_manticore(tables);
    DR_TRY(rc);
    DR_TRY(dr_nodes_ask(tables, NODE_WAIT_MS, &nodes, err));
    dr_copies_revive(port, tables, nodes, done, failed);
    dr_copies_fence(port, tables, nodes, repairs ? done : nullptr, failed);
    if (repairs) {
        DR_TRY(dr_copies_repair(port, nodes, keep, done, failed, err));
    }
    return DR_OK;
}

enum dr_code dr_table_repair_clusters(const struct dr_context *context, const char *keep,
                                      json_t *revived, json_t *failed, struct dr_err *err)
{
    struct dr_err why = {};
    if (context == nullptr || context->catalog == nullptr ||
        recover(context->catalog, true, keep, revived, failed, &why) == DR_OK) {
        return DR_OK;
    }
    json_t *failure = json_pack("{s:s,s:s}", "what", "Manticore's clusters", "error", why.msg);
    return dr_json_add(failed, failure, err);
}

size_t dr_table_watch_clusters(const struct dr_context *context)
{
    const struct dr_catalog_port *port = context == nullptr ? nullptr : context->catalog;
    struct dr_err ignored = {};
    DR_AUTO(json) json_t *tables = nullptr;
    DR_AUTO(json) json_t *done = json_array();
    /* The files first: a daemon without such tables should not wait for its catalog. */
    if (port != nullptr && port->data_dir != nullptr &&
        dr_port_read_files(port->data_dir, &tables, &ignored) == DR_OK) {
        keep_manticore(tables);
        if (json_array_size(tables) > 0) {
            (void)recover(port, false, "", done, nullptr, &ignored);
        }
    }
    return json_array_size(done);
}
