-- SPDX-License-Identifier: Apache-2.0
-- Version 12: what 0.5.0 would misread in the JSON of version 11, such as the styles of a moment.
-- Erasures: enum dr_erasure_verdict, and the latest operation that was planned for the same people
-- while the erasure was not verified.
ALTER TABLE erasures ADD COLUMN verdict INTEGER NOT NULL DEFAULT 0;
ALTER TABLE erasures ADD COLUMN covered_by INTEGER NOT NULL DEFAULT 0;
ALTER TABLE erasures ADD COLUMN must_verify INTEGER NOT NULL DEFAULT 0;
-- Set when it is closed: a legal hold had kept items from it.
ALTER TABLE erasures ADD COLUMN has_held INTEGER NOT NULL DEFAULT 0;
UPDATE erasures SET has_held = 1 WHERE EXISTS(
    SELECT 1 FROM audit a WHERE a.op_id = erasures.op_id AND a.event = 'held_items');
CREATE INDEX erasures_unsettled ON erasures(id)
    WHERE closed_at = 0 OR has_held = 1 OR verdict = {unverified} OR traced + rolled_back = 0;

-- Everyday work reads only the operations that concern it. These indexes find them. A statement
-- must repeat an index's condition, so queue_private.h has the longer ones.
CREATE INDEX operations_open ON operations(id) WHERE ended_at = 0;
CREATE INDEX operations_ended ON operations(ended_at);
CREATE INDEX operations_unsettled ON operations(id) WHERE ended_at = 0
    OR least(items_misfit + items_damaged + steps_failed + steps_undo_failed, 1) = 1
    OR (wish = {wish_stop} AND archive_expired = 0);
CREATE INDEX operations_kept ON operations(id) WHERE archive_days > 0 AND archive_expired = 0;
CREATE INDEX operations_expiring ON operations(archive_until)
    WHERE archive_days > 0 AND archive_expired = 0;
CREATE INDEX operations_left_in_bucket ON operations(id)
    WHERE archive_url <> '' AND (archive_days = 0 OR archive_expired = 1);
UPDATE operations SET has_password = 0 WHERE has_password = 1 AND id IN (
    SELECT op_id FROM texts WHERE request_json NOT LIKE '%://%');
CREATE INDEX operations_with_password ON operations(id)
    WHERE has_password = 1 AND (archive_days = 0 OR archive_expired = 1);
CREATE INDEX operations_to_redact ON operations(greatest(redacted_at + 1, created_at))
    WHERE atomic = 0 AND (archive_expired = 1 OR (archive_days = 0 AND wish <> {wish_stop}));
CREATE INDEX operations_restoring ON operations(source_op) WHERE source_op > 0;
CREATE INDEX texts_mirrored ON texts(op_id) WHERE request_json LIKE '%"status_database"%';
CREATE INDEX audit_at ON audit(at);
CREATE INDEX policy_runs_due ON policy_runs(lineage, due_at);
CREATE INDEX policy_runs_started ON policy_runs(started_at);
CREATE INDEX policy_runs_larger ON policy_runs(lineage, status) WHERE cause = 'larger';
CREATE INDEX operations_manifest_due ON operations(id)
    WHERE archive_days > 0 AND archive_expired = 0 AND started_at > 0
      AND manifest_ended_at IS DISTINCT FROM ended_at;
-- Shared state of older versions has these two.
CREATE INDEX IF NOT EXISTS operations_owned ON operations(owner) WHERE owner > 0;
CREATE INDEX IF NOT EXISTS cleanups_open ON cleanups(op_id) WHERE is_done = 0;

-- Summaries of ended operations: see engine/queue/summaries.h.
ALTER TABLE operations ADD COLUMN revision INTEGER NOT NULL DEFAULT 0;
ALTER TABLE operations ADD COLUMN summary_stamp INTEGER NOT NULL DEFAULT 0;
-- PostgreSQL expects few rows to pass an equality, and nearly all to pass <>.
CREATE INDEX operations_unsummarized ON operations(id)
    WHERE CAST(summary_stamp = id + ended_at + revision AS INTEGER) = 0;
