-- The selection of an operation whose keys were fixed by its plan: see engine/request/slices.h.
CREATE TABLE slices(op_id INTEGER NOT NULL, number INTEGER NOT NULL, text TEXT NOT NULL,
    PRIMARY KEY(op_id, number));
-- When it was last asked to run. Its run time counts from then, or else from created_at.
ALTER TABLE operations ADD COLUMN wanted_since INTEGER NOT NULL DEFAULT 0;
