/* SPDX-License-Identifier: Apache-2.0 */
/* What the kinds that mask have in common (store/mask.h). Pure. */
#pragma once

#include "engine/option.h"
#include "engine/plan/builder.h"
#include "store/mask.h"

/* clang-format off */
#define DR_OPTION_MASK \
    {"mask", "NAME=MASK", \
     "null, text:TEXT, template:TEXT, now, random[:SUFFIX] or hash[:SUFFIX]; may be repeated", \
     .type = DR_OPT_TEXT, .is_many = true, .is_required = true}
/* clang-format on */

/* Turns that option into the job's "mask". */
DR_MUST enum dr_code dr_draft_masks(struct dr_draft *d, struct dr_err *err);
/* `refused` lists the keys of a purge that do not apply, and ends with NULL. */
DR_MUST enum dr_code dr_request_refuse_keys(const struct dr_jr *jr, const struct dr_request *r,
                                            const char *const *refused, struct dr_err *err);
/* Reads "mask" and sets r->mask. */
DR_MUST enum dr_code dr_request_read_mask(struct dr_jr *jr, struct dr_request *r,
                                          struct dr_masks *out, struct dr_err *err);
/* Some rows of an update, as in dr_undo_check, or NULL. They are not a part of the stored plan. */
json_t *dr_plan_examples(const struct dr_plan *p);
/* Adds the masks to the plan's scope. */
void dr_plan_tell_masks(struct dr_plan *p, const struct dr_masks *masks);
