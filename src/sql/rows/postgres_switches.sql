-- SPDX-License-Identifier: Apache-2.0
-- For mute.c: the triggers and rules of a table and its partitions that fire for an event, and that their owner may disable.
-- Each comes with its kind, its table, and whether this login owns that.
WITH t AS (SELECT to_regclass(format('%I.%I', ?::text, ?::text))::oid AS oid, ?::int AS event),
tree AS (SELECT oid FROM t UNION SELECT relid::oid FROM t, pg_partition_tree(t.oid)),
firing(owner, kind, name) AS (
    SELECT tgrelid, 'TRIGGER', tgname FROM t, pg_trigger
    WHERE tgrelid IN (TABLE tree) AND NOT tgisinternal AND tgenabled = 'O' AND tgtype & event <> 0
    UNION ALL
    SELECT ev_class, 'RULE', rulename FROM t, pg_rewrite
    WHERE ev_class = t.oid AND ev_enabled = 'O' AND ev_type::text = CASE event WHEN 4 THEN '3' ELSE '2' END)
SELECT name::text, kind, format('%I.%I', nspname, relname), pg_has_role(relowner, 'USAGE')::int,
       quote_ident(pg_get_userbyid(relowner)), quote_ident(current_user)
FROM firing JOIN pg_class c ON c.oid = owner JOIN pg_namespace n ON n.oid = relnamespace
ORDER BY c.oid, name
