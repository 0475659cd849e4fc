/* SPDX-License-Identifier: Apache-2.0 */
/* The nodes' answers, and the orphans among them. Lists are JSON because they end up in reports;
 * the URLs of nodes stay in these lists and never get into a report. */
#pragma once

#include "tables/catalog/record.h"
#include "tables/health/health.h"
#include "tables/identity.h"

/* What was read from the catalog and the nodes. */
struct dr_seen {
    struct dr_identity identity;
    json_t *tables;  /* of the catalog; with URLs */
    json_t *earlier; /* the same before the nodes and the queue were asked */
    /* {"name","url","engine","answered","why","records":[{"name","table","owner","operation",
     * "role","created_at","exists"}],"owners":{uuid: catalog},"lost_fronts":[tables],
     * "tables":{name of a front or of one of its shards: as dr_front_describe},
     * "clusters":[names],"facts":{as surveyed},"system_tables":[names]} */
    json_t *nodes;
    /* uuids of table operations in the queue that are not over: uuid -> number of the operation */
    json_t *busy;
    /* {"node","url","kind":"shard"|"cluster","name","table","owner","operation","role",
     * "created_at","exists","why","is_copy"} */
    json_t *orphans;
    bool is_catalog_silent; /* why the check failed; no other field is set then */
};
/* Reads the catalog and the queue and, when `wait_ms` > 0, asks all nodes, with that time limit for
 * all together. Without a context or a catalog everything is empty. Release with dr_seen_fini. */
DR_MUST enum dr_code dr_seen_look(struct dr_queue *q, const struct dr_context *context,
                                  uint32_t wait_ms, struct dr_seen *out, struct dr_err *err);
void dr_seen_fini(struct dr_seen *s);
/* False if the table's record changed during the check. The answers of the nodes and the queue may
 * then be older than the record, and a difference means nothing. */
bool dr_seen_is_steady(const struct dr_seen *s, const char *table);
/* Asks the nodes of these tables; an array as struct dr_seen has it. */
DR_MUST enum dr_code dr_nodes_ask(const json_t *tables, uint32_t wait_ms, json_t **out,
                                  struct dr_err *err);
/* The operations that still own what they made, as in dr_seen.busy. */
DR_MUST enum dr_code dr_busy_read(struct dr_queue *q, json_t **out, struct dr_err *err);
/* Whether the shard exists, is in use, and belongs to this table. */
bool dr_node_has_shard(const json_t *node, const json_t *table, const char *shard);
