/* SPDX-License-Identifier: Apache-2.0 */
/* What follows from a collection's description without asking the server. Pure. */
#include "adapters/mongodb/documents/documents.h"

void mongodb_coll_fini(struct mongodb_coll *c)
{
    for (uint32_t i = 0; i < c->key_count; i++) {
        dr_free(c->key[i]);
    }
    bson_destroy(c->pattern);
    if (c->uuid.value_type != 0) {
        bson_value_destroy(&c->uuid);
    }
    *c = (struct mongodb_coll){};
}

void mongodb_append_collation(const struct mongodb_coll *c, bson_t *to)
{
    bson_t collation;
    if (c->kind == MONGODB_SHARDED) {
        (void)bson_append_document_begin(to, "collation", -1, &collation);
        (void)bson_append_utf8(&collation, "locale", -1, "simple", -1);
        (void)bson_append_document_end(to, &collation);
    }
}
