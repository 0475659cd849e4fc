-- SPDX-License-Identifier: Apache-2.0
-- The statements that give the restored front {shard} the columns of a shard, and drop the checks and indexes that the shard
-- lacks. New columns come last, so a new name in the place of a lost one is a rename if a known column follows.
WITH f AS ({columns}),
s AS (SELECT * FROM json_to_recordset({wanted}) AS s(place int, name text, is_required boolean, type text, fill text)),
renamed AS (SELECT f.name AS was, s.name FROM f JOIN s USING (place)
            WHERE f.name NOT IN (SELECT name FROM s) AND s.name NOT IN (SELECT name FROM f)
              AND place < (SELECT max(s.place) FROM s JOIN f USING (name))),
kept AS (SELECT coalesce(r.name, f.name) AS name, place, type, is_required, fill FROM f LEFT JOIN renamed r ON was = f.name),
changes(turn, place, text) AS (
    SELECT 1, 0, format('DROP CONSTRAINT %I', conname) FROM pg_constraint
        WHERE conrelid = '"{shard}"'::regclass AND contype = 'c' AND NOT jsonb_exists({rules}, pg_get_constraintdef(oid))
    UNION ALL SELECT 2, 0, format('RENAME %s TO %s', was, name) FROM renamed
    UNION ALL SELECT 3, -place, 'DROP ' || name FROM kept WHERE name NOT IN (SELECT name FROM s)
    UNION ALL SELECT 4, 0, format('ALTER %s TYPE %s %s', name, s.type, CASE WHEN k.fill ~ '^GENERATED' THEN '' ELSE 'USING NULL' END)
        FROM s JOIN kept k USING (name) WHERE s.type <> k.type
    UNION ALL SELECT 5, place, concat_ws(' ', 'ADD', name, type, fill) FROM s WHERE name NOT IN (SELECT name FROM kept)
    UNION ALL SELECT 6, 0, format('ALTER %s %s NOT NULL', name, CASE WHEN s.is_required THEN 'SET' ELSE 'DROP' END)
        FROM s LEFT JOIN kept k USING (name) WHERE s.is_required <> (k.is_required IS TRUE))
SELECT turn, place, 'ALTER TABLE "{shard}" ' || text FROM changes
UNION ALL SELECT 0, 0, 'DROP INDEX ' || indexrelid::regclass FROM pg_index WHERE indrelid = '"{shard}"'::regclass AND NOT indisprimary
    AND NOT jsonb_exists({rules}, 'an index ' || substring(pg_get_indexdef(indexrelid) FROM 'USING .*'))
ORDER BY 1, 2
