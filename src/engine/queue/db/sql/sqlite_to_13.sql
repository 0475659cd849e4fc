-- SPDX-License-Identifier: Apache-2.0
-- For a file of a version before 13. It runs before the schema_N.sql, which use the new names.
-- These converted what a process of 0.2.0 wrote after an upgrade. Only upgraded files have them.
DROP TRIGGER IF EXISTS convert_audit;
DROP TRIGGER IF EXISTS convert_note;
DROP TRIGGER IF EXISTS convert_rollback;
DROP TRIGGER IF EXISTS convert_causes;
DROP VIEW IF EXISTS old_events;
DROP VIEW IF EXISTS old_audit;
DROP VIEW IF EXISTS old_notes;
DROP VIEW IF EXISTS old_rollbacks;
DROP VIEW IF EXISTS old_causes;

ALTER TABLE operations RENAME COLUMN c0 TO steps_created;
ALTER TABLE operations RENAME COLUMN c1 TO steps_leased;
ALTER TABLE operations RENAME COLUMN c2 TO steps_waiting;
ALTER TABLE operations RENAME COLUMN c3 TO steps_unknown;
ALTER TABLE operations RENAME COLUMN c4 TO steps_failed;
ALTER TABLE operations RENAME COLUMN c5 TO steps_processed;
ALTER TABLE operations RENAME COLUMN c6 TO steps_cancelled;
ALTER TABLE operations RENAME COLUMN c7 TO steps_undoing;
ALTER TABLE operations RENAME COLUMN c8 TO steps_undone;
ALTER TABLE operations RENAME COLUMN c9 TO steps_undo_failed;
