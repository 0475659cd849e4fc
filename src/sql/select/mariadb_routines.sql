-- The code of the routines and views among the given words, without its single quotes.
-- Code that this login may not see counts as code that builds its statements.
SELECT name, REPLACE(REPLACE(IFNULL(NULLIF(code, ''), 'execute'), '''', ' '), '`', '"')
FROM (SELECT ROUTINE_SCHEMA AS place, CONVERT(ROUTINE_NAME USING utf8mb4) AS name,
             CONVERT(IFNULL(ROUTINE_DEFINITION, IF(SQL_DATA_ACCESS = 'NO SQL', 'return', '')) USING utf8mb4) AS code
      FROM information_schema.ROUTINES
      UNION ALL
      SELECT TABLE_SCHEMA, CONVERT(TABLE_NAME USING utf8mb4), CONVERT(VIEW_DEFINITION USING utf8mb4)
      FROM information_schema.VIEWS WHERE TABLE_SCHEMA NOT IN ('sys', 'mysql')) pieces
WHERE place NOT IN ('sys', 'mysql') AND LOCATE(LOWER(name) COLLATE utf8mb4_bin, LOWER(CONVERT(? USING utf8mb4))) > 0
