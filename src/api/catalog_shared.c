/* SPDX-License-Identifier: Apache-2.0 */
/* The HTTP and gRPC status of each failure of the catalog, and what both interfaces share.
 */
#include "api/catalog_private.h"

#include <microhttpd.h>
#include <string.h>

#include "base/mem.h"
#include "base/str.h"

/* The numbers of gRPC's statuses, so that a build without gRPC knows them too. */
enum grpc_number {
    GRPC_NUMBER_OK = 0,
    GRPC_NUMBER_INVALID_ARGUMENT = 3,
    GRPC_NUMBER_DEADLINE_EXCEEDED = 4,
    GRPC_NUMBER_NOT_FOUND = 5,
    GRPC_NUMBER_ALREADY_EXISTS = 6,
    GRPC_NUMBER_PERMISSION_DENIED = 7,
    GRPC_NUMBER_UNIMPLEMENTED = 12,
    GRPC_NUMBER_INTERNAL = 13,
    GRPC_NUMBER_UNAVAILABLE = 14,
};

static const struct {
    unsigned http;
    enum grpc_number grpc;
} statuses[] = {
    [DR_CLASS_OK] = {MHD_HTTP_OK, GRPC_NUMBER_OK},
    [DR_CLASS_BAD_INPUT] = {MHD_HTTP_BAD_REQUEST, GRPC_NUMBER_INVALID_ARGUMENT},
    [DR_CLASS_BAD_REQUEST] = {MHD_HTTP_BAD_REQUEST, GRPC_NUMBER_INVALID_ARGUMENT},
    [DR_CLASS_EXISTS] = {MHD_HTTP_CONFLICT, GRPC_NUMBER_ALREADY_EXISTS},
    [DR_CLASS_NOT_FOUND] = {MHD_HTTP_NOT_FOUND, GRPC_NUMBER_NOT_FOUND},
    [DR_CLASS_FORBIDDEN] = {MHD_HTTP_FORBIDDEN, GRPC_NUMBER_PERMISSION_DENIED},
    [DR_CLASS_STANDALONE] = {MHD_HTTP_METHOD_NOT_ALLOWED, GRPC_NUMBER_UNIMPLEMENTED},
    [DR_CLASS_TIMEOUT] = {MHD_HTTP_REQUEST_TIMEOUT, GRPC_NUMBER_DEADLINE_EXCEEDED},
    [DR_CLASS_UNAVAILABLE] = {MHD_HTTP_SERVICE_UNAVAILABLE, GRPC_NUMBER_UNAVAILABLE},
    [DR_CLASS_SERVICE] = {MHD_HTTP_INTERNAL_SERVER_ERROR, GRPC_NUMBER_INTERNAL},
};

unsigned dr_class_http(enum dr_cluster_class class)
{
    return statuses[class].http;
}

int dr_class_grpc(enum dr_cluster_class class)
{
    return (int)statuses[class].grpc;
}

bool dr_parse_ordering(const char *text, struct dr_cluster_caller *who)
{
    static const char *const names[] = {[DR_ORDERING_WEAK] = "weak",
                                        [DR_ORDERING_MEDIUM] = "medium",
                                        [DR_ORDERING_STRONG] = "strong"};
    for (unsigned i = 0; text != nullptr && i <= DR_ORDERING_STRONG; i++) {
        if (strcmp(text, names[i]) == 0) {
            who->ordering = (enum dr_ordering)i;
            return true;
        }
    }
    return text == nullptr;
}

bool dr_parse_consistency(const char *text, struct dr_cluster_caller *who)
{
    static const char *const names[] = {
        [DR_READ_MAJORITY] = "majority", [DR_READ_QUORUM] = "quorum", [DR_READ_ALL] = "all"};
    for (unsigned i = DR_READ_MAJORITY; text != nullptr && i <= DR_READ_ALL; i++) {
        if (strcmp(text, names[i]) == 0) {
            who->consistency = (enum dr_consistency)i;
            return true;
        }
    }
    return text == nullptr || (dr_parse_u64(text, &who->read_factor) && who->read_factor > 0);
}

#ifdef DROVER_RAFT
void dr_api_cluster_op(struct dr_cluster *c, const struct dr_cluster_caller *who,
                       const char *collection, const json_t *body, struct dr_cluster_reply *reply)
{
    const json_t *promote = json_object_get(body, "promote_to_custom_sharding");
    if (promote == nullptr) {
        dr_cluster_cluster_op(c, who, collection, body, reply);
        return;
    }
    dr_cluster_promote(c, who, collection, promote, reply);
    if (reply->class == DR_CLASS_OK) {
        json_decref(reply->result);
        reply->result = json_true();
    }
}
#endif
