-- SPDX-License-Identifier: Apache-2.0
-- The login, and whether it lacks the privilege TRIGGER. One that is granted to a role is not seen here.
SELECT CONCAT('''', REPLACE(CURRENT_USER(), '@', '''@'''), ''''), NOT EXISTS (
    SELECT 1 FROM (
        SELECT grantee, privilege_type, '%' AS table_schema, NULL AS table_name FROM information_schema.user_privileges
        UNION ALL SELECT grantee, privilege_type, table_schema, NULL FROM information_schema.schema_privileges
        UNION ALL SELECT grantee, privilege_type, table_schema, table_name FROM information_schema.table_privileges) p
    WHERE privilege_type = 'TRIGGER' AND BINARY t.table_schema LIKE p.table_schema AND COALESCE(BINARY t.table_name = p.table_name, 1)
      AND CAST(REPLACE(grantee, '''', '') AS BINARY) = CAST(CURRENT_USER() AS BINARY)), 0, 0, 0, t.table_name
FROM information_schema.tables t WHERE t.table_schema = ? AND t.table_name IN (/* each */ ?)
