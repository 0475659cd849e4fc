-- SPDX-License-Identifier: Apache-2.0
-- What this login may do with a table, and whether changing its rows would run code or reach another server.
WITH target AS (
    SELECT c.oid, c.relnamespace FROM pg_catalog.pg_class c WHERE c.oid = ?::text::regclass
), parts AS (
    SELECT oid FROM target UNION SELECT p.relid::oid FROM target, pg_catalog.pg_partition_tree(target.oid) p
)
SELECT has_table_privilege(target.oid, 'DELETE'),
       NOT EXISTS (SELECT FROM pg_catalog.pg_attribute a
                   WHERE a.attrelid = target.oid AND a.attnum > 0 AND NOT a.attisdropped AND a.attgenerated = ''
                     AND NOT has_column_privilege(target.oid, a.attnum, 'INSERT')),
       has_schema_privilege(target.relnamespace, 'CREATE'),
       EXISTS (SELECT FROM pg_catalog.pg_trigger g
               WHERE g.tgrelid IN (SELECT oid FROM parts) AND NOT g.tgisinternal AND g.tgenabled <> 'D')
       OR EXISTS (SELECT FROM pg_catalog.pg_rewrite w WHERE w.ev_class IN (SELECT oid FROM parts) AND w.ev_enabled <> 'D'),
       NOT EXISTS (SELECT FROM pg_catalog.pg_class c WHERE c.oid IN (SELECT oid FROM parts) AND c.relkind NOT IN ('r', 'p')),
       quote_ident(current_user)
FROM target
