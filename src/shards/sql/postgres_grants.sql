-- SPDX-License-Identifier: Apache-2.0
-- The grants on {shard}, its columns and its sequences, without those of its owner.
WITH t AS (SELECT * FROM pg_class WHERE oid = '"{shard}"'::regclass),
lists(object, acl) AS (
    SELECT 'ON "{shard}"', relacl FROM t
    UNION ALL SELECT format('(%I) ON "{shard}"', attname), attacl
        FROM t JOIN pg_attribute ON attrelid = t.oid AND NOT attisdropped
    UNION ALL SELECT format('ON SEQUENCE %I', c.relname), c.relacl
        FROM t JOIN pg_depend d ON d.refobjid = t.oid AND d.classid = 'pg_class'::regclass
        JOIN pg_class c ON c.oid = d.objid AND c.relkind = 'S')
SELECT format('GRANT %s %s TO %s %s', privilege_type, object,
              CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END,
              CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END)
FROM t, lists, aclexplode(acl) WHERE grantee <> relowner
