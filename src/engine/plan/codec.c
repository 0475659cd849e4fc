/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes a step's command: {"range": {...}}, and "archive": true|false in an erase step. The store
 * defines the range's form. A missing "archive" means true, so the undo is never lost by omission.
 * No state; any thread. */
#include "engine/plan/walk.h"

#include <string.h>

enum dr_code dr_erase_spec_parse(const char *query, struct dr_arena *a, struct dr_erase_spec *out,
                                 struct dr_err *err)
{
    memset(out, 0, sizeof *out);
    DR_AUTO(json) json_t *j = nullptr;
    DR_TRY(dr_json_parse("step", query, strlen(query), &j, err));
    struct dr_jr r;
    const json_t *range = nullptr;
    out->with_archive = true;
    dr_jr_init(&r, j, "step", err);
    (void)dr_jr_object(&r, "range", true, &range);
    (void)dr_jr_bool(&r, "archive", false, &out->with_archive);
    DR_TRY(dr_jr_finish(&r));
    const enum dr_code rc = dr_range_from_json(range, a, &out->range, err);
    if (rc != DR_OK) {
        dr_wrap(err, "step.range");
    }
    return rc;
}

/* {"range": ...}, with "archive" when that is asked for. NULL if a text is not UTF-8. */
static char *write_text(const struct dr_range *range, const bool *with_archive)
{
    DR_AUTO(json)
    json_t *j = json_pack("{s:o, s:o*}", "range", dr_range_to_json(range), "archive",
                          with_archive != nullptr ? json_boolean(*with_archive) : nullptr);
    return dr_json_text(j);
}

char *dr_erase_spec_text(const struct dr_erase_spec *spec)
{
    return write_text(&spec->range, &spec->with_archive);
}

void dr_walk_print_query(const struct dr_plan_step *step, const struct dr_range *range,
                         struct dr_step_texts *texts)
{
    const bool with_archive = step->rollback_query != nullptr;
    DR_AUTO(free)
    char *text = write_text(range, step->kind == DR_STEP_ERASE ? &with_archive : nullptr);
    dr_str_add(&texts->query, text != nullptr ? text : "");
    texts->has_failed |= text == nullptr;
}
