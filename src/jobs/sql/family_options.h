/* SPDX-License-Identifier: Apache-2.0 */
/* The options by which a command asks for the kind "sql.purge-family". */
#pragma once

#include "engine/option.h"

#define DR_SQL_FAMILY_NAME "sql.purge-family"

/* The kind has no command of its own. Other commands include these options and call
 * dr_sql_family_adopt from their `finish`. */
/* clang-format off */
#define DR_OPTIONS_FAMILY \
    {"keep", "TABLE", "never touch this table, and keep its parents; may be repeated", \
     DR_OPT_TEXT, .key = "keep", .is_many = true, .shown = 7, \
     .traits = DR_KEY_PLAIN | DR_KEY_NAMES, .safe_edit = DR_EDIT_MORE_ITEMS}, \
    {"set-null", "TABLE.COL", "unlink these children instead of deleting them; may be repeated", \
     DR_OPT_TEXT, .key = "set_null", .is_many = true, .shown = 8, \
     .traits = DR_KEY_PLAIN | DR_KEY_NAMES}, \
    {"relation", "TABLE.COL=PARENT", \
     "an undeclared foreign key; may be repeated. Join columns with +, and append " \
     ",references=COL ,when.COL=VALUE or ,on_delete=set-null|keep", \
     DR_OPT_TEXT, .is_many = true}, \
    {"skip-referenced", nullptr, "leave and count rows that something still refers to", \
     DR_OPT_FLAG, .key = "skip_referenced", .shown = 9, .traits = DR_KEY_PLAIN, \
     .safe_edit = DR_EDIT_TURN_ON}
/* clang-format on */

/* Makes the draft a job of this kind if its options ask for that. `option` is the command's switch
 * for it: "with-children" or "tenant". */
enum dr_code dr_sql_family_adopt(struct dr_draft *d, const char *option, struct dr_err *err);
