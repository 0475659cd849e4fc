/* SPDX-License-Identifier: Apache-2.0 */
/* The REST calls about collections, points, tables and the cluster. Each checks what can be checked
 * without the catalog, then asks the peer. A helper that returns false has answered the call. */
#include "api/rest_private.h"

#ifdef DROVER_RAFT
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/version.h"

constexpr size_t INTERNAL_NAME_BYTES = 128;

static bool take_timeout(struct dr_call *c, uint64_t *ms_out)
{
    struct dr_fault f = {};
    uint64_t seconds = 0;
    const char *text = dr_call_query(c, "timeout");
    *ms_out = 0;
    if (text == nullptr) {
        return true;
    }
    if (!dr_parse_u64(text, &seconds)) {
        f.kind = DR_FAULT_FORMAT;
        dr_copy_text(f.text, sizeof f.text, "timeout: expected a whole number of seconds");
    } else if (dr_check_timeout(seconds, &f)) {
        *ms_out = seconds * 1000;
        return true;
    }
    dr_rest_fault(c, "query parameters", &f);
    return false;
}

/* A write is always answered after it is done, so `wait` is only checked. */
static bool take_points_query(struct dr_call *c, struct dr_cluster_caller *who)
{
    const char *wait = dr_call_query(c, "wait");
    const char *ordering = dr_call_query(c, "ordering");
    const char *level = dr_call_query(c, "consistency");
    const char *wrong = nullptr;
    if (wait != nullptr && strcmp(wait, "true") != 0 && strcmp(wait, "false") != 0) {
        wrong = "wait: expected `true` or `false`";
    } else if (!dr_parse_ordering(ordering, who)) {
        wrong = "ordering: expected `weak`, `medium` or `strong`";
    } else if (!dr_parse_consistency(level, who)) {
        wrong = "consistency: expected a number of replicas, `majority`, `quorum` or `all`";
    }
    if (wrong != nullptr) {
        struct dr_fault f = {.kind = DR_FAULT_FORMAT};
        dr_copy_text(f.text, sizeof f.text, wrong);
        dr_rest_fault(c, "query parameters", &f);
    }
    return wrong == nullptr;
}

static bool check_name(struct dr_call *c, bool is_new)
{
    struct dr_fault f = {};
    if (c->param != nullptr && !dr_check_name(c->param, is_new, &f)) {
        dr_rest_fault(c, "path parameters", &f);
        return false;
    }
    return true;
}

static bool ask_verb(struct dr_call *c, const json_t *body, const struct dr_cluster_caller *who,
                     struct dr_cluster_reply *reply)
{
    const struct dr_rest_route *route = (const struct dr_rest_route *)c->route;
    struct dr_fault f = {};
    if (route->check != nullptr && !route->check(body, &f)) {
        dr_rest_fault(c, "JSON body", &f);
        return false;
    }
    route->verb(c->api->serve->cluster, who, c->param, body, reply);
    return true;
}

static bool ask_points(struct dr_call *c, const json_t *body, struct dr_cluster_reply *reply)
{
    struct dr_cluster_caller who = {.who = c->who};
    c->wants_numeric_ids = !c->has_sent_string_ids;
    return check_name(c, false) && take_points_query(c, &who) && take_timeout(c, &who.timeout_ms) &&
           ask_verb(c, body, &who, reply);
}

enum dr_code dr_rest_collection(struct dr_call *c, struct dr_err *err)
{
    struct dr_cluster_reply reply = {};
    struct dr_cluster_caller who = {.who = c->who};
    bool is_asked = check_name(c, false) && take_timeout(c, &who.timeout_ms) &&
                    ask_verb(c, c->json, &who, &reply);
    return is_asked ? dr_rest_answer(c, &reply, err) : DR_OK;
}

enum dr_code dr_rest_create(struct dr_call *c, struct dr_err *err)
{
    return check_name(c, true) ? dr_rest_collection(c, err) : DR_OK;
}

enum dr_code dr_rest_table(struct dr_call *c, struct dr_err *err)
{
    struct dr_cluster_reply reply = {};
    const struct dr_cluster_caller who = {.who = c->who};
    return ask_verb(c, c->json, &who, &reply) ? dr_rest_answer(c, &reply, err) : DR_OK;
}

enum dr_code dr_rest_points(struct dr_call *c, struct dr_err *err)
{
    struct dr_cluster_reply reply = {};
    return ask_points(c, c->json, &reply) ? dr_rest_answer(c, &reply, err) : DR_OK;
}

