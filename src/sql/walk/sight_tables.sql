-- SPDX-License-Identifier: Apache-2.0
-- The first table of which row security may hide rows, among the named relations and what their views read.
-- The names are separated by the byte 31. The second parameter names a table to leave out, or is empty.
-- A view reads with its owner's rights, unless it has security_invoker.
WITH RECURSIVE login AS (
    SELECT oid FROM pg_roles WHERE rolname = current_user
), way AS (
    SELECT to_regclass(name)::oid AS relation, login.oid AS reader FROM unnest(string_to_array(?::text, chr(31))) name, login
    UNION
    SELECT d.refobjid, CASE WHEN v.reloptions::text ~* 'security_invoker=(t|on|y|1)' THEN (TABLE login) ELSE v.relowner END
    FROM way
    JOIN pg_class v ON v.oid = way.relation AND v.relkind = 'v'
    JOIN pg_rewrite r ON r.ev_class = v.oid AND r.ev_type = '1'
    JOIN pg_depend d ON d.classid = 'pg_rewrite'::regclass AND d.objid = r.oid AND d.refclassid = 'pg_class'::regclass
)
SELECT c.oid::regclass::text FROM way
JOIN pg_class c ON c.oid = way.relation AND c.relrowsecurity
JOIN pg_roles reader ON reader.oid = way.reader AND NOT reader.rolsuper AND NOT reader.rolbypassrls
WHERE c.oid IS DISTINCT FROM to_regclass(nullif(?::text, ''))::oid
  AND (c.relforcerowsecurity OR NOT pg_has_role(reader.oid, c.relowner, 'USAGE'))
  AND (SELECT bool_or(polpermissive AND is_open) AND bool_and(polpermissive OR is_open)
       FROM pg_policy, LATERAL (SELECT pg_get_expr(polqual, polrelid) = 'true' AS is_open) qual
       WHERE polrelid = c.oid AND polcmd IN ('*', 'r')
         AND EXISTS (SELECT FROM unnest(polroles) r
                     WHERE CASE r WHEN 0 THEN true ELSE pg_has_role(reader.oid, r, 'USAGE') END)) IS NOT TRUE
ORDER BY 1 LIMIT 1
