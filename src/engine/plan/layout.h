/* SPDX-License-Identifier: Apache-2.0 */
/* Lays out a table for the width of a terminal. Without a width, as in a pipe, each row is one line
 * and has every column. */
#pragma once

#include "base/str.h"

struct dr_column {
    const char *head; /* NULL in all columns: the table has no line of heads */
    bool is_number;
    bool is_prose;       /* sentences, which may be broken between words */
    unsigned drop_order; /* a narrow terminal goes without 1 first, then 2. 0: always shown */
    size_t width_min;
    size_t width_max; /* a longer value ends in "...", so never for a name. 0: no limit */
};
constexpr int DR_COLUMNS_MAX = 8;
constexpr int DR_LINE_WIDTH_MIN = 20;
constexpr int DR_LINE_WIDTH_MAX = 10000;

/* The width for the tables that this thread prints from now on. 0, the default, is no limit. */
void dr_layout_set_line_width(size_t width);
size_t dr_layout_line_width(void);

struct dr_layout {
    const struct dr_column *column; /* borrowed */
    size_t count;
    size_t width[DR_COLUMNS_MAX];
    size_t shortest[DR_COLUMNS_MAX]; /* the width of each column's narrowest value */
    bool is_dropped[DR_COLUMNS_MAX];
};

/* Call these in this order: measure and add each row, with the text of each cell. */
void dr_layout_init(struct dr_layout *l, const struct dr_column *column, size_t count);
void dr_layout_measure(struct dr_layout *l, const char *const *cell);
void dr_layout_fit(struct dr_layout *l);
void dr_layout_add_heads(const struct dr_layout *l, struct dr_str *out);
void dr_layout_add_row(const struct dr_layout *l, const char *const *cell, struct dr_str *out);
/* Names the columns that were left out, if there are any. */
void dr_layout_add_footer(const struct dr_layout *l, struct dr_str *out);
