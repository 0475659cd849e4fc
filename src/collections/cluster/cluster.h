/* SPDX-License-Identifier: Apache-2.0 */
/* A peer of the catalog's cluster: its Raft node, its calls to other peers and its points. REST,
 * gRPC and the command line all use these functions, from any thread. A change blocks until it is
 * applied here or times out; a follower forwards it to the leader. */
#pragma once

#include "collections/peer/calls.h"
#include "collections/points/verbs.h"

/* Starts the node, announces this peer (URI, format, version) and joins. Returns when the peer
 * runs; joining continues in the background. */
DR_MUST enum dr_code dr_cluster_start(const struct dr_cluster_config *config,
                                      struct dr_cluster **out, struct dr_err *err);
void dr_cluster_stop(struct dr_cluster *c); /* accepts NULL */
/* {"status": "enabled", "peer_id", "peers", "raft_info", ...} in Qdrant's format. */
json_t *dr_cluster_info(struct dr_cluster *c);
/* Ready: a leader is known, everything committed at the first look is applied. */
bool dr_cluster_is_ready(struct dr_cluster *c, char *why, size_t why_bytes);

/* The verbs on collections. */
dr_cluster_verb dr_cluster_list_collections;
dr_cluster_verb dr_cluster_collection_exists;
dr_cluster_verb dr_cluster_create_collection;
dr_cluster_verb dr_cluster_get_collection;
dr_cluster_verb dr_cluster_update_collection;
dr_cluster_verb dr_cluster_delete_collection;
dr_cluster_verb dr_cluster_collection_cluster; /* GET /collections/{c}/cluster */
dr_cluster_verb dr_cluster_cluster_op;         /* POST /collections/{c}/cluster */
dr_cluster_verb dr_cluster_create_index;       /* {"field_name", "field_schema"} */
dr_cluster_verb dr_cluster_delete_index;       /* {"field_name"} */
dr_cluster_verb dr_cluster_list_keys;
dr_cluster_verb dr_cluster_create_key;
dr_cluster_verb dr_cluster_drop_key; /* the last key: refused; the promoted one: needs
                                        "confirm_drop_promoted": true */
dr_cluster_verb dr_cluster_aliases;  /* POST /collections/aliases */
dr_cluster_verb dr_cluster_list_aliases;

/* What peers ask each other: POST /internal/{name}, only with the peer token. `name`: "propose",
 * "join", "commit", "points/write", "points/read", ... DR_NOT_FOUND for another name. */
void dr_cluster_internal(struct dr_cluster *c, const char *name, const json_t *body,
                         struct dr_cluster_reply *reply);
