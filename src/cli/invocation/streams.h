/* SPDX-License-Identifier: Apache-2.0 */
/* Standard output and error of the command that this thread runs. A daemon runs its clients'
 * commands and collects what they print (served.h). The usual names are redirected, as in
 * PostgreSQL's port.h, so that no command can print into the daemon's own output by mistake. */
#pragma once

#include <stdio.h>

FILE *dr_cli_stdout(void);
FILE *dr_cli_stderr(void);
/* For this thread only. NULL stands for the stream of the process. */
void dr_cli_redirect(FILE *out, FILE *messages);

#ifndef DR_CLI_OWN_STREAMS
#undef stdout
#undef stderr
#undef printf
#undef putchar
#undef puts
#define stdout dr_cli_stdout()
#define stderr dr_cli_stderr()
#define printf(...) fprintf(stdout, __VA_ARGS__)
#define putchar(c) fputc(c, stdout)
#define puts(text) fprintf(stdout, "%s\n", text)
#endif
