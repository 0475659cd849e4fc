/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the steps of operations on sharded tables: on the nodes that the catalog knows (the fleet),
 * and in the catalog itself. README.md lists the commands. */
#pragma once

#include "engine/runner.h"

/* Stands in the queue where other operations have the URL of their store. */
#define DR_TABLE_URL "fleet:"

/* Opening it is DR_REFUSED in a process without a catalog. */
extern const struct dr_runner dr_table_runner;
