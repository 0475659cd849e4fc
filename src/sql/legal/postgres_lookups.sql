-- What stands behind the names in a text: the name, whether it is a function, and its definition, or NULL if that
-- is not known. The definition of a table is the names of its partitions, heirs and parents.
WITH words AS (SELECT lower(?::text) AS text)
SELECT relname::text, false, CASE WHEN relkind IN ('v', 'm') THEN pg_catalog.pg_get_viewdef(c.oid) ELSE (
        SELECT coalesce(string_agg(k.relname::text, ' '), '') FROM pg_catalog.pg_inherits, pg_catalog.pg_class k
        WHERE (inhparent, inhrelid) IN ((c.oid, k.oid), (k.oid, c.oid))) END
FROM pg_catalog.pg_class c, words
WHERE (relkind IN ('v', 'm') OR relkind IN ('r', 'p') AND (relhassubclass OR relispartition))
    AND relnamespace NOT IN ('pg_catalog'::regnamespace, 'information_schema'::regnamespace)
    AND strpos(text, lower(relname::text COLLATE "default")) > 0
UNION ALL
SELECT proname::text, true, CASE WHEN prosrc !~* '\mexecute\M' THEN pg_catalog.pg_get_functiondef(p.oid) END
FROM pg_catalog.pg_proc p JOIN pg_catalog.pg_language l ON l.oid = prolang, words
WHERE prokind = 'f' AND lanname NOT IN ('c', 'internal')
    AND pronamespace NOT IN ('pg_catalog'::regnamespace, 'information_schema'::regnamespace)
    AND strpos(text, lower(proname::text COLLATE "default")) > 0
