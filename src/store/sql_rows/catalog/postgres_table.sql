-- SPDX-License-Identifier: Apache-2.0
WITH t AS (SELECT to_regclass(format('%I.%I', ?::text, ?::text))::oid AS oid),
tree AS (SELECT oid FROM t UNION SELECT relid::oid FROM t, pg_partition_tree(t.oid)),
rule AS (SELECT k.* FROM pg_constraint k WHERE conrelid = ANY (ARRAY(SELECT oid FROM tree)))
SELECT true, c.relkind = 'p', row_security_active(c.oid), getdatabaseencoding()::text,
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
                      ELSE contype = 'x' OR pg_get_constraintdef(oid) LIKE '%NULLS NOT DISTINCT%' END)
FROM pg_class c WHERE c.oid = (SELECT oid FROM t) AND c.relkind IN ('r', 'p')
