/* SPDX-License-Identifier: Apache-2.0 */
/* Gives the stored summary of any release today's form. Pure.
 *
 * This happens where a summary is loaded, not when the queue is upgraded: the summary of an erasure
 * is sealed, and the upgrade has no key. */
#pragma once

#include "base/json.h"

/* Changes `summary` in place. Accepts nullptr, and leaves a summary that is still sealed alone. */
void dr_plan_upgrade_summary(json_t *summary);
