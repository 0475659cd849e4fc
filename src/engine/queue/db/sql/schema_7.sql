-- An imported operation: see struct dr_origin.
ALTER TABLE operations ADD COLUMN origin_installation TEXT NOT NULL DEFAULT '';
ALTER TABLE operations ADD COLUMN origin_op INTEGER NOT NULL DEFAULT 0;
ALTER TABLE operations ADD COLUMN step_shift INTEGER NOT NULL DEFAULT 0;
-- The operation whose archive this one reads.
ALTER TABLE operations ADD COLUMN source_op INTEGER NOT NULL DEFAULT 0;
CREATE INDEX operations_reading ON operations(source_op) WHERE source_op > 0 AND ended_at = 0;
