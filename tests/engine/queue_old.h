/* SPDX-License-Identifier: Apache-2.0 */
/* Turns a new queue into one of an older version. */
#pragma once

#include <signal.h>
#include <sys/wait.h>

#include "engine/queue/db/queue_private.h"
#include "engine/queue_help.h"

/* Drops what the script adds, last first. Each of its statements begins a line. */
static void undo_script(struct rig *r, const char *line)
{
    char kind[16];
    char name[64];
    char column[64];
    char renamed[64];
    char sql[256] = "";
    if (strchr(line, '\n') != nullptr) {
        undo_script(r, strchr(line, '\n') + 1);
    }
    if (sscanf(line, "ALTER TABLE %63s ADD COLUMN %63s", name, column) == 2) {
        (void)snprintf(sql, sizeof sql, "ALTER TABLE %s DROP COLUMN %s", name, column);
    } else if (sscanf(line, "ALTER TABLE %63s RENAME COLUMN %63s TO %63[a-z_]", name, column,
                      renamed) == 3) {
        (void)snprintf(sql, sizeof sql, "ALTER TABLE %s RENAME COLUMN %s TO %s", name, renamed,
                       column);
    } else if (sscanf(line, "CREATE %15s IF NOT EXISTS %63[a-z_]", kind, name) == 2 ||
               sscanf(line, "CREATE UNIQUE %15s %63[a-z_]", kind, name) == 2 ||
               sscanf(line, "CREATE %15s %63[a-z_]", kind, name) == 2) {
        (void)snprintf(sql, sizeof sql, "DROP %s %s", kind, name);
    }
    if (sql[0] != '\0') {
        raw_exec(r, sql);
    }
}

/* Closes the queue and gives it the schema of drover 0.6.0. */
static DR_UNUSED void downgrade_to_12(struct rig *r)
{
    if (is_on_postgres()) {
        raw_exec(
            r, "ALTER TABLE {schema}.operations ADD COLUMN is_uid_used INTEGER NOT NULL DEFAULT 1;"
               "ALTER TABLE {schema}.operations DROP COLUMN has_literals CASCADE;"
               "ALTER TABLE {schema}.operations DROP COLUMN scrubbed_for CASCADE;"
               "UPDATE shared_state SET schema_version=12");
    }
    dr_queue_close(r->q);
    r->q = nullptr;
    if (is_on_postgres()) {
        return;
    }
    for (enum dr_step_status status = 0; status < DR_S_COUNT; status++) {
        DR_AUTO(free)
        char *sql = dr_asprintf("ALTER TABLE operations RENAME COLUMN steps_%s TO c%d",
                                dr_step_status_name(status), (int)status);
        raw_exec(r, sql);
    }
    raw_exec(r, "ALTER TABLE operations ADD COLUMN is_uid_used INTEGER NOT NULL DEFAULT 1;"
                "DROP INDEX operations_with_literals;"
                "ALTER TABLE operations DROP COLUMN has_literals;"
                "ALTER TABLE operations DROP COLUMN scrubbed_for;"
                "PRAGMA user_version=12");
}

/* The same with the schema of drover 0.2.0. */
static DR_UNUSED void downgrade_to_4(struct rig *r)
{
    downgrade_to_12(r);
    for (int version = 11; version >= 4; version--) {
        undo_script(r, dr_q_migration(version));
    }
    raw_exec(r, "PRAGMA user_version=4");
}

static DR_UNUSED void kill_during_open(struct rig *r, const char *fault)
{
    int status = 0;
    const pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        dr_fault_arm(fault);
        _exit((int)dr_queue_open(r->dir, true, &r->q, nullptr));
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
}
