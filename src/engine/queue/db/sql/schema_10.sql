-- SPDX-License-Identifier: Apache-2.0
-- Version 10: operations with children, policies, legal holds and erasures.
-- The operation and the step that started it, or 0.
ALTER TABLE operations ADD COLUMN parent_id INTEGER NOT NULL DEFAULT 0;
ALTER TABLE operations ADD COLUMN parent_step INTEGER NOT NULL DEFAULT 0;
CREATE INDEX operations_children ON operations(parent_id, parent_step) WHERE parent_id > 0;
