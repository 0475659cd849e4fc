/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the tables of a plan with those that other commands work on. The comparison and the
 * claim are made under one lock, so of two commands that start together exactly one is admitted. */
#include "engine/worker/admit.h"

#include <string.h>
#include <strings.h>

#include "base/url.h"
#include "engine/kind.h"
#include "engine/operation/steer.h"
#include "engine/operation/stored.h"
#include "engine/plan/nightly.h"
#include "engine/queue/neighbours.h"
#include "sql/parse/facts.h"
#include "sql/text/sqltext.h"
#include "store/identity.h"
#include "store/sharded.h"

bool dr_admit_kind_needs_folder(const struct dr_kind *kind)
{
    return kind == nullptr || kind->fixed_store != nullptr ||
           (kind->runner != nullptr &&
            (kind->runner->needs_folder || kind->runner->starts_children));
}

bool dr_admit_needs_folder(const struct dr_op *op)
{
    return op->parent_id != 0 || op->has_children ||
           dr_admit_kind_needs_folder(dr_kinds_find(op->kind));
}

/* ---- the tables of a plan: [{"url", "database": words of its identity, "name"}] ---- */

static void add_table(json_t *tables, const char *url, const char *database, const char *schema,
                      const char *name)
{
    if (name != nullptr) {
        const bool is_whole = schema == nullptr || strchr(name, '.') != nullptr;
        (void)json_array_append_new(
            tables, json_pack("{s:s, s:s, s:o}", "url", url, "database", database, "name",
                              is_whole ? json_string(name) : json_sprintf("%s.%s", schema, name)));
    }
}

/* The first one also has the job's expressions, as "where". */
static json_t *list_tables(const char *url, const char *database, const json_t *job,
                           const json_t *summary)
{
    const json_t *layout = json_object_get(summary, "layout");
    const struct {
        const json_t *lines;
        const char *key;
    } lists[] = {{json_object_get(summary, "parts"), "collection"},
                 {json_object_get(layout, "tree"), "table"},
                 {json_object_get(layout, "tables"), "to"}};
    const char *target = dr_json_get_string(summary, "target");
    DR_AUTO(free) char *schema = dr_asprintf("%.*s", (int)strcspn(target, "."), target);
    json_t *tables = json_array();
    for (size_t k = 0; k < sizeof lists / sizeof lists[0]; k++) {
        for (size_t i = 0; i < json_array_size(lists[k].lines); i++) {
            add_table(tables, url, database, schema,
                      dr_json_get_text(json_array_get(lists[k].lines, i), lists[k].key));
        }
    }
    if (json_array_size(tables) == 0 || strchr(target, '.') != nullptr) {
        add_table(tables, url, database, nullptr, target);
    }
    (void)json_object_set_new(json_array_get(tables, 0), "where",
                              json_sprintf("%s %s", dr_plan_evaluated_where(job),
                                           dr_json_get_string(job, "assignments")));
    if (dr_json_get_text(job, "dest") != nullptr) {
        add_table(tables, dr_json_get_text(job, "dest"), "", dr_json_get_text(job, "dest_database"),
                  dr_json_get_text(job, "dest_table"));
    }
    return tables;
}

/* A record that cannot be read must not prevent a rollback, so the target stands in for it. */
static json_t *list_tables_of(struct dr_queue *q, const struct dr_op *op)
{
    DR_AUTO(json) json_t *job = nullptr;
    DR_AUTO(json) json_t *summary = nullptr;
    struct dr_undo_facts facts = {};
    struct dr_err ignored = {};
    if (dr_queue_undo_facts(q, op->id, &facts, &ignored) != DR_OK ||
        dr_job_read_stored(q, op->id, &job, &ignored) != DR_OK ||
        dr_job_read_summary(q, op->id, &summary, &ignored) != DR_OK || summary == nullptr) {
        summary = json_pack("{s:s}", "target", op->target);
    }
    json_decref(facts.fit);
    return list_tables(op->store_url, facts.store.database, job, summary);
}

static const char *without_schema(const char *name)
{
    const char *dot = strchr(name, '.');
    return dot != nullptr ? dot + 1 : name;
}

/* A job also needs the tables that its condition reads, or the other job would change its answer.
 */
