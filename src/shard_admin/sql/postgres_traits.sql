-- SPDX-License-Identifier: Apache-2.0
-- What {shard} has that a swap does not hand over, in words that are the same for the plain table, a shard and the front.
WITH t AS (SELECT * FROM pg_class WHERE oid = '"{shard}"'::regclass),
a AS (SELECT a.* FROM t JOIN pg_attribute a ON attrelid = t.oid AND attnum > 0 AND NOT attisdropped)
SELECT format('the column %I %s', attname, regexp_replace(format_type(atttypid, atttypmod), '^.*[.]', '')) FROM a
UNION ALL SELECT format('NOT NULL on %I', attname) FROM a WHERE attnotnull
UNION ALL SELECT concat_ws(' -- ', pg_get_constraintdef(k.oid), obj_description(k.oid, 'pg_constraint'))
    FROM t JOIN pg_constraint k ON conrelid = t.oid AND contype IN ('c', 'u', 'x') AND conname !~ '^drover_'
UNION ALL SELECT 'the index ' || substring(pg_get_indexdef(indexrelid) FROM 'USING .*')
    FROM t JOIN pg_index ON indrelid = t.oid AND NOT indisprimary
UNION ALL SELECT text FROM ({settings}) s(text) WHERE text !~ ' SET STATISTICS [0-9]+$'
