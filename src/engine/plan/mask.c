/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the masks of a command line or a job, and shows them in the plan. Pure. */
#include "engine/plan/mask.h"

enum dr_code dr_draft_masks(struct dr_draft *d, struct dr_err *err)
{
    const json_t *given = json_object_get(d->given, "mask");
    json_t *masks = json_object();
    DR_TRY(dr_json_set(d->job, "mask", masks, err));
    for (size_t i = 0; i < json_array_size(given); i++) {
        DR_TRY(dr_masks_add_option(masks, json_string_value(json_array_get(given, i)), err));
    }
    return DR_OK;
}

enum dr_code dr_request_refuse_keys(const struct dr_jr *jr, const struct dr_request *r,
                                    const char *const *refused, struct dr_err *err)
{
    for (; *refused != nullptr; refused++) {
        const json_t *value = json_object_get(jr->object, *refused);
        if (value != nullptr && !json_is_false(value)) {
            return dr_fail(err, DR_INPUT, "%s.%s: does not apply to %s; leave it out", jr->path,
                           *refused, r->kind->name);
        }
    }
    return DR_OK;
}

enum dr_code dr_request_read_mask(struct dr_jr *jr, struct dr_request *r, struct dr_masks *out,
                                  struct dr_err *err)
{
    const json_t *masks = nullptr;
    if (!dr_jr_any(jr, "mask", true, &masks)) {
        return jr->rc;
    }
    const char *path = dr_arena_printf(r->arena, "%s.mask", jr->path);
    DR_TRY(dr_masks_parse(masks, path, r->arena, out, err));
    r->mask = dr_masks_text(out, r->arena);
    return r->mask == nullptr ? dr_fail_text(err) : DR_OK;
}

json_t *dr_plan_examples(const struct dr_plan *p)
{
    json_t *rows = json_object_get(p->extra, "examples");
    return json_array_size(rows) > 0 ? rows : nullptr;
}

void dr_plan_tell_masks(struct dr_plan *p, const struct dr_masks *masks)
{
    struct dr_str text = {};
    dr_masks_print(masks, &text);
    dr_plan_add_scope(p, "mask", "%s; null and masked values stay", dr_plan_take_text(p, &text));
}
