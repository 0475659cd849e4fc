-- SPDX-License-Identifier: Apache-2.0
-- A table, or one of its partitions, whose deletions are published although it has no replica identity.
WITH target AS (SELECT to_regclass(format('%I.%I', ?::text, ?::text))::oid AS oid)
SELECT c.oid::regclass::text, p.pubname::text
FROM pg_catalog.pg_class c, pg_catalog.pg_publication p, pg_catalog.pg_publication_tables t
WHERE c.oid IN (SELECT oid FROM target UNION SELECT relid::oid FROM target, pg_catalog.pg_partition_tree(target.oid))
  AND c.relkind = 'r' AND c.relreplident <> 'f'
  AND NOT EXISTS (SELECT 1 FROM pg_catalog.pg_index i
                  WHERE i.indrelid = c.oid AND i.indisvalid AND i.indimmediate
                    AND (c.relreplident = 'd' AND i.indisprimary OR c.relreplident = 'i' AND i.indisreplident))
  AND p.pubdelete AND t.pubname = p.pubname
  AND (t.schemaname, t.tablename) IN (
      SELECT n.nspname, a.relname FROM pg_catalog.pg_class a JOIN pg_catalog.pg_namespace n ON n.oid = a.relnamespace
      WHERE a.oid = ANY (c.oid || ARRAY(SELECT relid::oid FROM pg_catalog.pg_partition_ancestors(c.oid))))
LIMIT 1
