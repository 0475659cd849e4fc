/* SPDX-License-Identifier: Apache-2.0 */
/* Checks commands before they are stored and before a rollback command is run. It
 * changes nothing. */
#include <string.h>

#include "tables/manticore/copies.h"
#include "tables/runner/fleet_private.h"

/* Checks that the command's object exists. What is already gone needs no undo. */
static enum dr_code check_thing(const struct dr_table_command *c,
                                const struct dr_shard_facts *facts, const char *node,
                                struct dr_err *err)
{
    bool is_there = facts->exists || facts->is_soft_dropped || facts->is_owned;
    switch (c->verb) {
    case DR_TC_DROP:
        is_there = facts->exists || facts->is_owned;
        break;
    case DR_TC_UNCAPTURE:
        is_there = dr_shard_has_log(facts);
        break;
    case DR_TC_UNDROP:
        if (!facts->is_soft_dropped && !(facts->exists && facts->is_owned)) {
            return dr_fail(err, DR_CONFLICT,
                           "node %s: the old table of shard %s is gone, so its rows cannot be put "
                           "back; restore drover_held_%s from a backup, or create it empty with "
                           "the comment '" DR_SHARD_STAMP "%s'",
                           node, c->shard.name, c->shard.name, c->shard.owner);
        }
        is_there = facts->is_soft_dropped || facts->has_soft_dropped_record;
        break;
    case DR_TC_CAPTURE:
    case DR_TC_COPY:
    case DR_TC_FOLLOW:
    case DR_TC_VERIFY:
    case DR_TC_SOFT_DROP:
        break;
    case DR_TC_CATALOG:
    case DR_TC_ENSURE:
    case DR_TC_CUTOVER:
    case DR_TC_CUTBACK:
    case DR_TC_WAIT_UNTIL:
    case DR_TC_RETIRE:
    case DR_TC_CLEAN:
    case DR_TC_EXEC:
    case DR_TC_UNEXEC:
    case DR_TC_FRONT:
    case DR_TC_UNFRONT:
    case DR_TC_PUBLISH:
    case DR_TC_ADOPT:
    case DR_TC_GIVE_UP:
    case DR_TC_SPREAD:
    case DR_TC_SPREAD_LOG:
    case DR_TC_SPREAD_VERIFY:
    case DR_TC_SWITCH:
    case DR_TC_SWITCH_BACK:
    case DR_TC_PLAIN:
    case DR_TC_COUNT:
        return DR_OK;
    }
    return is_there ? DR_OK
                    : dr_fail(err, DR_NOT_FOUND, "node %s: there is nothing to %s of shard %s",
                              node, dr_table_verb_name(c->verb), c->shard.name);
}

static enum dr_code check_on(struct fleet *f, const struct dr_table_command *c, const char *node,
                             struct dr_err *err)
{
    struct dr_store *s = nullptr;
    struct dr_shard_facts facts;
    DR_TRY(fleet_open_node(f, c->shard.table, node, &s, err));
    DR_TRY(fleet_note(f, node, dr_shard_facts(s, &c->shard, &facts, err)));
    return check_thing(c, &facts, node, err);
}

static enum dr_code check_all_on(struct fleet *f, const struct dr_table_command *c,
                                 const struct dr_table_names *names, struct dr_err *err)
{
    for (uint32_t i = 0; i < names->count; i++) {
        if (!dr_table_names_has(&c->dead, names->name[i])) {
            DR_TRY(check_on(f, c, names->name[i], err));
        }
    }
    return DR_OK;
}

/* An entry that makes a record needs none; all others work on one. */
static enum dr_code check_record(struct fleet *f, const json_t *entry, struct dr_err *err)
{
    DR_AUTO(json) json_t *record = nullptr;
    if (strcmp(dr_json_get_string(entry, "op"), "table_reserve") == 0) {
        return DR_OK;
    }
    DR_TRY(fleet_read_record(f, dr_json_get_string(entry, "name"), &record, err));
    if (strcmp(dr_json_get_string(record, "uuid"), dr_json_get_string(entry, "uuid")) != 0) {
        return dr_fail(err, DR_NOT_FOUND, "table %s has been replaced by another of that name",
                       dr_json_get_string(entry, "name"));
    }
    return DR_OK;
}

