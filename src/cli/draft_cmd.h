/* SPDX-License-Identifier: Apache-2.0 */
/* The commands that help with writing files: schema, policy suggest, and subject map, check and
 * review. None of them changes a store. Main thread. */
#pragma once

#include "cli/cli_private.h"
#include "management/draft/draft.h"

DR_MUST enum dr_code dr_cli_schema(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_policy_suggest(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_subject_map(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_subject_check(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_subject_review(struct dr_cli *c, int *exit_out, struct dr_err *err);

extern const struct dr_option dr_cli_policy_suggest_options[];
extern const struct dr_option dr_cli_subject_map_options[];
extern const struct dr_option dr_cli_subject_check_options[];
extern const struct dr_option dr_cli_subject_review_options[];

extern const struct dr_option dr_cli_subject_convert_options[];
enum dr_code dr_cli_subject_convert(struct dr_cli *c, int *exit_out, struct dr_err *err);

/* draft_ask.c: a dr_draft_asker. `has_ended` points to a bool, which the end of the input sets. */
enum dr_code dr_cli_ask_about_links(void *has_ended, const struct dr_draft_question *q,
                                    struct dr_draft_answer *out, struct dr_err *err);
