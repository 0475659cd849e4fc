-- The code of the stored functions and views among the given words, without its single quotes.
WITH words AS (SELECT lower(?::text) AS text)
SELECT proname::text, translate(CASE prosrc WHEN '' THEN pg_get_functiondef(p.oid) ELSE prosrc END, '''', ' ')
FROM pg_catalog.pg_proc p, words
WHERE p.oid >= 16384 AND strpos(text, lower(proname::text COLLATE "default")) > 0
  AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend WHERE classid = p.tableoid AND objid = p.oid AND deptype = 'e')
UNION ALL
SELECT relname::text, translate(pg_get_viewdef(oid), '''', ' ') FROM pg_catalog.pg_class, words
WHERE oid >= 16384 AND relkind = 'v' AND strpos(text, lower(relname::text COLLATE "default")) > 0
