-- SPDX-License-Identifier: Apache-2.0
-- Stands for the placeholder of settings: the clauses of ALTER TABLE for the options of the table t and its columns a.
-- A column's other option, pg_attver, belongs to the server.
SELECT 'SET (' || string_agg(format('%I = %L', option_name, option_value), ', ') || ')' FROM t, pg_options_to_table(reloptions)
UNION ALL SELECT 'SET (' || string_agg(format('toast.%I = %L', option_name, option_value), ', ') || ')'
    FROM t JOIN pg_class c ON c.oid = t.reltoastrelid, pg_options_to_table(c.reloptions)
UNION ALL SELECT format('ALTER %I SET (', attname)
    || (SELECT string_agg(o, ', ') FROM unnest(attoptions) o WHERE o ~ '^n_distinct') || ')' FROM a
UNION ALL SELECT format('ALTER %I SET STATISTICS %s', attname, attstattarget) FROM a WHERE attstattarget >= 0
UNION ALL SELECT format('ALTER %I SET STORAGE %s', attname, CASE attstorage
        WHEN 'p' THEN 'PLAIN' WHEN 'e' THEN 'EXTERNAL' WHEN 'm' THEN 'MAIN' ELSE 'EXTENDED' END)
    FROM a JOIN pg_type y ON y.oid = atttypid AND attstorage <> typstorage
UNION ALL SELECT format('ALTER %I SET COMPRESSION ', attname)
    || CASE to_json(x) ->> 'attcompression' WHEN 'l' THEN 'lz4' WHEN 'p' THEN 'pglz' END FROM a x
UNION ALL SELECT 'REPLICA IDENTITY ' || CASE relreplident WHEN 'f' THEN 'FULL' WHEN 'n' THEN 'NOTHING' END FROM t
