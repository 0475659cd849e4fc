/* SPDX-License-Identifier: Apache-2.0 */
/* Ends commands that were planned with a node that has since been declared down. What would build
 * on that node fails, so that the operation rolls back. What would tidy it up is left to `table
 * node up`. A switch is not taken back, because the old copy or the log that leads to it may be on
 * that node. */
#include <string.h>

#include "base/str.h"
#include "tables/runner/fleet_private.h"

static struct dr_table_names living(const json_t *record, const struct dr_table_names *names)
{
    struct dr_table_names rest = {};
    for (uint32_t i = 0; i < names->count; i++) {
        if (!dr_record_is_down(record, names->name[i])) {
            rest.name[rest.count++] = names->name[i];
        }
    }
    return rest;
}

static bool has_down(const json_t *record, const struct dr_table_names *names)
{
    return living(record, names).count < names->count;
}

static struct dr_table_names living_holders(const json_t *record, const char *shard)
{
    struct dr_table_names all = {};
    const json_t *holders = json_object_get(dr_record_shard(record, shard), "holders");
    for (; all.count < json_array_size(holders) && all.count < DR_TABLE_NAMES_MAX; all.count++) {
        all.name[all.count] = json_string_value(json_array_get(holders, all.count));
    }
    return living(record, &all);
}

bool fleet_meets_down(struct fleet *f, const struct dr_table_command *c, const char *node)
{
    DR_AUTO(json) json_t *record = nullptr;
    struct dr_err ignored = {}; /* the command itself meets the same failure */
    bool takes_back_in = c->verb == DR_TC_CLEAN || c->verb == DR_TC_FRONT || c->verb == DR_TC_ADOPT;
    bool looks_itself =
        c->verb == DR_TC_SWITCH || c->verb == DR_TC_SWITCH_BACK || c->verb == DR_TC_PLAIN;
    if (c->shard.table == nullptr || takes_back_in || looks_itself ||
        fleet_read_record(f, c->shard.table, &record, &ignored) != DR_OK) {
        return false;
    }
    return dr_record_is_down(record, node) ||
           (c->source != nullptr && dr_record_is_down(record, c->source)) ||
           has_down(record, &c->from) || has_down(record, &c->to) || has_down(record, &c->drop);
}

static enum dr_code retire(struct fleet *f, const json_t *record, struct dr_table_command c,
                           struct dr_err *err)
{
    c.drop = living(record, &c.drop);
    c.uncapture = nullptr; /* the logs of all holders are closed anyway */
    if (living_holders(record, c.shard.name).count == 0) {
        return DR_OK; /* the replaced copy may be all that is left */
    }
    return fleet_retire(f, &c, err);
}

/* The holders in the catalog take writes, and the other copies of the move go. */
static enum dr_code stay(struct fleet *f, const json_t *record, const struct dr_table_command *c,
                         struct dr_err *err)
{
    struct dr_table_names holders = living_holders(record, c->shard.name);
    struct dr_table_command rest = *c;
    for (uint32_t i = 0; i < holders.count; i++) {
        DR_TRY(fleet_clean(f, c, holders.name[i], err));
    }
    for (uint32_t i = 0; i < c->from.count; i++) {
        if (!dr_table_names_has(&holders, c->from.name[i]) &&
            !dr_table_names_has(&c->dead, c->from.name[i])) {
            rest.drop.name[rest.drop.count++] = c->from.name[i];
        }
    }
    DR_TRY(fleet_fronts_follow(f, c, err));
    return retire(f, record, rest, err);
}

/* Whether the map names exactly the living nodes that the switch leads to. */
static bool is_switched(const json_t *record, const struct dr_table_command *c)
{
    struct dr_table_names holders = living_holders(record, c->shard.name);
    struct dr_table_names to = living(record, &c->to);
    bool is_same = to.count > 0 && to.count == holders.count;
    for (uint32_t i = 0; is_same && i < to.count; i++) {
        is_same = dr_table_names_has(&holders, to.name[i]);
    }
    return is_same;
}

enum dr_code fleet_run_without_down(struct fleet *f, const struct dr_table_command *c,
                                    const char *node, struct dr_err *err)
{
    static const bool is_skipped[DR_TC_COUNT] = {
        [DR_TC_DROP] = true,    [DR_TC_UNCAPTURE] = true, [DR_TC_SOFT_DROP] = true,
        [DR_TC_UNDROP] = true,  [DR_TC_UNEXEC] = true,    [DR_TC_UNFRONT] = true,
        [DR_TC_PUBLISH] = true,
    };
    DR_AUTO(json) json_t *record = json_incref(f->seen.record);
    if (c->verb == DR_TC_RETIRE) {
        DR_TRY(retire(f, record, *c, err));
    } else if (c->verb == DR_TC_CUTBACK || (c->verb == DR_TC_CUTOVER && is_switched(record, c))) {
        DR_TRY(stay(f, record, c, err));
    } else if (!is_skipped[c->verb]) {
        return dr_fail(
            err, DR_REFUSED,
            "%s of %s on %s needs a node that is down; start the job again after the rollback",
            dr_table_verb_name(c->verb), c->shard.name, node);
    }
    return DR_OK;
}

/* --- creations on Manticore in older queues, whose steps are addressed to single nodes --- */

/* Such a step does not name its table, so every table that is held by an operation must agree. */
bool fleet_creation_meets_down(struct fleet *f, const char *node)
{
    DR_AUTO(json) json_t *all = nullptr;
    struct dr_err ignored = {}; /* the command itself meets the same failure */
    size_t stored = 0;
    size_t meeting = 0;
    if (f->catalog->list(f->catalog->arg, &all, &ignored) != DR_OK) {
        return false;
    }
    DR_JSON_EACH (record, all) {
        const char *state = dr_json_get_string(record, "state");
        if (dr_record_node_url(record, node) != nullptr && strcmp(state, "ready") != 0) {
            stored++;
            meeting += strcmp(dr_json_get_string(record, "engine"), "manticore") == 0 &&
                       strcmp(state, "making") == 0 && dr_record_is_down(record, node);
        }
    }
    return stored > 0 && meeting == stored;
}

enum dr_code fleet_create_without_down(const char *node, const char *text, struct dr_err *err)
{
    static const char *const undos[] = {"{\"manticore\":\"delete-cluster\",*",
                                        "{\"manticore\":\"alter-cluster-drop\",*",
                                        "{\"manticore\":*\"only_empty\":true}"};
    for (size_t i = 0; i < sizeof undos / sizeof undos[0]; i++) {
        if (dr_glob_match(undos[i], text)) {
            return DR_OK;
        }
    }
    return dr_fail(err, DR_REFUSED, "node %s is down; start the job again after the rollback",
                   node);
}
