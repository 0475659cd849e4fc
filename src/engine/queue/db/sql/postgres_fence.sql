-- SPDX-License-Identifier: Apache-2.0
-- Runs after each migration. Every write transaction ends with a row in `commits`, so a process
-- that opened the state before the migration can no longer write, join or take a step.
-- The constraint's name is what that process logs.
ALTER TABLE commits ADD COLUMN IF NOT EXISTS schema_version bigint NOT NULL DEFAULT 0;
ALTER TABLE commits DROP CONSTRAINT IF EXISTS "the state needs a newer drover";
ALTER TABLE commits ADD CONSTRAINT "the state needs a newer drover"
    CHECK (schema_version >= {format}) NOT VALID;
