/* SPDX-License-Identifier: Apache-2.0 */
/* Warnings about time spans given without a unit. "--hold 7" means seconds because scripts rely on
 * it, but a person may have meant days. Zero, and a name that states its unit (--archive-days),
 * need no warning. */
#ifndef DR_CLI_BARE_H
#define DR_CLI_BARE_H

#include "cli/cli_private.h"

enum { DR_BARE_WARNING_BYTES = 256 };

/* Writes the warning about one option into `buf`; false when it needs none. */
bool dr_cli_bare_warning(const struct dr_given *given, char *buf, size_t buf_bytes);
/* Adds the warnings to a request, whose plan and confirmation then show them. */
DR_MUST enum dr_code dr_cli_add_bare_warnings(const struct dr_cli *c, struct dr_request *r,
                                              struct dr_err *err);
/* Prints the warnings of a command that makes no plan, and those about its configuration. */
void dr_cli_print_bare_warnings(const struct dr_cli *c);

#endif
