-- What the given words may name: functions and operators whose value can change, relations whose
-- rows may be those of another table (view), and tables with a parent or with heirs (part).
WITH words AS (SELECT lower(?::text) AS text), doubtful AS NOT MATERIALIZED (
    SELECT p.oid, p.proname FROM pg_catalog.pg_proc p
    JOIN pg_catalog.pg_language l ON l.oid = p.prolang
    WHERE p.provolatile = 'v' OR p.proname ~ '_to_xml'
       OR (p.pronamespace <> 'pg_catalog'::regnamespace
           AND (p.provolatile <> 'i' OR l.lanname NOT IN ('c', 'internal'))))
SELECT 'function', proname::text FROM doubtful, words WHERE strpos(text, lower(proname::text COLLATE "default")) > 0
UNION ALL
SELECT 'operator', o.oprname::text FROM pg_catalog.pg_operator o JOIN doubtful d ON d.oid = o.oprcode, words
WHERE strpos(text, o.oprname::text) > 0
UNION ALL
SELECT CASE WHEN c.relkind IN ('r', 'p') AND NOT c.relrowsecurity THEN 'part' ELSE 'view' END, c.relname::text
FROM pg_catalog.pg_class c, words
WHERE strpos(text, lower(c.relname::text COLLATE "default")) > 0
  AND (c.relnamespace::regnamespace::text <> 'information_schema')
  AND (c.relkind IN ('v', 'f', 'S', 'p') OR c.relrowsecurity OR c.relhassubclass
       OR EXISTS (SELECT FROM pg_catalog.pg_inherits WHERE inhrelid = c.oid))
