/* SPDX-License-Identifier: Apache-2.0 */
/* A row's values for people and for other programs. Pure; any thread. */
#ifndef DR_ARCHIVE_CELL_H
#define DR_ARCHIVE_CELL_H

#include "archive/rows.h"

/* Appends a value as valid UTF-8: text converted from its character set, true or false, numbers
 * with all their digits, an instant with its zone, and bytes in hexadecimal. Nothing for NULL. */
void dr_cell_add_text(const struct dr_archived_table *table, uint32_t column,
                      const struct dr_value *value, struct dr_str *out);
/* The row as a line of an export in JSON Lines has it. NULL when memory is short. */
json_t *dr_cell_row_json(const struct dr_archived_row *row);

#endif
