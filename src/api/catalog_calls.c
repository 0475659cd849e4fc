/* SPDX-License-Identifier: Apache-2.0 */
/* The REST calls about collections, points, tables and the cluster. Each checks what can be checked
 * without the catalog, then asks the peer. A helper that returns false has answered the call. */
#include "api/rest_private.h"

#ifdef DROVER_RAFT
#include <stdio.h>
#include <string.h>

#include "base/mem.h"

enum { INTERNAL_NAME_BYTES = 128 };

static bool take_timeout(struct dr_call *c, uint64_t *ms_out)
{
    struct dr_fault f = {0};
    uint64_t seconds = 0;
    const char *text = dr_call_query(c, "timeout");
    *ms_out = 0;
    if (text == NULL) {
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

static bool is_one_of(const char *text, const char *const *known)
{
    for (; *known != NULL; known++) {
        if (strcmp(text, *known) == 0) {
            return true;
        }
    }
    return false;
}

/* A write is answered when write_consistency_factor replicas have it, whatever `wait` and
 * `ordering` ask for, so their values are only checked. */
static bool check_points_query(struct dr_call *c)
{
    static const char *const bools[] = {"true", "false", NULL};
    static const char *const orders[] = {"weak", "medium", "strong", NULL};
    static const char *const levels[] = {"majority", "quorum", "all", NULL};
    uint64_t n = 0;
    const char *wait = dr_call_query(c, "wait");
    const char *ordering = dr_call_query(c, "ordering");
    const char *level = dr_call_query(c, "consistency");
    const char *wrong = NULL;
    if (wait != NULL && !is_one_of(wait, bools)) {
        wrong = "wait: expected `true` or `false`";
    } else if (ordering != NULL && !is_one_of(ordering, orders)) {
        wrong = "ordering: expected `weak`, `medium` or `strong`";
    } else if (level != NULL && !is_one_of(level, levels) && (!dr_parse_u64(level, &n) || n == 0)) {
        wrong = "consistency: expected a number of replicas, `majority`, `quorum` or `all`";
    }
    if (wrong != NULL) {
        struct dr_fault f = {.kind = DR_FAULT_FORMAT};
        dr_copy_text(f.text, sizeof f.text, wrong);
        dr_rest_fault(c, "query parameters", &f);
    }
    return wrong == NULL;
}

static bool check_name(struct dr_call *c, bool is_new)
{
    struct dr_fault f = {0};
    if (c->param != NULL && !dr_check_name(c->param, is_new, &f)) {
        dr_rest_fault(c, "path parameters", &f);
        return false;
    }
    return true;
}

static bool ask_verb(struct dr_call *c, const json_t *body, uint64_t timeout_ms,
                     struct dr_cluster_reply *reply)
{
    const struct dr_rest_route *route = (const struct dr_rest_route *)c->route;
    const struct dr_cluster_caller who = {.who = c->who, .timeout_ms = timeout_ms};
    struct dr_fault f = {0};
    if (route->check != NULL && !route->check(body, &f)) {
        dr_rest_fault(c, "JSON body", &f);
        return false;
    }
    route->verb(c->api->serve->cluster, &who, c->param, body, reply);
    return true;
}

static bool ask_points(struct dr_call *c, const json_t *body, struct dr_cluster_reply *reply)
{
    uint64_t timeout_ms = 0;
    return check_name(c, false) && check_points_query(c) && take_timeout(c, &timeout_ms) &&
           ask_verb(c, body, timeout_ms, reply);
}

enum dr_code dr_rest_collection(struct dr_call *c, struct dr_err *err)
{
    struct dr_cluster_reply reply = {0};
    uint64_t timeout_ms = 0;
    bool is_asked = check_name(c, false) && take_timeout(c, &timeout_ms) &&
                    ask_verb(c, c->json, timeout_ms, &reply);
    return is_asked ? dr_rest_answer(c, &reply, err) : DR_OK;
}

enum dr_code dr_rest_create(struct dr_call *c, struct dr_err *err)
{
    return check_name(c, true) ? dr_rest_collection(c, err) : DR_OK;
}

enum dr_code dr_rest_table(struct dr_call *c, struct dr_err *err)
{
    struct dr_cluster_reply reply = {0};
    return ask_verb(c, c->json, 0, &reply) ? dr_rest_answer(c, &reply, err) : DR_OK;
}

enum dr_code dr_rest_points(struct dr_call *c, struct dr_err *err)
{
    struct dr_cluster_reply reply = {0};
    return ask_points(c, c->json, &reply) ? dr_rest_answer(c, &reply, err) : DR_OK;
}

enum dr_code dr_rest_point(struct dr_call *c, struct dr_err *err)
{
    int64_t number = 0;
    char text[DR_CATALOG_API_TEXT_BYTES];
    struct dr_cluster_reply reply = {0};
    json_t *id = dr_parse_i64(c->param2, &number) && number >= 0 ? json_integer(number)
                                                                 : json_string(c->param2);
    json_t *body = json_pack("{s:[o], s:b, s:b}", "ids", id, "with_payload", 1, "with_vector", 1);
    if (body == NULL) {
        dr_rest_fail(c, MHD_HTTP_BAD_REQUEST, "Bad request: the point's id is not valid UTF-8");
        return DR_OK;
    }
    bool is_asked = ask_points(c, body, &reply);
    json_decref(body);
    if (!is_asked) {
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

enum dr_code dr_rest_root(struct dr_call *c, struct dr_err *err)
{
    c->reply = json_pack("{s:s, s:s, s:s}", "title", DR_CATALOG_API_TITLE, "version",
                         DR_CATALOG_API_VERSION, "drover", DROVER_VERSION);
    return c->reply == NULL ? dr_fail_nomem(err) : DR_OK;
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

enum dr_code dr_rest_remove_peer(struct dr_call *c, struct dr_err *err)
{
    struct dr_fault f = {DR_FAULT_FORMAT, "force: expected `true` or `false`"};
    struct dr_cluster_reply reply = {0};
    struct dr_cluster_caller who = {.who = c->who};
    const char *force = dr_call_query(c, "force");
    uint64_t id = 0;
    if (!take_peer(c, &id) || !take_timeout(c, &who.timeout_ms)) {
        return DR_OK;
    }
    if (force != NULL && strcmp(force, "true") != 0 && strcmp(force, "false") != 0) {
        dr_rest_fault(c, "query parameters", &f);
        return DR_OK;
    }
    dr_cluster_remove_peer(c->api->serve->cluster, &who, id,
                           force != NULL && strcmp(force, "true") == 0, &reply);
    return dr_rest_answer(c, &reply, err);
}

enum dr_code dr_rest_recover(struct dr_call *c, struct dr_err *err)
{
    struct dr_cluster_reply reply = {0};
    dr_cluster_recover(c->api->serve->cluster, &reply);
    return dr_rest_answer(c, &reply, err);
}

enum dr_code dr_rest_transfer_leader(struct dr_call *c, struct dr_err *err)
{
    struct dr_cluster_reply reply = {0};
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
    struct dr_cluster_reply reply = {0};
    (void)snprintf(name, sizeof name, "%s%s%s", c->param, c->param2 != NULL ? "/" : "",
                   c->param2 != NULL ? c->param2 : "");
    dr_cluster_internal(c->api->serve->cluster, name, c->json, &reply);
    return dr_rest_answer(c, &reply, err);
}
#endif
