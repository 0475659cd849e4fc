/* SPDX-License-Identifier: Apache-2.0 */
/* Small helpers for columns and their values. Pure. */
#pragma once

#include "sql/table/table.h"

static inline bool dr_sql_columns_have(const struct dr_sql_columns *list, uint32_t column)
{
    bool is_there = false;
    for (uint32_t k = 0; k < list->count; k++) {
        is_there |= list->at[k] == column;
    }
    return is_there;
}

/* A dr_sqldb_row_fn that appends the first column to a dr_str, if it is text. */
static inline enum dr_code dr_sql_take_text(void *str, const struct dr_value *v, uint32_t count,
                                            struct dr_err *err)
{
    if (v->type == DR_V_TEXT) {
        dr_str_addn(str, v->data, v->len);
    }
    return DR_OK;
}
