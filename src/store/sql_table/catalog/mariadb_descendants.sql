-- SPDX-License-Identifier: Apache-2.0
-- The tables that refer to a table, directly or by way of others. It needs the privilege PROCESS. Type 2 is SET NULL.
WITH RECURSIVE link AS (
    SELECT CONVERT(CONVERT(BINARY SUBSTRING_INDEX(for_name, '/', 1) USING filename) USING utf8mb4) AS child_schema,
           CONVERT(CONVERT(BINARY SUBSTRING_INDEX(for_name, '/', -1) USING filename) USING utf8mb4) AS child_table,
           for_name, ref_name, type
    FROM information_schema.innodb_sys_foreign),
family AS (
    SELECT * FROM link WHERE BINARY ref_name = BINARY
        CONCAT(CONVERT(BINARY CONVERT(? USING filename) USING ascii), '/', CONVERT(BINARY CONVERT(? USING filename) USING ascii))
    UNION SELECT link.* FROM family JOIN link ON link.ref_name = family.for_name WHERE family.type & 2 = 0)
SELECT DISTINCT child_schema, child_table FROM family LIMIT 199
