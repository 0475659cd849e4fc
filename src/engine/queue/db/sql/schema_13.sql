-- SPDX-License-Identifier: Apache-2.0
-- Version 13. See also sqlite_to_13.sql, which runs before, and upgrade.c, which runs afterwards.
-- An operation that a daemon of 0.2.0 has started has archives of format 1, which cannot name a
-- uid. So it counts as one without.
UPDATE operations SET uid = '' WHERE started_at > 0 AND is_uid_used = 0 AND uid <> '';
ALTER TABLE operations DROP COLUMN is_uid_used;
-- The literals of a condition leave with the archive; see engine/operation/literals.h.
ALTER TABLE operations ADD COLUMN has_literals INTEGER NOT NULL DEFAULT 1;
CREATE INDEX operations_with_literals ON operations(id) WHERE has_literals = 1 AND atomic = 0
    AND (archive_expired = 1 OR (archive_days = 0 AND wish <> {wish_stop}));
-- dr_queue_tier_erasures, when erased people were last taken out of the archive.
ALTER TABLE operations ADD COLUMN scrubbed_for INTEGER NOT NULL DEFAULT 0;
