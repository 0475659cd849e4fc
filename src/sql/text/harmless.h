/* SPDX-License-Identifier: Apache-2.0 */
/* Tells schema changes that keep every stored value from all other statements. Pure. */
#pragma once

/* False in doubt, such as for a new type, which may round or cut the values. */
bool dr_sql_keeps_values(const char *statement);
/* Whether it has IF EXISTS or IF NOT EXISTS, so that its success proves no change. */
bool dr_sql_may_do_nothing(const char *statement);
