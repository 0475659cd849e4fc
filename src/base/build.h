/* SPDX-License-Identifier: Apache-2.0 */
/* The optional parts of this build. A part is named like its switch in tools/parts.cmake: "redis",
 * "s3", "raft". Any thread may call these functions. */
#pragma once

/* Names of parts, separated by spaces. */
const char *dr_build_included(void);
const char *dr_build_left_out(void);
/* The message for a part that was left out: it says what to install. NULL for any other name. */
const char *dr_build_advice(const char *part);
