-- SPDX-License-Identifier: Apache-2.0
-- Version 13. See also sqlite_to_13.sql, which runs before, and upgrade.c, which runs afterwards.
-- An operation that a daemon of 0.2.0 has started has archives of format 1, which cannot name a
-- uid. So it counts as one without.
UPDATE operations SET uid = '' WHERE started_at > 0 AND is_uid_used = 0 AND uid <> '';
ALTER TABLE operations DROP COLUMN is_uid_used;
