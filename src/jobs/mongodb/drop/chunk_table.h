/* SPDX-License-Identifier: Apache-2.0 */
/* Where the documents lie: the `print_details` and `add_details` of a plan. */
#pragma once

#include "engine/plan/builder.h"

void dr_chunk_table_print(const struct dr_plan *p, uint64_t rows_max, struct dr_str *out);
bool dr_chunk_table_add(const struct dr_plan *p, bool with_chunks, json_t *summary);
