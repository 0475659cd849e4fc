/* SPDX-License-Identifier: Apache-2.0 */
/* Tells a rollback in the wrong order which operation must be rolled back first. Step's thread. */
#include <inttypes.h>

#include "base/url.h"
#include "engine/operation/steer.h"
#include "engine/step/step_private.h"
#include "sql/db/sqldb_guards.h"
#include "sql/table/table.h"
#include "sql/text/traits.h"

constexpr int NAMED_MAX = 3;

struct search {
    const struct dr_step_run *run;
    const struct dr_sql_table *child;
    int64_t op_id[NAMED_MAX]; /* the earliest that follow the step's own */
};

static enum dr_code consider(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct search *s = arg;
    const struct dr_lease *l = s->run->lease;
    bool is_parent = false;
    if (op->id <= l->op_id || op->items_done <= op->items_undone || op->source_op != 0 ||
        op->is_irreversible || op->is_archive_expired ||
        !dr_url_is_same_location(op->store_url, l->store_url)) {
        return DR_OK;
    }
    for (uint32_t i = 0; i < s->child->foreign_key_count; i++) {
        const struct dr_sql_foreign_key *k = &s->child->foreign_key[i];
        is_parent |= strcmp(op->target, dr_arena_printf(s->child->arena, "%s.%s", k->parent_schema,
                                                        k->parent_table)) == 0;
    }
    if (is_parent) { /* the newest comes first */
        memmove(s->op_id + 1, s->op_id, sizeof s->op_id - sizeof s->op_id[0]);
        s->op_id[0] = op->id;
    }
    return DR_OK;
}

static enum dr_code find_operations(struct search *s, const char *name, struct dr_err *err)
{
    DR_AUTO(sql_table) struct dr_sql_table *child = nullptr;
    struct dr_sqldb *db = nullptr;
    const int bytes = (int)strcspn(name, ".");
    DR_TRY(dr_sqldb_open_guarded(s->run->lease->store_url, dr_step_guards(s->run->env), &db, err));
    const enum dr_code rc =
        dr_sql_table_describe(db, dr_arena_printf(s->run->arena, "%.*s", bytes, name),
                              name + bytes + (name[bytes] == '.'), &child, err);
    dr_sqldb_close(db);
    DR_TRY(rc);
    s->child = child;
    return dr_each_op_of(s->run->env->queue, DR_OPS_KEPT, consider, s, err);
}

const char *dr_step_trace_parents(struct dr_step_run *run)
{
    struct search s = {.run = run};
    struct dr_err ignored = {};
    if (run->parents_advice != nullptr) {
        return run->parents_advice;
    }
    run->parents_advice = "";
    if (run->env->queue == nullptr || dr_sql_traits_of(run->lease->store_url) == nullptr ||
        find_operations(&s, run->spec.range.collection, &ignored) != DR_OK || s.op_id[0] == 0) {
        return "";
    }
    DR_AUTO(str) struct dr_str ids = {};
    for (size_t i = 0; i < NAMED_MAX && s.op_id[i] != 0; i++) {
        dr_str_addf(&ids, "%s%" PRId64, i > 0 ? " or " : "", s.op_id[i]);
    }
    run->parents_advice = dr_arena_printf(
        run->arena, "; operation %s may have it, so roll that back first", ids.data);
    return run->parents_advice;
}
