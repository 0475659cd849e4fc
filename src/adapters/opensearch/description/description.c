/* SPDX-License-Identifier: Apache-2.0 */
/* Describes OpenSearch and Elasticsearch, which are two names for one adapter. Pure. */
#include "store/description.h"

#include <text/adapters/opensearch/description/parameters.txt.h>

#include "adapters/opensearch/description/pasted.h"
#include "adapters/opensearch/opensearch.h"
#include "store/legal_hold.h"

extern const struct dr_store_subject dr_opensearch_subject;
extern const struct dr_store_purge dr_opensearch_purge;
extern const struct rows_decoder rows_opensearch_decoder;

static const struct dr_store_exemption exemptions[] = {
    {"filters indexes", "the server evaluates a query in its own language"},
    {"nodes chunks epochs", "the server routes every call, and a UUID pins the index"},
    {"collections", "an index that its lifecycle policy has deleted counts as empty"},
    {"drops", "an index is dropped as a partition is"},
    {"memory-errors", "a reply that does not fit into memory counts as a lost reply"},
    {}};

static enum dr_code read_hold_filter(const json_t *given, const char *table, json_t **out,
                                     struct dr_err *err)
{
    return dr_opensearch_read_query("query", given, table, nullptr, out, err);
}

static const struct dr_store_holds holds = {"table filter", .shown_keys = "index query",
                                            .has_stable_identity = true,
                                            .read_filter = read_hold_filter};

/* A policy keeps its query as it was written. */
static json_t *join_filters(const json_t *a, const json_t *b, bool is_negated, dr_wall_ms now)
{
    struct dr_err ignored = {};
    DR_AUTO(json) json_t *first = nullptr;
    DR_AUTO(json) json_t *second = nullptr;
    if (a != nullptr &&
        dr_opensearch_read_query("query", a, nullptr, nullptr, &first, &ignored) != DR_OK) {
        return nullptr;
    }
    if (dr_opensearch_read_query("query", b, nullptr, nullptr, &second, &ignored) != DR_OK) {
        return nullptr;
    }
    return json_pack("{s:{s:[O*], s:O}}", "bool", "filter", first, is_negated ? "must_not" : "must",
                     second);
}

#ifdef DROVER_STORE_OPENSEARCH
#define OPS dr_store_opensearch_ops
#else
#define OPS nullptr
#endif

#define SEARCH(word, its_title)                                                                    \
    {.name = #word,                                                                                \
     .title = (its_title),                                                                         \
     .part = "opensearch",                                                                         \
     .url = {#word " " #word "+https", ":9200", .allows_user_alone = true},                        \
     .example_url = #word "://host.invalid",                                                       \
     .exemptions = exemptions,                                                                     \
     .nouns = {"index", "INDEX", "documents"},                                                     \
     .holds = &holds,                                                                              \
     .url_access = parameters_txt,                                                                 \
     .identity = {.lasting = "search-cluster:"},                                                   \
     .restore = {.prerequisite = "the mapping"},                                                   \
     .outline = DR_OUTLINE_GROUPS,                                                                 \
     .join_filters = join_filters,                                                                 \
     .subject = &dr_opensearch_subject,                                                            \
     .purge = &dr_opensearch_purge,                                                                \
     .decoder = &rows_opensearch_decoder,                                                          \
     .ops = OPS}

const struct dr_store_description dr_opensearch_description = SEARCH(opensearch, "OpenSearch");
const struct dr_store_description dr_elasticsearch_description =
    SEARCH(elasticsearch, "Elasticsearch");
