/* SPDX-License-Identifier: Apache-2.0 */
/* Measures how long a store makes its clients wait: a thread pings it on a connection of its own.
 */
#pragma once

#include "engine/worker/yield.h"

struct dr_probe;
/* Does not wait for the connection. If there is none to be had, there are no pings. NULL if no
 * thread can be started. */
struct dr_probe *dr_probe_start(const char *url);
/* Moves the pings since the last call to `into`. Accepts NULL. */
void dr_probe_collect(struct dr_probe *p, struct dr_pings *into);
/* Frees it. Waits up to a second for the thread, which otherwise ends alone. */
void dr_probe_stop(struct dr_probe *p); /* accepts NULL */
