-- SPDX-License-Identifier: Apache-2.0
-- InnoDB's own list of the foreign keys to a table needs the privilege PROCESS. Its names are encoded like file names.
SELECT CONVERT(CONVERT(BINARY SUBSTRING_INDEX(for_name, '/', 1) USING filename) USING utf8mb4) AS child_schema,
       CONVERT(CONVERT(BINARY SUBSTRING_INDEX(for_name, '/', -1) USING filename) USING utf8mb4) AS child_table, type,
       CONVERT(CONVERT(BINARY SUBSTRING_INDEX(IF(@@lower_case_table_names > 0, LOWER(ref_name), ref_name), '/', -1)
                       USING filename) USING utf8mb4)
FROM information_schema.innodb_sys_foreign
WHERE BINARY ref_name IN (/* each */ BINARY
          CONCAT(CONVERT(BINARY CONVERT(? USING filename) USING ascii), '/', CONVERT(BINARY CONVERT(? USING filename) USING ascii)))
   OR @@lower_case_table_names > 0 AND LOWER(ref_name) IN (/* each */ LOWER(
          CONCAT(CONVERT(BINARY CONVERT(? USING filename) USING ascii), '/', CONVERT(BINARY CONVERT(? USING filename) USING ascii))))
ORDER BY BINARY child_schema, BINARY child_table
