-- Random ids tie an archive to its operation. Operations from before have none.
CREATE TABLE installation(id TEXT NOT NULL);
INSERT INTO installation VALUES ({random_uid});
ALTER TABLE operations ADD COLUMN uid TEXT NOT NULL DEFAULT '';
-- Set with started_at, except by a daemon of 0.2 that still ran. Version 13 drops it.
ALTER TABLE operations ADD COLUMN is_uid_used INTEGER NOT NULL DEFAULT 0;
-- The database as the plan found it: see struct dr_store_identity.
ALTER TABLE texts ADD COLUMN store_identity TEXT NOT NULL DEFAULT '';
ALTER TABLE texts ADD COLUMN store_hosts TEXT NOT NULL DEFAULT '';
ALTER TABLE operations ADD COLUMN has_new_url INTEGER NOT NULL DEFAULT 0;
-- The ended_at that the archive's manifest describes; NULL while there is none.
ALTER TABLE operations ADD COLUMN manifest_ended_at INTEGER;
-- A rollback runs in rounds. `rechecks` counts those that drover began by itself in a row.
ALTER TABLE texts ADD COLUMN undo_fit TEXT;
ALTER TABLE operations ADD COLUMN undo_round INTEGER NOT NULL DEFAULT 0;
ALTER TABLE operations ADD COLUMN is_recheck_due INTEGER NOT NULL DEFAULT 0;
ALTER TABLE operations ADD COLUMN rechecks INTEGER NOT NULL DEFAULT 0;
ALTER TABLE operations ADD COLUMN items_misfit INTEGER NOT NULL DEFAULT 0;
ALTER TABLE operations ADD COLUMN items_damaged INTEGER NOT NULL DEFAULT 0;
ALTER TABLE steps ADD COLUMN misfits INTEGER NOT NULL DEFAULT 0;
ALTER TABLE steps ADD COLUMN damaged INTEGER NOT NULL DEFAULT 0;
ALTER TABLE rollbacks ADD COLUMN is_incomplete INTEGER NOT NULL DEFAULT 0;
-- The node's history when this round last looked.
ALTER TABLE lanes ADD COLUMN history TEXT NOT NULL DEFAULT '';
