/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds (../legal_hold.h). sharded_open passes them on to each node, whose adapter knows the
 * table of a shard. Runs on the handle's thread. */
#include "store/sharded/sharded_private.h"
#include "store/sql_legal.h"

static enum dr_code examine(void *impl, json_t *selection, struct dr_legal_count *out,
                            struct dr_err *err)
{
    struct sharded_store *s = impl;
    const char *table = dr_legal_text(selection, "table");
    enum dr_code rc = table == NULL ? dr_fail(err, DR_INPUT, "name the table with --table")
                                    : sharded_begin(s, table, err);
    for (uint32_t i = 0; rc == DR_OK && i < sharded_count(s); i++) {
        struct sharded_copy copy;
        rc = sharded_open(s, i, 0, NULL, &copy, err);
        if (rc == DR_OK) {
            rc = dr_sql_legal_count(copy.node->db, copy.schema, copy.table,
                                    dr_legal_text(selection, "where"), out, err);
        }
    }
    if (rc == DR_OK && json_object_update_new(selection, json_pack("{s:s, s:b}", "table", s->table,
                                                                   "sharded", true)) != 0) {
        rc = dr_fail_nomem(err);
    }
    return rc;
}

static void use(void *impl, struct dr_legal_holds *holds)
{
    ((struct sharded_store *)impl)->holds = holds;
}

const struct dr_legal_ops sharded_legal_ops = {
    .keys = "table where", .examine = examine, .use = use};
