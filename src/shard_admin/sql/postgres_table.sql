-- SPDX-License-Identifier: Apache-2.0
-- The statements that make {shard} with its columns and sequences.
WITH t AS (SELECT * FROM pg_class WHERE oid = '"{shard}"'::regclass),
s AS (
    SELECT d.refobjsubid AS attnum, d.deptype, c.relname, q.seqtypid::regtype AS type,
           format('INCREMENT %s MINVALUE %s MAXVALUE %s START %s CACHE %s %s CYCLE', seqincrement, seqmin,
                  seqmax, seqstart, seqcache, CASE WHEN NOT seqcycle THEN 'NO' END) AS options
    FROM t JOIN pg_depend d ON d.refobjid = t.oid AND d.classid = 'pg_class'::regclass
    JOIN pg_sequence q ON q.seqrelid = d.objid JOIN pg_class c ON c.oid = q.seqrelid),
a AS (
    SELECT a.attnum, attname, concat_ws(' ', quote_ident(attname), format_type(atttypid, atttypmod),
        (SELECT format('COLLATE %s.%I', collnamespace::regnamespace, collname) FROM pg_collation l
         WHERE l.oid = attcollation AND attcollation <> y.typcollation),
        CASE WHEN attidentity <> '' THEN format('GENERATED %s AS IDENTITY (SEQUENCE NAME %I %s)',
                 CASE attidentity WHEN 'a' THEN 'ALWAYS' ELSE 'BY DEFAULT' END, s.relname, s.options)
             WHEN attgenerated <> '' THEN format('GENERATED ALWAYS AS (%s) %s', pg_get_expr(adbin, CASE WHEN adbin::text ~ ':varno' THEN adrelid ELSE 0 END),
                 CASE attgenerated WHEN 's' THEN 'STORED' END)
             ELSE 'DEFAULT ' || pg_get_expr(adbin, CASE WHEN adbin::text ~ ':varno' THEN adrelid ELSE 0 END) END,
        CASE WHEN attnotnull THEN 'NOT NULL' END) AS definition
    FROM t JOIN pg_attribute a ON attrelid = t.oid AND attnum > 0 AND NOT attisdropped
    JOIN pg_type y ON y.oid = atttypid
    LEFT JOIN pg_attrdef ON adrelid = t.oid AND adnum = a.attnum
    LEFT JOIN s ON s.attnum = a.attnum AND deptype = 'i')
SELECT 1, format('CREATE SEQUENCE %I AS %s %s', relname, type, options) FROM s WHERE deptype = 'a'
UNION ALL
SELECT 2, format('CREATE %s TABLE "{shard}" (%s)', CASE relpersistence WHEN 'u' THEN 'UNLOGGED' END,
                 (SELECT string_agg(definition, ', ' ORDER BY attnum) FROM a))
          || coalesce(' USING ' || (SELECT quote_ident(amname) FROM pg_am WHERE oid = relam), '')
          || coalesce(' TABLESPACE ' || (SELECT quote_ident(spcname) FROM pg_tablespace WHERE oid = reltablespace), '')
FROM t
UNION ALL
SELECT 3, format('ALTER SEQUENCE %I OWNED BY "{shard}".%I', relname, attname)
FROM s JOIN a USING (attnum) WHERE deptype = 'a'
ORDER BY 1
