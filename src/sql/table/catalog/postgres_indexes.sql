-- SPDX-License-Identifier: Apache-2.0
-- LIMIT makes each lookup use an index; a join would read much of the catalog for every table.
WITH t AS (SELECT to_regclass(format('%I.%I', ?::text, ?::text))::oid AS oid)
SELECT x.relname::text, (SELECT amname::text FROM pg_am WHERE oid = x.relam), pg_get_expr(indpred, indrelid),
       indisunique, indisprimary, NOT indimmediate,
       indisvalid OR x.relkind = 'I' AND starts_with(x.relname, 'drover_key_'), -- of a front; its shards enforce it
       false, false, attname::text, 0,
       (SELECT collname::text FROM pg_collation WHERE oid = indcollation[k] AND oid <> attcollation),
       indoption[k] & 1 = 1, indoption[k] IN (1, 2) OR NOT (SELECT opcdefault FROM pg_opclass WHERE oid = indclass[k])
FROM pg_index CROSS JOIN LATERAL (SELECT relname, relam, relkind FROM pg_class WHERE oid = indexrelid LIMIT 1) x
CROSS JOIN generate_series(0, indnkeyatts - 1) k
LEFT JOIN LATERAL (SELECT attname, attcollation FROM pg_attribute
                   WHERE attrelid = indrelid AND attnum = indkey[k] AND attnum > 0 LIMIT 1) a ON true
WHERE indrelid = (SELECT oid FROM t)
ORDER BY x.relname, k
