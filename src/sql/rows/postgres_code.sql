-- SPDX-License-Identifier: Apache-2.0
-- For triggers.c. A partition's triggers count as the table's, and a function that takes its row as a part of a BEFORE trigger.
-- Code in other languages counts as code that builds its statements.
WITH t AS (SELECT oid, relname, reltype FROM pg_class WHERE oid = to_regclass(format('%I.%I', ?::text, ?::text))),
tree AS (SELECT oid FROM t UNION SELECT relid::oid FROM t, pg_partition_tree(t.oid))
SELECT (CASE WHEN tgrelid IN (TABLE tree) THEN t.relname ELSE c.relname END)::text,
       concat_ws(' ', CASE tgtype & 3 WHEN 3 THEN 'before' END, CASE tgtype & 4 WHEN 4 THEN 'insert' END,
                 CASE tgtype & 8 WHEN 8 THEN 'delete' END, CASE tgtype & 16 WHEN 16 THEN 'update' END),
       concat(CASE WHEN lanname NOT IN ('plpgsql', 'internal') AND prosrc <> 'moddatetime' THEN 'execute ' END,
              prosrc, chr(10), replace(encode(tgargs, 'escape'), '\000', ' '), CASE WHEN tgqual IS NOT NULL THEN ' when' END), tgname
FROM t, pg_trigger JOIN pg_class c ON c.oid = tgrelid JOIN pg_proc f ON f.oid = tgfoid JOIN pg_language l ON l.oid = prolang
WHERE NOT tgisinternal AND tgname <> 'drover_mark' AND tgenabled IN ('O', 'A') AND (tgrelid IN (TABLE tree) OR c.relname <> t.relname AND NOT c.relispartition)
UNION
SELECT relname::text, CASE ev_type WHEN '2' THEN 'update' WHEN '3' THEN 'insert' ELSE 'delete' END, pg_get_ruledef(r.oid), rulename
FROM pg_rewrite r JOIN pg_class c ON c.oid = ev_class WHERE ev_type <> '1'
UNION
SELECT proname::text, CASE WHEN reltype = ANY (proargtypes) THEN 'routine before' ELSE 'routine' END,
       CASE prosrc WHEN '' THEN pg_get_functiondef(f.oid) ELSE prosrc END, NULL
FROM t, pg_proc f WHERE f.oid >= 16384 AND prorettype <> 'trigger'::regtype AND (provolatile = 'v' OR reltype = ANY (proargtypes))
ORDER BY 4
