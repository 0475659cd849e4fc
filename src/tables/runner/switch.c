/* SPDX-License-Identifier: Apache-2.0 */
/* Switches a table from one layout to another, and back. Both directions are the same procedure:
 * the tables in use are fenced before their logs are applied to the end, and the other tables
 * already keep the logs that lead back. A failure before the catalog changes lets writes go on;
 * after that the step only goes forward. It can be repeated after a crash at any line. */
#include <string.h>

#include "base/fault.h"
#include "tables/runner/fleet_private.h"

struct turn {
    struct fleet *f;
    const struct dr_table_command *c;
    bool is_back;
    bool is_pointed;   /* this try has pointed the fronts at `to` */
    json_t *from, *to; /* in the direction of this command */
    json_t *record;
};

static bool is_in_use(const json_t *record, const json_t *layout)
{
    char name[DR_LAYOUT_NAME_BYTES];
    dr_layout_name(layout, 0, name);
    return dr_record_shard(record, name) != nullptr;
}

static enum dr_code read_record(struct turn *t, struct dr_err *err)
{
    const struct dr_shard_id *id = &t->c->shard;
    json_decref(t->record);
    DR_TRY(fleet_read_record(t->f, id->table, &t->record, err));
    if (strcmp(dr_json_get_string(t->record, "uuid"), id->owner) != 0 ||
        strcmp(dr_json_get_string(t->record, "operation"), id->operation) != 0 ||
        is_in_use(t->record, t->from) == is_in_use(t->record, t->to)) {
        return dr_fail(err, DR_CONFLICT, "table %s is no longer locked by this operation",
                       id->table);
    }
    return DR_OK;
}

static bool has_turned(void *arg)
{
    struct turn *t = arg;
    return read_record(t, nullptr) == DR_OK && is_in_use(t->record, t->to);
}

static json_t *make_entry(const struct turn *t, const json_t *from, const json_t *to)
{
    const struct dr_shard_id *id = &t->c->shard;
    return json_pack("{s:i, s:s, s:s, s:s, s:s, s:s, s:s, s:O, s:O}", "v", 1, "op", "table_layout",
                     "name", id->table, "uuid", id->owner, "operation", id->operation, "from",
                     dr_json_get_string(from, "stem"), "to", dr_json_get_string(to, "stem"), "rf",
                     json_object_get(to, "rf"), "holders", json_object_get(to, "holders"));
}

/* Reads the record when no proposal of an earlier try, in either direction, can still change it. */
static enum dr_code find_location(struct turn *t, struct dr_err *err)
{
    DR_TRY(table_settle_proposals(t->f, make_entry(t, t->from, t->from), err));
    return read_record(t, err);
}

static enum dr_code each(const struct turn *t, const json_t *layout,
                         enum table_layout_action action, struct dr_err *err)
{
    return table_layout_each(t->f, &t->c->shard, layout, action, 0, err);
}

/* When all old tables are rebuilt, nothing that was logged is needed. Dropping them is therefore
 * the user's way back after a TRUNCATE or a lost log. */
static enum dr_code restart_logs_if_all_gone(const struct turn *t, struct dr_err *err)
{
    enum dr_code rc = each(t, t->to, TABLE_LAYOUT_CHECK_GONE, err);
    if (rc == DR_EXISTS) {
        dr_err_clear(err);
        return DR_OK;
    }
    DR_TRY(rc);
    DR_TRY(each(t, t->from, TABLE_LAYOUT_UNCAPTURE, err));
    return each(t, t->from, TABLE_LAYOUT_CAPTURE, err);
}

/* Old tables are held without their logs, and stay fenced until the catalog names them. */
static enum dr_code prepare(const struct turn *t, struct dr_err *err)
{
    DR_TRY(t->is_back ? restart_logs_if_all_gone(t, err) : DR_OK);
    DR_TRY(each(t, t->from, TABLE_LAYOUT_CHECK_LOG, err));
    if (t->is_back) {
        DR_TRY(table_rebuild_missing(t->f, &t->c->shard, t->from, t->to, err));
        DR_TRY(each(t, t->to, TABLE_LAYOUT_UNDROP, err));
    } else { /* no map names them; a switch back has left them fenced */
        DR_TRY(each(t, t->to, TABLE_LAYOUT_UNFENCE, err));
    }
    DR_TRY(each(t, t->to, TABLE_LAYOUT_CAPTURE, err));
    DR_TRY(each(t, t->from, TABLE_LAYOUT_ARM, err));
    DR_TRY(table_layout_catch_up(t->f, &t->c->shard, t->from, t->to, err));
    return dr_fault_pass("fleet.switch.prepared", err);
}

