/* SPDX-License-Identifier: Apache-2.0 */
/* Finds partitions that an interrupted operation has detached and not dropped. Any thread. */
#include "base/json_build.h"
#include "base/set.h"
#include "engine/operation/steer.h"
#include "engine/operation/stored.h"
#include "engine/queue/neighbours.h"
#include "management/health_private.h"
#include "sql/db/sqldb.h"

struct search {
    struct dr_queue *queue;
    struct dr_set asked; /* URLs */
    json_t *found;
};

static void dr_auto_search(struct search *s)
{
    dr_set_fini(&s->asked);
    json_decref(s->found);
}

static enum dr_code take_table(void *arg, const struct dr_value *v, uint32_t count,
                               struct dr_err *err)
{
    dr_json_push(arg, json_pack("{s:s%}", "table", (const char *)v->data, (size_t)v->len));
    return DR_OK;
}

static void ask_store(struct search *s, const struct dr_op *op)
{
    static const char sql[] =
        "SELECT CONCAT(table_schema, '.', table_name) FROM information_schema.tables WHERE "
        "table_name LIKE 'drover!_detached!_%' ESCAPE '!' ORDER BY 1 LIMIT 100";
    struct dr_sqldb *db = nullptr;
    struct dr_err why = {};
    (void)dr_set_add_text(&s->asked, op->store_url);
    enum dr_code rc = dr_sqldb_open(op->store_url, &db, &why);
    if (rc == DR_OK) {
        rc = dr_sqldb_query(db, sql, nullptr, 0, take_table, &s->found, &why);
    }
    if (rc != DR_OK && rc != DR_INPUT) { /* DR_INPUT: it is not an SQL server */
        dr_json_push(&s->found,
                     json_pack("{s:I, s:s}", "operation", (json_int_t)op->id, "reason", why.msg));
    }
    dr_sqldb_close(db);
}

static enum dr_code look_at_op(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct search *s = arg;
    char holder[DR_NAME_BYTES];
    DR_AUTO(json) json_t *job = nullptr;
    if (op->started_at == 0 || op->status == DR_O_DONE || op->status == DR_O_ROLLED_BACK ||
        op->is_archive_expired || dr_set_has_text(&s->asked, op->store_url) ||
        (op->status == DR_O_RUNNING &&
         dr_queue_is_attended(s->queue, op->id, holder, sizeof holder))) {
        return DR_OK;
    }
    const enum dr_code rc = dr_job_read_stored(s->queue, op->id, &job, err);
    if (dr_json_get_flag(job, "drop_partitions")) {
        ask_store(s, op);
    }
    return rc == DR_NOT_FOUND || rc == DR_INPUT ? DR_OK : rc; /* removed meanwhile, or damaged */
}

enum dr_code dr_findings_of_partitions(struct dr_queue *q, struct dr_health_report *r,
                                       struct dr_err *err)
{
    DR_AUTO(search) struct search s = {q, {}, json_array()};
    DR_TRY(dr_each_unsettled_op(q, look_at_op, &s, err));
    return dr_finding_add(r, "detached_partitions", false, json_array_size(s.found),
                          json_incref(s.found),
                          "do not drop these tables, which may hold the only copy of their rows; "
                          "finish the purge with drover run OPERATION, or roll it back",
                          err);
}
