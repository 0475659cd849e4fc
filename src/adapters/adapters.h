/* SPDX-License-Identifier: Apache-2.0 */
/* The adapters of this build. */
#pragma once

/* Makes them known to store/, sql/db/ and data/. Call it once, before any thread starts. */
void dr_adapters_register(void);
