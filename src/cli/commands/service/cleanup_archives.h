/* SPDX-License-Identifier: Apache-2.0 */
/* What `drover cleanup` does about archives when no option chooses a part. */
#pragma once

#include "cli/invocation/invocation.h"

struct dr_cli_expired { /* zeroed it is empty */
    /* Both by the operation's number: that number, and {"operation", "cause", "message"}. */
    json_t *removed, *kept;
    struct dr_err failure; /* the first */
};
void dr_cli_expired_fini(struct dr_cli_expired *x);
#define dr_auto_cli_expired dr_cli_expired_fini

/* Makes the erasures final that are due. Fails if one of them does. */
DR_MUST enum dr_code dr_cli_cleanup_erasures(struct dr_cli *c, struct dr_cli_expired *x,
                                             struct dr_err *err);
/* Notes the other expired archives in x->kept. Changes nothing. */
DR_MUST enum dr_code dr_cli_find_kept_archives(struct dr_cli *c, struct dr_cli_expired *x,
                                               struct dr_err *err);
/* Adds "kept_archives". */
void dr_cli_expired_add_json(const struct dr_cli_expired *x, json_t **result);
void dr_cli_expired_print_kept(const struct dr_cli_expired *x);
