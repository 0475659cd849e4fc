/* SPDX-License-Identifier: Apache-2.0 */
/* Lists what is wrong with the tables and their nodes. */
#include <string.h>

#include "base/shell.h"
#include "shard_admin/admin.h"
#include "tables/health/health_private.h"
#include "tables/manticore/copies.h"

static void look_at_shard(const struct dr_seen *seen, struct dr_table_health *h,
                          const json_t *table, const json_t *shard, bool is_steady)
{
    const json_t *holders = json_object_get(shard, "holders");
    const char *name = dr_json_get_string(shard, "table");
    bool is_ready = strcmp(dr_json_get_string(table, "state"), "ready") == 0;
    json_int_t wanted = dr_json_get_integer(table, "rf");
    json_int_t live = 0;
    const size_t reported = json_array_size(h->missing);
    for (size_t i = 0; i < json_array_size(holders); i++) {
        const char *holder = json_string_value(json_array_get(holders, i));
        const char *url = holder == nullptr ? nullptr : dr_record_node_url(table, holder);
        const json_t *node = url == nullptr ? nullptr : dr_record_find(seen->nodes, "url", url);
        bool has_just_joined = node == nullptr && !is_steady;
        if (!dr_json_get_flag(node, "answered") && !has_just_joined) {
            continue;
        }
        if (!is_steady || dr_node_has_shard(node, table, name)) {
            live++;
        } else if (is_ready) {
            (void)json_array_append_new(h->missing, json_pack("{s:s, s:s, s:s, s:s}", "table",
                                                              dr_json_get_string(table, "name"),
                                                              "shard", name, "node", holder, "why",
                                                              "the node has no such shard"));
        }
    }
    if (live == 0 && json_array_size(h->missing) == reported) {
        (void)json_array_append_new(
            h->missing, json_pack("{s:s, s:s, s:s}", "table", dr_json_get_string(table, "name"),
                                  "shard", name, "why", "it has no live copy"));
    }
    if (live < wanted) {
        (void)json_array_append_new(h->few, json_pack("{s:s, s:s, s:I, s:I}", "table",
                                                      dr_json_get_string(table, "name"), "shard",
                                                      name, "copies", live, "wanted", wanted));
    }
}

/* A table locked by an unknown operation, or by one that has ended. */
static void look_at_holder(const struct dr_seen *seen, struct dr_table_health *h,
                           const json_t *table)
{
    const char *operation = dr_json_get_string(table, "operation");
    if (operation[0] != '\0' && json_object_get(seen->busy, operation) == nullptr) {
        json_t *list = dr_identity_is_peer(&seen->identity) ? h->foreign : h->missing;
        (void)json_array_append_new(
            list, json_pack("{s:s, s:s, s:s, s:s}", "table", dr_json_get_string(table, "name"),
                            "state", dr_json_get_string(table, "state"), "operation", operation,
                            "why", "it is locked by an unknown operation"));
    }
}

static void look_at_lock(struct dr_queue *q, const struct dr_seen *seen, struct dr_table_health *h,
                         const json_t *table)
{
    struct dr_op op;
    struct dr_err ignored = {};
    json_int_t id = dr_json_get_integer(seen->busy, dr_json_get_string(table, "operation"));
    if (id != 0 && dr_queue_op(q, id, &op, &ignored) == DR_OK && op.status == DR_O_STOPPED) {
        (void)json_array_append_new(
            h->locked, json_pack("{s:s, s:I, s:o}", "table", dr_json_get_string(table, "name"),
                                 "operation", id, "command",
                                 json_sprintf("drover %s %lld",
                                              op.is_past_no_return ? "run" : "rollback", id)));
    }
}

static void tell(json_t *list, const json_t *table, const char *node, json_t *why)
{
    (void)json_array_append_new(list, json_pack("{s:s, s:s, s:o}", "table",
                                                dr_json_get_string(table, "name"), "node", node,
                                                "why", why));
}

