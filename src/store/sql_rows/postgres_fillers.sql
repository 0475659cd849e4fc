-- SPDX-License-Identifier: Apache-2.0
-- An INSERT trigger that may set a column. The name stands in its arguments, its function, or a function that takes the row.
WITH t AS (SELECT to_regclass(?::text) AS oid, '(?<!\w)' || regexp_replace(?::text, '\W', '.', 'g') || '(?!\w)' AS word)
SELECT tgname::text FROM t JOIN pg_class c ON c.oid = t.oid, pg_trigger g JOIN pg_proc f ON f.oid = tgfoid
WHERE tgrelid IN (SELECT t.oid UNION SELECT relid FROM pg_partition_tree(t.oid)) AND tgtype & 4 = 4 AND tgenabled = 'O'
  AND concat_ws(' ', regexp_replace(f.prosrc, '/[*][^*]*[*]/|(^|\s)-{2} [^\n]*', ' ', 'g'), replace(encode(tgargs, 'escape'), '\000', ' '),
                (SELECT string_agg(prosrc, ' ') FROM pg_proc WHERE reltype = ANY (proargtypes) AND strpos(f.prosrc, proname) > 0))
      ~* (CASE WHEN tgtype & 3 = 3 THEN '' ELSE '\mupdate\M[^;=]*' || regexp_replace(relname, '\W', '.', 'g') || '[^;]*' END || word)
