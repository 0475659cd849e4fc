/* SPDX-License-Identifier: Apache-2.0 */
/* Applies the entry that replaces all shards of a table. Pure. */
#include <string.h>

#include "tables/catalog/apply_private.h"

/* UINT32_MAX if the text is not a stem of this table. */
static uint32_t find_generation(const struct dr_table_info *info, const char *text)
{
    for (uint32_t generation = 0; generation <= DR_TABLE_GENERATION_MAX; generation++) {
        char stem[DR_TABLE_STEM_BYTES];
        dr_table_stem(info->name, generation, stem);
        if (strcmp(stem, text) == 0) {
            return generation;
        }
    }
    return UINT32_MAX;
}

static void replace_shards(struct dr_apply *a, struct dr_table_draft *d, const json_t *holders)
{
    d->info.shard_count = (uint32_t)json_array_size(holders);
    d->shard = dr_arena_array(a->arena, (size_t)d->info.shard_count + 1, sizeof *d->shard);
    for (uint32_t s = 0; s < d->info.shard_count; s++) {
        const json_t *names = json_array_get(holders, s);
        const uint32_t count = (uint32_t)json_array_size(names);
        uint32_t *holder = dr_arena_array(a->arena, (size_t)count + 1, sizeof *holder);
        if (!table_apply_read_holders(a, &d->info, "holders", names, holder)) {
            return;
        }
        for (uint32_t i = 0; i < count; i++) {
            if (d->node[holder[i]].is_down) {
                dr_apply_refuse(a, DR_CONFLICT, "node %s is down", d->node[holder[i]].name);
                return;
            }
        }
        d->shard[s] = (struct dr_table_shard){.holder_count = count, .holder = holder};
    }
    table_apply_finish(a, d);
}

enum dr_code table_apply_layout(struct dr_apply *a)
{
    struct table_apply_head h;
    struct dr_table_draft d;
    const char *from = "";
    const char *to = "";
    const json_t *holders = nullptr;
    uint64_t rf = 0;
    table_apply_read_head(a, &h);
    (void)dr_jr_string(&a->fields, "from", true, &from);
    (void)dr_jr_string(&a->fields, "to", true, &to);
    (void)dr_jr_u64(&a->fields, "rf", true, 1, DR_TABLE_HOLDERS_MAX, &rf);
    (void)dr_jr_array(&a->fields, "holders", true, DR_TABLE_SHARDS_MAX, &holders);
    const struct dr_table *t =
        table_apply_end_head(a, &h) ? table_apply_find_table(a, &h) : nullptr;
    if (t == nullptr) {
        return DR_OK;
    }
    const uint32_t generation = find_generation(&t->info, to);
    if (generation == UINT32_MAX) {
        dr_apply_refuse(a, DR_INPUT, "entry.to: shards of table `%s` cannot have this name",
                        t->info.name);
        return DR_OK;
    }
    if (generation == t->info.generation) {
        return DR_OK;
    }
    if (t->info.state != DR_TABLE_CHANGING ||
        find_generation(&t->info, from) != t->info.generation) {
        dr_apply_refuse(a, DR_CONFLICT, "table `%s` is not being changed from this layout",
                        t->info.name);
        return DR_OK;
    }
    dr_table_draft_begin(&d, a->arena, t, 0);
    d.info.generation = generation;
    d.info.rf = (uint32_t)rf;
    d.info.version++;
    replace_shards(a, &d, holders);
    return DR_OK;
}
