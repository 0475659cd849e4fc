-- SPDX-License-Identifier: Apache-2.0
SELECT c.relname, a.attname, i.indisunique AND i.indpred IS NULL, NULL
FROM pg_index i
JOIN pg_class c ON c.oid = i.indexrelid
JOIN pg_am m ON m.oid = c.relam AND m.amname IN ('btree', 'hash')
CROSS JOIN unnest(i.indkey) WITH ORDINALITY k(attnum, n)
LEFT JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = k.attnum
WHERE i.indrelid = to_regclass(format('%I.%I', ?::text, ?::text)) AND i.indisvalid AND k.n <= i.indnkeyatts
  AND (i.indpred IS NULL OR pg_get_expr(i.indpred, i.indrelid) = '(' || quote_ident(a.attname) || ' IS NOT NULL)')
ORDER BY i.indisprimary DESC, i.indnkeyatts, c.relname, k.n
