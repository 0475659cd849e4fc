/* SPDX-License-Identifier: Apache-2.0 */
/* A table of hashes with a number for each. No state. */
#include "jobs/sql/family/model_private.h"

#include "base/json_build.h"

uint64_t family_counts_get(const struct dr_set *c, uint64_t hash)
{
    return dr_set_get(c, &hash, sizeof hash);
}

void family_counts_set(struct family_db *db, struct dr_set *c, uint64_t hash, uint64_t number)
{
    uint64_t *value = hash == 0 ? nullptr : dr_set_try_put(c, &hash, sizeof hash);
    if (value != nullptr) {
        *value = number;
    } else if (hash != 0) {
        dr_sql_fail(&db->x, DR_NOMEM, "out of memory; free memory and try again");
    }
}

bool family_counts_add(struct family_db *db, struct dr_set *c, uint64_t hash)
{
    size_t before = c->count;
    family_counts_set(db, c, hash, 1);
    return c->count > before;
}

json_t *family_counts_to_json(const struct dr_set *c)
{
    json_t *list = json_array();
    for (size_t i = 0; i < c->count; i++) {
        uint64_t hash = 0;
        memcpy(&hash, dr_set_key(c, i, nullptr), sizeof hash);
        dr_json_push(&list,
                     json_pack("[I, I]", (json_int_t)hash, (json_int_t)family_counts_get(c, hash)));
    }
    return list;
}

void family_counts_from_json(struct family_db *db, const json_t *list, struct dr_set *c)
{
    DR_JSON_EACH (pair, list) {
        family_counts_set(db, c, (uint64_t)json_integer_value(json_array_get(pair, 0)),
                          (uint64_t)json_integer_value(json_array_get(pair, 1)));
    }
}
