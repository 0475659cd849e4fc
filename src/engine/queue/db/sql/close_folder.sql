-- SPDX-License-Identifier: Apache-2.0
-- Closes a data folder for a migration. The triggers stop processes that have it open already.
CREATE TABLE migration(id TEXT NOT NULL, state TEXT NOT NULL, place TEXT NOT NULL);
CREATE TRIGGER closed_to_audit BEFORE INSERT ON audit
BEGIN SELECT RAISE(ABORT, 'this data folder has moved to shared state'); END;
CREATE TRIGGER closed_to_operations BEFORE UPDATE ON operations
BEGIN SELECT RAISE(ABORT, 'this data folder has moved to shared state'); END;
CREATE TRIGGER closed_to_steps BEFORE UPDATE ON steps
BEGIN SELECT RAISE(ABORT, 'this data folder has moved to shared state'); END;
