/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps each thread's standard output and error. */
#define DR_CLI_OWN_STREAMS
#include "cli/invocation/streams.h"

static thread_local FILE *own_out, *own_messages;

FILE *dr_cli_stdout(void)
{
    return own_out != nullptr ? own_out : stdout;
}

FILE *dr_cli_stderr(void)
{
    return own_messages != nullptr ? own_messages : stderr;
}

void dr_cli_redirect(FILE *out, FILE *messages)
{
    own_out = out;
    own_messages = messages;
}
