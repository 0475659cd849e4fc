-- SPDX-License-Identifier: Apache-2.0
WITH t AS (SELECT to_regclass(format('%I.%I', ?::text, ?::text))::oid AS oid),
tree AS (SELECT oid FROM t UNION SELECT relid::oid FROM t, pg_partition_tree(t.oid))
SELECT tgname::text, tgenabled IN ('O', 'A'), tgenabled IN ('A', 'R') FROM pg_trigger
WHERE tgrelid = ANY (ARRAY(SELECT oid FROM tree)) AND NOT tgisinternal AND tgtype & 4 <> 0
UNION
SELECT rulename::text, ev_enabled IN ('O', 'A'), ev_enabled IN ('A', 'R') FROM pg_rewrite
WHERE ev_class = (SELECT oid FROM t) AND ev_type = '3'
ORDER BY 1
