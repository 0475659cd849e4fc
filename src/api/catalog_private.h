/* SPDX-License-Identifier: Apache-2.0 */
/* Error mapping and validation for REST and gRPC. gRPC messages are converted to the JSON of REST,
 * so both use the same rules and calls. Pure, except for dr_api_cluster_op. */
#pragma once

#include <stdint.h>

#include "api/api.h"
#include "collections/cluster/cluster.h"

constexpr size_t DR_CATALOG_API_TEXT_BYTES = 512;
constexpr int64_t DR_CATALOG_API_TIMEOUT_S_MAX = 3600;
constexpr size_t DR_CATALOG_API_NAME_BYTES_MAX = 255;

/* Clients warn when this version is far from their own. */
#define DR_CATALOG_API_TITLE "drover"
#define DR_CATALOG_API_VERSION "1.19.0"

unsigned dr_class_http(enum dr_cluster_class class);
int dr_class_grpc(enum dr_cluster_class class); /* the number of the status */

/* FORMAT: a field is missing or has the wrong type. RANGE: its value is invalid. */
enum dr_fault_kind { DR_FAULT_NONE, DR_FAULT_FORMAT, DR_FAULT_RANGE };
struct dr_fault {
    enum dr_fault_kind kind;
    char text[DR_CATALOG_API_TEXT_BYTES]; /* "shard_number: value 0 invalid, must be 1 or larger" */
};

/* Each returns true for a valid body, or fills *f. NULL counts as an empty body. */
bool dr_check_create(const json_t *body, struct dr_fault *f);
bool dr_check_update(const json_t *body, struct dr_fault *f);
bool dr_check_create_key(const json_t *body, struct dr_fault *f);
bool dr_check_drop_key(const json_t *body, struct dr_fault *f);
bool dr_check_cluster_op(const json_t *body, struct dr_fault *f);
bool dr_check_promote(const json_t *body, struct dr_fault *f);
bool dr_check_aliases(const json_t *body, struct dr_fault *f);
bool dr_check_upsert(const json_t *body, struct dr_fault *f);
bool dr_check_points_delete(const json_t *body, struct dr_fault *f);
bool dr_check_points_get(const json_t *body, struct dr_fault *f);
bool dr_check_count(const json_t *body, struct dr_fault *f);
bool dr_check_scroll(const json_t *body, struct dr_fault *f);
/* A collection's name; `is_new` has more rules. */
bool dr_check_name(const char *name, bool is_new, struct dr_fault *f);
bool dr_check_timeout(uint64_t seconds, struct dr_fault *f);

/* Read the values as REST writes them; NULL is the default. False: not a known value. */
bool dr_parse_ordering(const char *text, struct dr_cluster_caller *who);
bool dr_parse_consistency(const char *text, struct dr_cluster_caller *who);

/* POST /collections/{c}/cluster: the promotion among its operations is the same call as the one
 * with a path of its own, and answers `true` like the others. */
void dr_api_cluster_op(struct dr_cluster *c, const struct dr_cluster_caller *who,
                       const char *collection, const json_t *body, struct dr_cluster_reply *reply);
