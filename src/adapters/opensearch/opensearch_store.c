/* SPDX-License-Identifier: Apache-2.0 */
/* The store's table of functions, with health and identity. */
#include "adapters/opensearch/opensearch_private.h"

constexpr int PORT = 9200;
constexpr int64_t HEALTH_VALID_MS = 2000;
constexpr int64_t WAIT_MS = 1000;

static void close_store(void *impl)
{
    struct search_store *s = impl;
    if (s != nullptr) {
        dr_service_close(s->service);
        dr_free(s->spec);
        json_decref(s->job);
        dr_free(s);
    }
}

/* Amazon OpenSearch Serverless has its own name in signatures. */
static const char *name_aws_service(const char *url)
{
    static const char serverless_hosts[] =
        "*.aoss.amazonaws.com*,*.aoss-fips.amazonaws.com*,*.aoss*.on.aws*";
    const struct dr_url_part hosts = dr_url_split(url, true).hosts;
    DR_AUTO(free) char *address = dr_strndup(dr_or_empty(hosts.at), hosts.len);
    return dr_opensearch_names(serverless_hosts, address) ? "aoss" : "es";
}

static enum dr_code open_store(const char *url, void **impl_out, struct dr_err *err)
{
    struct search_store *s = dr_malloc(sizeof *s);
    *s = (struct search_store){.engine = dr_url_engine(url)};
    const enum dr_code rc = dr_service_open(url, PORT, name_aws_service(url), &s->service, err);
    *impl_out = rc == DR_OK ? s : nullptr;
    close_store(rc == DR_OK ? nullptr : s);
    return rc;
}

/* In a plan, a missing API is a refusal. If no request has succeeded, the URL may be wrong. */
static enum dr_code refuse_missing_api(const struct search_store *s, enum dr_code rc,
                                       struct dr_err *err)
{
    if (rc != DR_UNSUPPORTED || !s->lacks_api || !s->has_accepted) {
        return rc;
    }
    if (err != nullptr) {
        err->code = DR_REFUSED;
    }
    return DR_REFUSED;
}

static enum dr_code survey_spec(void *impl, const char *spec, struct dr_survey *survey,
                                struct dr_err *err)
{
    const enum dr_code rc = search_store_survey_spec(impl, spec, survey, err);
    return refuse_missing_api(impl, rc, err);
}

/* Leaves *out unchanged if the API, the privilege or the index is missing. */
static enum dr_code ask_optional(struct search_store *s, const char *route, const char *index,
                                 json_t **out)
{
    return search_unless_lasting(s, search_ask(s, route, index, nullptr, out));
}

static void brake(struct dr_health *out, enum dr_brake cause, const char *name, const char *reason)
{
    *out = (struct dr_health){.brake = cause, .valid_ms = WAIT_MS, .wait_hint_ms = WAIT_MS};
    (void)snprintf(out->reason, sizeof out->reason, "%.100s %s", name, reason);
}

/* Yellow is no reason to wait: a single node with a configured replica never turns green. A full
 * disk does not hold up a drop, which is the remedy. */
static enum dr_code read_health(void *impl, const char *node, struct dr_health *out,
                                struct dr_err *err)
{
    static const char pools_route[] =
        "GET /_cat/thread_pool/write?format=json&h=node_name%2Cqueue%2Cqueue_size";
    DR_AUTO(call) struct search_store *s = search_begin(impl, err);
    const char *index = strchr(node, ':') != nullptr ? strchr(node, ':') + 1 : node;
    json_t *listed = nullptr, *health = nullptr, *pools = nullptr;
    *out = (struct dr_health){.is_ok = true, .valid_ms = HEALTH_VALID_MS};
    DR_TRY(search_unless_lasting(s, search_list(s, index, &listed)));
    if (listed != nullptr) {
        DR_TRY(ask_optional(s, "GET /_cluster/health/@?timeout=1s", index, &health));
    }
    DR_TRY(ask_optional(s, pools_route, nullptr, &pools));
    DR_JSON_EACH (pool, pools) {
        const long room = strtol(dr_json_text_at(pool, "queue_size"), nullptr, 10);
        if (room > 0 && strtol(dr_json_text_at(pool, "queue"), nullptr, 10) * 2 > room) {
            brake(out, DR_BRAKE_WRITE_QUEUE, dr_json_text_at(pool, "node_name"),
                  "has a write queue that is more than half full");
        }
    }
    const json_t *settings = dr_json_at(json_object_get(listed, node), "settings");
    if (search_is_on(settings, "index.blocks.read_only_allow_delete")) {
        brake(out, DR_BRAKE_DISK_SPACE, index,
              "is blocked until a full disk has room again; whole indices can still go, as with "
              "--drop-indices");
    }
    if (dr_json_has_text(health, "status", "red")) {
        brake(out, DR_BRAKE_REPLICA_DOWN, index, "is red: a primary shard is not assigned");
    }
    return DR_OK;
}

static enum dr_code identify(void *impl, const char *node, struct dr_store_identity *out,
                             struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(impl, err);
    json_t *answer = nullptr;
    DR_TRY(ask_optional(s, "GET /", nullptr, &answer));
    if (answer == nullptr) {
        DR_TRY(ask_optional(s, "GET /_cluster/state/version", nullptr, &answer));
    }
    const json_t *version = json_object_get(answer, "version");
    const bool is_opensearch = dr_json_has_text(version, "distribution", "opensearch");
    dr_copy_text(out->product, sizeof out->product, is_opensearch ? "OpenSearch" : "Elasticsearch");
    dr_copy_text(out->version, sizeof out->version, dr_json_get_string(version, "number"));
    const char *uuid = dr_json_get_text_or(answer, "cluster_uuid", "_na_");
    if (strcmp(uuid, "_na_") != 0) {
        (void)snprintf(out->database, sizeof out->database, "search-cluster:%.100s", uuid);
    }
    return DR_OK;
}

const struct dr_store_ops *dr_store_opensearch_ops(void)
{
    static const struct dr_store_ops ops = {.can = DR_CAN_SCAN | DR_CAN_COUNT | DR_CAN_RESTORE |
                                                   DR_CAN_COMMAND,
                                            .open = open_store,
                                            .close = close_store,
                                            .survey_spec = survey_spec,
                                            .health = read_health,
                                            .identify = identify,
                                            .count = search_store_count,
                                            .scan = search_store_scan,
                                            .erase = search_store_erase,
                                            .probe = search_store_probe,
                                            .restore = search_store_restore,
                                            .check_undo = search_store_check_undo,
                                            .command = search_store_command,
                                            .outline = search_store_outline,
                                            .partition = &search_drop_ops,
                                            .legal = &search_legal_ops};
    return &ops;
}
