/* SPDX-License-Identifier: Apache-2.0 */
/* Describes Qdrant. Pure. */
#include "store/description.h"

#include "adapters/qdrant/qdrant_store.h"

const struct dr_store_description dr_qdrant_description = {
    .name = "qdrant",
    .title = "Qdrant",
    .url = {"http https", ":6333", .password_variable = "QDRANT_API_KEY"},
    .nouns = {"collection", "COLLECTION", "points"},
#ifdef DROVER_STORE_QDRANT
    .ops = dr_store_qdrant_ops,
#endif
};
