/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the command "plain", which has the steps of `table distribute` and `table undistribute` that
 * concern the ordinary table. The database, not the catalog, knows whether a swap has happened. */
#include <stdio.h>
#include <string.h>

#include "base/fault.h"
#include "engine/queue/queue.h"
#include "shard_admin/plain.h"
#include "tables/runner/fleet_private.h"

constexpr size_t ARENA_BYTES = 16 * 1024;

struct task {
    struct fleet *f;
    const struct dr_table_command *c;
    const char *node;
    json_t *record;
    struct dr_shard_id id; /* of the application's name */
    struct dr_shard_name parked, spare;
    bool has_front;
};

static struct dr_shard_id named(const struct task *t, const char *name)
{
    struct dr_shard_id id = t->id;
    id.name = name;
    return id;
}

static enum dr_code open_node(const struct task *t, const char *node, struct dr_store **out,
                              struct dr_err *err)
{
    return fleet_open_node(t->f, t->id.table, node, out, err);
}

/* --- making and dropping --- */

static enum dr_code make(struct task *t, struct dr_store *s, struct dr_err *err)
{
    const struct dr_shard_id *id = &t->c->shard;
    const struct dr_shard_id model = named(t, dr_json_get_string(t->c->entry, "model"));
    const char *model_node = dr_json_get_string(t->c->entry, "model_node");
    const bool is_plain = dr_plain_is_named(id);
    struct dr_store *source = nullptr;
    DR_AUTO(json) json_t *definition = nullptr;
    DR_TRY(model_node[0] == '\0' ? DR_OK : open_node(t, model_node, &source, err));
    if (source != nullptr) {
        DR_TRY(fleet_note(t->f, model_node,
                          dr_plain_definition(source, &model, id->name, &definition, err)));
    }
    DR_TRY(dr_shard_ensure_as(s, id, dr_json_get_string(t->record, "columns"),
                              dr_json_get_string(t->record, "extra"), definition, err));
    if (is_plain && definition != nullptr) {
        DR_TRY(dr_plain_name_indexes(s, id, err));
    }
    return DR_OK;
}

static enum dr_code fail_in_use(const struct task *t, const char *missing, struct dr_err *err)
{
    return dr_fail(err, DR_CONFLICT, "%s is kept, because the %s %s is gone; put that back",
                   t->c->shard.name, missing, t->id.table);
}

/* Drops the log and a name of the plain table. Under the application's name the table stays. */
static enum dr_code drop_plain(struct task *t, struct dr_store *s, bool is_plain,
                               struct dr_err *err)
{
    const struct dr_shard_id table = named(t, is_plain ? t->id.table : t->parked.text);
    bool has_successor = is_plain || !t->has_front;
    DR_TRY(has_successor ? DR_OK : dr_front_exists(s, &t->id, &has_successor, err));
    if (!has_successor) {
        return fail_in_use(t, "front", err);
    }
    DR_TRY(dr_shard_capture(s, &table, false, err));
    if (is_plain) {
        DR_TRY(dr_plain_name_indexes(s, &table, err));
    }
    return dr_shard_drop(s, &t->c->shard, false, err);
}

static enum dr_code is_on_record(struct dr_store *s, const struct dr_shard_id *id, bool *out,
                                 struct dr_err *err)
{
    struct dr_shard_record *record = nullptr;
    uint32_t count = 0;
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(ARENA_BYTES);
    DR_TRY(dr_shard_records(s, a, &record, &count, err));
    for (uint32_t i = 0; i < count; i++) {
        *out |= strcmp(record[i].name, id->name) == 0 && strcmp(record[i].owner, id->owner) == 0;
    }
    return DR_OK;
}

/* The catalog names the shards as holders, so this asks the plain table's database instead. */
static enum dr_code drop(struct task *t, struct dr_store *s, struct dr_err *err)
{
    const char *home_node = dr_json_get_string(t->c->entry, "home");
    struct dr_store *home = nullptr;
    bool is_ours = false;
    bool is_plain = false;
    DR_TRY(is_on_record(s, &t->c->shard, &is_ours, err));
    if (!is_ours) {
        return DR_OK;
    }
    DR_TRY(open_node(t, home_node, &home, err));
    DR_TRY(fleet_note(t->f, home_node, dr_swap_is_plain(home, &t->id, &is_plain, err)));
    if (dr_plain_is_named(&t->c->shard)) {
        return drop_plain(t, s, is_plain, err);
    }
    return is_plain ? dr_shard_drop(s, &t->c->shard, false, err)
                    : fail_in_use(t, "ordinary table", err);
}

