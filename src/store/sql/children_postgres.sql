-- SPDX-License-Identifier: Apache-2.0
-- The foreign keys that refer to a table or to its partitions, one row for each column.
WITH target AS (
    SELECT c.oid FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
    WHERE n.nspname = ?::text AND c.relname = ?::text
), parts AS (
    SELECT oid FROM target UNION SELECT p.relid::oid FROM target, pg_catalog.pg_partition_tree(target.oid) p
)
SELECT n.nspname || '.' || r.relname,
       quote_ident(n.nspname) || '.' || quote_ident(r.relname),
       f.confdeltype::text,
       f.conrelid IN (SELECT oid FROM target),
       has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(r.oid, 'SELECT') AND NOT row_security_active(r.oid),
       EXISTS (SELECT 1 FROM pg_catalog.pg_index i
               WHERE i.indrelid = r.oid AND i.indisvalid AND i.indkey[0] = ANY (f.conkey)),
       k.place,
       (SELECT attname::text FROM pg_catalog.pg_attribute WHERE attrelid = f.conrelid AND attnum = k.theirs),
       (SELECT attname::text FROM pg_catalog.pg_attribute WHERE attrelid = f.confrelid AND attnum = k.ours)
FROM pg_catalog.pg_constraint f
JOIN pg_catalog.pg_class r ON r.oid = f.conrelid
JOIN pg_catalog.pg_namespace n ON n.oid = r.relnamespace
CROSS JOIN LATERAL unnest(f.conkey, f.confkey) WITH ORDINALITY k(theirs, ours, place)
WHERE f.contype = 'f' AND f.confrelid IN (SELECT oid FROM parts)
  AND NOT EXISTS (SELECT 1 FROM pg_catalog.pg_constraint up
                  WHERE up.oid = f.conparentid AND up.confrelid IN (SELECT oid FROM parts))
ORDER BY 1, f.oid, k.place
