-- What the given words may name: functions and operators whose value can change, relations whose
-- rows may be those of another table (view), and tables with a parent or with heirs (part).
WITH words AS NOT MATERIALIZED (SELECT lower(?::text) AS text), named(kind, name, function) AS (
    SELECT 'function', proname, oid FROM pg_catalog.pg_proc, words WHERE strpos(text, lower(proname::text COLLATE "default")) > 0
    UNION ALL SELECT 'operator', oprname, oprcode FROM pg_catalog.pg_operator, words WHERE strpos(text, oprname::text) > 0)
SELECT kind, name::text FROM named WHERE (
    SELECT p.provolatile = 'v' OR strpos(p.proname, '_to_xml') > 0
       OR (p.pronamespace <> 'pg_catalog'::regnamespace
           AND (p.provolatile <> 'i' OR (SELECT lanname FROM pg_catalog.pg_language WHERE oid = p.prolang) NOT IN ('c', 'internal')))
    FROM pg_catalog.pg_proc p WHERE p.oid = function)
UNION ALL
SELECT CASE WHEN c.relkind IN ('r', 'p') AND NOT c.relrowsecurity THEN 'part' ELSE 'view' END, c.relname::text
FROM pg_catalog.pg_class c, words
WHERE strpos(text, lower(c.relname::text COLLATE "default")) > 0
  AND (c.relnamespace::regnamespace::text <> 'information_schema')
  AND (c.relkind IN ('v', 'f', 'S', 'p') OR c.relrowsecurity OR c.relhassubclass
       OR EXISTS (SELECT FROM pg_catalog.pg_inherits WHERE inhrelid = c.oid))
