/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the fronts of a table in line with the catalog. They are locked in the order of their names
 * before a shard is fenced, so their users wait for a switch and never meet the fence. */
#include <string.h>

#include "base/json_build.h"
#include "base/set.h"
#include "engine/queue/queue.h"
#include "tables/runner/fleet_private.h"

enum action { MAKE, DROP, LOCK, POINT, ADVANCE, CHECK_ROWS };

/* Statements that try to connect to a dead primary keep the front busy until they time out. */
constexpr int64_t UPDATE_WAIT_MS = 20000;

/* The work need not wait for the counter, so a server that hangs gets a twentieth of its time. */
constexpr int COUNTER_REST_FACTOR = 20;

static bool is_front_in_use(const json_t *node)
{
    return dr_json_get_flag(node, "front") && !dr_json_get_flag(node, "down");
}

static const json_t *first_front(const json_t *record)
{
    const json_t *nodes = json_object_get(record, "nodes");
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        if (is_front_in_use(json_array_get(nodes, i))) {
            return json_array_get(nodes, i);
        }
    }
    return nullptr;
}

static bool is_new(const json_t *record, const json_t *node)
{
    return dr_json_get_flag(node, "coming") ||
           strcmp(dr_json_get_string(record, "state"), "making") == 0;
}

static const char *shard_name(const json_t *record, size_t shard)
{
    return dr_json_get_string(json_array_get(json_object_get(record, "shards"), shard), "table");
}

static const char *first_holder(const json_t *record, size_t shard)
{
    const json_t *one = json_array_get(json_object_get(record, "shards"), shard);
    return json_string_value(json_array_get(json_object_get(one, "holders"), 0));
}

static const char *table_of_front(const struct dr_shard_id *id)
{
    return dr_shard_is_whole(id, DR_FRONT_SPARE) ? id->name : id->table;
}

/* The caller releases the three lists, which are NULL if a text is not UTF-8. */
static struct dr_front describe(const json_t *record, const struct dr_shard_id *id,
                                const char *name)
{
    struct dr_front front = {.id = *id,
                             .tables = json_array(),
                             .urls = json_array(),
                             .node_urls = json_array(),
                             .is_alone = true};
    const json_t *nodes = json_object_get(record, "nodes");
    front.id.name = table_of_front(id);
    for (size_t i = 0; i < dr_json_get_length(record, "shards"); i++) {
        dr_json_push(&front.tables, json_string(shard_name(record, i)));
        dr_json_push(&front.urls, json_string(dr_record_node_url(record, first_holder(record, i))));
    }
    DR_JSON_EACH (node, nodes) {
        if (!dr_json_get_flag(node, "front")) {
            dr_json_push(&front.node_urls, json_string(dr_json_get_string(node, "url")));
        } else if (strcmp(dr_json_get_string(node, "name"), name) != 0 &&
                   !(dr_json_get_flag(node, "down") && dr_json_get_flag(node, "leaving"))) {
            front.is_alone = false;
        }
    }
    return front;
}

/* Reads the record anew: another shard may have moved while this one waited for the lock. */
static enum dr_code act(struct fleet *f, const struct dr_shard_id *id, const char *node,
                        enum action action, dr_mono_ms wait_ms, struct dr_err *err)
{
    DR_AUTO(json) json_t *record = nullptr;
    struct dr_store *s = nullptr;
    struct dr_store *model = nullptr;
    DR_TRY(fleet_read_record(f, id->table, &record, err));
    struct dr_front front = describe(record, id, node);
    enum dr_code rc = front.tables == nullptr || front.urls == nullptr || front.node_urls == nullptr
                          ? dr_fail_nomem(err)
                          : fleet_open_node(f, id->table, node, &s, err);
    if (rc == DR_OK && action == MAKE) {
        /* A front that is there already needs no model. */
        if (fleet_open_node(f, id->table, first_holder(record, 0), &model, err) != DR_OK) {
            model = nullptr;
        }
    }
    if (rc != DR_OK) {
        goto out;
    }
    switch (action) {
    case MAKE:
        rc = dr_front_make(s, &front, model, err);
        break;
    case DROP:
        rc = dr_front_drop(s, &front, err);
        break;
    case LOCK:
        rc = dr_front_lock(s, &front, wait_ms < 1 ? 1 : (uint32_t)wait_ms, err);
        break;
    case POINT:
        rc = dr_front_point(s, &front, err);
        break;
    case ADVANCE:
        rc = dr_front_advance_sequences(s, &front.id, err);
        break;
    case CHECK_ROWS:
        rc = dr_front_check_rows(s, &front, err);
        break;
    }
out:
    if (rc != DR_OK) {
        dr_wrap(err, "%s", node);
        fleet_close_node(f, node); /* which releases its lock */
    }
    json_decref(front.tables);
    json_decref(front.urls);
    json_decref(front.node_urls);
    return rc;
}

