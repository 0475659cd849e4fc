/* SPDX-License-Identifier: Apache-2.0 */
/* Estimates the space that an operation frees inside its tables. Any thread. */
#include "engine/operation/space.h"

#include "engine/plan/builder.h"

enum { WORTH_SAYING_BYTES = 1000 * 1000 };

static enum dr_code measure_table(struct dr_plan *p, const struct dr_plan_table *t,
                                  struct dr_store *store, struct dr_err *err)
{
    struct dr_table_size size = {
        .schema = t->schema, .table = t->table, .asks_analyze = p->request->analyze};
    DR_TRY(dr_store_measure(store, &size, err));
    if (size.asks_analyze && !size.may_analyze) {
        return size.remedy == NULL
                   ? dr_fail(err, DR_INPUT, "%s: \"analyze\" needs one SQL database", p->target)
                   : dr_fail(err, DR_REFUSED,
                             "%s: this login may not analyze it; that takes its owner in "
                             "PostgreSQL, and INSERT in MariaDB and MySQL",
                             t->table);
    }
    /* Statistics can be missing or old, but the plan has counted at least the selected rows. */
    uint64_t rows = t->rows_total > 0 ? t->rows_total : size.rows;
    rows = size.is_sample ? size.rows : rows > t->rows ? rows : t->rows;
    if (size.bytes > 0 && t->rows > 0) {
        p->free_bytes += (uint64_t)((double)size.bytes * (double)t->rows / (double)rows);
        p->space_remedy = size.remedy;
    }
    return DR_OK;
}

enum dr_code dr_space_measure(struct dr_plan *p, struct dr_store *store, struct dr_err *err)
{
    for (size_t i = 0; store != NULL && i < p->table_count; i++) {
        DR_TRY(measure_table(p, &p->table[i], store, err));
    }
    return DR_OK;
}

json_t *dr_space_json(const json_t *summary, const struct dr_op *op)
{
    const json_t *space = json_object_get(summary, "space");
    if (!json_is_object(space) || op->items_estimated == 0 || op->items_done <= op->items_undone ||
        op->status == DR_O_ROLLED_BACK) {
        return NULL;
    }
    const double share = (double)(op->items_done - op->items_undone) / (double)op->items_estimated;
    const double planned = (double)dr_json_get_integer(space, "free_bytes");
    return json_pack("{s:I, s:O}", "free_bytes", (json_int_t)(planned * share), "remedy",
                     json_object_get(space, "remedy"));
}

void dr_space_print(const json_t *summary, const struct dr_op *op, const char *label,
                    struct dr_str *out)
{
    char bytes[32];
    DR_AUTO(json) json_t *space = dr_space_json(summary, op);
    const json_int_t free_bytes = dr_json_get_integer(space, "free_bytes");
    if (free_bytes >= WORTH_SAYING_BYTES) {
        dr_str_addf(out,
                    "%sabout %s is now free inside the tables, whose files keep their size; %s\n",
                    label, dr_human_bytes((uint64_t)free_bytes, bytes, sizeof bytes),
                    dr_json_get_text(space, "remedy"));
    }
}
