-- The selection of an operation whose keys were fixed by its plan: see engine/request/slices.h.
CREATE TABLE slices(op_id INTEGER NOT NULL, number INTEGER NOT NULL, text TEXT NOT NULL,
    PRIMARY KEY(op_id, number));
-- Keys are users' data, so they go with the archive. Until then a rolled-back step can run again.
CREATE TRIGGER slices_end AFTER UPDATE OF ended_at, archive_expired ON operations
WHEN new.archive_expired OR (new.ended_at > 0 AND new.archive_days = 0)
BEGIN
    DELETE FROM slices WHERE op_id = new.id;
END;
-- When it was last asked to run. Its run time counts from then, or else from created_at.
ALTER TABLE operations ADD COLUMN wanted_since INTEGER NOT NULL DEFAULT 0;
