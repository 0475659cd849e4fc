/* SPDX-License-Identifier: Apache-2.0 */
/* Creates the schema of a new queue.db from the migrations. SQLite parses the whole schema again
 * for each ALTER TABLE, which would double the time of a small first job. So these statements are
 * applied to the text of their CREATE TABLE. The thread that opens the queue. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/words.h"
#include "engine/queue/db/queue_private.h"

constexpr size_t NAME_BYTES = 32;

/* Finds the first `text` from the table's CREATE TABLE on. */
static size_t find_in(const struct dr_str *sql, const char *table, const char *text)
{
    DR_AUTO(free) char *create = dr_asprintf("CREATE TABLE %s(", table);
    const char *all = dr_str_text(sql);
    const char *start = strstr(all, create);
    const char *found = start == nullptr ? nullptr : strstr(start, text);
    assert(found != nullptr);
    return (size_t)(found - all);
}

static void splice(struct dr_str *sql, size_t at, size_t removed_bytes, const char *text)
{
    DR_AUTO(free) char *before = dr_str_take(sql);
    dr_str_addn(sql, before, at);
    dr_str_add(sql, text);
    dr_str_add(sql, before + at + removed_bytes);
}

/* Only for tables whose CREATE TABLE ends with a column, and not with a constraint. */
static bool fold_added(struct dr_str *sql, const char *table, const char *definition)
{
    if (!dr_is_listed(table, "operations texts steps audit rollbacks erasures")) {
        return false;
    }
    DR_AUTO(free) char *line = dr_asprintf("\n, %.*s", (int)strcspn(definition, ";"), definition);
    splice(sql, find_in(sql, table, "\n);"), 0, line);
    return true;
}

/* Only for a column that fold_added has added. */
static void fold_dropped(struct dr_str *sql, const char *table, const char *column)
{
    DR_AUTO(free) char *line = dr_asprintf("\n, %s ", column);
    const size_t at = find_in(sql, table, line);
    splice(sql, at, 1 + strcspn(dr_str_text(sql) + at + 1, "\n"), "");
}

/* Returns whether the line of a migration need not run any more. */
static bool fold(struct dr_str *sql, const char *line)
{
    char table[NAME_BYTES];
    char column[NAME_BYTES];
    char renamed[NAME_BYTES];
    int at = 0;
    if (dr_starts_with(line, "UPDATE ")) {
        return strchr(line, ';') != nullptr; /* there are no rows yet */
    }
    if (sscanf(line, "ALTER TABLE %31s ADD COLUMN %n", table, &at) == 1 && at > 0) {
        return fold_added(sql, table, line + at);
    }
    if (sscanf(line, "ALTER TABLE %31s DROP COLUMN %31[a-z_]", table, column) == 2) {
        fold_dropped(sql, table, column);
        return true;
    }
    if (sscanf(line, "ALTER TABLE %31s RENAME COLUMN %31s TO %31[a-z_]", table, column, renamed) ==
        3) {
        DR_AUTO(free) char *word = dr_asprintf(" %s ", column);
        splice(sql, find_in(sql, table, word) + 1, strlen(column), renamed);
        return true;
    }
    return false;
}

enum dr_code dr_q_create_file_schema(struct dr_queue *q, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str sql = {};
    for (int64_t version = 0; version < DROVER_FORMAT; version++) {
        for (const char *rest = dr_q_migration(version); *rest != '\0';) {
            const size_t bytes = strcspn(rest, "\n");
            DR_AUTO(free) char *line = dr_strndup(rest, bytes);
            if (!fold(&sql, line)) {
                dr_str_add(&sql, line);
                dr_str_addc(&sql, '\n');
            }
            rest += bytes + (rest[bytes] == '\n');
        }
    }
    return dr_q_script(&q->w, sql.data, err);
}
