-- SPDX-License-Identifier: Apache-2.0
-- The tables of which row security may hide rows from this login, each with the names that lead to it:
-- its own, and those of the views that read it with the login's rights.
WITH RECURSIVE policy AS (
    SELECT polrelid, polpermissive AS permits, pg_get_expr(polqual, polrelid) = 'true' AS is_open
    FROM pg_policy
    WHERE polcmd IN ('*', 'r')
      AND EXISTS (SELECT FROM unnest(polroles) r WHERE CASE r WHEN 0 THEN true ELSE pg_has_role(r, 'USAGE') END)
), way AS (
    SELECT oid AS named, oid AS hidden FROM pg_class c
    WHERE CASE WHEN relrowsecurity THEN row_security_active(oid) AND has_any_column_privilege(oid, 'SELECT') END
      AND (SELECT bool_or(permits AND is_open) AND bool_and(permits OR is_open) FROM policy WHERE polrelid = c.oid) IS NOT TRUE
    UNION
    SELECT v.oid, way.hidden FROM way
    JOIN pg_depend d ON d.refclassid = 'pg_class'::regclass AND d.refobjid = way.named AND d.classid = 'pg_rewrite'::regclass
    JOIN pg_rewrite r ON r.oid = d.objid
    JOIN pg_class v ON v.oid = r.ev_class AND v.relkind = 'v'
    WHERE v.reloptions::text ~* 'security_invoker=(t|on|y|1)' OR pg_has_role(v.relowner, 'USAGE')
)
SELECT c.relname::text, hidden::regclass::text FROM way JOIN pg_class c ON c.oid = named ORDER BY 2, 1