static enum dr_code stop_writes(const struct turn *t, struct dr_err *err)
{
    const struct dr_shard_id *id = &t->c->shard;
    const dr_mono_ms until = dr_mono_now() + (dr_mono_ms)t->c->fence_ms;
    DR_TRY(fleet_fronts_lock(t->f, id, until, err));
    DR_TRY(table_layout_each(t->f, id, t->from, TABLE_LAYOUT_FENCE, until, err));
    DR_TRY(dr_fault_pass("fleet.switch.fenced", err));
    DR_TRY(table_layout_drain(t->f, id, t->from, t->to, until, err));
    return dr_fault_pass("fleet.switch.followed", err);
}

static enum dr_code publish(const struct turn *t, struct dr_err *err)
{
    DR_JSON_EACH (node, json_object_get(t->record, "nodes")) {
        if (!dr_json_get_flag(node, "front") && !dr_json_get_flag(node, "down")) {
            DR_TRY(fleet_publish(t->f, &t->c->shard, dr_json_get_string(node, "name"), err));
        }
    }
    return DR_OK;
}

/* Lets writes go to the layout that the catalog names. */
static enum dr_code open_layout(const struct turn *t, const json_t *layout, struct dr_err *err)
{
    DR_TRY(each(t, layout, TABLE_LAYOUT_UNFENCE, err));
    DR_TRY(dr_fault_pass("fleet.switch.unfenced", err));
    if (!t->is_pointed) {
        DR_TRY(fleet_fronts_follow(t->f, t->c, err));
    }
    DR_TRY(dr_fault_pass("fleet.switch.pointed", err));
    return publish(t, err);
}

/* The old tables are renamed, so that no reader gets their rows. After a switch back, the new ones
 * are dropped by the undo of the steps that made them. */
static enum dr_code settle(const struct turn *t, struct dr_err *err)
{
    DR_TRY(open_layout(t, t->to, err));
    if (t->is_back) {
        return DR_OK;
    }
    DR_TRY(each(t, t->from, TABLE_LAYOUT_UNCAPTURE, err));
    DR_TRY(dr_fault_pass("fleet.switch.uncaptured", err));
    return each(t, t->from, TABLE_LAYOUT_SOFT_DROP, err);
}

/* Calls the switch off. If that fails, the step's retry or undo removes the fences. */
static void let_go(const struct turn *t, struct dr_err *err)
{
    struct dr_err other;
    if (each(t, t->from, TABLE_LAYOUT_UNFENCE, &other) != DR_OK) {
        dr_wrap(err, "writes may still be blocked, too (%.120s)", other.msg);
    }
}

static enum dr_code stop_and_agree(struct turn *t, bool *is_open, struct dr_err *err)
{
    DR_TRY(stop_writes(t, err));
    return table_agree(t->f, make_entry(t, t->from, t->to), has_turned, t, is_open, err);
}

/* A try that died may have left the tables fenced, and the fronts on the other layout. */
static enum dr_code turn_over(struct turn *t, struct dr_err *err)
{
    bool is_open = false;
    DR_TRY(t->is_back ? open_layout(t, t->from, err) : each(t, t->from, TABLE_LAYOUT_UNFENCE, err));
    DR_TRY(prepare(t, err));
    enum dr_code rc = stop_and_agree(t, &is_open, err);
    if (rc != DR_OK && !is_open) {
        let_go(t, err);
    }
    DR_TRY(rc);
    DR_TRY(dr_fault_pass("fleet.switch.switched", err));
    if (t->is_back) {
        DR_TRY(each(t, t->to, TABLE_LAYOUT_ARM, err));
    }
    /* the least that writers need; the rest is done while they work */
    DR_TRY(fleet_fronts_follow(t->f, t->c, err));
    t->is_pointed = true;
    return settle(t, err);
}

static enum dr_code run_turn(struct turn *t, struct dr_err *err)
{
    DR_TRY(find_location(t, err));
    if (is_in_use(t->record, t->to)) {
        return settle(t, err);
    }
    /* As in down.c, a switch is not taken back without one of its nodes. */
    if (t->is_back && (table_layout_down_node(t->record, t->from) != nullptr ||
                       table_layout_down_node(t->record, t->to) != nullptr)) {
        return open_layout(t, t->from, err);
    }
    return turn_over(t, err);
}

enum dr_code table_switch_layout(struct fleet *f, const struct dr_table_command *c,
                                 struct dr_err *err)
{
    const bool is_back = c->verb == DR_TC_SWITCH_BACK;
    struct turn t = {.f = f,
                     .c = c,
                     .is_back = is_back,
                     .from = is_back ? c->to_layout : c->from_layout,
                     .to = is_back ? c->from_layout : c->to_layout};
    enum dr_code rc = run_turn(&t, err);
    json_decref(t.record);
    return rc;
}
