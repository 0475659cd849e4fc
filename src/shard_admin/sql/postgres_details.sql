-- SPDX-License-Identifier: Apache-2.0
-- The statements that give {shard} its constraints, indexes, options, statistics and comments.
WITH t AS (SELECT * FROM pg_class WHERE oid = '"{shard}"'::regclass),
a AS (SELECT a.* FROM t JOIN pg_attribute a ON attrelid = t.oid AND attnum > 0 AND NOT attisdropped),
k AS (SELECT k.* FROM t JOIN pg_constraint k ON conrelid = t.oid AND contype IN ('p', 'u', 'c', 'x') AND convalidated),
i AS (SELECT i.*, c.relname, c.reloptions FROM t JOIN pg_index i ON indrelid = t.oid AND indisvalid
      JOIN pg_class c ON c.oid = indexrelid),
alterations(place, text) AS (
    SELECT 1, format('ADD CONSTRAINT %I %s', conname, pg_get_constraintdef(oid)) FROM k
    UNION ALL SELECT 3, text FROM ({settings}) s(text)
    UNION ALL SELECT 3, format('REPLICA IDENTITY USING INDEX %I', relname) FROM i WHERE indisreplident
    UNION ALL SELECT 3, format('CLUSTER ON %I', relname) FROM i WHERE indisclustered),
comments(object, text) AS (
    SELECT 'TABLE "{shard}"', obj_description(oid, 'pg_class') FROM t
    UNION ALL SELECT format('COLUMN "{shard}".%I', attname), col_description(attrelid, attnum) FROM a
    UNION ALL SELECT format('INDEX %I', relname), obj_description(indexrelid, 'pg_class') FROM i
    UNION ALL SELECT format('CONSTRAINT %I ON "{shard}"', conname), obj_description(oid, 'pg_constraint') FROM k)
SELECT place, 'ALTER TABLE "{shard}" ' || text FROM alterations
UNION ALL SELECT 2, pg_get_indexdef(indexrelid, 0, true) FROM i WHERE indexrelid NOT IN (SELECT conindid FROM k)
UNION ALL SELECT 3, format('ALTER INDEX %I SET (', relname) || array_to_string(reloptions, ', ') || ')'
    FROM i JOIN k ON conindid = indexrelid
UNION ALL SELECT 3, format('ALTER INDEX %I ALTER %s SET STATISTICS %s', relname, attnum, attstattarget)
    FROM i JOIN pg_attribute ON attrelid = indexrelid AND attstattarget >= 0
UNION ALL SELECT 3, pg_get_statisticsobjdef(x.oid) FROM t JOIN pg_statistic_ext x ON stxrelid = t.oid
UNION ALL SELECT 4, 'COMMENT ON ' || object || ' IS ' || quote_literal(text) FROM comments
ORDER BY 1
