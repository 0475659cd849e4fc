-- SPDX-License-Identifier: Apache-2.0
-- Subqueries look each column up. With the statistics from before a migration, a join may compare every pair.
-- Given a table, pg_get_expr compares all names of its columns, so it gets one only for an expression that uses them.
WITH t AS (SELECT to_regclass(format('%I.%I', ?::text, ?::text))::oid AS oid),
-- NOT NULL that is NOT VALID sets attnotnull, although the column may still hold NULL.
doubtful AS (SELECT conkey[1] FROM pg_constraint WHERE conrelid = (SELECT oid FROM t) AND contype = 'n' AND NOT convalidated)
SELECT attname::text, format_type(atttypid, atttypmod), base.name, NULL,
       (NOT attnotnull OR attnum IN (TABLE doubtful)) AND NOT y.typnotnull,
       atthasdef OR attidentity <> '' OR y.typdefault IS NOT NULL,
       attgenerated <> '', attgenerated = 'v', false, y.typtype = 'd', format_type(atttypid, -1),
       attnotnull AND attnum NOT IN (TABLE doubtful),
       COALESCE(CASE WHEN atthasdef THEN (SELECT pg_get_expr(adbin, CASE WHEN adbin::text ~ ':varno' THEN adrelid ELSE 0 END)
                                          FROM pg_attrdef WHERE adrelid = attrelid AND adnum = attnum) END,
                y.typdefault, CASE WHEN attidentity <> '' THEN 'DEFAULT' END),
       base.name = 'citext', attnum::int,
       CASE WHEN base.oid >= 16384 THEN ( -- Other encodings may have labels that the server cannot send.
           SELECT json_object_agg(enumlabel, e.oid::int8 ORDER BY e.oid)::text FROM pg_enum e
           WHERE enumtypid IN (base.oid, base.element) AND (getdatabaseencoding() = 'UTF8' OR enumlabel ~ '^[ -~]*$')) END,
       CASE WHEN base.oid >= 16384 THEN (
           SELECT json_agg(json_build_array(a.attname, a.attnum, a.attrelid::int8) ORDER BY a.attnum)::text FROM pg_attribute a
           WHERE a.attrelid = (SELECT max(typrelid) FROM pg_type WHERE oid IN (base.oid, base.element))
             AND a.attnum > 0 AND NOT a.attisdropped HAVING getdatabaseencoding() = 'UTF8' OR bool_and(a.attname ~ '^[ -~]*$')) END,
       CASE WHEN y.typtype = 'd' AND base.oid < 16384 THEN format_type(base.oid, base.modifier) END
FROM pg_attribute, LATERAL (SELECT * FROM pg_type WHERE oid = atttypid LIMIT 1) y, LATERAL (
    WITH RECURSIVE chain(name, base, oid, element, modifier, base_modifier) AS (
        SELECT y.typname, y.typbasetype, y.oid, y.typelem, atttypmod, y.typtypmod
        UNION ALL SELECT next.* FROM chain, LATERAL (
            SELECT typname, typbasetype, oid, typelem, chain.base_modifier, typtypmod FROM pg_type WHERE oid = chain.base LIMIT 1) next)
    SELECT name::text, oid, element, modifier FROM chain WHERE base = 0) base
WHERE attrelid = (SELECT oid FROM t) AND attnum > 0 AND NOT attisdropped
ORDER BY attnum
