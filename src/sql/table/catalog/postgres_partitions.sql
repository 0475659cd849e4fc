-- SPDX-License-Identifier: Apache-2.0
-- The partitions that hold rows, and the tables that inherit.
WITH RECURSIVE below(oid) AS (
    SELECT inhrelid FROM pg_inherits WHERE inhparent = to_regclass(format('%I.%I', ?::text, ?::text))
    UNION SELECT inhrelid FROM pg_inherits, below WHERE inhparent = below.oid)
SELECT nspname::text, relname::text, GREATEST(reltuples, 0)::bigint, NOT relispartition
FROM below JOIN pg_class c USING (oid) JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind <> 'p'
ORDER BY relname, nspname
