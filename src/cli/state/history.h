/* SPDX-License-Identifier: Apache-2.0 */
/* The options that choose operations by time, store and table. Any thread. */
#pragma once

#include "cli/invocation/invocation.h"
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
    {"table", "NAME", "only operations on this table or collection", .type = DR_OPT_TEXT}, \
    {"policy", "NAME", "only the runs of this policy", .type = DR_OPT_TEXT}
#define DR_OPTION_LIST_LIMIT \
    {"limit", "N", "only the newest N (default: 100 on a terminal, otherwise all; 0 for all)", \
     .type = DR_OPT_U64}
/* clang-format on */

/* Reads those options, and --status and --search where the command has them. */
DR_MUST enum dr_code dr_cli_read_filter(const struct dr_cli *c, struct dr_op_filter *out,
                                        struct dr_err *err);
/* The same for a command that takes either OP or a filter. */
DR_MUST enum dr_code dr_cli_read_filter_or_op(const struct dr_cli *c, struct dr_op_filter *out,
                                              struct dr_err *err);
/* --limit, or its default. UINT64_MAX stands for all. */
uint64_t dr_cli_list_limit(const struct dr_cli *c);
/* Stores the summaries that are missing if those are many, as after an upgrade, and shows the
 * progress. A failure is only logged, because answers are right without them. */
void dr_cli_catch_up_history(const struct dr_cli *c);
/* After an empty list: says so, or warns that a name may be wrong. */
void dr_cli_say_no_match(const struct dr_cli *c, const struct dr_op_filter *f);
/* Prints the table of dr_history_totals. */
void dr_cli_print_totals(const json_t *totals);
/* Says what a list of operations lacks, given the totals of the same filter. Returns whether some
 * of its operations were pruned. */
bool dr_cli_say_pruned(const struct dr_cli *c, const json_t *totals);
/* Warns if an older version has removed operations of the period without keeping their sums. */
void dr_cli_warn_if_incomplete(const json_t *totals);