static enum dr_code attach(struct task *t, struct dr_store *s, struct dr_err *err)
{
    const bool is_on = strcmp(dr_json_get_string(t->c->entry, "action"), "attach") == 0;
    return dr_plain_attach(s, &t->id, json_object_get(t->c->entry, "obstacles"), is_on, err);
}

/* --- the swap --- */

struct passage {
    struct task *task;
    struct dr_swap swap;
    const json_t *shards, *from, *to;
    char model_name[DR_LAYOUT_NAME_BYTES];
};

/* Without a front, the writers of the shards are refused from here on. */
static enum dr_code drain(void *arg, struct dr_err *err)
{
    const struct passage *p = arg;
    const struct task *t = p->task;
    const dr_mono_ms until = dr_mono_now() + (dr_mono_ms)t->c->fence_ms;
    if (!t->has_front && p->swap.is_to_plain) {
        DR_TRY(table_layout_each(t->f, &t->id, p->shards, TABLE_LAYOUT_FENCE, until, err));
    }
    return table_layout_drain(t->f, &t->id, p->from, p->to, until, err);
}

/* The copy may have taken hours, in which a migration has run. */
static enum dr_code check_unchanged(const struct passage *p, struct dr_err *err)
{
    const struct task *t = p->task;
    const struct dr_shard_id plain = named(t, p->swap.is_to_plain ? t->parked.text : t->id.table);
    const struct dr_shard_id shard = named(t, p->model_name);
    DR_AUTO(json) json_t *one = nullptr;
    DR_AUTO(json) json_t *other = nullptr;
    DR_AUTO(json) json_t *obstacles = nullptr;
    DR_TRY(dr_plain_describe(p->swap.store, &plain, &one, err));
    DR_TRY(dr_plain_describe(p->swap.model, &shard, &other, err));
    if (!json_equal(json_object_get(one, "shape"), json_object_get(other, "shape"))) {
        return dr_fail(err, DR_CONFLICT,
                       "the columns or indexes of %s were changed during the copy", t->id.table);
    }
    if (t->has_front) {
        DR_TRY(dr_plain_obstacles(p->swap.store, &t->id, &obstacles, err));
    }
    DR_JSON_EACH (found, obstacles) {
        if (json_string_length(json_object_get(found, "off")) > 0 ||
            json_object_get(found, "off") == nullptr) {
            return dr_fail(err, DR_CONFLICT, "%s was given %s during the copy", t->id.table,
                           dr_json_get_string(found, "name"));
        }
    }
    return DR_OK;
}

static enum dr_code note_loss(const struct task *t, const char *what, struct dr_err *err)
{
    char text[DR_REASON_BYTES];
    (void)snprintf(text, sizeof text, "%s does not keep %s; add it again if you need it",
                   t->id.table, what);
    return t->f->queue == nullptr
               ? DR_OK
               : dr_queue_note(t->f->queue, t->f->op_id, DR_NOTE_WARNING, text, err);
}

static enum dr_code check_unbound(const struct task *t, const json_t *obstacles, struct dr_err *err)
{
    DR_JSON_EACH (one, obstacles) {
        if (dr_json_get_flag(one, "bound") || (!t->has_front && dr_json_get_flag(one, "follows"))) {
            return dr_fail(err, DR_CONFLICT,
                           "%s would keep using the old table; drop it, repeat the rollback, and "
                           "create it again",
                           dr_json_get_string(one, "name"));
        }
    }
    return DR_OK;
}

