/* SPDX-License-Identifier: Apache-2.0 */
/* Decisions that are asked for on a terminal. Main thread. */
#pragma once

#include "base/cited.h"
#include "cli/invocation/invocation.h"

/* Whether a person is there, and options of the command lift all of c->refusals. */
bool dr_cli_can_ask_decisions(const struct dr_cli *c);
/* Asks for each, and prints the command that has them all. Returns its new words, or NULL after the
 * first "no". */
json_t *dr_cli_ask_decisions(const struct dr_cli *c, const struct dr_cited_keys *cited);

/* --- failure.c --- */
/* Its message and further causes. */
void dr_cli_print_refusal(const struct dr_cli *c, const json_t *refusal,
                          const struct dr_cited_keys *cited);
/* The typed command with more options, which also goes to `line`. */
void dr_cli_print_command(const struct dr_cli *c, const struct dr_str *options,
                          struct dr_str *line);
