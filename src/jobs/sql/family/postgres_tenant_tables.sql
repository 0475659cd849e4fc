-- SPDX-License-Identifier: Apache-2.0
-- For schemas.c: the tables outside a schema that have a column, and whether this login sees all of their rows.
-- A partition or heir is left out where a query of its parent covers it.
SELECT nspname::text, relname::text,
       (has_schema_privilege(n.oid, 'USAGE') AND has_column_privilege(c.oid, a.attnum, 'SELECT')
        AND NOT row_security_active(c.oid))::int
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_attribute a ON a.attrelid = c.oid
WHERE nspname <> ? AND a.attname = ? AND a.attnum > 0 AND a.attinhcount = 0
  AND relkind IN ('r', 'p') AND relpersistence <> 't' AND c.oid >= 16384 AND relname NOT LIKE 'drover\_%'
  AND nspname NOT LIKE '\_timescaledb\_%'
  AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')
ORDER BY 1, 2
