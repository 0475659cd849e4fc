-- SPDX-License-Identifier: Apache-2.0
-- For leftovers.c: the columns of the job's schema first, then those of other schemas.
-- A schema that repeats most table names of the job's is probably another tenant's, and is left out.
WITH t AS (
    SELECT c.oid, nspname, relname, nspname = ? AS is_own
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE relkind IN ('r', 'p') AND NOT relispartition AND relpersistence <> 't' AND c.oid >= 16384
      AND has_schema_privilege(n.oid, 'USAGE')),
copies AS (
    SELECT t.nspname FROM t JOIN t own ON own.relname = t.relname AND own.is_own AND NOT t.is_own
    GROUP BY 1 HAVING 2 * count(*) > (SELECT count(*) FROM t WHERE is_own))
SELECT nspname::text, relname::text, attname::text
FROM t JOIN pg_attribute ON attrelid = t.oid
WHERE attnum > 0 AND NOT attisdropped AND nspname NOT IN (TABLE copies)
ORDER BY NOT is_own, 1, 2, 3 LIMIT 200000
