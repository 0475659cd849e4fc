-- SPDX-License-Identifier: Apache-2.0
-- Version 11: what 0.3.0 would misread in the JSON of version 10, such as the children of a hold.
-- Releases up to 0.4.0 read the version only when they open the queue. One that has it open already
-- writes this column when it becomes the owner of a data folder, so it fails before its first step.
ALTER TABLE heartbeats RENAME COLUMN is_ended TO has_ended;
