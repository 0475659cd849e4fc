/* SPDX-License-Identifier: Apache-2.0 */
/* Leads a step through the slices of a fixed selection (engine/request/slices.h), so that they act
 * as one range. The saved cursor is the slice's number, followed by the store's own cursor. */
#include <inttypes.h>
#include <string.h>

#include "base/bytes.h"
#include "engine/request/slices.h"
#include "engine/step/step_private.h"

enum dr_code dr_step_slice_spec(const struct dr_step_run *run, uint64_t n, char **out,
                                struct dr_err *err)
{
    DR_AUTO(free) char *slice = nullptr;
    DR_TRY(run->env->slice(run->env->arg, n, &slice, err));
    return dr_slices_join(run->slices.request, slice, out, err);
}

enum dr_code dr_step_enter_slice(struct dr_step_run *run, struct dr_err *err)
{
    struct slices *s = &run->slices;
    char *spec = nullptr;
    if (s->count == 0 || (s->spec != nullptr && s->entered == s->at)) {
        return DR_OK;
    }
    DR_TRY(dr_step_slice_spec(run, s->at, &spec, err));
    dr_free(s->spec);
    run->spec.range.spec = s->spec = spec;
    s->entered = s->at;
    return DR_OK;
}

enum dr_code dr_step_resume_slice(struct dr_step_run *run, struct dr_err *err)
{
    struct dr_cursor *c = &run->cursor;
    if (run->slices.count == 0 || c->len == 0) {
        return DR_OK;
    }
    run->slices.at =
        c->len < SLICE_NUMBER_BYTES ? UINT64_MAX : dr_get_le(c->data, SLICE_NUMBER_BYTES);
    if (run->slices.at >= run->slices.count) {
        return dr_fail(err, DR_CORRUPT, "step %" PRId64 ": the stored cursor is damaged",
                       run->lease->step_id);
    }
    c->len -= SLICE_NUMBER_BYTES;
    memmove(c->data, c->data + SLICE_NUMBER_BYTES, c->len);
    return DR_OK;
}

bool dr_step_leave_slice(struct dr_step_run *run)
{
    struct slices *s = &run->slices;
    s->at = s->at + 1 < s->count ? s->at + 1 : 0;
    return s->at == 0;
}
