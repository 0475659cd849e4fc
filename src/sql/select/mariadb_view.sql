-- "AS QUERY" for a view. The definition is empty without the privilege SHOW VIEW.
SELECT CONCAT('AS ', NULLIF(VIEW_DEFINITION, '')) FROM information_schema.VIEWS
WHERE TABLE_NAME = ? AND TABLE_SCHEMA = IFNULL(NULLIF(?, ''), DATABASE())