-- What filters look for, and which operations have it: bit n of a block stands for the operation
-- 64 * block + n.
CREATE TABLE terms(id INTEGER PRIMARY KEY, kind TEXT NOT NULL, text TEXT NOT NULL, UNIQUE(kind, text));
CREATE TABLE term_blocks(
    term INTEGER NOT NULL,
    block INTEGER NOT NULL,
    bits INTEGER NOT NULL,
    PRIMARY KEY(term, block)
) WITHOUT ROWID;
CREATE INDEX term_blocks_block ON term_blocks(block);
-- The figures of each operation as JSON, and under the number 0 their sums.
CREATE TABLE op_figures(op_id INTEGER NOT NULL PRIMARY KEY, figures TEXT NOT NULL);
-- What totals are counted by: see struct dr_tally_key. The numbers are random, so those of two
-- states can be merged.
CREATE TABLE tally_keys(
    tally_key INTEGER NOT NULL PRIMARY KEY,
    store_url TEXT NOT NULL,
    table_name TEXT NOT NULL,
    target TEXT NOT NULL,
    action TEXT NOT NULL,
    noun TEXT NOT NULL,
    policy TEXT NOT NULL,
    status TEXT NOT NULL,
    redacted_at INTEGER NOT NULL DEFAULT 0
);
CREATE INDEX tally_keys_table ON tally_keys(table_name);
CREATE INDEX tally_keys_redacted ON tally_keys(redacted_at);
CREATE TABLE op_tallies(
    op_id INTEGER NOT NULL,
    tally_key INTEGER NOT NULL,
    started_at INTEGER NOT NULL,
    ended_at INTEGER NOT NULL,
    items INTEGER NOT NULL,
    put_back INTEGER NOT NULL,
    estimated INTEGER NOT NULL,
    PRIMARY KEY(op_id, tally_key)
) WITHOUT ROWID;
-- The sums of the operations that started in `days` days from the day `day` on, counted in UTC
-- since 1970. Each operation is in three rows: for 1, 32 and 1,024 days.
CREATE TABLE totals(
    days INTEGER NOT NULL,
    day INTEGER NOT NULL,
    tally_key INTEGER NOT NULL,
    is_pruned INTEGER NOT NULL,  -- the operations are gone, so this row is all that is left
    items INTEGER NOT NULL,
    put_back INTEGER NOT NULL,
    operations INTEGER NOT NULL,
    estimated INTEGER NOT NULL,  -- how many of them have counts that are not exact
    first_at INTEGER NOT NULL,
    last_at INTEGER NOT NULL,
    PRIMARY KEY(days, day, tally_key, is_pruned)
) WITHOUT ROWID;
-- The numbers of this installation's pruned operations, so that an import of their archive does not
-- count their items again. Bit n stands for the number 32 * block + n.
CREATE TABLE pruned_numbers(block INTEGER NOT NULL PRIMARY KEY, bits INTEGER NOT NULL);
-- Older versions removed operations without keeping their sums. A missing number shows until when.
INSERT INTO policy_facts(name, value)
SELECT 'totals_complete_from ' || (SELECT id FROM installation), CAST(max(gap_at) AS TEXT) FROM (
    SELECT o.created_at AS gap_at FROM operations o
    WHERE o.id > 1 AND NOT EXISTS(SELECT 1 FROM operations p WHERE p.id = o.id - 1)
    UNION ALL
    SELECT at FROM audit WHERE op_id > (SELECT coalesce(max(id), 0) FROM operations)) AS gaps
HAVING max(gap_at) > 0;

-- Cold tiers: see engine/queue/tier.h. These rows outlast their operations while files do.
CREATE TABLE tier_places(
    place TEXT NOT NULL PRIMARY KEY,
    holder TEXT NOT NULL DEFAULT '',  -- of its lock: NONCE PID HOST
    held_until INTEGER NOT NULL DEFAULT 0,
    last_error TEXT NOT NULL DEFAULT ''
);
CREATE TABLE tier_tables(
    place TEXT NOT NULL,
    folder TEXT NOT NULL,
    layout TEXT NOT NULL,
    PRIMARY KEY(place, folder)
);
CREATE TABLE tier_files(
    place TEXT NOT NULL,
    name TEXT NOT NULL,
    state TEXT NOT NULL,  -- writing, live, removing or abandoned
    changed_at INTEGER NOT NULL,
    folder TEXT NOT NULL,
    period INTEGER NOT NULL,
    columns_json TEXT NOT NULL DEFAULT '',
    row_count INTEGER NOT NULL DEFAULT 0,
    bytes INTEGER NOT NULL DEFAULT 0,
    checksum INTEGER NOT NULL DEFAULT 0,
    PRIMARY KEY(place, name)
);
CREATE INDEX tier_files_unsettled ON tier_files(place) WHERE state <> 'live';
CREATE TABLE tier_parts(
    place TEXT NOT NULL,
    name TEXT NOT NULL,
    number INTEGER NOT NULL,  -- in its file
    op_id INTEGER NOT NULL,
    round INTEGER NOT NULL,
    row_count INTEGER NOT NULL,
    group_count INTEGER NOT NULL,
    digest INTEGER NOT NULL,
    checksum INTEGER NOT NULL,
    taken_at INTEGER NOT NULL,
    written_at INTEGER NOT NULL,
    PRIMARY KEY(place, name, number)
) WITHOUT ROWID;
CREATE INDEX tier_parts_op ON tier_parts(op_id);
-- A purge with a tier, or a restore from one. step_id is its step that updates the files.
CREATE TABLE tier_operations(
    op_id INTEGER NOT NULL PRIMARY KEY,
    source_op INTEGER NOT NULL,  -- the purge: itself, or the source of the restore
    step_id INTEGER NOT NULL,
    place TEXT NOT NULL,
    facts TEXT NOT NULL,
    changes INTEGER NOT NULL DEFAULT 0,
    erasures INTEGER NOT NULL DEFAULT 0
);
CREATE INDEX tier_operations_stale ON tier_operations(op_id) WHERE changes > 0;
-- A bit for each item of a frame that is in its table, and so must not be in the tier.
CREATE TABLE tier_returns(
    op_id INTEGER NOT NULL,
    segment INTEGER NOT NULL,
    frame INTEGER NOT NULL,
    bits BLOB NOT NULL,
    PRIMARY KEY(op_id, segment, frame)
);
