/* SPDX-License-Identifier: Apache-2.0 */
/* The names that a tier's table and its columns have had. A layout (layout.h) has today's, and:
 *
 *   "shape": the table as it was last seen, from dr_tier_shape_json
 *   "renamed": [{"from", "to": a column's next name or null, "until"}]
 *   "was": [{"schema", "table", "until"}]
 *   "unclear": {COLUMN: true} that is gone, and may go on under another name
 *   "personal": {COLUMN: BOOL} that is gone, and whether an erasure clears it in masked rows
 *   "is_dropped": somebody says that the table has no next name
 *
 * An old name counts for the operations that were planned up to its "until". The folder and the
 * names in the files never change. Pure. */
#pragma once

#include "archive/tier/lineage.h"
#include "base/clock.h"

json_t *dr_tier_shape_json(const struct dr_sql_shape *shape, const char *database);
/* The table as it was last seen. Borrows from the layout. */
struct dr_sql_shape dr_tier_last_shape(const json_t *layout, struct dr_arena *a);

/* Today's name of a column that an operation of that time knows as `name`. NULL if somebody has
 * said that it was dropped. */
const char *dr_tier_name_today(const json_t *layout, const char *name, dr_wall_ms at);
/* Whether an operation of that time knows the table by the shape's name, which it has lost since.
 */
bool dr_tier_was_named(const json_t *layout, const struct dr_sql_shape *shape, dr_wall_ms at);

/* `to` is NULL for a column that was dropped. False if the layout has no column `from`. */
bool dr_tier_rename_column(json_t *layout, const char *from, const char *to, dr_wall_ms until);
void dr_tier_set_personal(json_t *layout, const char *column, bool is_personal);
void dr_tier_rename_table(json_t *layout, const char *schema, const char *table, dr_wall_ms until);
/* Takes the table as it is today, from dr_tier_shape_json, with the renames that are certain. */
void dr_tier_follow(json_t *layout, const json_t *today, dr_wall_ms until);
