/* SPDX-License-Identifier: Apache-2.0 */
/* Counts what a purge can take from a table that refers to itself. It deletes leaves, level by
 * level, so a row stays if it is in a cycle or above a row that stays. */
#pragma once

#include "sql/walk/survey.h"

/* About 250 MB. A larger tree is not counted. */
constexpr int DR_SQL_TREE_ROWS_MAX = 8 * 1000 * 1000;

/* Zero is an empty tree. Rows are known by a hash of their keys. */
struct dr_sql_tree {
    struct dr_sql_tree_pair *row, *link;
    size_t row_count, row_room, link_count, link_room;
    bool ignores_loops; /* a row that refers only to itself can be deleted */
};

/* Both are a dr_sqldb_row_fn, and return DR_STOPPED when the tree is too large. A row is the key of
 * a selected row that no other table refers to; a link is a child's key, then its parent's. */
enum dr_code dr_sql_tree_add_row(void *tree, const struct dr_value *key, uint32_t count,
                                 struct dr_err *err);
enum dr_code dr_sql_tree_add_link(void *tree, const struct dr_value *keys, uint32_t count,
                                  struct dr_err *err);
/* Empties the tree. If reading it has ended with DR_OK in `rc`, counts it in `references`,
 * and lowers the count of c's chunk to the rows that can go. A tree that was too large or took too
 * long is not an error. */
DR_MUST enum dr_code dr_sql_tree_finish(struct dr_sql_tree *tree, enum dr_code rc,
                                        struct dr_sql_references *references,
                                        struct dr_collection *c, struct dr_err *err);
