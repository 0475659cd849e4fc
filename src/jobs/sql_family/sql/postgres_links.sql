-- SPDX-License-Identifier: Apache-2.0
-- The copies of a foreign key on the child's partitions are left out.
SELECT pn.nspname, p.relname, cn.nspname, c.relname, k.n, pa.attname, ca.attname,
       CASE f.confdeltype WHEN 'c' THEN 'CASCADE' WHEN 'n' THEN 'SET NULL'
                          WHEN 'd' THEN 'SET DEFAULT' ELSE 'RESTRICT' END,
       COALESCE(NULLIF(to_jsonb(f) -> 'confdelsetcols', 'null') @> to_jsonb(k.child), true)
FROM pg_constraint f
CROSS JOIN unnest(f.conkey, f.confkey) WITH ORDINALITY k(child, parent, n)
JOIN pg_class p ON p.oid = f.confrelid
JOIN pg_class c ON c.oid = f.conrelid
JOIN pg_namespace pn ON pn.oid = p.relnamespace
JOIN pg_namespace cn ON cn.oid = c.relnamespace
JOIN pg_attribute pa ON pa.attrelid = p.oid AND pa.attnum = k.parent
JOIN pg_attribute ca ON ca.attrelid = c.oid AND ca.attnum = k.child
WHERE f.contype = 'f'
  AND NOT EXISTS (SELECT FROM pg_constraint o WHERE o.oid = f.conparentid AND o.conrelid <> f.conrelid)
ORDER BY 3, 4, f.conname, k.n
