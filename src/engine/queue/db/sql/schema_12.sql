-- SPDX-License-Identifier: Apache-2.0
-- Version 12: what 0.5.0 would misread in the JSON of version 11, such as the styles of a moment.
-- Erasures: enum dr_erasure_verdict, and the latest operation that was planned for the same people
-- while the erasure was not verified.
ALTER TABLE erasures ADD COLUMN verdict INTEGER NOT NULL DEFAULT 0;
ALTER TABLE erasures ADD COLUMN covered_by INTEGER NOT NULL DEFAULT 0;
ALTER TABLE erasures ADD COLUMN must_verify INTEGER NOT NULL DEFAULT 0;
