/* SPDX-License-Identifier: Apache-2.0 */
/* A table of hashes with a number for each. No state. */
#include "jobs/sql/family/model_private.h"

#include "base/json_build.h"

enum { SLOTS_FIRST = 64 };

static struct family_slot *find_slot(const struct family_counts *c, uint64_t hash)
{
    size_t i = (size_t)((hash >> 1) ^ (hash >> 32)) & (c->room - 1);
    while (c->slot[i].hash != 0 && c->slot[i].hash != hash) {
        i = (i + 1) & (c->room - 1);
    }
    return &c->slot[i];
}

uint64_t family_counts_get(const struct family_counts *c, uint64_t hash)
{
    return c->count == 0 ? 0 : find_slot(c, hash)->number;
}

static bool grow(struct family_db *db, struct family_counts *c)
{
    struct family_counts larger = {.count = c->count,
                                   .room = c->room == 0 ? SLOTS_FIRST : c->room * 2};
    larger.slot = dr_try_calloc(larger.room, sizeof *larger.slot);
    if (larger.slot == NULL) {
        dr_sql_fail(&db->x, DR_NOMEM, "out of memory; free memory and try again");
        return false;
    }
    for (size_t i = 0; i < c->room; i++) {
        if (c->slot[i].hash != 0) {
            *find_slot(&larger, c->slot[i].hash) = c->slot[i];
        }
    }
    dr_free(c->slot);
    *c = larger;
    return true;
}

void family_counts_set(struct family_db *db, struct family_counts *c, uint64_t hash,
                       uint64_t number)
{
    if (hash == 0 || (c->count * 4 >= c->room * 3 && !grow(db, c))) {
        return;
    }
    struct family_slot *slot = find_slot(c, hash);
    c->count += slot->hash == 0;
    *slot = (struct family_slot){hash, number};
}

bool family_counts_add(struct family_db *db, struct family_counts *c, uint64_t hash)
{
    size_t before = c->count;
    family_counts_set(db, c, hash, 1);
    return c->count > before;
}

void family_counts_clear(struct family_counts *c)
{
    dr_free(c->slot);
    *c = (struct family_counts){0};
}

json_t *family_counts_to_json(const struct family_counts *c)
{
    json_t *list = json_array();
    for (size_t i = 0; i < c->room; i++) {
        if (c->slot[i].hash != 0) {
            dr_json_push(&list, json_pack("[I, I]", (json_int_t)c->slot[i].hash,
                                          (json_int_t)c->slot[i].number));
        }
    }
    return list;
}

void family_counts_from_json(struct family_db *db, const json_t *list, struct family_counts *c)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *pair = json_array_get(list, i);
        family_counts_set(db, c, (uint64_t)json_integer_value(json_array_get(pair, 0)),
                          (uint64_t)json_integer_value(json_array_get(pair, 1)));
    }
}
