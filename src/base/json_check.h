/* SPDX-License-Identifier: Apache-2.0 */
/* Checks JSON as text. A tree would round its numbers, and takes too long. Pure. */
#pragma once

#include <stddef.h>

constexpr int DR_JSON_CHECK_DEPTH_MAX = 1024;

bool dr_json_is_number(const char *text, size_t bytes);
/* Whether valid UTF-8 is exactly one JSON value, nested at most DR_JSON_CHECK_DEPTH_MAX deep. */
bool dr_json_is_value(const char *text, size_t bytes);
