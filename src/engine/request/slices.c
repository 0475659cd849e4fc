/* SPDX-License-Identifier: Apache-2.0 */
/* Joins a request and a slice of its fixed selection. No state. */
#include "engine/request/slices.h"

#include <string.h>

#include "base/json_build.h"
#include "base/json_scan.h"
#include "base/str.h"

enum dr_code dr_slices_count(const char *request, uint64_t *out, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = nullptr;
    enum dr_code rc = dr_json_scan_has_key(request, "slices")
                          ? dr_json_parse("request", request, strlen(request), &job, err)
                          : DR_OK;
    *out = dr_json_get_count(job, "slices");
    return rc;
}

/* The slice is long, and the library writes a text many times slower than this does. */
enum dr_code dr_slices_join(const char *request, const char *slice, char **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = nullptr;
    DR_AUTO(str) struct dr_str text = {};
    *out = nullptr;
    DR_TRY(dr_json_parse("request", request, strlen(request), &job, err));
    (void)json_object_del(job, "slice");
    dr_json_put(&job, "slice", json_string(""));
    DR_AUTO(free) char *empty = job == nullptr ? nullptr : dr_json_text_in_order(job);
    if (empty == nullptr) {
        return dr_fail_text(err);
    }
    dr_str_addn(&text, empty, strlen(empty) - strlen("\"}"));
    while (*slice != '\0') {
        size_t len = 0;
        while ((unsigned char)slice[len] >= ' ' && slice[len] != '"' && slice[len] != '\\') {
            len++;
        }
        dr_str_addn(&text, slice, len);
        slice += len;
        if (*slice != '\0') {
            dr_str_addf(&text, *slice < ' ' ? "\\u%04x" : "\\%c", *slice);
            slice++;
        }
    }
    dr_str_add(&text, "\"}");
    *out = dr_strdup(text.data);
    return DR_OK;
}

enum dr_code dr_slices_spec(const struct dr_request *r, uint64_t n, char **out, struct dr_err *err)
{
    DR_AUTO(free) char *slice = nullptr;
    DR_AUTO(free) char *request = dr_request_json_text(r);
    *out = nullptr;
    if (request == nullptr) {
        return dr_fail_text(err);
    }
    if (dr_spool_count(r->slices) == 0) {
        *out = dr_strdup(request);
        return DR_OK;
    }
    DR_TRY(dr_spool_read(r->slices, n, &slice, err));
    return dr_slices_join(request, slice, out, err);
}
