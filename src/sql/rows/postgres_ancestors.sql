-- SPDX-License-Identifier: Apache-2.0
-- The tables from which one inherits, farthest first.
WITH RECURSIVE up(oid, depth) AS (
    SELECT to_regclass(?::text)::oid, 0 UNION SELECT inhparent, depth + 1 FROM up JOIN pg_inherits ON inhrelid = oid)
SELECT nspname::text, relname::text FROM up JOIN pg_class USING (oid) JOIN pg_namespace n ON n.oid = relnamespace
WHERE depth > 0 ORDER BY depth DESC
