-- "(COLUMNS) AS QUERY" for a view. MySQL keeps the names of its columns apart from the query.
SELECT CONCAT('(', GROUP_CONCAT('`', REPLACE(COLUMN_NAME, '`', '``'), '`' ORDER BY ORDINAL_POSITION), ') AS ',
              NULLIF(ANY_VALUE(VIEW_DEFINITION), ''))
FROM information_schema.VIEWS JOIN information_schema.COLUMNS USING (TABLE_SCHEMA, TABLE_NAME)
WHERE TABLE_NAME = ? AND TABLE_SCHEMA = IFNULL(NULLIF(?, ''), DATABASE())
