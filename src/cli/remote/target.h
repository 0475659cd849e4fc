/* SPDX-License-Identifier: Apache-2.0 */
/* Where a request to a daemon goes, and with which token. Main thread. */
#pragma once

#include "cli/remote/remote.h"

struct dr_cli_target {
    char *url;
    char *authorization; /* "Bearer TOKEN", or NULL */
};

/* Replaces *out, which may be zeroed. DR_REFUSED if the token would cross a network in clear. */
DR_MUST enum dr_code dr_cli_target_find(const struct dr_cli *c, const char *path,
                                        struct dr_cli_target *out, struct dr_err *err);
void dr_cli_target_fini(struct dr_cli_target *t);
#define dr_auto_cli_target dr_cli_target_fini
