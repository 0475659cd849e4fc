/* SPDX-License-Identifier: Apache-2.0 */
/* Starts a peer with settings that users cannot change. */
#pragma once

#include "collections/cluster/cluster.h"
#include "collections/peer/peer.h"

DR_MUST enum dr_code dr_cluster_start_tuned(const struct dr_cluster_config *config,
                                            const struct cluster_tuning *tuning,
                                            struct dr_cluster **out, struct dr_err *err);
