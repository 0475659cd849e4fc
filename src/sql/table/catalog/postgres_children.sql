-- SPDX-License-Identifier: Apache-2.0
-- The foreign keys that refer to a table or to its partitions, without the copies that the server makes for partitions and chunks.
-- A key that is declared on one partition of a child is also listed for those of its siblings that have none.
WITH t AS (SELECT to_regclass(format('%I.%I', ?::text, ?::text))::oid AS oid),
tree AS (SELECT oid FROM t UNION SELECT relid::oid FROM t, pg_partition_tree(t.oid)),
declared AS (
    SELECT f.*, to_jsonb(f) -> 'confdelsetcols' AS resets, to_jsonb(f) @> '{"conperiod": true}' AS has_period,
           to_jsonb(f) @> '{"conenforced": false}' AS is_unenforced,
           ARRAY(SELECT attname FROM unnest(conkey) WITH ORDINALITY u(number, place), pg_attribute
                 WHERE attrelid = conrelid AND attnum = number ORDER BY place) AS names
    FROM pg_constraint f WHERE contype = 'f' AND confrelid = ANY (ARRAY(SELECT oid FROM tree))
      AND connamespace IS DISTINCT FROM to_regnamespace('_timescaledb_internal')
      AND (conparentid = 0 OR (SELECT confrelid FROM pg_constraint WHERE oid = f.conparentid) NOT IN (SELECT oid FROM tree))),
listed AS (
    SELECT oid AS key, conrelid AS child FROM declared
    UNION ALL
    SELECT min(f.oid), p.relid::oid FROM declared f, pg_partition_tree(pg_partition_root(f.conrelid)) p
    WHERE p.isleaf AND f.confrelid = (SELECT oid FROM t)
      AND pg_partition_root(f.conrelid) IS DISTINCT FROM pg_partition_root(f.confrelid)
      AND NOT EXISTS (SELECT FROM pg_constraint o, pg_attribute a
                      WHERE o.conrelid = p.relid AND o.contype = 'f' AND a.attrelid = p.relid AND a.attnum = ANY (o.conkey)
                      GROUP BY o.oid HAVING array_agg(a.attname) @> f.names)
    GROUP BY f.names, p.relid)
SELECT f.conname::text, place, n.nspname::text, c.relname::text, f.names[place]::text,
       (SELECT nspname::text FROM pg_namespace WHERE oid = p.relnamespace), p.relname::text,
       (SELECT attname::text FROM pg_attribute WHERE attrelid = p.oid AND attnum = f.confkey[place]), f.confdeltype::text,
       COALESCE(NULLIF(f.resets, 'null') @> to_jsonb(f.conkey[place]), true), p.relkind = 'p',
       (SELECT nspname::text FROM pg_namespace WHERE oid = root.relnamespace), root.relname::text,
       has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT') AND NOT row_security_active(c.oid),
       EXISTS (SELECT FROM pg_index, pg_attribute WHERE indrelid = c.oid AND indisvalid
                  AND attrelid = c.oid AND attnum = indkey[0] AND attname = ANY (f.names)),
       p.oid <> (SELECT oid FROM t), c.oid <> f.conrelid, f.has_period, f.is_unenforced
FROM listed JOIN declared f ON f.oid = key JOIN pg_class c ON c.oid = child JOIN pg_namespace n ON n.oid = c.relnamespace
CROSS JOIN LATERAL (SELECT oid, relname, relnamespace, relkind FROM pg_class WHERE oid = f.confrelid LIMIT 1) p
LEFT JOIN pg_class root ON c.relispartition AND root.oid = pg_partition_root(c.oid)
CROSS JOIN generate_subscripts(f.conkey, 1) place
ORDER BY n.nspname, c.relname, f.conname, f.oid, place