/* Lists in the operation's report what only the table in use has. */
static enum dr_code note_losses(const struct passage *p, struct dr_err *err)
{
    const struct task *t = p->task;
    const struct dr_swap *w = &p->swap;
    const struct dr_shard_id next = named(t, w->is_to_plain ? t->parked.text : p->model_name);
    DR_AUTO(json) json_t *leaving = nullptr;
    DR_AUTO(json) json_t *coming = nullptr;
    DR_AUTO(json) json_t *obstacles = nullptr;
    DR_TRY(dr_plain_describe(w->store, &t->id, &leaving, err));
    DR_TRY(dr_plain_describe(w->is_to_plain ? w->store : w->model, &next, &coming, err));
    DR_TRY(dr_plain_obstacles(w->store, &t->id, &obstacles, err));
    DR_TRY(check_unbound(t, obstacles, err));
    const json_t *traits = json_object_get(leaving, "traits");
    for (size_t i = 0; i < json_array_size(traits); i++) {
        const char *trait = json_string_value(json_array_get(traits, i));
        DR_TRY(dr_record_lists(coming, "traits", trait) ? DR_OK : note_loss(t, trait, err));
    }
    DR_JSON_EACH (one, obstacles) {
        const json_t *off = json_object_get(one, "off");
        if ((off == nullptr || json_string_length(off) > 0) &&
            !(t->has_front && dr_plain_is_carried(one))) {
            DR_TRY(note_loss(t, dr_json_get_string(one, "name"), err));
        }
    }
    return DR_OK;
}

/* A node may have failed over since the front was parked. */
static enum dr_code renew_front(const struct task *t, struct dr_err *err)
{
    const struct dr_table_command c = {.verb = DR_TC_FRONT, .shard = named(t, t->spare.text)};
    return fleet_front(t->f, &c, t->node, err);
}

static enum dr_code open_passage(struct passage *p, struct dr_err *err)
{
    const struct task *t = p->task;
    const char *model_node = json_string_value(json_array_get(dr_layout_holders(p->shards, 0), 0));
    DR_TRY(open_node(t, t->node, &p->swap.store, err));
    return open_node(t, model_node, &p->swap.model, err);
}

static enum dr_code catch_up_and_swap(struct passage *p, struct task *t, struct dr_err *err)
{
    DR_TRY(table_layout_catch_up(t->f, &t->id, p->from, p->to, err));
    DR_TRY(open_passage(p, err));
    t->f->is_lending = true;
    enum dr_code rc = dr_swap_run(&p->swap, err);
    t->f->is_lending = false;
    return rc;
}

static enum dr_code pass(struct passage *p, struct dr_err *err)
{
    struct task *t = p->task;
    DR_TRY(t->has_front && !p->swap.is_to_plain ? renew_front(t, err) : DR_OK);
    DR_TRY(open_passage(p, err));
    if (!p->swap.is_undo) {
        DR_TRY(check_unchanged(p, err));
    }
    if (p->swap.is_to_plain ? t->has_front : p->swap.is_undo) {
        DR_TRY(note_losses(p, err));
    }
    DR_TRY(dr_shard_open(dr_record_node_url(t->record, t->node), &p->swap.second, nullptr, err));
    enum dr_code rc = catch_up_and_swap(p, t, err);
    dr_store_close(p->swap.second);
    return rc;
}

/* Without a front, the shards take writes unless the plain table does. */
static enum dr_code settle_without_front(struct passage *p, struct dr_err *err)
{
    const struct task *t = p->task;
    bool is_plain = false;
    DR_TRY(open_node(t, t->node, &p->swap.store, err));
    DR_TRY(dr_swap_is_plain(p->swap.store, &t->id, &is_plain, err));
    if (!is_plain) {
        return table_layout_each(t->f, &t->id, p->shards, TABLE_LAYOUT_UNFENCE, 0, err);
    }
    DR_TRY(open_passage(p, err));
    return dr_swap_copy_grants(&p->swap, err);
}

