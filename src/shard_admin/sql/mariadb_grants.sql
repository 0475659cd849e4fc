-- SPDX-License-Identifier: Apache-2.0
-- The grants on {shard} and its columns that this user may see. Without NO_AUTO_CREATE_USER, a grant to
-- an account that the other server lacks would create it without a password.
SELECT CONCAT('/*M! SET STATEMENT sql_mode = NO_AUTO_CREATE_USER FOR */ GRANT ', what, ' ON `{shard}` TO ',
              REPLACE(GRANTEE, '@''''', ''), IF(IS_GRANTABLE = 'YES', ' WITH GRANT OPTION', ''))
FROM (SELECT PRIVILEGE_TYPE AS what, GRANTEE, IS_GRANTABLE FROM information_schema.TABLE_PRIVILEGES
      WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = '{shard}'
      UNION ALL
      SELECT CONCAT(PRIVILEGE_TYPE, ' (`', REPLACE(COLUMN_NAME, '`', '``'), '`)'), GRANTEE, IS_GRANTABLE
      FROM information_schema.COLUMN_PRIVILEGES WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = '{shard}') g
WHERE REPLACE(GRANTEE, '''', '') <> CURRENT_USER()
