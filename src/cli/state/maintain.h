/* SPDX-License-Identifier: Apache-2.0 */
/* What the command of a cron line does in the place of a daemon. These do nothing in a dry run or
 * beside a daemon. They only log a failure, and leave the command's result alone. */
#pragma once

#include "cli/invocation/invocation.h"

/* For a command that has run neither a pool nor dr_cli_maintain_archives. */
void dr_cli_expire_archives(struct dr_cli *c);
/* The same after a pool, which has done it already unless the state is shared. */
void dr_cli_expire_archives_after_pool(struct dr_cli *c);
/* Removes old records, if the daily or weekly time has passed. Call it after the report. */
void dr_cli_remove_old_records(struct dr_cli *c);
