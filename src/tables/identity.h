/* SPDX-License-Identifier: Apache-2.0 */
/* The identity of a catalog, as nodes record it. It comes from the data folder's inode and time of
 * birth, because a copy of the folder would share anything that is written inside. Any thread. */
#pragma once

#include "shard_admin/shard.h"
#include "tables/port.h"

constexpr size_t DR_IDENTITY_BYTES = 64;

struct dr_identity {
    char text[DR_IDENTITY_BYTES]; /* "" for a catalog without a folder */
};
struct dr_identity dr_identity_of(const struct dr_catalog_port *port);
bool dr_identity_is_peer(const struct dr_identity *self);
/* Whether a table that a node records under `claim` is this catalog's. The peers of a cluster share
 * the tables that their catalog lists (`is_listed`). */
bool dr_identity_owns(const struct dr_identity *self, const char *claim, bool is_listed);
/* DR_REFUSED when the node records a listed table under another catalog. */
DR_MUST enum dr_code dr_identity_check(const struct dr_identity *self, struct dr_store *node,
                                       const struct dr_shard_id *id, bool *is_claimed_out,
                                       struct dr_err *err);
/* Lets a copy of a peer's folder count as a peer again. */
DR_MUST enum dr_code dr_identity_adopt(const struct dr_catalog_port *port, struct dr_err *err);

/* Whether the copy of a shard on `node` is one that the table's record names under any URL. Ask
 * before dropping it: two URLs may lead to one database. Fails if a holder does not answer. */
DR_MUST enum dr_code dr_identity_is_holder(const json_t *record, struct dr_store *node,
                                           const struct dr_shard_id *id, bool *out,
                                           struct dr_err *err);
