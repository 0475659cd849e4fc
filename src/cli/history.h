/* SPDX-License-Identifier: Apache-2.0 */
/* The options that choose operations by time, store and table. Any thread. */
#pragma once

#include "cli/cli_private.h"
#include "engine/history/history.h"

/* clang-format off */
#define DR_OPTIONS_PERIOD \
    {"since", "TIME", "only from then on: an age such as 7d, a date (UTC), today or yesterday", \
     .type = DR_OPT_TEXT}, \
    {"until", "TIME", "only up to then; a date includes its day", .type = DR_OPT_TEXT}, \
    {"store", "STORE", "only in this store: its name, URL, host or database", \
     .type = DR_OPT_TEXT, .is_url = true}
#define DR_OPTIONS_HISTORY \
    DR_OPTIONS_PERIOD, \
    {"table", "NAME", "only operations on this table or collection", .type = DR_OPT_TEXT}
/* clang-format on */

/* Reads those options, and --status and --search where the command has them. */
DR_MUST enum dr_code dr_cli_read_filter(const struct dr_cli *c, struct dr_op_filter *out,
                                        struct dr_err *err);
/* The same for a command that takes either OP or a filter. */
DR_MUST enum dr_code dr_cli_read_filter_or_op(const struct dr_cli *c, struct dr_op_filter *out,
                                              struct dr_err *err);
/* After an empty list: says so, or warns that a name may be wrong. */
void dr_cli_say_no_match(const struct dr_cli *c, const struct dr_op_filter *f);
/* The sums of the operations that match, by table. */
DR_MUST enum dr_code dr_cli_print_totals(struct dr_cli *c, const struct dr_op_filter *f,
                                         struct dr_err *err);
