/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a program that the configuration names, without a shell. Any thread. */
#pragma once

#include <stdatomic.h>

#include "base/json.h"

constexpr int DR_PROGRAM_WORDS_MAX = 63;
constexpr int DR_PROGRAM_OUTPUT_BYTES_MAX = 16384;

/* Whether `words` lists a program and its arguments. */
bool dr_program_is_valid(const json_t *words);
/* Makes a relative path of the program start at the folder of `config_path`. */
void dr_program_resolve(json_t *words, const char *config_path);
/* Blocks until the program ends, or kills it and its children at the timeout (DR_BUSY). No message
 * shows its arguments or standard output.
 *
 * With `output_out` the program is asked for a secret, which goes there (dr_text_wipe). It then
 * must print something, its failure quotes its standard error (complaint.h), and it has only a few
 * seconds once the process is asked to stop (DR_STOPPED). */
DR_MUST enum dr_code dr_program_run(const json_t *words, const char *input, uint64_t timeout_ms,
                                    char **output_out, struct dr_err *err);

/* Keeps the flag that says whether the process is asked to stop. Call it before any thread starts.
 */
void dr_program_watch_stop(const atomic_bool *is_asked);
/* Kills the programs that are being asked for secrets. For a signal handler that ends the process.
 */
void dr_program_kill_asked(void);