enum dr_code fleet_fronts_lock(struct fleet *f, const struct dr_shard_id *id, dr_mono_ms until,
                               struct dr_err *err)
{
    if (f->locked_record != nullptr) {
        return DR_OK;
    }
    DR_TRY(fleet_read_record(f, id->table, &f->locked_record, err));
    DR_JSON_EACH (node, json_object_get(f->locked_record, "nodes")) {
        if (!is_front_in_use(node)) {
            continue;
        }
        if (f->locked.count == DR_TABLE_NAMES_MAX) {
            return dr_fail(err, DR_CORRUPT, "table %s has too many routers", id->table);
        }
        f->locked.name[f->locked.count++] = dr_json_get_string(node, "name");
        DR_TRY(act(f, id, dr_json_get_string(node, "name"), LOCK, until - dr_mono_now(), err));
    }
    return DR_OK;
}

void fleet_fronts_unlock(struct fleet *f)
{
    for (uint32_t i = 0; i < f->node_count; i++) {
        if (dr_table_names_has(&f->locked, f->node[i].name)) {
            dr_front_unlock(f->node[i].store);
        }
    }
    json_decref(f->locked_record);
    f->locked_record = nullptr;
    f->locked.count = 0;
}

/* A table with a counter has one front. NULL if that would wait for a node that is down. */
static const char *counting_front(const json_t *record)
{
    const json_t *front = first_front(record);
    const char *engine = dr_table_engine_of(dr_json_get_string(front, "url"));
    bool is_ready = engine != nullptr && strcmp(engine, "mysql") == 0;
    for (size_t i = 0; is_ready && i < dr_json_get_length(record, "shards"); i++) {
        is_ready = !dr_record_is_down(record, first_holder(record, i));
    }
    return is_ready ? dr_json_get_string(front, "name") : nullptr;
}

void fleet_fronts_start_counter(struct fleet *f, const struct dr_shard_id *id)
{
    DR_AUTO(json) json_t *record = nullptr;
    const dr_mono_ms began = dr_mono_now();
    if (began < f->counter_rests_until ||
        fleet_read_record(f, id->table, &record, nullptr) != DR_OK) {
        return;
    }
    const char *front = counting_front(record);
    struct dr_shard_id table = *id;
    struct dr_store *s = nullptr;
    table.name = id->table;
    if (front != nullptr && fleet_open_node(f, id->table, front, &s, nullptr) == DR_OK) {
        (void)fleet_note(f, front, dr_front_start_counter(s, &table, nullptr));
    }
    const dr_mono_ms took = dr_mono_now() - began;
    if (took >= (dr_mono_ms)DR_FRONT_COUNTER_WAIT_S * 1000) { /* a server hangs */
        f->counter_rests_until = began + COUNTER_REST_FACTOR * took;
    }
}

enum dr_code fleet_fronts_follow(struct fleet *f, const struct dr_table_command *c,
                                 struct dr_err *err)
{
    enum dr_code rc = fleet_fronts_lock(f, &c->shard, dr_mono_now() + (dr_mono_ms)c->fence_ms, err);
    for (uint32_t i = f->locked.count; rc == DR_OK && i > 0; i--) {
        rc = act(f, &c->shard, f->locked.name[i - 1], POINT, 0, err);
    }
    fleet_fronts_unlock(f);
    if (rc == DR_OK) {
        fleet_fronts_start_counter(f, &c->shard);
    }
    return rc;
}

static enum dr_code reach(struct fleet *f, const struct dr_shard_id *id, const char *front_name,
                          const json_t *node, struct dr_err *err)
{
    struct dr_store *s = nullptr;
    const struct dr_front front = {.id = *id};
    enum dr_code rc = fleet_open_node(f, id->table, front_name, &s, err);
    if (rc == DR_OK) {
        rc = dr_front_reach(s, &front, dr_json_get_string(node, "url"), err);
    }
    if (rc != DR_OK) {
        dr_wrap(err, "%s cannot reach node %s", front_name, dr_json_get_string(node, "name"));
        fleet_close_node(f, front_name);
    }
    return rc;
}

enum dr_code fleet_fronts_reach(struct fleet *f, const json_t *record, const struct dr_shard_id *id,
                                const char *node, struct dr_err *err)
{
    const json_t *nodes = json_object_get(record, "nodes");
    DR_JSON_EACH (front, nodes) {
        if (is_front_in_use(front)) {
            DR_TRY(reach(f, id, dr_json_get_string(front, "name"),
                         dr_record_find(nodes, "name", node), err));
        }
    }
    return DR_OK;
}

static enum dr_code facts_on(struct fleet *f, const struct dr_shard_id *id, const char *node,
                             const char *table, json_t **out, struct dr_err *err)
{
    struct dr_store *s = nullptr;
    DR_TRY(fleet_open_node(f, id->table, node, &s, err));
    return fleet_note(f, node, dr_front_describe(s, table, out, err));
}

/* A column without a collation takes that of its database. A front would then compare and sort
 * other than the node does. */
static enum dr_code match(struct fleet *f, const struct dr_shard_id *id, const json_t *front,
                          const char *node, const char *shard, struct dr_err *err)
{
    DR_AUTO(json) json_t *facts = nullptr;
    DR_TRY(facts_on(f, id, node, shard, &facts, err));
    if (dr_front_compare(front, facts, false, err) != DR_OK) {
        dr_wrap(err,
                "%s on %s would give wrong answers; use the same encoding everywhere, and the "
                "same default collation or COLLATE in the column",
                shard, node);
        return DR_REFUSED;
    }
    return DR_OK;
}

