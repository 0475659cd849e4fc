-- SPDX-License-Identifier: Apache-2.0
-- InnoDB's own list of the foreign keys to a table needs the privilege PROCESS. Its names are encoded like file names.
WITH t AS (SELECT CONCAT(CONVERT(BINARY CONVERT(? USING filename) USING ascii), '/',
                         CONVERT(BINARY CONVERT(? USING filename) USING ascii)) AS name)
SELECT CONVERT(CONVERT(BINARY SUBSTRING_INDEX(for_name, '/', 1) USING filename) USING utf8mb4) AS child_schema,
       CONVERT(CONVERT(BINARY SUBSTRING_INDEX(for_name, '/', -1) USING filename) USING utf8mb4) AS child_table, type
FROM information_schema.innodb_sys_foreign, t
WHERE BINARY ref_name = BINARY t.name OR (@@lower_case_table_names > 0 AND LOWER(ref_name) = LOWER(t.name))
ORDER BY BINARY child_schema, BINARY child_table