static const json_t *facts_of(const struct dr_seen *seen, const json_t *table, const char *node,
                              const char *name)
{
    const char *url = node == nullptr ? nullptr : dr_record_node_url(table, node);
    const json_t *message_text = url == nullptr ? nullptr : dr_record_find(seen->nodes, "url", url);
    return json_object_get(json_object_get(message_text, "tables"), name);
}

/* Finds what a migration has changed on the front alone. */
static void look_at_front(const struct dr_seen *seen, struct dr_table_health *h,
                          const json_t *table, const char *node)
{
    const char *name = dr_json_get_string(table, "name");
    const json_t *shards = json_object_get(table, "shards");
    const json_t *front = facts_of(seen, table, node, name);
    for (size_t i = 0; front != nullptr && i < json_array_size(shards); i++) {
        const json_t *shard = json_array_get(shards, i);
        const char *holder =
            json_string_value(json_array_get(json_object_get(shard, "holders"), 0));
        const json_t *facts = facts_of(seen, table, holder, dr_json_get_string(shard, "table"));
        struct dr_err difference = {};
        const char *url = holder == nullptr ? nullptr : dr_record_node_url(table, holder);
        if (url != nullptr && dr_front_misplaces(front, dr_json_get_string(shard, "table"), url)) {
            tell(
                h->missing, table, node,
                json_sprintf("the router is stale, and leaves out the rows of %s: run drover table "
                             "node up %s",
                             dr_json_get_string(shard, "table"), dr_shell_quote(node).text));
            break;
        }
        if (facts != nullptr && dr_front_compare(front, facts, true, &difference) != DR_OK) {
            tell(h->missing, table, node,
                 json_sprintf(
                     "it differs from %s: %s. If a migration ran on the router, repeat it "
                     "on the shards: drover table exec %s --on-routers never --do ... --undo ...",
                     dr_json_get_string(shard, "table"), difference.msg, name));
            break;
        }
    }
    const char *broken = json_string_value(json_array_get(json_object_get(front, "broken"), 0));
    if (broken != nullptr) {
        tell(h->missing, table, node,
             json_sprintf("%s: run drover table node-up %s", broken, dr_shell_quote(node).text));
    }
    const char *outdated = json_string_value(json_array_get(json_object_get(front, "outdated"), 0));
    if (outdated != nullptr) {
        tell(h->fronts, table, node,
             json_sprintf("%s: run drover table node up %s", outdated, dr_shell_quote(node).text));
    }
    const json_t *lists[] = {json_object_get(front, "settings"), json_object_get(front, "flaws")};
    for (size_t k = 0; k < sizeof lists / sizeof lists[0]; k++) {
        for (size_t i = 0; i < json_array_size(lists[k]); i++) {
            tell(h->fronts, table, node, json_copy(json_array_get(lists[k], i)));
        }
    }
}

/* Finds nodes that have come back, and fronts that have lost their table or differ from it. */
static void look_at_node(const struct dr_seen *seen, struct dr_table_health *h, const json_t *table,
                         const json_t *node)
{
    const char *name = dr_json_get_string(node, "name");
    const char *table_name = dr_json_get_string(table, "name");
    const json_t *message_text =
        dr_record_find(seen->nodes, "url", dr_json_get_string(node, "url"));
    if (!dr_json_get_flag(message_text, "answered")) {
        return;
    }
    if (dr_json_get_flag(node, "down") && dr_record_find(h->silent, "node", name) == nullptr) {
        json_t *why =
            json_sprintf("it was declared down and answers again: run drover table node up %s",
                         dr_shell_quote(name).text);
        (void)json_array_append_new(h->silent, json_pack("{s:s, s:o}", "node", name, "why", why));
    } else if (!dr_json_get_flag(node, "down") &&
               dr_record_lists(message_text, "lost_fronts", table_name) &&
               strcmp(dr_json_get_string(table, "state"), "ready") == 0) {
        json_t *why =
            json_sprintf("the router lacks the table: run drover table node down %s, then "
                         "drover table node up %s",
                         dr_shell_quote(name).text, dr_shell_quote(name).text);
        tell(h->missing, table, name, why);
    } else if (dr_json_get_flag(node, "front") &&
               dr_record_lists(message_text, "stale_fronts", table_name)) {
        tell(h->missing, table, name,
             json_sprintf(
                 "the router is a stale copy, such as a restored dump: run drover table node-up %s",
                 dr_shell_quote(name).text));
    } else if (dr_json_get_flag(node, "front") && !dr_json_get_flag(node, "down")) {
        look_at_front(seen, h, table, name);
    }
}

