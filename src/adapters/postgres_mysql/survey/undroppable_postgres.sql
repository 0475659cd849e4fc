-- SPDX-License-Identifier: Apache-2.0
-- Why DROP TABLE would fail, given the table's quoted name. Foreign keys are left to the caller.
WITH parts AS (
    SELECT to_regclass(?::text)::oid AS oid UNION SELECT relid::oid FROM pg_catalog.pg_partition_tree(to_regclass(?::text))
), doomed(classid, objid) AS (
    SELECT 'pg_catalog.pg_class'::regclass, oid FROM parts
    UNION SELECT d.classid, d.objid FROM pg_catalog.pg_depend d -- its type, indexes, sequences, defaults, triggers
    WHERE d.refclassid = 'pg_catalog.pg_class'::regclass AND d.refobjid IN (SELECT oid FROM parts) AND d.deptype IN ('a', 'i')
    UNION SELECT 'pg_catalog.pg_type'::regclass, typarray FROM pg_catalog.pg_type
    WHERE oid IN (SELECT reltype FROM pg_catalog.pg_class WHERE oid IN (SELECT oid FROM parts))
)
SELECT COALESCE((SELECT pg_describe_object('pg_catalog.pg_class'::regclass, ev_class, 0) FROM pg_catalog.pg_rewrite
                 WHERE d.classid = 'pg_catalog.pg_rewrite'::regclass AND oid = d.objid AND rulename = '_RETURN'),
                pg_describe_object(d.classid, d.objid, d.objsubid)) || ' depends on it; change or drop that first'
FROM pg_catalog.pg_depend d JOIN doomed ON (d.refclassid, d.refobjid) = (doomed.classid, doomed.objid)
WHERE d.deptype = 'n' AND (d.classid, d.objid) NOT IN (SELECT * FROM doomed)
  AND NOT EXISTS (SELECT FROM pg_catalog.pg_constraint
                  WHERE d.classid = 'pg_catalog.pg_constraint'::regclass AND oid = d.objid AND contype = 'f')
UNION ALL
SELECT 'it belongs to ' || pg_describe_object(refclassid, refobjid, 0) FROM pg_catalog.pg_depend
WHERE classid = 'pg_catalog.pg_class'::regclass AND objid IN (SELECT oid FROM parts) AND deptype = 'e'
UNION ALL
SELECT 'this user does not own it; connect as ' || relowner::regrole
FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace
WHERE c.oid = to_regclass(?::text) AND NOT pg_has_role(relowner, 'USAGE') AND NOT pg_has_role(nspowner, 'USAGE')
ORDER BY 1 LIMIT 1
