-- SPDX-License-Identifier: Apache-2.0
-- Version 2: how many steps of an operation may run at once over all nodes; 0: no limit.
ALTER TABLE operations ADD COLUMN lanes INTEGER NOT NULL DEFAULT 0;