static enum dr_code check_now(struct fleet *f, const struct dr_table_command *c, const char *node,
                              struct dr_err *err)
{
    switch (c->verb) {
    case DR_TC_CATALOG:
        return check_record(f, c->entry, err);
    case DR_TC_CUTOVER:
    case DR_TC_CUTBACK:
        DR_TRY(check_all_on(f, c, &c->to, err));
        return check_all_on(f, c, &c->from, err);
    case DR_TC_COPY:
    case DR_TC_FOLLOW:
    case DR_TC_VERIFY:
        DR_TRY(check_on(f, c, c->source, err));
        return check_all_on(f, c, &c->to, err);
    case DR_TC_RETIRE:
        return check_all_on(f, c, &c->drop, err);
    case DR_TC_WAIT_UNTIL:
    case DR_TC_CLEAN: /* its node may be down for a long time */
    case DR_TC_EXEC:
    case DR_TC_UNEXEC:
    case DR_TC_FRONT:
    case DR_TC_UNFRONT:
    case DR_TC_PUBLISH:
    case DR_TC_ADOPT:
    case DR_TC_GIVE_UP:
    case DR_TC_SPREAD:
    case DR_TC_SPREAD_LOG:
    case DR_TC_SPREAD_VERIFY:
    case DR_TC_SWITCH:
    case DR_TC_SWITCH_BACK:
    case DR_TC_PLAIN:
        return DR_OK;
    case DR_TC_ENSURE:
    case DR_TC_DROP:
    case DR_TC_CAPTURE:
    case DR_TC_UNCAPTURE:
    case DR_TC_SOFT_DROP:
    case DR_TC_UNDROP:
    case DR_TC_COUNT:
        break;
    }
    return check_on(f, c, node, err);
}

/* The node's store checks its own commands. An unknown or silent node cannot be asked beforehand.
 */
static enum dr_code check_other(struct fleet *f, const char *node, const char *text, bool is_now,
                                struct dr_err *err)
{
    struct dr_store *s = nullptr;
    if (strcmp(node, DR_TABLE_CATALOG_NODE) == 0) {
        return dr_fail(err, DR_INPUT, "\"%.60s\" is not a command for the catalog", text);
    }
    enum dr_code rc = fleet_open_node(f, nullptr, node, &s, err);
    if (!is_now && (rc == DR_NOT_FOUND || rc == DR_UNREACHABLE)) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc == DR_OK ? fleet_note(f, node, dr_store_check(s, FLEET_INNER_NODE, text, is_now, err))
                       : rc;
}

/* These commands look at the nodes when they run. */
static enum dr_code check_copies(const char *text, struct dr_err *err)
{
    struct dr_copies_command c;
    DR_AUTO(json) json_t *root = nullptr;
    return dr_copies_decode(text, &root, &c, err);
}

enum dr_code fleet_check(void *impl, const char *node, const char *text, bool is_now,
                         struct dr_err *err)
{
    struct fleet *f = impl;
    DR_AUTO(table_command) struct dr_table_command c = {};
    if (dr_copies_is_command(text)) {
        return check_copies(text, err);
    }
    if (!dr_table_is_command(text)) {
        return fleet_creation_meets_down(f, node) ? DR_OK : check_other(f, node, text, is_now, err);
    }
    DR_TRY(dr_table_command_decode(text, &c, err));
    if (c.shard.name != nullptr) {
        DR_TRY(dr_shard_check_name(c.shard.name, err));
    }
    DR_TRY(fleet_check_place(&c, node, err));
    return is_now && !fleet_meets_down(f, &c, node) ? check_now(f, &c, node, err) : DR_OK;
}
