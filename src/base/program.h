/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a program that the configuration names, without a shell. Any thread. */
#pragma once

#include "base/json.h"

enum { DR_PROGRAM_WORDS_MAX = 63, DR_PROGRAM_OUTPUT_BYTES_MAX = 16384 };

/* Whether `words` lists a program and its arguments. */
bool dr_program_is_valid(const json_t *words);
/* Makes a relative path of the program start at the folder of `config_path`. */
void dr_program_resolve(json_t *words, const char *config_path);
/* Blocks until the program ends, or kills it and its children at the timeout. `output_out`, which
 * may be NULL, gets its standard output (dr_text_wipe). No message shows arguments or output. */
DR_MUST enum dr_code dr_program_run(const json_t *words, const char *input, uint64_t timeout_ms,
                                    char **output_out, struct dr_err *err);
