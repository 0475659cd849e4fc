/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "purge": the rows of one collection that a filter selects. No state. */
#include "engine/request/parse.h"
#include "jobs/purge/kind.h"

enum dr_code dr_purge_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_purge *p = r->details;
    dr_request_read_name(jr, "collection", r->arena, &p->collection);
    (void)dr_jr_bool(jr, "temp_index", false, &p->temp_index);
    const json_t *filter = NULL;
    if (!dr_jr_any(jr, "filter", true, &filter)) {
        return DR_OK;
    }
    enum dr_code rc = dr_filter_parse(filter, r->arena, &r->filter, err);
    if (rc != DR_OK && rc != DR_NOMEM) {
        dr_wrap(err, "%s", jr->path); /* its message names the place */
    }
    return rc == DR_OK ? dr_request_set_collection(r, &p->collection, err) : rc;
}

enum dr_code dr_purge_guard(const struct dr_request *r, struct dr_err *err)
{
    const struct dr_filter *filter = r->filter;
    if (filter == NULL || filter->term_count == 0) {
        return dr_fail(err, DR_REFUSED,
                       "%s: an empty filter would match every row; add a condition", r->target);
    }
    if (dr_filter_is_catch_all(filter) && !r->whole_collection) {
        return dr_fail(err, DR_REFUSED,
                       "%s: the filter matches every row or nearly so; narrow it, or set "
                       "\"whole_collection\": true if that is intended",
                       r->target);
    }
    return DR_OK;
}
