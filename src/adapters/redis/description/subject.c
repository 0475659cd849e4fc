/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the jobs that find or delete a person's keys. Pure. */
#include <string.h>

#include "jobs/redis/purge/kind.h"
#include "jobs/redis/purge/names.h"
#include "jobs/subject_erase/walk/selection.h"

static json_t *select_job(const struct dr_subject_selection *sel)
{
    const bool is_list = sel->lookup == nullptr || sel->lookup->by == DR_SUBJECT_BY_KEY;
    json_t *list = json_array();
    for (size_t n = sel->from; n < sel->upto; n++) {
        const char *text = dr_subject_text(sel, n, 0);
        DR_AUTO(str) struct dr_str quoted = {};
        if (sel->lookup != nullptr && text[0] == '"') {
            dr_redis_name_add_quoted(text, strlen(text), &quoted);
        }
        dr_json_push(&list, json_string(quoted.len > 0 ? quoted.data : text));
    }
    return json_pack("{s:s, s:o}", "kind", "redis.purge", is_list ? "keys" : "match", list);
}

static json_t *scan_job(const struct dr_subject_scan *scan)
{
    return json_pack("{s:s, s:b}", "kind", "redis.purge", "all_keys", true);
}

const struct dr_store_subject dr_redis_subject = {
    .finds_by = {[DR_SUBJECT_BY_KEY] = true, [DR_SUBJECT_BY_PATTERN] = true},
    .select_job = select_job,
    .scan_job = scan_job,
    .tuples_max = DR_REDIS_PATTERNS_MAX,
    .precedence = 2,
    .only_estimates = true,
    .quote_key = dr_redis_name_add_quoted,
};
