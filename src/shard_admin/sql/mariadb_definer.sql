-- The one account that was granted this database. It can load a dump only if the triggers in it are its own.
SELECT MAX(GRANTEE) FROM (
    SELECT GRANTEE FROM information_schema.SCHEMA_PRIVILEGES
    WHERE BINARY DATABASE() LIKE TABLE_SCHEMA AND PRIVILEGE_TYPE IN ('CREATE', 'SELECT', 'TRIGGER') AND RIGHT(GRANTEE, 2) <> ''''''
    GROUP BY GRANTEE, TABLE_SCHEMA HAVING COUNT(*) = 3) g
HAVING COUNT(*) = 1
