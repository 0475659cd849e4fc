-- SPDX-License-Identifier: Apache-2.0
-- InnoDB's own list of the foreign keys to a table, which MySQL shows to every login.
SELECT SUBSTRING_INDEX(for_name, '/', 1) AS child_schema, SUBSTRING(for_name, LOCATE('/', for_name) + 1) AS child_table,
       CAST(type AS SIGNED),
       SUBSTRING(IF(@@lower_case_table_names > 0, LOWER(ref_name), ref_name), LOCATE('/', ref_name) + 1)
FROM information_schema.innodb_foreign
WHERE BINARY ref_name IN (/* each */ BINARY CONCAT(?, '/', ?))
   OR @@lower_case_table_names > 0 AND LOWER(CONVERT(ref_name USING utf8mb4)) IN (/* each */ LOWER(CONCAT(?, '/', ?)))
ORDER BY BINARY child_schema, BINARY child_table
