/* SPDX-License-Identifier: Apache-2.0 */
/* Describes MongoDB. Pure. */
#include "store/description.h"

#include "adapters/mongodb/mongodb_store.h"

extern const struct dr_store_holds dr_mongodb_holds;
const struct dr_store_description dr_mongodb_description = {
    .name = "mongodb",
    .title = "MongoDB",
    .url = {"mongodb mongodb+srv", ":27017", .allows_user_alone = true, .needs_slash = true},
    .nouns = {"collection", "COLLECTION", "documents"},
    .holds = &dr_mongodb_holds,
#ifdef DROVER_STORE_MONGODB
    .ops = dr_store_mongodb_ops,
#endif
};
