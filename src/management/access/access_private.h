/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of this folder share. The checks are for callers below admin. */
#pragma once

#include "management/access/access.h"

/* Fills `out` with the marks of a scope, only those of `name` unless it is NULL. Returns how many.
 */
size_t access_list(const char *scope, const char *name, size_t count_max,
                   struct dr_access_rule *out);

/* `elsewhere` is the role that an address needs which is not configured. */
DR_MUST enum dr_code access_check_url(const struct dr_command_call *c, const char *url,
                                      enum dr_api_role elsewhere, struct dr_err *err);
DR_MUST enum dr_code access_check_file(const struct dr_command_call *c, const char *path,
                                       struct dr_err *err);
/* Needs admin for `what`, unless the configuration turns named_stores_only off. */
DR_MUST enum dr_code access_check_unnamed(const struct dr_command_call *c, const char *what,
                                          struct dr_err *err);
