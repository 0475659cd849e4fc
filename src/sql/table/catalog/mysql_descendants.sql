-- SPDX-License-Identifier: Apache-2.0
-- The tables that refer to a table, directly or by way of others. Type 2 is SET NULL.
WITH RECURSIVE link AS (SELECT DISTINCT for_name, ref_name, type FROM information_schema.innodb_foreign),
family AS (
    SELECT * FROM link WHERE BINARY ref_name = BINARY CONCAT(?, '/', ?)
    UNION SELECT link.* FROM family JOIN link ON link.ref_name = family.for_name WHERE family.type & 2 = 0)
SELECT DISTINCT SUBSTRING_INDEX(for_name, '/', 1), SUBSTRING(for_name, LOCATE('/', for_name) + 1) FROM family LIMIT 199
