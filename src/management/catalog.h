/* SPDX-License-Identifier: Apache-2.0 */
/* Joins sharded tables to the peer that keeps their records: tables/ asks through a port,
 * collections/ runs the log, and neither knows the other. Any thread. */
#pragma once

#include "collections/cluster/cluster.h"
#include "tables/catalog/table.h"
#include "tables/port.h"

/* The port of a peer that was started with dr_tables_section(). Keeps `c`. */
void dr_cluster_port(struct dr_cluster *c, struct dr_catalog_port *out);

/* For commands without a daemon: a stand-alone peer in DIR/cluster, started by the first call of
 * the port and stopped by destroy. The caller must own the data folder (dr_queue_own) by then. A
 * folder that belongs to a cluster of several peers is DR_REFUSED. */
struct dr_port;
DR_MUST enum dr_code dr_port_create(const char *data_dir, struct dr_log *log, struct dr_port **out,
                                    struct dr_err *err);
const struct dr_catalog_port *dr_port_catalog(struct dr_port *p);
void dr_port_destroy(struct dr_port *p); /* accepts NULL */

/* The REST calls about tables. */
dr_cluster_verb dr_cluster_list_tables;
dr_cluster_verb dr_cluster_get_table;
dr_cluster_verb dr_cluster_route_table; /* body: {"ids": [...]} */
