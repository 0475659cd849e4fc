/* SPDX-License-Identifier: Apache-2.0 */
/* Standard output and error of the command that this thread runs. A daemon runs its clients'
 * commands and collects what they print (served.c). The usual names are redirected, as in
 * PostgreSQL's port.h, so that no command can print into the daemon's own output by mistake. */
#pragma once

#include <stdbool.h>
#include <stdio.h>

#include "base/err.h"

FILE *dr_cli_stdout(void);
FILE *dr_cli_stderr(void);
/* For this thread only. NULL stands for the stream of the process. */
void dr_cli_redirect(FILE *out, FILE *messages);

/* colour.c: writes lines for people, in colour if `to` is this process's terminal. */
void dr_cli_write(const char *text, FILE *to);
/* print.c: the same for one line on standard output, which may suggest a command. */
void dr_cli_put_line(const char *fmt, ...) DR_PRINTF(1, 2);
void dr_cli_choose_colour(bool is_json);

/* hints.c: returns `text`, or a copy in the buffer whose suggested commands can be pasted. */
struct dr_cli;
struct dr_str;
const char *dr_cli_complete_hints(const char *text, bool is_output, struct dr_str *buffer);
void dr_cli_aim_hints(const struct dr_cli *c);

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
