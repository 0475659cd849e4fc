/* SPDX-License-Identifier: Apache-2.0 */
/* The types of a tier's columns. Pure. */
#pragma once

#include "archive/tier/layout.h"

constexpr size_t TIER_TYPE_BYTES = 32;

const char *tier_type_of(const char *engine, const struct dr_sql_column *c,
                         char buf[TIER_TYPE_BYTES]);
