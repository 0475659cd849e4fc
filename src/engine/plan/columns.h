/* SPDX-License-Identifier: Apache-2.0 */
/* Prints text in columns. Names come from stores, so control characters are replaced before they
 * reach a terminal. Widths count the columns of a terminal, in which some characters take two. */
#pragma once

#include "base/str.h"
#include "engine/plan/layout.h"
#include "store/store.h"

/* Writes the cells of a row, and in one more cell any lines that follow it. Rows are asked for in
 * order, twice: to measure and to print. False on a failure. */
typedef bool dr_print_row_fn(void *arg, uint64_t row, struct dr_str *cell);
/* An empty line, the heads and the rows, as layout.h fits them. The last column may have line
 * breaks. False if `fill` has failed. */
bool dr_print_columns(const struct dr_column *column, size_t count, uint64_t rows,
                      dr_print_row_fn *fill, void *arg, struct dr_str *out);
/* Pads `text` to `width` (0: as it is); what is too long ends in "...". */
void dr_print_cell(struct dr_str *out, const char *text, size_t width, bool is_number);
/* A text that may have line breaks, such as a condition. Later lines begin below its first
 * character, so that none can pass for a line of the output. The last one is not ended. */
void dr_print_lines(struct dr_str *out, const char *text);
size_t dr_print_width(const char *text);
size_t dr_print_width_of(const char *text, size_t bytes);
void dr_print_count(struct dr_str *out, uint64_t n); /* "1,234" */
/* A bound as 12 or (12, "a"). */
void dr_print_bound(const struct dr_bound *b, const char *open_end, struct dr_str *out);
