/* SPDX-License-Identifier: Apache-2.0 */
/* The functions of the store catalog:tables. */
#include <string.h>

#include "adapters/sharded/sharded_private.h"

constexpr int64_t HEALTH_VALID_MS = 1000;

static enum dr_code open_store(const char *url, void **impl_out, struct dr_err *err)
{
    if (strcmp(url, DR_SHARDED_URL) != 0) {
        return dr_fail(err, DR_INPUT, "the store of sharded tables is written " DR_SHARDED_URL);
    }
    *impl_out = dr_calloc(1, sizeof(struct sharded_store));
    return DR_OK;
}

static void close_store(void *impl)
{
    struct sharded_store *s = impl;
    if (s != nullptr) {
        sharded_disconnect(s);
        dr_arena_destroy(s->arena);
        json_decref(s->map);
        dr_free(s);
    }
}

static enum dr_code refuse_survey(void *impl, const char *database, const struct dr_filter *filter,
                                  struct dr_survey *survey, struct dr_err *err)
{
    return dr_fail(err, DR_UNSUPPORTED, "a sharded table is purged with drover sql purge");
}

/* Every call follows the map of its moment, so no plan becomes stale. */
static enum dr_code read_epoch(void *impl, const char *collection, uint64_t *epoch_out,
                               struct dr_err *err)
{
    *epoch_out = 0;
    return DR_OK;
}

/* Asks the nodes that this handle has worked on. */
static enum dr_code read_health(void *impl, const char *node, struct dr_health *out,
                                struct dr_err *err)
{
    struct sharded_store *s = impl;
    enum dr_code rc = DR_OK;
    *out = (struct dr_health){.is_ok = true, .valid_ms = s->nodes == nullptr ? 1 : HEALTH_VALID_MS};
    for (const struct sharded_node *n = s->nodes; rc == DR_OK && out->is_ok && n != nullptr;
         n = n->next) {
        const struct dr_health others = *out;
        rc = dr_store_health(n->store, node, out, err);
        out->has_clients |= others.has_clients;
        out->ping_url = n == s->last_node ? out->ping_url : others.ping_url;
        if (n != s->nodes && others.valid_ms < out->valid_ms) {
            out->valid_ms = others.valid_ms;
        }
    }
    if (rc != DR_OK) {
        sharded_disconnect(s); /* the node may have left the map */
    }
    return rc;
}

static enum dr_code gauge(void *impl, const char *collection, const char *query, double *out,
                          struct dr_err *err)
{
    struct sharded_store *s = impl;
    DR_TRY(sharded_begin(s, collection, err));
    for (uint32_t i = 0; i < sharded_count(s); i++) {
        for (uint32_t copy = 0; copy < sharded_copies(s, i); copy++) {
            DR_TRY(sharded_open(s, i, copy, nullptr, &(struct sharded_copy){}, err));
        }
    }
    for (const struct sharded_node *n = s->nodes; n != nullptr; n = n->next) {
        DR_TRY(sharded_end(s, dr_store_gauge(n->store, collection, query, out, err), err));
    }
    return DR_OK;
}

const struct dr_store_ops *dr_store_sharded_ops(void)
{
    static const struct dr_store_ops ops = {
        .can = DR_CAN_INDEX | DR_CAN_SCAN | DR_CAN_RESTORE | DR_CAN_WITNESS | DR_CAN_COUNT,
        .open = open_store,
        .close = close_store,
        .guard = sharded_guard,
        .survey = refuse_survey,
        .survey_spec = sharded_survey,
        .epoch = read_epoch,
        .health = read_health,
        .gauge = gauge,
        .count = sharded_count_rows,
        .scan = sharded_scan,
        .erase = sharded_erase,
        .probe = sharded_probe,
        .restore = sharded_restore,
        .check_undo = sharded_check_undo,
        .legal = &sharded_legal_ops,
    };
    return &ops;
}
