/* SPDX-License-Identifier: Apache-2.0 */
/* Joins a request and a slice of its fixed selection. No state. */
#include "engine/request/slices.h"

#include <string.h>

#include "base/json_build.h"
#include "base/json_scan.h"

enum dr_code dr_slices_count(const char *request, uint64_t *out, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = NULL;
    enum dr_code rc = dr_json_scan_has_key(request, "slices")
                          ? dr_json_parse("request", request, strlen(request), &job, err)
                          : DR_OK;
    *out = dr_json_get_count(job, "slices");
    return rc;
}

enum dr_code dr_slices_join(const char *request, const char *slice, char **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = NULL;
    enum dr_code rc = dr_json_parse("request", request, strlen(request), &job, err);
    dr_json_put(&job, "slice", json_string(slice));
    *out = job == NULL ? NULL : dr_json_text_in_order(job);
    return rc == DR_OK && *out == NULL ? dr_fail_text(err) : rc;
}

enum dr_code dr_slices_spec(const struct dr_request *r, uint64_t n, char **out, struct dr_err *err)
{
    DR_AUTO(free) char *slice = NULL;
    DR_AUTO(free) char *request = dr_request_json_text(r);
    *out = NULL;
    if (request == NULL) {
        return dr_fail_text(err);
    }
    if (dr_spool_count(r->slices) == 0) {
        *out = dr_strdup(request);
        return DR_OK;
    }
    DR_TRY(dr_spool_read(r->slices, n, &slice, err));
    return dr_slices_join(request, slice, out, err);
}
