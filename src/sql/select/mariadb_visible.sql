-- Tables and functions of the default database whose names stand in a text: name, database.
SELECT CONVERT(name USING utf8mb4), CONVERT(DATABASE() USING utf8mb4) FROM (
    SELECT CONVERT(TABLE_NAME USING utf8mb4) COLLATE utf8mb4_bin AS name FROM information_schema.TABLES
    WHERE TABLE_SCHEMA = DATABASE()
    UNION SELECT CONVERT(ROUTINE_NAME USING utf8mb4) COLLATE utf8mb4_bin FROM information_schema.ROUTINES
    WHERE ROUTINE_SCHEMA = DATABASE()
) named WHERE LOCATE(LOWER(name), LOWER(CONVERT(? USING utf8mb4))) > 0
