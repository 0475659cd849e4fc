-- SPDX-License-Identifier: Apache-2.0
-- A condition that is true if row security would not let this login insert the row of the caller's table.
-- No row if the login may insert what it sees, or nothing at all, which the rehearsal finds.
WITH t AS (SELECT to_regclass(format('%I.%I', ?::text, ?::text))::oid AS oid),
policy AS (SELECT polpermissive AS permits, polcmd, pg_get_expr(polqual, polrelid) AS shown,
                  pg_get_expr(coalesce(polwithcheck, polqual), polrelid) AS taken
           FROM t, pg_policy
           WHERE polrelid = t.oid AND polcmd IN ('*', 'r', 'a') AND row_security_active(t.oid)
             AND EXISTS (SELECT FROM unnest(polroles) r WHERE CASE r WHEN 0 THEN true ELSE pg_has_role(r, 'USAGE') END))
SELECT '(((' || string_agg('(' || taken || ')', ' OR ') FILTER (WHERE permits AND polcmd <> 'r') || ')'
       || coalesce(' AND ' || string_agg('(' || taken || ')', ' AND ') FILTER (WHERE NOT permits AND polcmd <> 'r'), '')
       || ') IS NOT TRUE)'
FROM policy
HAVING bool_or(polcmd <> '*' OR taken IS DISTINCT FROM shown) AND bool_or(permits AND polcmd <> 'r' AND taken IS NOT NULL)
