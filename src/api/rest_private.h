/* SPDX-License-Identifier: Apache-2.0 */
/* The internals of the catalog's REST routes: the envelope and the handlers. */
#pragma once

#include "api/api_private.h"
#include "api/catalog_private.h"

/* Answer with what is wrong in "JSON body", "query parameters" or "path parameters". */
void dr_rest_fault(struct dr_call *c, const char *where, const struct dr_fault *f);
/* The envelope around a result, whose reference it takes; NULL is a failure. */
enum dr_code dr_rest_result(struct dr_call *c, json_t *result, struct dr_err *err);
/* The envelope around a reply, which it releases. */
enum dr_code dr_rest_answer(struct dr_call *c, struct dr_cluster_reply *reply, struct dr_err *err);

/* A route of the catalog, with what its handler asks the peer. */
struct dr_rest_route {
    struct dr_route route; /* first, so that a handler finds the rest from c->route */
    dr_cluster_verb *verb;
    bool (*check)(const json_t *body, struct dr_fault *f); /* may be NULL */
};

typedef enum dr_code dr_rest_handler(struct dr_call *c, struct dr_err *err);
/* These ask the route's verb. */
dr_rest_handler dr_rest_collection, dr_rest_create, dr_rest_table, dr_rest_points, dr_rest_point;
/* These need no verb. */
dr_rest_handler dr_rest_root, dr_rest_info, dr_rest_remove_peer, dr_rest_recover,
    dr_rest_transfer_leader, dr_rest_internal;

enum dr_code dr_rest_index(struct dr_call *c, struct dr_err *err); /* DELETE .../index/{field} */
/* Answers a call without a route if it is one of Qdrant's. False: it is not. */
bool dr_rest_refuse_missing(struct dr_call *c, const char *path);
