/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of this folder share. */
#pragma once

#include "collections/cluster/cluster.h"
#include "collections/peer/peer.h"

/* --- keeper.c --- */
void *dr_keeper_main(void *cluster);

/* --- upgrade.c --- */
DR_MUST enum dr_code dr_upgrade_seal_passwords(const struct dr_cluster_config *config,
                                               struct dr_err *err);

/* --- shapes.c: Qdrant's JSON --- */
json_t *dr_shape_collection(struct dr_cluster *c, const struct dr_catalog *cat,
                            const struct dr_collection_info *info);
json_t *dr_shape_collection_cluster(struct dr_cluster *c, const struct dr_collection_info *info);

/* --- index_shape.c --- */
#define PEER_INDEX_PREFIX "payload_index:"
/* A schema is the name of a type, or an object with "type" and parameters. NULL: neither. */
const char *dr_shape_index_type(const json_t *schema);
json_t *dr_shape_payload_schema(const struct dr_collection_info *info);