static enum dr_code swap(struct task *t, struct dr_store *s, struct dr_err *err)
{
    const bool is_to_plain = dr_json_get_flag(t->c->entry, "to_plain");
    const json_t *shards = json_object_get(t->c->entry, "shards");
    DR_AUTO(json)
    json_t *plain = json_pack("{s:s,s:[[s]]}", "table", is_to_plain ? t->parked.text : t->id.table,
                              "holders", t->node);
    struct passage p = {.task = t,
                        .swap = {.id = t->id,
                                 .is_to_plain = is_to_plain,
                                 .is_undo = dr_json_get_flag(t->c->entry, "undo"),
                                 .has_front = t->has_front,
                                 .drain = drain},
                        .shards = shards,
                        .from = is_to_plain ? shards : plain,
                        .to = is_to_plain ? plain : shards};
    bool is_plain = false;
    struct dr_err later;
    p.swap.arg = &p;
    p.swap.model_name = p.model_name;
    dr_layout_name(shards, 0, p.model_name);
    enum dr_code rc =
        plain == nullptr ? dr_fail_text(err) : dr_swap_is_plain(s, &t->id, &is_plain, err);
    if (rc == DR_OK && is_plain != is_to_plain) {
        rc = pass(&p, err);
    }
    if (rc == DR_OK && p.swap.is_undo && t->has_front &&
        (rc = open_node(t, t->node, &s, err)) == DR_OK) {
        const struct dr_shard_id left = named(t, is_to_plain ? t->spare.text : t->parked.text);
        rc = dr_plain_carry(s, &left, err);
    }
    if (rc != DR_OK) { /* whichever node it was; this also ends its locks */
        table_close_nodes(t->f);
    }
    if (!t->has_front) {
        enum dr_code settled = settle_without_front(&p, rc == DR_OK ? err : &later);
        rc = rc != DR_OK ? rc : settled;
    }
    return rc;
}

/* --- the command --- */

static const struct action {
    const char *name;
    enum dr_code (*run)(struct task *t, struct dr_store *s, struct dr_err *err);
} actions[] = {
    {"make", make}, {"drop", drop}, {"detach", attach}, {"attach", attach}, {"swap", swap},
};

static enum dr_code pass_point(const struct action *a, const char *suffix, struct dr_err *err)
{
    char point[64];
    (void)snprintf(point, sizeof point, "fleet.plain.%s%s", a->name, suffix);
    return dr_fault_pass(point, err);
}

static enum dr_code run_action(struct task *t, const struct action *a, struct dr_err *err)
{
    struct dr_store *s = nullptr;
    if (a->run == drop && dr_record_is_down(t->record, t->node)) {
        return DR_OK;
    }
    DR_TRY(pass_point(a, "", err));
    DR_TRY(open_node(t, t->node, &s, err));
    DR_TRY(fleet_note(t->f, t->node, a->run(t, s, err)));
    return pass_point(a, ".done", err);
}

static enum dr_code run_if_held(struct fleet *f, struct task *t, const struct action *a,
                                struct dr_err *err)
{
    DR_TRY(fleet_read_record(f, t->id.table, &t->record, err));
    if (strcmp(dr_json_get_string(t->record, "operation"), t->id.operation) != 0) {
        return dr_fail(err, DR_CONFLICT, "table %s is no longer locked by this operation",
                       t->id.table);
    }
    t->has_front = strcmp(dr_json_get_string(t->record, "routing"), "front") == 0;
    return run_action(t, a, err);
}

enum dr_code table_plain_run(struct fleet *f, const struct dr_table_command *c, const char *node,
                             struct dr_err *err)
{
    struct task t = {.f = f, .c = c, .node = node, .id = c->shard};
    const struct action *a = nullptr;
    for (size_t i = 0; i < sizeof actions / sizeof *actions; i++) {
        a = strcmp(actions[i].name, dr_json_get_string(c->entry, "action")) == 0 ? &actions[i] : a;
    }
    if (a == nullptr) {
        return dr_fail(err, DR_INPUT, "command.entry.action is not known");
    }
    t.id.name = t.id.table;
    t.id.lock_ms = (uint32_t)c->fence_ms / DR_SWAP_LOCK_SHARE;
    t.parked = dr_shard_stem(t.id.table, DR_PARKED_PLAIN);
    t.spare = dr_shard_stem(t.id.table, DR_FRONT_SPARE);
    enum dr_code rc = run_if_held(f, &t, a, err);
    json_decref(t.record);
    return rc;
}
