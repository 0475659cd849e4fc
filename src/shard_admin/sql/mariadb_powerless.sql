-- Whether a trigger's definer was dropped or lacks a privilege. False if this account cannot see the grants of others.
DEFINER <> CURRENT_USER AND 1 < (SELECT COUNT(DISTINCT GRANTEE) FROM information_schema.USER_PRIVILEGES)
AND 2 > (SELECT COUNT(DISTINCT p) FROM (SELECT GRANTEE, PRIVILEGE_TYPE AS p FROM information_schema.USER_PRIVILEGES
    UNION SELECT GRANTEE, PRIVILEGE_TYPE FROM information_schema.SCHEMA_PRIVILEGES WHERE BINARY DATABASE() LIKE TABLE_SCHEMA) g
    WHERE BINARY REPLACE(GRANTEE, '''', '') = DEFINER AND p IN ('SELECT', 'TRIGGER'))
