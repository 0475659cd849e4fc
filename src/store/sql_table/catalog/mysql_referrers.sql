-- SPDX-License-Identifier: Apache-2.0
-- InnoDB's own list of the foreign keys to a table, which MySQL shows to every login.
SELECT SUBSTRING_INDEX(for_name, '/', 1), SUBSTRING(for_name, LOCATE('/', for_name) + 1), CAST(type AS SIGNED)
FROM information_schema.innodb_foreign, (SELECT CONCAT(?, '/', ?) AS name) t
WHERE BINARY ref_name = BINARY t.name OR (@@lower_case_table_names > 0 AND LOWER(CONVERT(ref_name USING utf8mb4)) = LOWER(t.name))
ORDER BY BINARY for_name
