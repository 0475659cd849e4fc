/* SPDX-License-Identifier: Apache-2.0 */
/* A script of sql/db/script.h on a store of shards. Its statements may hold a user's text, and have
 * no parameters. Results live until the script ends. */
#pragma once

#include "shard_admin/admin.h"
#include "sql/db/script.h"

struct admin_script {
    struct dr_sql_script sql;
    struct dr_store *store;
    const struct dr_shard_id *id; /* may be NULL */
    json_t *kept;
};

/* Checks the names in `id`, so that they may stand in statements. */
struct admin_script admin_begin(struct dr_store *s, const struct dr_shard_id *id,
                                struct dr_err *err);
/* After a failure, rolls back the open transaction. */
enum dr_code admin_end(struct admin_script *x);
/* Takes a new value; NULL fails the script. */
json_t *admin_keep(struct admin_script *x, json_t *value);
void admin_put(struct admin_script *x, json_t *object, const char *key,
               json_t *value); /* takes it */
const char *admin_replace(struct admin_script *x, const char *text, const char *what,
                          const char *with);
/* Replaces {shard}. Next to a _, it is part of another name and gets dr_shard_short_name. */
const char *admin_fill(struct admin_script *x, const char *text);
const char *admin_stem(struct admin_script *x, const char *suffix); /* dr_shard_stem of the table */
void admin_exec_all(struct admin_script *x, const json_t *statements); /* ignores their rows */

/* The last column of each row, without NULLs. NULL after a failure. */
json_t *admin_query(struct admin_script *x, const char *statement);
const char *admin_at(const json_t *list, size_t i);
bool admin_lists(const json_t *list, const char *text);
#define admin_list(x, ...) admin_query(x, dr_sql_format(&(x)->sql, __VA_ARGS__))
#define admin_text(x, ...) admin_at(admin_list(x, __VA_ARGS__), 0)

/* A list with the table's comment; empty when there is no such table. */
json_t *admin_comment(struct admin_script *x, const char *table);
bool admin_is_front(const struct admin_script *x); /* whether id->name is not a shard */
/* The mark of id->name. It begins the comment, except on a PostgreSQL front. */
const char *admin_stamp(struct admin_script *x);
/* Whether id->name belongs to id->owner. Not for SQLite. */
bool admin_is_stamped(struct admin_script *x);
/* Makes a table for drover's own notes unless it exists. */
void admin_ensure_table(struct admin_script *x, const char *table, const char *columns);
