-- SPDX-License-Identifier: Apache-2.0
-- A key to a partitioned table has a copy for each partition, which is left out.
WITH t AS (SELECT to_regclass(format('%I.%I', ?::text, ?::text))::oid AS oid)
SELECT k.conname::text, place, (SELECT nspname::text FROM pg_namespace WHERE oid = c.relnamespace), c.relname::text,
       a.attname::text, (SELECT nspname::text FROM pg_namespace WHERE oid = p.relnamespace), p.relname::text,
       b.attname::text, k.confdeltype::text,
       COALESCE(NULLIF(to_jsonb(k) -> 'confdelsetcols', 'null') @> to_jsonb(child), true), p.relkind = 'p'
FROM pg_constraint k, pg_class c, pg_class p, unnest(k.conkey, k.confkey) WITH ORDINALITY u(child, parent, place),
     pg_attribute a, pg_attribute b
WHERE k.conrelid = (SELECT oid FROM t) AND k.contype = 'f' AND c.oid = k.conrelid AND p.oid = k.confrelid
  AND NOT EXISTS (SELECT FROM pg_constraint o WHERE o.oid = k.conparentid AND o.conrelid = k.conrelid)
  AND (a.attrelid, a.attnum) = (k.conrelid, child) AND (b.attrelid, b.attnum) = (k.confrelid, parent)
ORDER BY 1, place
