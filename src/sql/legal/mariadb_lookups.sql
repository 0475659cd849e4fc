-- As postgres_lookups.sql. A login without SHOW VIEW sees an empty definition.
SELECT name, is_function, definition FROM (
    SELECT CONVERT(TABLE_NAME USING utf8mb4) COLLATE utf8mb4_bin AS name, 0 AS is_function,
        CONVERT(NULLIF(VIEW_DEFINITION, '') USING utf8mb4) COLLATE utf8mb4_bin AS definition
    FROM information_schema.VIEWS WHERE TABLE_SCHEMA NOT IN ('mysql', 'sys')
    UNION ALL SELECT CONVERT(ROUTINE_NAME USING utf8mb4) COLLATE utf8mb4_bin, ROUTINE_TYPE = 'FUNCTION',
        CONVERT(ROUTINE_DEFINITION USING utf8mb4) COLLATE utf8mb4_bin
    FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA NOT IN ('mysql', 'sys')
) named WHERE LOCATE(LOWER(name), LOWER(CONVERT(? USING utf8mb4))) > 0