/* Checks the shard on `node` against the facts of `table` on `model`. */
static enum dr_code match_model(struct fleet *f, const struct dr_shard_id *id, const char *node,
                                const char *model, const char *table, struct dr_err *err)
{
    DR_AUTO(json) json_t *facts = nullptr;
    DR_TRY(facts_on(f, id, model, table, &facts, err));
    return match(f, id, facts, node, id->name, err);
}

/* A table that differs from its front already may move to a node where it stays as it is. */
enum dr_code fleet_fronts_accept(struct fleet *f, const json_t *record,
                                 const struct dr_shard_id *id, const char *node, struct dr_err *err)
{
    const json_t *holders = json_object_get(dr_record_shard(record, id->name), "holders");
    const char *holder = holders == nullptr ? first_holder(record, 0)
                                            : json_string_value(json_array_get(holders, 0));
    const json_t *front = first_front(record);
    if (front == nullptr) {
        return DR_OK;
    }
    enum dr_code rc = match_model(f, id, node, holder,
                                  holders == nullptr ? shard_name(record, 0) : id->name, err);
    if (rc == DR_REFUSED) {
        dr_err_clear(err);
        return match_model(f, id, node, dr_json_get_string(front, "name"), id->table, err);
    }
    return rc;
}

/* Compares a new front with one shard of each node, and with the rows. */
static enum dr_code check_new(struct fleet *f, const json_t *record, const struct dr_shard_id *id,
                              const char *name, struct dr_err *err)
{
    DR_AUTO(json) json_t *facts = nullptr;
    DR_AUTO(set) struct dr_set compared = {};
    bool is_whole = true;
    DR_TRY(facts_on(f, id, name, table_of_front(id), &facts, err));
    for (size_t i = 0; i < dr_json_get_length(record, "shards"); i++) {
        const char *node = first_holder(record, i);
        if (dr_record_is_down(record, node)) {
            is_whole = false;
        } else if (dr_set_add_text(&compared, node)) {
            DR_TRY(match(f, id, facts, node, shard_name(record, i), err));
        }
    }
    return is_whole ? act(f, id, name, CHECK_ROWS, 0, err) : DR_OK;
}

/* A new front must reach all nodes, and gets the grants of the fronts that were there before. */
static enum dr_code complete_new(struct fleet *f, const json_t *record,
                                 const struct dr_shard_id *id, const char *name, struct dr_err *err)
{
    const json_t *nodes = json_object_get(record, "nodes");
    struct dr_front front = {.id = *id};
    struct dr_store *s = nullptr;
    struct dr_store *model = nullptr;
    DR_JSON_EACH (node, nodes) {
        if (!dr_json_get_flag(node, "front") && !dr_json_get_flag(node, "down")) {
            DR_TRY(reach(f, id, name, node, err));
        } else if (model == nullptr && is_front_in_use(node) && !is_new(record, node)) {
            DR_TRY(fleet_open_node(f, id->table, dr_json_get_string(node, "name"), &model, err));
        }
    }
    DR_TRY(check_new(f, record, id, name, err));
    if (model != nullptr) {
        DR_TRY(fleet_open_node(f, id->table, name, &s, err));
    }
    return model != nullptr ? dr_front_copy_grants(s, &front, model, err) : DR_OK;
}

static enum dr_code make_front(struct fleet *f, const struct dr_table_command *c, const char *node,
                               struct dr_err *err)
{
    DR_TRY(act(f, &c->shard, node, MAKE, 0, err));
    DR_AUTO(json) json_t *record = json_incref(f->seen.record);
    if (is_new(record, dr_record_find(json_object_get(record, "nodes"), "name", node))) {
        DR_TRY(complete_new(f, record, &c->shard, node, err));
    }
    /* It may be one that was down and has missed a switch. */
    DR_TRY(act(f, &c->shard, node, LOCK, UPDATE_WAIT_MS, err));
    DR_TRY(act(f, &c->shard, node, POINT, 0, err));
    /* A physical backup has old sequences without being stale. A node that does not answer must not
     * stop the failover of another one. */
    struct dr_err why = {};
    if (strcmp(dr_json_get_string(record, "state"), "ready") != 0 ||
        act(f, &c->shard, node, ADVANCE, 0, &why) == DR_OK || f->queue == nullptr) {
        return DR_OK;
    }
    dr_wrap(&why, "the sequences of %s were not compared with its rows", c->shard.table);
    return dr_queue_note(f->queue, f->op_id, DR_NOTE_WARNING, why.msg, err);
}

enum dr_code fleet_front(struct fleet *f, const struct dr_table_command *c, const char *node,
                         struct dr_err *err)
{
    if (c->verb == DR_TC_UNFRONT) {
        return act(f, &c->shard, node, DROP, 0, err);
    }
    enum dr_code rc = make_front(f, c, node, err);
    fleet_close_node(f, node);
    return rc;
}
