-- SPDX-License-Identifier: Apache-2.0
-- Version 10: operations with children, policies, legal holds and erasures.
-- The operation and the step that started it, or 0.
ALTER TABLE operations ADD COLUMN parent_id INTEGER NOT NULL DEFAULT 0;
ALTER TABLE operations ADD COLUMN parent_step INTEGER NOT NULL DEFAULT 0;
CREATE INDEX operations_children ON operations(parent_id, parent_step) WHERE parent_id > 0;
-- Erasures: see engine/erasure/erasure.h. The first key is the installation's. Until final_at is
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
