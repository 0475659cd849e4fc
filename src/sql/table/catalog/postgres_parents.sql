-- SPDX-License-Identifier: Apache-2.0
-- A key to a partitioned table has a copy for each partition, which is left out.
WITH t AS (SELECT to_regclass(format('%I.%I', ?::text, ?::text))::oid AS oid)
SELECT k.conname::text, place, (SELECT nspname::text FROM pg_namespace WHERE oid = c.relnamespace), c.relname::text,
       (SELECT attname::text FROM pg_attribute WHERE attrelid = c.oid AND attnum = child),
       (SELECT nspname::text FROM pg_namespace WHERE oid = p.relnamespace), p.relname::text,
       (SELECT attname::text FROM pg_attribute WHERE attrelid = p.oid AND attnum = parent), k.confdeltype::text,
       COALESCE(NULLIF(to_jsonb(k) -> 'confdelsetcols', 'null') @> to_jsonb(child), true),
       p.relkind = 'p' OR EXISTS (SELECT FROM pg_constraint WHERE conparentid = k.oid AND conrelid = k.conrelid), -- a hypertable
       to_jsonb(k) @> '{"conenforced": false}'
FROM pg_constraint k, pg_class c, pg_class p, unnest(k.conkey, k.confkey) WITH ORDINALITY u(child, parent, place)
WHERE k.conrelid = (SELECT oid FROM t) AND k.contype = 'f' AND c.oid = k.conrelid AND p.oid = k.confrelid
  AND k.conrelid IS DISTINCT FROM (SELECT conrelid FROM pg_constraint WHERE oid = k.conparentid)
ORDER BY 1, place
