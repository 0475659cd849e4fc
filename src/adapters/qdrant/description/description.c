/* SPDX-License-Identifier: Apache-2.0 */
/* Describes Qdrant. Pure. */
#include "store/description.h"

#include <text/adapters/qdrant/description/parameters.txt.h>

#include "adapters/qdrant/qdrant_store.h"
#include "store/legal_hold.h"

extern const struct dr_store_subject dr_qdrant_subject;
extern const struct dr_store_purge dr_qdrant_purge;
extern const struct rows_decoder rows_qdrant_decoder;

static const struct dr_store_exemption exemptions[] = {
    {"filters indexes", "the server evaluates a filter in its own language"},
    {"nodes chunks epochs", "the server routes every call"},
    {"commands drops", "a purge only deletes points"},
    {"delete-counts", "the server does not say what a delete has removed"},
    {"memory-errors", "a reply that does not fit into memory counts as a lost reply"},
    {"checked-cursors", "a cursor is an id, and a shortened id is another id"},
    {"selective-probes", "a lookup by id takes no filter"},
    {}};

static json_t *join_filters(const json_t *a, const json_t *b, bool is_negated, dr_wall_ms now)
{
    json_t *part =
        is_negated ? json_pack("{s:[o]}", "must_not", json_deep_copy(b)) : json_deep_copy(b);
    return a == nullptr ? part : json_pack("{s:[o, o]}", "must", json_deep_copy(a), part);
}

const struct dr_store_description dr_qdrant_description = {
    .name = "qdrant",
    .title = "Qdrant",
    .exemptions = exemptions,
    .url = {"http https", ":6333", .password_variable = "QDRANT_API_KEY"},
    .nouns = {"collection", "COLLECTION", "points"},
    .holds = &(const struct dr_store_holds){"table filter", .has_stable_identity = true},
    .subject = &dr_qdrant_subject,
    .purge = &dr_qdrant_purge,
    .rank = 2,
    .url_access = parameters_txt,
    .example_url = "http://host.invalid",
    .identity = {.lasting = "qdrant:"},
    .restore = {.prerequisite = "the vectors"},
    .join_filters = join_filters,
    .decoder = &rows_qdrant_decoder,
#ifdef DROVER_STORE_QDRANT
    .ops = dr_store_qdrant_ops,
#endif
};
