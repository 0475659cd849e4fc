-- SPDX-License-Identifier: Apache-2.0
-- Who may read a table, for restrict.sql.
SELECT jsonb_build_object('row_security', relrowsecurity, 'roles', ARRAY(
    SELECT name FROM (SELECT rolname FROM pg_catalog.pg_roles UNION SELECT 'public') r(name)
    WHERE has_table_privilege(name, c.oid, 'SELECT') AND has_schema_privilege(name, relnamespace, 'USAGE')))::text
FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace WHERE nspname = ?::text AND relname = ?::text
