/* SPDX-License-Identifier: Apache-2.0 */
/* The words of each engine. Pure. */
#include "engine/plan/nouns.h"

#include <string.h>

#include "base/url.h"
#include "store/sharded.h"

const struct dr_nouns *dr_nouns_of(const char *store_url)
{
    static const struct dr_nouns general = {"collection", "COLLECTION", "items"};
    static const struct dr_nouns tables = {"table", "TABLE", "rows"};
    static const struct {
        const char *engine;
        struct dr_nouns nouns;
    } others[] = {{"redis", {"keyspace", "KEYSPACE", "keys"}},
                  {"mongodb", {"collection", "COLLECTION", "documents"}},
                  {"qdrant", {"collection", "COLLECTION", "points"}},
                  {"s3", {"bucket", "BUCKET", "objects"}}};
    const char *engine = store_url == NULL ? NULL : dr_url_engine(store_url);
    if (engine == NULL) {
        return store_url != NULL && strcmp(store_url, DR_SHARDED_URL) == 0 ? &tables : &general;
    }
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        if (strcmp(others[i].engine, engine) == 0) {
            return &others[i].nouns;
        }
    }
    return &tables;
}
