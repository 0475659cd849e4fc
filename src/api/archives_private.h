/* SPDX-License-Identifier: Apache-2.0 */
/* What the requests that read archived rows share. For the connection's thread. */
#pragma once

#include "api/api_private.h"
#include "engine/archive_view/view.h"

/* A request's "table", "filter", "match" and "keys". Zeroed it is empty. */
struct dr_api_selection {
    struct dr_archive_view look;
    char *filter;
    char **key;
};
/* Reads those four and finishes `r`, so the caller reads the body's other keys first. Release *out
 * in any case. */
DR_MUST enum dr_code dr_api_selection_read(struct dr_jr *r, struct dr_api_selection *out,
                                           struct dr_err *err);
void dr_api_selection_fini(struct dr_api_selection *s);
#define dr_auto_api_selection dr_api_selection_fini

/* Opens the archive of the operation in the path. Reading ends when the daemon stops. */
DR_MUST enum dr_code dr_api_open_archive(struct dr_call *c, struct dr_rows **out,
                                         struct dr_err *err);

/* dr_api_audit with a line that names the table and the kind of selection, but no value. */
DR_MUST enum dr_code dr_api_audit_rows(struct dr_call *c, int64_t op_id, const char *action,
                                       const struct dr_archive_view *look, struct dr_err *err);
