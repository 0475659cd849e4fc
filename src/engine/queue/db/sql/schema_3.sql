-- SPDX-License-Identifier: Apache-2.0
-- Version 3: operations that roll themselves back, points of no return, partial rollbacks and the
-- history of all of them; when a step began to fail; what failed when; who works on the queue.
ALTER TABLE operations ADD COLUMN atomic INTEGER NOT NULL DEFAULT 0;
ALTER TABLE operations ADD COLUMN give_up_s INTEGER NOT NULL DEFAULT 0;
ALTER TABLE operations ADD COLUMN no_return_from INTEGER NOT NULL DEFAULT 0;
ALTER TABLE operations ADD COLUMN rollback_to INTEGER NOT NULL DEFAULT 0;
ALTER TABLE steps ADD COLUMN failing_since INTEGER NOT NULL DEFAULT 0;
CREATE TABLE rollbacks(
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    op_id INTEGER NOT NULL,
    trigger TEXT NOT NULL,
    by TEXT NOT NULL,
    reason TEXT NOT NULL,
    to_step INTEGER NOT NULL,
    started_at INTEGER NOT NULL,
    ended_at INTEGER NOT NULL DEFAULT 0,
    steps INTEGER NOT NULL,
    undone_before INTEGER NOT NULL,
    undone INTEGER NOT NULL DEFAULT 0,
    worked_ms INTEGER NOT NULL DEFAULT 0,
    first_error TEXT NOT NULL DEFAULT ''
);
CREATE INDEX rollbacks_op ON rollbacks(op_id, id);
CREATE INDEX rollbacks_open ON rollbacks(op_id) WHERE ended_at = 0;
CREATE INDEX rollbacks_at ON rollbacks(started_at);
CREATE TABLE failures(
    id INTEGER PRIMARY KEY,
    op_id INTEGER NOT NULL,
    step_id INTEGER NOT NULL,
    at INTEGER NOT NULL,
    is_undo INTEGER NOT NULL
);
CREATE INDEX failures_at ON failures(at);
CREATE TABLE heartbeats(
    worker TEXT PRIMARY KEY,
    started_at INTEGER NOT NULL,
    seen_at INTEGER NOT NULL,
    is_ended INTEGER NOT NULL DEFAULT 0
) WITHOUT ROWID;
