/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the jobs that find or delete a person's objects. Pure. */
#include "jobs/subject_erase/walk/selection.h"

static json_t *select_job(const struct dr_subject_selection *sel)
{
    const bool is_list = sel->lookup == nullptr || sel->lookup->by == DR_SUBJECT_BY_KEY;
    json_t *list = json_array();
    for (size_t n = sel->from; n < sel->upto; n++) {
        dr_json_push(&list, json_string(dr_subject_text(sel, n, 0)));
    }
    return json_pack("{s:s, s:o}", "kind", "s3.purge", is_list ? "keys" : "prefixes", list);
}

static json_t *scan_job(const struct dr_subject_scan *scan)
{
    return json_pack("{s:s, s:O*}", "kind", "s3.purge", "prefixes", scan->folders);
}

const struct dr_store_subject dr_s3_subject = {
    .finds_by = {[DR_SUBJECT_BY_KEY] = true, [DR_SUBJECT_BY_PREFIX] = true},
    .select_job = select_job,
    .scan_job = scan_job,
    .precedence = 1,
    .has_path_keys = true,
};
