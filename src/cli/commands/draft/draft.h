/* SPDX-License-Identifier: Apache-2.0 */
/* The commands that help with writing files: schema, policy suggest, and subject map, convert,
 * check and review. None of them changes a store. Main thread. */
#pragma once

#include "cli/invocation/invocation.h"
#include "management/draft/draft.h"

/* --- draft_cmd.c ------------------------------------------------------------------------------ */
DR_CLI_ACTION(dr_cli_schema);
DR_CLI_ACTION(dr_cli_policy_suggest);
DR_CLI_ACTION(dr_cli_subject_map);
DR_CLI_ACTION(dr_cli_subject_check);
DR_CLI_ACTION(dr_cli_subject_review);
extern const struct dr_option dr_cli_policy_suggest_options[];
extern const struct dr_option dr_cli_subject_map_options[];
extern const struct dr_option dr_cli_subject_check_options[];
extern const struct dr_option dr_cli_subject_review_options[];
extern const struct dr_option dr_cli_subject_convert_options[];
DR_CLI_ACTION(dr_cli_subject_convert);

/* --- draft_ask.c ------------------------------------------------------------------------------ */
/* A dr_draft_asker. `has_ended` points to a bool, which the end of the input sets. */
enum dr_code dr_cli_ask_about_links(void *has_ended, const struct dr_draft_question *q,
                                    struct dr_draft_answer *out, struct dr_err *err);
