/* SPDX-License-Identifier: Apache-2.0 */
/* Describes Qdrant. Pure. */
#include "store/description.h"

#include "adapters/qdrant/qdrant_store.h"
#include "store/legal_hold.h"

extern const struct dr_store_purge dr_qdrant_purge;
static const struct dr_store_exemption exemptions[] = {
    {"filters indexes", "the server evaluates a filter in its own language"},
    {"nodes chunks epochs", "the server routes every call"},
    {"commands drops", "a purge only deletes points"},
    {0}};

const struct dr_store_description dr_qdrant_description = {
    .name = "qdrant",
    .title = "Qdrant",
    .exemptions = exemptions,
    .url = {"http https", ":6333", .password_variable = "QDRANT_API_KEY"},
    .nouns = {"collection", "COLLECTION", "points"},
    .holds = &(const struct dr_store_holds){"table filter", .has_stable_identity = true},
    .purge = &dr_qdrant_purge,
#ifdef DROVER_STORE_QDRANT
    .ops = dr_store_qdrant_ops,
#endif
};
