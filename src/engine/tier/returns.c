/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the items of a frame that are in their table. Pure. */
#include "engine/tier/tier.h"

struct dr_tier_returns dr_tier_returns_of(const struct dr_lease *l, uint64_t frame)
{
    return (struct dr_tier_returns){
        .op_id = l->op_id, .segment = l->step_id - l->origin.step_shift, .frame = frame};
}

void dr_tier_returns_add(struct dr_tier_returns *r, uint64_t item)
{
    while (r->bits.len <= item / 8) {
        dr_str_addc(&r->bits, 0);
    }
    r->bits.data[item / 8] = (char)(r->bits.data[item / 8] | 1 << item % 8);
}

bool dr_tier_returns_have(const struct dr_tier_returns *r, uint64_t item)
{
    return item / 8 < r->bits.len && (r->bits.data[item / 8] >> item % 8 & 1) != 0;
}

void dr_tier_returns_fini(struct dr_tier_returns *r)
{
    dr_str_fini(&r->bits);
}

bool dr_tier_is_back(const struct dr_reject *reject)
{
    return reject == nullptr || reject->cause == DR_REJECT_TRIGGERED;
}
