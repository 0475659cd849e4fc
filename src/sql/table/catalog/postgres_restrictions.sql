-- SPDX-License-Identifier: Apache-2.0
-- What a table's policies hide, and which of its constraints are deferrable or hard to check.
WITH t AS (SELECT to_regclass(format('%I.%I', ?::text, ?::text))::oid AS oid),
tree AS (SELECT oid FROM t UNION SELECT relid::oid FROM t, pg_partition_tree(t.oid)),
rule AS (SELECT k.* FROM pg_constraint k WHERE conrelid = ANY (ARRAY(SELECT oid FROM tree))),
policy AS (SELECT polpermissive, polcmd, pg_get_expr(polqual, polrelid) = 'true' AS is_open,
                  pg_get_expr(polqual, polrelid) !~ '^false$|current_setting\('
                  -- A function of the user's may read a setting too.
                  AND NOT EXISTS (SELECT FROM pg_depend d JOIN pg_proc f ON f.oid = d.refobjid
                                  WHERE d.classid = 'pg_policy'::regclass AND d.objid = pg_policy.oid
                                    AND d.refclassid = 'pg_proc'::regclass AND f.provolatile <> 'i') AS is_own
           FROM pg_policy
           WHERE polrelid = (SELECT oid FROM t) AND polcmd IN ('*', 'r', 'd')
             AND EXISTS (SELECT FROM unnest(polroles) r WHERE CASE r WHEN 0 THEN true ELSE pg_has_role(r, 'USAGE') END))
SELECT row_security_active(c.oid) AND (
           SELECT (bool_or(polpermissive AND is_open AND polcmd <> 'd') AND bool_or(polpermissive AND is_open AND polcmd <> 'r')
                   AND bool_and(polpermissive OR is_open)) IS NOT TRUE FROM policy),
       EXISTS (SELECT FROM rule WHERE condeferrable AND contype <> 't'),
       EXISTS (SELECT FROM rule WHERE condeferrable AND contype = 't'),
       NOT EXISTS (
           SELECT FROM rule
           WHERE CASE WHEN contype <> 'f' AND (contype = 't' OR NOT condeferrable) THEN false
                      WHEN conrelid <> c.oid THEN conparentid = 0
                      WHEN contype = 'f' THEN
                          conparentid = 0 AND (
                              (confmatchtype = 'f' AND cardinality(conkey) > 1)
                              OR row_security_active(confrelid)
                              OR NOT has_table_privilege(confrelid, 'SELECT')
                              OR NOT has_table_privilege(confrelid, 'UPDATE'))
                      ELSE contype = 'x' OR pg_get_constraintdef(oid) LIKE '%NULLS NOT DISTINCT%' END),
       -- enum dr_sight. A table without pages has no row to hide.
       CASE WHEN NOT row_security_active(c.oid) THEN 0
            WHEN (SELECT sum(/*probe*/pg_relation_size(oid)/*else 1*/) FROM tree) = 0 AND NOT (c.relkind = 'r' AND c.relhassubclass) THEN 0
            ELSE (SELECT CASE WHEN bool_or(polpermissive AND is_open) AND bool_and(polpermissive OR is_open) THEN 0
                              WHEN bool_or(polpermissive AND is_own) AND bool_and(polpermissive OR is_own) THEN 1
                              ELSE 2 END
                  FROM policy WHERE polcmd <> 'd') END
FROM pg_class c WHERE c.oid = (SELECT oid FROM t)
