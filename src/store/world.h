/* SPDX-License-Identifier: Apache-2.0 */
/* What stores may need of the process around them: the catalog of sharded tables, for the fleet.
 * `main` makes it and hands it down (to the pool, the verbs); stores that stand alone ignore it. */
#ifndef DR_STORE_WORLD_H
#define DR_STORE_WORLD_H

#include "base/err.h"
#include "base/json.h"
#include "engine/runner.h"

#define dr_store_world dr_context

#endif
