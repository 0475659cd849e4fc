-- SPDX-License-Identifier: Apache-2.0
-- Needs the PROCESS privilege. MySQL lists names as database/table, not encoded.
SELECT SUBSTRING(ref_name, CHAR_LENGTH(?) + 2),
       SUBSTRING_INDEX(for_name, '/', 1),
       SUBSTRING(for_name, LOCATE('/', for_name) + 1)
FROM information_schema.innodb_foreign
WHERE LOCATE(BINARY CONCAT(?, '/'), BINARY ref_name) = 1
ORDER BY BINARY ref_name, BINARY for_name
