/* SPDX-License-Identifier: Apache-2.0 */
/* Any text -> spec -> text -> spec: the second spec is the first, and its text the same bytes. */
#include "base/mem.h"
#include "engine/plan/plan.h"
#include "fuzz/harness.h"

static void check_same(const struct dr_range *a, const struct dr_range *b)
{
    must(strcmp(a->node, b->node) == 0 && strcmp(a->collection, b->collection) == 0);
    must((a->index == nullptr) == (b->index == nullptr));
    must(a->index == nullptr || strcmp(a->index, b->index) == 0);
    must(a->access == b->access && a->epoch == b->epoch && a->key_count == b->key_count);
    must(a->from.parts == b->from.parts && dr_bound_compare(&a->from, &b->from) == 0);
    must(a->upto.parts == b->upto.parts && dr_bound_compare(&a->upto, &b->upto) == 0);
    must((a->filter == nullptr) == (b->filter == nullptr));
    must(a->filter == nullptr || a->filter->term_count == b->filter->term_count);
}

FUZZ_HARNESS(plan_codec, 4000)
{
    struct dr_err err = {};
    struct dr_erase_spec spec;
    struct dr_erase_spec back;
    if (!is_ok(dr_erase_spec_parse(in->text, in->arena, &spec, &err), &err)) {
        return false;
    }
    char *text = dr_erase_spec_text(&spec);
    must(text != nullptr);
    must_succeed(dr_erase_spec_parse(text, in->arena, &back, &err), &err);
    must(back.with_archive == spec.with_archive);
    check_same(&spec.range, &back.range);
    char *again = dr_erase_spec_text(&back);
    must_equal(again, text);
    dr_free(again);
    dr_free(text);
    return true;
}