/* The name of a front in use if none of them answers, or NULL. */
static const char *lost_front(const struct dr_seen *seen, const json_t *nodes)
{
    const char *lost = nullptr;
    DR_JSON_EACH (node, nodes) {
        const json_t *message_text =
            dr_record_find(seen->nodes, "url", dr_json_get_string(node, "url"));
        if (dr_json_get_flag(node, "front") && !dr_json_get_flag(node, "down")) {
            if (message_text == nullptr || dr_json_get_flag(message_text, "answered")) {
                return nullptr;
            }
            lost = dr_json_get_string(node, "name");
        }
    }
    return lost;
}

static void look_at_table(struct dr_queue *q, const struct dr_seen *seen, struct dr_table_health *h,
                          const json_t *table)
{
    const json_t *shards = json_object_get(table, "shards");
    const json_t *nodes = json_object_get(table, "nodes");
    const char *state = dr_json_get_string(table, "state");
    bool is_steady = dr_seen_is_steady(seen, dr_json_get_string(table, "name"));
    bool is_in_use = strcmp(state, "making") != 0 && strcmp(state, "dropping") != 0;
    if (is_steady) {
        dr_copies_diagnose(table, seen->nodes, h->clusters, h->orphans);
        look_at_holder(seen, h, table);
    }
    for (size_t n = 0; is_steady && n < json_array_size(nodes); n++) {
        look_at_node(seen, h, table, json_array_get(nodes, n));
    }
    const char *lost = is_in_use ? lost_front(seen, nodes) : nullptr;
    if (lost != nullptr) {
        tell(h->missing, table, lost, json_string("no router of the table answers"));
    }
    look_at_lock(q, seen, h, table);
    for (size_t s = 0; is_in_use && seen->nodes != nullptr && s < json_array_size(shards); s++) {
        look_at_shard(seen, h, table, json_array_get(shards, s), is_steady);
    }
}

enum dr_code dr_table_health_look(struct dr_queue *q, const struct dr_context *context,
                                  uint32_t wait_ms, struct dr_table_health *out, struct dr_err *err)
{
    struct dr_seen seen;
    enum dr_code rc = dr_seen_look(q, context, wait_ms, &seen, err);
    if (rc != DR_OK) {
        *out = (struct dr_table_health){.is_catalog_silent = seen.is_catalog_silent};
        return rc;
    }
    *out = (struct dr_table_health){.silent = json_array(),
                                    .missing = json_array(),
                                    .fronts = json_array(),
                                    .few = json_array(),
                                    .clusters = json_array(),
                                    .locked = json_array(),
                                    .foreign = json_array(),
                                    .orphans = json_incref(seen.orphans)};
    DR_JSON_EACH (one, seen.nodes) {
        if (!dr_json_get_flag(one, "answered")) {
            (void)json_array_append_new(
                out->silent, json_pack("{s:s, s:s}", "node", dr_json_get_string(one, "name"), "why",
                                       dr_json_get_string(one, "why")));
        } else if (dr_json_get_flag(one, "hosts_changed")) {
            const char *name = dr_json_get_string(one, "name");
            json_t *why = json_sprintf(
                "a host is gone, or another one is the primary: run drover table node failover %s",
                dr_shell_quote(name).text);
            (void)json_array_append_new(out->silent,
                                        json_pack("{s:s, s:o}", "node", name, "why", why));
        }
    }
    DR_JSON_EACH (one, seen.tables) {
        look_at_table(q, &seen, out, one);
    }
    DR_JSON_EACH (one, out->orphans) {
        (void)json_object_del(one, "url"); /* it may hold a secret */
        (void)json_object_del(one, "is_copy");
    }
    dr_seen_fini(&seen);
    return DR_OK;
}
