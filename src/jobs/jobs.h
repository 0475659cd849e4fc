/* SPDX-License-Identifier: Apache-2.0 */
/* The kinds of operation in this folder. */
#pragma once

#include "engine/kind.h"

/* Call it once, after the stores are registered. */
void dr_jobs_register(void);
