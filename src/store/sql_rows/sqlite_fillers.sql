-- SPDX-License-Identifier: Apache-2.0
-- An INSERT trigger that may set a column.
SELECT name FROM sqlite_schema WHERE type = 'trigger' AND printf('"main"."%w"', tbl_name) = ?1 COLLATE NOCASE
AND sql LIKE '%insert%begin%update%' || tbl_name || '%set%' || ?2 || '%=%'
