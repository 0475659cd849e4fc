-- What identifies a table, or with '' all of a schema, apart from the name: "oid", "parts", "newest" and "kin".
WITH RECURSIVE own AS (
    SELECT c.oid, h.name FROM (SELECT ?::text AS schema, ?::text AS name) h,
        pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
    WHERE n.nspname = h.schema AND h.name IN ('', c.relname::text) AND c.relkind IN ('r', 'p', 'f')
), below AS (
    SELECT oid FROM own
    UNION SELECT inhrelid FROM pg_catalog.pg_inherits JOIN below ON inhparent = below.oid
), above AS (
    SELECT oid FROM own
    UNION SELECT inhparent FROM pg_catalog.pg_inherits JOIN above ON inhrelid = above.oid
)
SELECT json_build_object(
    'oid', (SELECT min(oid::text) FROM own),
    'parts', (SELECT string_agg(oid::text, ' ') FROM below),
    'newest', (SELECT max(oid::int8)::text FROM pg_catalog.pg_class),
    'kin', ARRAY(SELECT relname FROM pg_catalog.pg_class
                 WHERE oid IN ((SELECT oid FROM below UNION SELECT oid FROM above)
                               EXCEPT SELECT oid FROM own WHERE name <> '')))::text
