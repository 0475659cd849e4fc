/* SPDX-License-Identifier: Apache-2.0 */
/* Converts the commands that release 0.1.0 stored in each database's own language. The upgrade of a
 * queue and the readers of manifests call this; nothing that runs a step does. Pure. */
#pragma once

#include "base/mem.h"

/* The commands of one step for the store at `url`, as command.h encodes them, in the arena. Returns
 * `text` itself unless all of it has a form that 0.1.0 wrote. Needs no adapter. */
const char *dr_store_upgrade_commands(const char *url, const char *text, struct dr_arena *a);
