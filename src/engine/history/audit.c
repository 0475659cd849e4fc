/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses lines of the audit log, and describes them as JSON. Any thread. */
#include "engine/history/audit.h"

#include <string.h>

#include "engine/operation/show.h"
#include "obs/log.h"

constexpr size_t TIME_BYTES = 40;
constexpr size_t URL_BYTES = 512;

void dr_audit_filter_fini(struct dr_audit_filter *f)
{
    dr_id_set_fini(&f->candidates);
}

static bool has_part(const char *text, const char *part)
{
    return part == nullptr || strcasestr(text, part) != nullptr;
}

/* Reads the operation into f->op, unless the filter cannot match it, and sets f->is_in_place. */
static enum dr_code read_operation(struct dr_audit_filter *f, int64_t op_id, struct dr_err *err)
{
    const struct dr_op_filter place = {
        .store = f->filter->store, .table = f->filter->table, .policy = f->filter->policy};
    const bool has_place = dr_history_is_filtered(&place);
    if (has_place && !f->has_candidates) {
        DR_TRY(dr_history_candidates(f->queue, &place, &f->candidates, err));
        f->has_candidates = true;
    }
    f->op_id = op_id;
    f->is_in_place = !has_place;
    const bool may_match = op_id != 0 && (!has_place || dr_id_set_has(&f->candidates, op_id));
    const enum dr_code rc = may_match ? dr_queue_op(f->queue, op_id, &f->op, err) : DR_NOT_FOUND;
    if (rc == DR_NOT_FOUND || rc == DR_CORRUPT) { /* one damaged record must not hide the log */
        dr_err_clear(err);
        f->op.id = 0;
        return DR_OK;
    }
    DR_TRY(rc);
    return dr_history_matches(f->queue, &place, &f->op, &f->is_in_place, err);
}

enum dr_code dr_history_audit_matches(struct dr_audit_filter *f, const struct dr_audit *line,
                                      bool *is_out, struct dr_err *err)
{
    *is_out = false;
    if (!dr_history_has_time(f->filter, line->at) || !has_part(line->by, f->by) ||
        !has_part(line->what, f->filter->search)) {
        return DR_OK;
    }
    if (line->op_id == 0 || line->op_id != f->op_id) {
        DR_TRY(read_operation(f, line->op_id, err));
    }
    *is_out = f->is_in_place;
    return DR_OK;
}

json_t *dr_history_audit_json(const struct dr_audit *line, const struct dr_op *op)
{
    char at[TIME_BYTES];
    char url[URL_BYTES];
    const bool is_known = op->id != 0;
    const char *store = is_known ? dr_url_redact(op->store_url, url, sizeof url) : nullptr;
    return json_pack("{s:I, s:I, s:s, s:o, s:o, s:s?, s:o, s:o, s:o}", "id", (json_int_t)line->id,
                     "operation", (json_int_t)line->op_id, "at",
                     dr_wall_text(line->at, at, sizeof at), "by", dr_show_text_json(line->by),
                     "what", dr_show_text_json(line->what), "kind", is_known ? op->kind : nullptr,
                     "target", dr_show_text_json(is_known ? op->target : nullptr), "store",
                     dr_show_text_json(store), "items",
                     is_known ? json_integer((json_int_t)op->items_done) : json_null());
}
