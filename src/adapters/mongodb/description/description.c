/* SPDX-License-Identifier: Apache-2.0 */
/* Describes MongoDB. Pure. */
#include "store/description.h"

#include <text/adapters/mongodb/description/parameters.txt.h>

#include "adapters/mongodb/mongodb_store.h"
#include "base/words.h"
#include "data/mongosh.h"

extern const struct dr_store_subject dr_mongodb_subject;
extern const struct rows_decoder rows_mongodb_decoder;
extern const struct dr_store_holds dr_mongodb_holds;

static json_t *read_query(const json_t *filter, dr_wall_ms at)
{
    json_t *query = nullptr;
    return dr_mongosh_read("filter", filter, at, &query, nullptr) == DR_OK ? query : nullptr;
}

static json_t *join_filters(const json_t *a, const json_t *b, bool is_negated, dr_wall_ms now)
{
    json_t *part =
        is_negated ? json_pack("{s:[o]}", "$nor", read_query(b, now)) : read_query(b, now);
    return a == nullptr ? part : json_pack("{s:[o, o]}", "$and", read_query(a, now), part);
}

static json_t *create_collection(const char *name)
{
    /* Drivers of GridFS make this index only in an empty bucket. */
    return dr_glob_match("?*.chunks", name)
               ? json_pack("{s:s, s:[{s:{s:i, s:i}, s:s, s:b}]}", "createIndexes", name, "indexes",
                           "key", "files_id", 1, "n", 1, "name", "files_id_1_n_1", "unique", 1)
               : json_pack("{s:s}", "create", name);
}

const struct dr_store_description dr_mongodb_description = {
    .name = "mongodb",
    .title = "MongoDB",
    .url = {"mongodb mongodb+srv", ":27017", .allows_user_alone = true, .needs_slash = true},
    .nouns = {"collection", "COLLECTION", "documents"},
    .holds = &dr_mongodb_holds,
    .subject = &dr_mongodb_subject,
    .rank = 4,
    .url_access = parameters_txt,
    .example_url = "mongodb://host.invalid/db",
    .identity = {.lasting = "mongodb-set: mongodb-cluster: mongodb-server:"},
    .restore = {.create = create_collection, .login_database = "admin"},
    .outline = DR_OUTLINE_COLLECTIONS,
    .join_filters = join_filters,
    .decoder = &rows_mongodb_decoder,
#ifdef DROVER_STORE_MONGODB
    .ops = dr_store_mongodb_ops,
#endif
};
