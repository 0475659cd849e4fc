/* SPDX-License-Identifier: Apache-2.0 */
/* What item.c and match.c share. */
#pragma once

#include "engine/privacy/tombstones/tombstones.h"

constexpr size_t ERASURE_NAME_BYTES = 512;

/* Copies the first name of a dotted path without the [] that it may have, and returns the rest. */
const char *erasure_split_path(const char *path, char name_out[ERASURE_NAME_BYTES]);
