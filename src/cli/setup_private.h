/* SPDX-License-Identifier: Apache-2.0 */
/* The start and the end of an invocation in this process. */
#pragma once

#include "cli/invocation/invocation.h"

/* Reads options, environment and configuration; creates nothing. */
DR_MUST enum dr_code dr_cli_init(struct dr_cli *c, struct dr_err *err);
void dr_cli_fini(struct dr_cli *c);
