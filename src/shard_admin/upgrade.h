/* SPDX-License-Identifier: Apache-2.0 */
/* Converts the statements that the table jobs of release 0.1.0 stored for Manticore nodes. Only the
 * upgrade of a queue calls this. Pure. */
#pragma once

#include "base/mem.h"

/* The commands of one step, as manticore_command.h encodes them, in the arena. Lines that have that
 * form already stay byte for byte. Returns `text` itself if any line is not understood. */
const char *dr_shard_upgrade_commands(const char *text, struct dr_arena *a);