enum dr_code dr_rest_point(struct dr_call *c, struct dr_err *err)
{
    int64_t number = 0;
    char text[DR_CATALOG_API_TEXT_BYTES];
    struct dr_cluster_reply reply = {};
    json_t *id = dr_parse_i64(c->param2, &number) && number >= 0 ? json_integer(number)
                                                                 : json_string(c->param2);
    DR_AUTO(json)
    json_t *body = json_pack("{s:[o], s:b, s:b}", "ids", id, "with_payload", 1, "with_vector", 1);
    if (body == nullptr) {
        dr_rest_fail(c, MHD_HTTP_BAD_REQUEST, "Bad request: the point's id is not valid UTF-8");
        return DR_OK;
    }
    if (!ask_points(c, body, &reply)) {
        return DR_OK;
    }
    if (reply.class == DR_CLASS_OK && json_array_size(reply.result) == 0) {
        (void)snprintf(text, sizeof text, "Not found: Point with id %.200s does not exists!",
                       c->param2);
        dr_rest_fail(c, MHD_HTTP_NOT_FOUND, text);
        dr_cluster_reply_fini(&reply);
        return DR_OK;
    }
    if (reply.class == DR_CLASS_OK) {
        json_t *first = json_incref(json_array_get(reply.result, 0));
        json_decref(reply.result);
        reply.result = first;
    }
    return dr_rest_answer(c, &reply, err);
}

enum dr_code dr_rest_index(struct dr_call *c, struct dr_err *err)
{
    struct dr_cluster_reply reply = {};
    DR_AUTO(json)
    json_t *body = json_pack("{s:s}", "field_name", c->param2); /* the verb refuses NULL */
    bool is_asked = ask_points(c, body, &reply);
    return is_asked ? dr_rest_answer(c, &reply, err) : DR_OK;
}

enum dr_code dr_rest_root(struct dr_call *c, struct dr_err *err)
{
    c->reply = json_pack("{s:s, s:s, s:s}", "title", DR_CATALOG_API_TITLE, "version",
                         DR_CATALOG_API_VERSION, "drover", DROVER_VERSION);
    return c->reply == nullptr ? dr_fail_text(err) : DR_OK;
}

/* --- the cluster ---------------------------------------------------------------------------------
 */

enum dr_code dr_rest_info(struct dr_call *c, struct dr_err *err)
{
    struct dr_cluster *cluster = c->api->serve->cluster;
    json_t *info = dr_cluster_is_distributed(cluster) ? dr_cluster_info(cluster)
                                                      : json_pack("{s:s}", "status", "disabled");
    return dr_rest_result(c, info, err);
}

/* The {id} of a peer; false after a 400. */
static bool take_peer(struct dr_call *c, uint64_t *out)
{
    static const struct dr_fault wrong = {DR_FAULT_FORMAT, "peer_id: expected an unsigned integer"};
    if (dr_parse_u64(c->param, out)) {
        return true;
    }
    dr_rest_fault(c, "path parameters", &wrong);
    return false;
}

static bool take_force(struct dr_call *c, bool *out)
{
    static const struct dr_fault wrong = {DR_FAULT_FORMAT, "force: expected `true` or `false`"};
    const char *force = dr_call_query(c, "force");
    *out = force != nullptr && strcmp(force, "true") == 0;
    if (force == nullptr || *out || strcmp(force, "false") == 0) {
        return true;
    }
    dr_rest_fault(c, "query parameters", &wrong);
    return false;
}

enum dr_code dr_rest_remove_peer(struct dr_call *c, struct dr_err *err)
{
    struct dr_cluster_reply reply = {};
    struct dr_cluster_caller who = {.who = c->who};
    uint64_t id = 0;
    bool is_forced = false;
    if (!take_peer(c, &id) || !take_timeout(c, &who.timeout_ms) || !take_force(c, &is_forced)) {
        return DR_OK;
    }
    dr_cluster_remove_peer(c->api->serve->cluster, &who, id, is_forced, &reply);
    return dr_rest_answer(c, &reply, err);
}

enum dr_code dr_rest_recover(struct dr_call *c, struct dr_err *err)
{
    struct dr_cluster_reply reply = {};
    const struct dr_cluster_caller who = {.who = c->who};
    bool is_forced = false;
    if (!take_force(c, &is_forced)) {
        return DR_OK;
    }
    if (is_forced) {
        dr_cluster_force_election(c->api->serve->cluster, &who, &reply);
    } else {
        dr_cluster_recover(c->api->serve->cluster, &reply);
    }
    return dr_rest_answer(c, &reply, err);
}

enum dr_code dr_rest_transfer_leader(struct dr_call *c, struct dr_err *err)
{
    struct dr_cluster_reply reply = {};
    uint64_t id = 0;
    if (!take_peer(c, &id)) {
        return DR_OK;
    }
    dr_cluster_transfer_leader(c->api->serve->cluster, id, &reply);
    return dr_rest_answer(c, &reply, err);
}

/* What another peer asks; "points/write" comes as two segments. */
enum dr_code dr_rest_internal(struct dr_call *c, struct dr_err *err)
{
    char name[INTERNAL_NAME_BYTES];
    struct dr_cluster_reply reply = {};
    (void)snprintf(name, sizeof name, "%s%s%s", c->param, c->param2 != nullptr ? "/" : "",
                   c->param2 != nullptr ? c->param2 : "");
    dr_cluster_internal(c->api->serve->cluster, name, c->json, &reply);
    return dr_rest_answer(c, &reply, err);
}
#endif
