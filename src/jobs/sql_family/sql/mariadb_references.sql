-- SPDX-License-Identifier: Apache-2.0
-- Needs the PROCESS privilege. InnoDB stores names as database/table, encoded like file names.
SELECT CONVERT(CONVERT(BINARY SUBSTRING_INDEX(ref_name, '/', -1) USING filename) USING utf8mb4),
       CONVERT(CONVERT(BINARY SUBSTRING_INDEX(for_name, '/', 1) USING filename) USING utf8mb4),
       CONVERT(CONVERT(BINARY SUBSTRING_INDEX(for_name, '/', -1) USING filename) USING utf8mb4)
FROM information_schema.innodb_sys_foreign
WHERE BINARY SUBSTRING_INDEX(ref_name, '/', 1) = BINARY CONVERT(? USING filename)
ORDER BY BINARY ref_name, BINARY for_name
