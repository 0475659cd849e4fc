-- SPDX-License-Identifier: Apache-2.0
-- Version 5: a column for every fact that drover reads back. Sentences are only displayed.
--
-- audit.event, notes.code and rollbacks.is_cleanup have no default: NULL marks a row that an older
-- drover wrote and that convert_sentences.sql has not converted yet.
ALTER TABLE operations ADD COLUMN pause_cause TEXT NOT NULL DEFAULT '';
ALTER TABLE operations ADD COLUMN waiting_cause TEXT NOT NULL DEFAULT '';
ALTER TABLE operations ADD COLUMN waiting_brake TEXT NOT NULL DEFAULT '';
ALTER TABLE steps ADD COLUMN last_error_code TEXT NOT NULL DEFAULT '';
ALTER TABLE audit ADD COLUMN event TEXT;
ALTER TABLE audit ADD COLUMN step_id INTEGER NOT NULL DEFAULT 0;
ALTER TABLE audit ADD COLUMN items INTEGER NOT NULL DEFAULT 0;
ALTER TABLE audit ADD COLUMN mark TEXT NOT NULL DEFAULT '';
ALTER TABLE notes ADD COLUMN code TEXT;
ALTER TABLE rollbacks ADD COLUMN is_cleanup INTEGER;
