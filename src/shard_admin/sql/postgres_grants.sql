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
-- postgres_close.sql lets local owners read a shard. The next node may not have their roles.
SELECT CASE WHEN relkind = 'r' AND privilege_type = 'SELECT' AND grantee IN (SELECT refobjid FROM pg_shdepend WHERE deptype = 'o')
            THEN format('DO %L', 'BEGIN ' || line || '; EXCEPTION WHEN undefined_object THEN END') ELSE line END
FROM t, lists, aclexplode(acl), format('GRANT %s %s TO %s %s', privilege_type, object,
    CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END, CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END) line
WHERE grantee <> relowner
