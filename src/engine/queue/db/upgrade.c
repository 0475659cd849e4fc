/* SPDX-License-Identifier: Apache-2.0 */
/* The part of a queue's upgrade that SQL cannot do: it converts the commands that release 0.1.0
 * stored as text. Runs in the thread that opens the queue, before the committer starts.
 *
 * Only operations without a uid can have such commands, and those are never encrypted. They reach
 * shared state by a migration or an import. A text that is not understood stays as it is, so it
 * fails its own step and not the upgrade. */
#include <string.h>

#include "engine/queue/db/queue_private.h"
#include "shard_admin/upgrade.h"
#include "store/command_upgrade.h"

/* The last version that could have commands as text. */
constexpr int64_t SCHEMA_WITH_TEXT_COMMANDS = 12;
constexpr uint32_t PAGE_ROWS = 100;
constexpr size_t BLOCK_BYTES = 16 * 1024;

/* `select` gives the id, the store's URL and the command of at most ?2 rows after the id ?1. */
struct command_column {
    const char *select, *update;
};

#define COLUMN_OF_STEPS(column)                                                                    \
    {"SELECT s.id, o.store_url, s." column " FROM steps s JOIN operations o ON o.id=s.op_id"       \
     " WHERE s.id>?1 AND o.uid='' AND s.kind NOT IN ({kind_erase},{kind_verify})"                  \
     " AND s." column " IS NOT NULL ORDER BY s.id LIMIT ?2",                                       \
     "UPDATE steps SET " column "=? WHERE id=?"}

static const struct command_column columns[] = {
    COLUMN_OF_STEPS("query"),
    COLUMN_OF_STEPS("rollback_query"),
    COLUMN_OF_STEPS("cleanup"),
    {"SELECT c.id, c.store_url, c.command FROM cleanups c JOIN operations o ON o.id=c.op_id"
     " WHERE c.id>?1 AND o.uid='' ORDER BY c.id LIMIT ?2",
     "UPDATE cleanups SET command=? WHERE id=?"},
};

struct page {
    struct dr_arena *arena;
    int64_t last_id;
    uint32_t read_count, changed_count;
    struct {
        int64_t id;
        const char *command;
    } changed[PAGE_ROWS];
};

static void convert_row(struct queue_statement *st, void *arg)
{
    struct page *p = arg;
    const char *url = dr_q_text(st, 1);
    const char *stored = dr_q_text(st, 2);
    const bool is_table_job = strcmp(url, "fleet:") == 0;
    const char *command = is_table_job ? dr_shard_upgrade_commands(stored, p->arena)
                                       : dr_store_upgrade_commands(url, stored, p->arena);
    p->last_id = dr_q_number(st, 0);
    p->read_count++;
    if (strcmp(command, stored) != 0) {
        p->changed[p->changed_count].id = p->last_id;
        p->changed[p->changed_count++].command = command;
    }
}

static enum dr_code convert_column(struct dr_queue *q, const struct command_column *column,
                                   struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(BLOCK_BYTES);
    struct page p = {.arena = arena};
    do {
        dr_arena_reset(arena);
        p.read_count = p.changed_count = 0;
        DR_TRY(dr_q_each(&q->w, convert_row, &p, err, column->select, "ii", p.last_id,
                         (int64_t)PAGE_ROWS));
        for (uint32_t i = 0; i < p.changed_count; i++) {
            DR_TRY(
                dr_q_run(&q->w, err, column->update, "si", p.changed[i].command, p.changed[i].id));
        }
    } while (p.read_count == PAGE_ROWS);
    return DR_OK;
}

enum dr_code dr_q_upgrade_rows(struct dr_queue *q, int64_t from, struct dr_err *err)
{
    static const char any_old[] = "SELECT EXISTS(SELECT 1 FROM operations WHERE uid='')";
    int64_t has_old = 0;
    if (from <= SCHEMA_WITH_TEXT_COMMANDS) {
        DR_TRY(dr_q_int(&q->w, &has_old, 0, err, any_old, ""));
    }
    for (size_t i = 0; has_old != 0 && i < sizeof columns / sizeof *columns; i++) {
        DR_TRY(convert_column(q, &columns[i], err));
    }
    return DR_OK;
}
