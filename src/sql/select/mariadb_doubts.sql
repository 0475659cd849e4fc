-- The relations among the given words whose rows may be those of another table.
SELECT 'view', TABLE_NAME FROM information_schema.TABLES
WHERE TABLE_SCHEMA NOT IN ('information_schema', 'performance_schema', 'mysql', 'sys')
  AND LOCATE(LOWER(CONVERT(TABLE_NAME USING utf8mb4)) COLLATE utf8mb4_bin, LOWER(CONVERT(? USING utf8mb4))) > 0
  AND (TABLE_TYPE <> 'BASE TABLE' OR ENGINE NOT IN ('InnoDB', 'MyISAM', 'Aria', 'MEMORY'))
