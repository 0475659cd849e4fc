/* SPDX-License-Identifier: Apache-2.0 */
/* The store's table of functions, with health and identity. One thread per store. */
#include "adapters/qdrant/qdrant_store.h"

#include <stdio.h>
#include <string.h>

#include "adapters/qdrant/qdrant_private.h"

static void close_store(void *impl)
{
    struct qdrant_store *s = impl;
    if (s != nullptr) {
        dr_qdrant_close(s->client);
        dr_free(s);
    }
}

static enum dr_code open_store(const char *url, void **impl_out, struct dr_err *err)
{
    struct qdrant_store *s = dr_calloc(1, sizeof *s);
    enum dr_code rc = dr_qdrant_open(url, &s->client, err);
    if (rc != DR_OK) {
        close_store(s);
        return rc;
    }
    *impl_out = s;
    return DR_OK;
}

static enum dr_code refuse_survey(void *impl, const char *database, const struct dr_filter *filter,
                                  struct dr_survey *survey, struct dr_err *err)
{
    return dr_fail(err, DR_UNSUPPORTED,
                   "an http URL names a Qdrant server; use drover qdrant purge");
}

/* Each scan checks the alias and the sharding, and a restore follows both. */
static enum dr_code read_epoch(void *impl, const char *collection, uint64_t *epoch_out,
                               struct dr_err *err)
{
    const struct qdrant_store *s = impl;
    const char *dot = strchr(collection, '.');
    const struct dr_qdrant_call call = {.method = "GET",
                                        .collection = dot == nullptr ? collection : dot + 1};
    *epoch_out = 0;
    return dr_qdrant_send(s->client, &call, nullptr, err);
}

/* A missing collection is no reason to wait: the step itself reports it. */
static enum dr_code read_health(void *impl, const char *node, struct dr_health *out,
                                struct dr_err *err)
{
    const struct qdrant_store *s = impl;
    DR_AUTO(qdrant_collection) struct dr_qdrant_collection c = {};
    enum dr_code rc = dr_qdrant_describe(s->client, node, &c, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        rc = DR_OK;
    }
    DR_TRY(rc);
    *out = dr_qdrant_health(&c);
    return DR_OK;
}

static void add_peer(struct dr_store_identity *out, struct dr_json_span id)
{
    const size_t used = strlen(out->database);
    if (id.at != nullptr && used + sizeof " qdrant:" + id.len < sizeof out->database) {
        (void)snprintf(out->database + used, sizeof out->database - used, "%sqdrant:%.*s",
                       used > 0 ? " " : "", (int)id.len, id.at);
    }
}

/* A server without a cluster shows its peer id only with a collection. */
static enum dr_code identify_alone(struct dr_qdrant *q, struct dr_store_identity *out,
                                   struct dr_err *err)
{
    DR_AUTO(qdrant_answer) struct dr_qdrant_answer answer = {};
    struct dr_qdrant_call call = {.method = "GET", .path = "/collections"};
    DR_AUTO(json) json_t *list = nullptr;
    enum dr_code rc = dr_qdrant_ask(q, &call, &list, err);
    const json_t *first = json_array_get(json_object_get(list, "collections"), 0);
    call.collection = dr_json_get_text(first, "name");
    call.path = "/cluster";
    if (call.collection != nullptr) {
        rc = dr_qdrant_send(q, &call, &answer, err);
        add_peer(out, dr_json_scan_member(answer.result, "peer_id"));
    }
    return rc;
}

/* Qdrant has no id of a cluster, but its peers have random ones. */
static enum dr_code identify(void *impl, const char *node, struct dr_store_identity *out,
                             struct dr_err *err)
{
    const struct qdrant_store *s = impl;
    DR_AUTO(qdrant_answer) struct dr_qdrant_answer answer = {};
    enum dr_code rc = dr_qdrant_send(
        s->client, &(struct dr_qdrant_call){.method = "GET", .path = "/cluster"}, &answer, err);
    struct dr_json_span peers = dr_json_scan_member(answer.result, "peers"), id, peer;
    while (dr_json_scan_next(&peers, &id, &peer)) {
        add_peer(out, id);
    }
    if (rc != DR_UNREACHABLE && out->database[0] == '\0') {
        rc = identify_alone(s->client, out, err);
    }
    return rc == DR_DENIED || rc == DR_NOT_FOUND ? DR_OK : rc;
}

const struct dr_store_ops *dr_store_qdrant_ops(void)
{
    static const struct dr_store_ops ops = {
        .can = DR_CAN_SCAN | DR_CAN_SHARD_RANGE | DR_CAN_COUNT | DR_CAN_RESTORE,
        .open = open_store,
        .close = close_store,
        .survey = refuse_survey,
        .survey_spec = qdrant_survey,
        .epoch = read_epoch,
        .health = read_health,
        .identify = identify,
        .legal = &qdrant_legal_ops,
        .count = qdrant_count,
        .scan = qdrant_scan,
        .erase = qdrant_erase,
        .probe = qdrant_probe,
        .check_undo = qdrant_check_undo,
        .restore = qdrant_restore,
    };
    return &ops;
}
