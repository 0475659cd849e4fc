-- SPDX-License-Identifier: Apache-2.0
-- The ordinary tables that hold a table's rows: itself, its partitions and its heirs.
WITH RECURSIVE kin(oid) AS (
    SELECT pg_catalog.to_regclass(format('%I.%I', ?::text, ?::text))::oid
    UNION SELECT inhrelid FROM pg_catalog.pg_inherits JOIN kin ON inhparent = kin.oid)
SELECT c.oid::bigint, format('%s.%I', c.relnamespace::regnamespace, c.relname),
       pg_catalog.pg_total_relation_size(c.oid), pg_catalog.pg_table_size(c.oid),
       pg_catalog.pg_relation_size(c.oid), c.relfilenode::bigint,
       pg_catalog.pg_has_role(c.relowner, 'USAGE'),
       CASE WHEN NOT EXISTS (
                SELECT FROM pg_catalog.pg_index
                WHERE indrelid = c.oid AND indisunique AND indisvalid AND indpred IS NULL
                  AND 0 <> ALL (indkey)
                  AND NOT EXISTS (SELECT FROM pg_catalog.pg_attribute
                                  WHERE attrelid = c.oid AND attnum = ANY (indkey) AND NOT attnotnull)
                  AND NOT EXISTS (SELECT FROM pg_catalog.pg_constraint
                                  WHERE conrelid = c.oid AND contype = 'n' AND NOT convalidated AND conkey[1] = ANY (indkey)))
            THEN 'pg_repack needs a primary key, or a unique key without NULLs'
            WHEN EXISTS (SELECT FROM pg_catalog.pg_index WHERE indrelid = c.oid AND NOT indisvalid)
            THEN 'it has an invalid index, which pg_repack would not rebuild'
            WHEN c.relpersistence <> 'p' THEN 'it is unlogged'
            WHEN pg_catalog.row_security_active(c.oid)
            THEN 'row security would hide rows from pg_repack'
            WHEN EXISTS (SELECT FROM pg_catalog.pg_publication WHERE puballtables)
            THEN 'the work tables of pg_repack would stop the subscribers of FOR ALL TABLES' END,
       -- An expression for the stored bytes of a row's values.
       (SELECT string_agg(format(' + coalesce(pg_catalog.pg_column_size(%I), 0)', attname), '')
        FROM pg_catalog.pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped),
       coalesce(substring(c.reloptions::text FROM 'fillfactor=([0-9]+)')::int, 100),
       coalesce(nullif(pg_catalog.pg_tablespace_location(c.reltablespace), ''),
                (SELECT setting FROM pg_catalog.pg_settings WHERE name = 'data_directory'))
FROM kin JOIN pg_catalog.pg_class c USING (oid)
WHERE c.relkind = 'r'
ORDER BY 3
