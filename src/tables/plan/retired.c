/* SPDX-License-Identifier: Apache-2.0 */
/* Tells other jobs which tables are out of use: the parked ones, and the shards of a table that has
 * been gathered. A move or a reshard renames what it replaces. Any thread. */
#include "engine/operation/retired.h"

#include "base/url.h"
#include "base/words.h"
#include "engine/address/address.h"
#include "engine/operation/steer.h"
#include "shard_admin/plain.h"
#include "store/sharded.h"
#include "tables/plan/plan_private.h"

static enum dr_code note_swap(void *has_swapped, const struct dr_step *s, bool *more,
                              struct dr_err *err)
{
    *more = s->stage != table_plan_swap_stage;
    *(bool *)has_swapped = s->status != DR_S_CREATED && s->status != DR_S_WAITING &&
                           s->status != DR_S_CANCELLED && s->status != DR_S_UNDONE;
    return DR_OK;
}

/* Another database may have a table of the same name. False if that is unknown. */
static bool is_elsewhere(const struct dr_retired *r, const char *table)
{
    struct dr_store_identity own, holder;
    DR_AUTO(json) json_t *map = nullptr;
    uint64_t n = 0;
    if (!dr_parse_u64(strrchr(r->name, 's') + 1, &n) ||
        dr_sharded_map(table, &map, nullptr) != DR_OK) {
        return false;
    }
    const json_t *shard = json_array_get(json_object_get(map, "shards"), n);
    const char *url = json_string_value(json_array_get(json_object_get(shard, "urls"), 0));
    return url == nullptr || (!dr_url_is_same_location(url, r->url) &&
                              dr_address_identify(r->url, nullptr, &own, nullptr) == DR_OK &&
                              dr_address_identify(url, nullptr, &holder, nullptr) == DR_OK &&
                              !dr_identity_shares_word(own.database, holder.database));
}

static enum dr_code ask_operation(void *arg, const struct dr_op *op, struct dr_err *err)
{
    static const char kinds[] = "table.distribute table.undistribute table.reshard table.rebalance";
    struct dr_retired *r = arg;
    if (r->by != 0 || op->started_at == 0 || !dr_is_listed(op->kind, kinds)) {
        return DR_OK;
    }
    const struct dr_shard_name stem = dr_shard_stem(op->target, "");
    const char *suffix = dr_starts_with(r->name, stem.text) ? r->name + strlen(stem.text) : "";
    const bool is_shard = suffix[0] != '\0' && dr_sharded_stem_bytes(r->name) == strlen(stem.text);
    const bool is_parked = dr_is_listed(suffix, DR_PARKED_PLAIN " " DR_FRONT_SPARE);
    bool is_retired = is_shard ? r->is_gone : is_parked && !r->is_implied;
    const bool is_whole = strcmp(r->url, DR_SHARDED_URL) == 0 && strcmp(r->name, op->target) == 0;
    if ((is_shard || is_whole) && !r->is_gone && strcmp(op->kind, "table.undistribute") == 0) {
        DR_TRY(dr_each_step(r->queue, op->id, DR_S_COUNT, note_swap, &is_retired, err));
        is_retired = is_retired && (is_whole || !is_elsewhere(r, op->target));
    }
    r->by = is_retired ? op->id : 0;
    (void)snprintf(r->live, sizeof r->live, "%s%s", op->target, is_whole ? " with --url" : "");
    return DR_OK;
}

enum dr_code table_find_live(struct dr_retired *r, struct dr_err *err)
{
    return strcmp(r->url, DR_SHARDED_URL) == 0 || strstr(r->name, "_dr_") != nullptr ||
                   dr_sharded_stem_bytes(r->name) < strlen(r->name)
               ? (r->is_gone ? dr_each_op : dr_each_unsettled_op)(r->queue, ask_operation, r, err)
               : DR_OK;
}
