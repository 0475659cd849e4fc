-- SPDX-License-Identifier: Apache-2.0
-- The queries that move each sequence of the front {shard} past the values of its column.
SELECT format('SELECT setval(%L, n) FROM (SELECT %s(%I) AS n FROM "{shard}") x WHERE n %s %s',
              seqrelid::regclass, CASE WHEN seqincrement > 0 THEN 'max' ELSE 'min' END, attname,
              CASE WHEN seqincrement > 0 THEN '>=' ELSE '<=' END, seqstart)
FROM pg_depend JOIN pg_sequence ON seqrelid = objid
JOIN pg_attribute ON (attrelid, attnum) = (refobjid, refobjsubid)
WHERE classid = 'pg_class'::regclass AND refobjid = '"{shard}"'::regclass
