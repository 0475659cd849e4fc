-- SPDX-License-Identifier: Apache-2.0
-- For mute.c: the triggers and rules of a table and its partitions that fire for an event, and that their owner may disable.
-- Each comes with its kind, its table, whether this login owns that, and whether its code may write to a table or raise an error.
WITH t AS (SELECT to_regclass(format('%I.%I', ?::text, ?::text))::oid AS oid, ?::int AS event),
tree AS (SELECT oid FROM t UNION SELECT relid::oid FROM t, pg_partition_tree(t.oid)),
firing(owner, kind, name, code) AS (
    SELECT tgrelid, 'TRIGGER', tgname, prosrc FROM t, pg_trigger JOIN pg_proc f ON f.oid = tgfoid
    WHERE tgrelid IN (TABLE tree) AND NOT tgisinternal AND tgenabled = 'O' AND tgtype & event <> 0
    UNION ALL
    SELECT ev_class, 'RULE', rulename, 'insert into' FROM t, pg_rewrite
    WHERE ev_class = t.oid AND ev_enabled = 'O' AND ev_type::text = CASE event WHEN 4 THEN '3' ELSE '2' END)
SELECT name::text, kind, format('%I.%I', nspname, relname), pg_has_role(relowner, 'USAGE')::int,
       quote_ident(pg_get_userbyid(relowner)), quote_ident(current_user),
       (code ~* '\m(insert\s+into|merge\s+into|delete\s+from|update\s[^;]*\sset|perform|execute|call)\M')::int,
       (code ~* '\m(assert|raise)\M' AND code !~* '\mraise\s+(debug|log|info|notice|warning)\M'
        OR code ~* '\mraise\s+exception\M')::int
FROM firing JOIN pg_class c ON c.oid = owner JOIN pg_namespace n ON n.oid = relnamespace
ORDER BY c.oid, name
