-- SPDX-License-Identifier: Apache-2.0
-- Version 10: operations with children, policies, legal holds and erasures.
-- The operation and the step that started it, or 0.
ALTER TABLE operations ADD COLUMN parent_id INTEGER NOT NULL DEFAULT 0;
ALTER TABLE operations ADD COLUMN parent_step INTEGER NOT NULL DEFAULT 0;
CREATE INDEX operations_children ON operations(parent_id, parent_step) WHERE parent_id > 0;
-- Erasures: see engine/privacy/erasure/erasure.h. The first key is the installation's. Until final_at is
-- set, a record's state and times are its operation's.
CREATE TABLE erasure_keys(id INTEGER PRIMARY KEY, hash_key TEXT NOT NULL);
CREATE TABLE erasures(
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    op_id INTEGER NOT NULL,
    people INTEGER NOT NULL,
    received_at INTEGER NOT NULL,
    due_at INTEGER NOT NULL,
    started_at INTEGER NOT NULL,
    done_at INTEGER NOT NULL,
    final_at INTEGER NOT NULL,
    closed_at INTEGER NOT NULL,
    rolled_back INTEGER NOT NULL DEFAULT 0,
    traced INTEGER NOT NULL DEFAULT 0,
    hash_key TEXT NOT NULL,
    places_json TEXT NOT NULL,
    hashes_json TEXT NOT NULL
);
CREATE INDEX erasures_op ON erasures(op_id);
CREATE INDEX erasures_closed ON erasures(closed_at);
-- The items of erased people that a rollback or a restore has left out, by the archive's step.
CREATE TABLE left_out(op_id INTEGER NOT NULL, step_id INTEGER NOT NULL, items INTEGER NOT NULL,
    PRIMARY KEY(op_id, step_id));
ALTER TABLE operations ADD COLUMN items_left_out INTEGER NOT NULL DEFAULT 0;
-- When the names of erased people were last taken out of its texts.
ALTER TABLE operations ADD COLUMN redacted_at INTEGER NOT NULL DEFAULT 0;
-- Legal holds. A released one stays. identity_words are those of dr_store_identity.database.
CREATE TABLE legal_holds(
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    name TEXT NOT NULL,
    store_url TEXT NOT NULL,
    identity_words TEXT NOT NULL,
    selection TEXT NOT NULL,
    reason TEXT NOT NULL,
    items INTEGER NOT NULL,
    added_by TEXT NOT NULL,
    added_at INTEGER NOT NULL,
    released_by TEXT NOT NULL DEFAULT '',
    released_at INTEGER NOT NULL DEFAULT 0,
    release_reason TEXT NOT NULL DEFAULT ''
);
-- Retention policies, as the last good file had them. One that has left the file keeps its row.
CREATE TABLE policies(
    name TEXT PRIMARY KEY,
    lineage INTEGER NOT NULL,        -- random, and follows a rename
    version INTEGER NOT NULL,        -- the highest is that of the latest change
    source TEXT NOT NULL,            -- the file
    is_removed INTEGER NOT NULL,
    definition TEXT NOT NULL,        -- JSON with the file's defaults, without passwords
    job TEXT NOT NULL,               -- the same for its job, or '' if its store is not known
    accepted TEXT NOT NULL,          -- the job that may run without an approval
    halt TEXT NOT NULL,              -- why it must not run: paused, rollback, restored, or ''
    halt_by TEXT NOT NULL,
    halt_reason TEXT NOT NULL,
    halt_at INTEGER NOT NULL,
    first_seen_at INTEGER NOT NULL,
    due_upto INTEGER NOT NULL,       -- due times up to this one have had their run
    success_at INTEGER NOT NULL,
    waiting_since INTEGER NOT NULL,  -- for an approval
    measured_at INTEGER NOT NULL,    -- the time of the last plan
    oldest_overdue INTEGER NOT NULL, -- the time of the oldest item that the last plan selected
    overdue_since INTEGER NOT NULL   -- when that item became due, or 0 once it is gone
);
CREATE INDEX policies_version ON policies(version);
CREATE INDEX policies_lineage ON policies(lineage);
CREATE TABLE policy_runs(
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    lineage INTEGER NOT NULL,
    policy TEXT NOT NULL,            -- its name at the time
    status TEXT NOT NULL,
    is_manual INTEGER NOT NULL,
    is_success INTEGER NOT NULL,
    started_by TEXT NOT NULL,
    definition TEXT NOT NULL,
    job TEXT NOT NULL,
    cause TEXT NOT NULL,             -- of a wait: widened or larger; of a failure: the place
    code TEXT NOT NULL,              -- of a failure
    reason TEXT NOT NULL,
    approved_by TEXT NOT NULL,
    allowed INTEGER NOT NULL,        -- the items that its approval covers
    holder TEXT NOT NULL,            -- the process that plans it
    seen_at INTEGER NOT NULL,        -- that process's last sign of life
    tries INTEGER NOT NULL,
    op_id INTEGER NOT NULL,
    due_at INTEGER NOT NULL,
    started_at INTEGER NOT NULL,
    ended_at INTEGER NOT NULL,       -- with an operation: its ended_at
    cutoff INTEGER NOT NULL,
    oldest_overdue INTEGER NOT NULL,
    planned INTEGER NOT NULL,
    items INTEGER NOT NULL,
    held INTEGER NOT NULL
);
CREATE INDEX policy_runs_lineage ON policy_runs(lineage, id);
CREATE INDEX policy_runs_op ON policy_runs(op_id);
CREATE INDEX policy_runs_ended ON policy_runs(ended_at);
CREATE INDEX policy_runs_resumable ON policy_runs(op_id) WHERE status IN ('stopped', 'blocked');
CREATE INDEX operations_imported ON operations(id) WHERE origin_installation<>'';
CREATE TABLE policy_facts(name TEXT PRIMARY KEY, value TEXT NOT NULL);
