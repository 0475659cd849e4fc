/* SPDX-License-Identifier: Apache-2.0 */
/* The words of each engine. Pure. */
#include "engine/plan/nouns.h"

#include <stddef.h>

const struct dr_nouns *dr_nouns_of(const char *store_url)
{
    static const struct dr_nouns general = {"collection", "COLLECTION", "items"};
    const struct dr_store_description *store = dr_store_describe(store_url);
    return store != NULL ? &store->nouns : &general;
}
