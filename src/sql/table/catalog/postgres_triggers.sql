-- SPDX-License-Identifier: Apache-2.0
WITH t AS (SELECT to_regclass(format('%I.%I', ?::text, ?::text))::oid AS oid),
tree AS (SELECT oid FROM t UNION SELECT relid::oid FROM t, pg_partition_tree(t.oid))
SELECT tgname::text, tgtype & 60, tgenabled IN ('O', 'A'), tgenabled IN ('A', 'R'), false, false,
       (SELECT prosrc FROM pg_proc f JOIN pg_language l ON l.oid = prolang
        WHERE f.oid = tgfoid AND (lanname = 'plpgsql' OR prosrc ~ '^(moddatetime|tsvector_update_trigger_by(id|column))$'))
FROM pg_trigger
WHERE tgrelid = ANY (ARRAY(SELECT oid FROM tree)) AND NOT tgisinternal AND (tgrelid = (SELECT oid FROM t) OR tgtype & 1 = 1)
UNION
SELECT rulename::text, CASE ev_type WHEN '2' THEN 16 WHEN '3' THEN 4 ELSE 8 END, ev_enabled IN ('O', 'A'),
       ev_enabled IN ('A', 'R'), true, is_instead, NULL
FROM pg_rewrite WHERE ev_class = (SELECT oid FROM t) AND ev_type <> '1'
ORDER BY 1
