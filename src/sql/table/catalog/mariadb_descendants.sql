-- SPDX-License-Identifier: Apache-2.0
-- The tables that refer to a table, directly or by way of others. It needs the privilege PROCESS. Type 2 is SET NULL.
WITH RECURSIVE family AS (
    SELECT for_name, type & 2 AS is_reset FROM information_schema.innodb_sys_foreign WHERE BINARY ref_name = BINARY
        CONCAT(CONVERT(BINARY CONVERT(? USING filename) USING ascii), '/', CONVERT(BINARY CONVERT(? USING filename) USING ascii))
    UNION SELECT k.for_name, k.type & 2 FROM family
          JOIN information_schema.innodb_sys_foreign k ON k.ref_name = family.for_name WHERE NOT is_reset)
SELECT DISTINCT CONVERT(CONVERT(BINARY SUBSTRING_INDEX(for_name, '/', 1) USING filename) USING utf8mb4),
                CONVERT(CONVERT(BINARY SUBSTRING_INDEX(for_name, '/', -1) USING filename) USING utf8mb4)
FROM family LIMIT 199