static bool overlaps(const json_t *a, const json_t *b)
{
    const char *a_url = dr_json_get_string(a, "url"), *b_url = dr_json_get_string(b, "url");
    const char *a_name = dr_json_get_string(a, "name"), *b_name = dr_json_get_string(b, "name");
    if (strcmp(a_url, DR_SHARDED_URL) == 0 || strcmp(b_url, DR_SHARDED_URL) == 0) {
        return strcasecmp(without_schema(a_name), without_schema(b_name)) == 0; /* or its front */
    }
    return (strcasecmp(a_name, b_name) == 0 ||
            dr_sql_may_read_table(dr_json_get_string(a, "where"), without_schema(b_name)) ||
            dr_sql_may_read_table(dr_json_get_string(b, "where"), without_schema(a_name))) &&
           (strcmp(a_url, b_url) == 0 || dr_url_is_same_location(a_url, b_url) ||
            dr_identity_shares_word(dr_json_get_string(a, "database"),
                                    dr_json_get_string(b, "database")));
}

/* ---- admitting ---- */

struct candidate {
    struct dr_queue *queue;
    const json_t *tables;
};

static enum dr_code refuse_overlap(void *arg, const struct dr_op *op, struct dr_err *err)
{
    const struct candidate *a = arg;
    char holder[DR_NAME_BYTES];
    if (op->ended_at != 0 || !dr_queue_is_neighbours(a->queue, op->id, holder)) {
        return DR_OK;
    }
    DR_AUTO(json) json_t *taken = list_tables_of(a->queue, op);
    DR_JSON_EACH (table, a->tables) {
        for (size_t k = 0; k < json_array_size(taken); k++) {
            if (overlaps(table, json_array_get(taken, k))) {
                return dr_fail(err, DR_BUSY,
                               "%s is in use by another drover (%s, operation %lld), which drover "
                               "stop %lld would end",
                               dr_json_get_string(json_array_get(taken, k), "name"), holder,
                               (long long)op->id, (long long)op->id);
            }
        }
    }
    return DR_OK;
}

static enum dr_code check_and_take(struct candidate *a, const struct dr_admit_plan *plan,
                                   int64_t *op_id, struct dr_err *err)
{
    DR_TRY(dr_each_unsettled_op(a->queue, refuse_overlap, a, err));
    DR_TRY(plan != nullptr ? plan->store(plan->arg, plan->prepared, op_id, err) : DR_OK);
    return dr_queue_take(a->queue, *op_id, err);
}

static enum dr_code admit(struct dr_queue *q, const json_t *tables,
                          const struct dr_admit_plan *plan, int64_t *op_id, struct dr_err *err)
{
    if (dr_queue_begin_exclusive_task(q, DR_EXCLUSIVE_TASK_ADMIT, true) == 0) {
        return dr_fail(err, DR_BUSY, "another drover is still storing its plan in %s",
                       dr_queue_data_dir(q));
    }
    const enum dr_code rc = check_and_take(&(struct candidate){q, tables}, plan, op_id, err);
    dr_queue_end_exclusive_task(q, DR_EXCLUSIVE_TASK_ADMIT);
    return rc;
}

enum dr_code dr_admit_op(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    struct dr_op op;
    if (dr_queue_may_work_on(q, op_id)) {
        return DR_OK;
    }
    DR_TRY(dr_queue_op(q, op_id, &op, err));
    DR_AUTO(json) json_t *tables = list_tables_of(q, &op);
    return admit(q, tables, nullptr, &op_id, err);
}

enum dr_code dr_admit_plan(struct dr_queue *q, const struct dr_admit_plan *plan, int64_t *op_id_out,
                           struct dr_err *err)
{
    const struct dr_prepared *p = plan->prepared;
    DR_AUTO(json) json_t *summary = nullptr;
    if (!dr_queue_shares_folder(q)) {
        return plan->store(plan->arg, p, op_id_out, err);
    }
    DR_TRY(dr_plan_to_json(p->plan, false, &summary, err));
    DR_AUTO(json)
    json_t *tables =
        list_tables(p->request->store_url, p->identity.database, p->request->json, summary);
    return admit(q, tables, plan, op_id_out, err);
}
