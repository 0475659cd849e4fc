-- SPDX-License-Identifier: Apache-2.0
-- A trigger of a table, or one that may do more than insert new rows into it.
SELECT name FROM sqlite_schema WHERE type = 'trigger' AND (tbl_name = ?1 COLLATE NOCASE OR sql LIKE '%begin%' || ?1 || '%'
    AND (sql LIKE '%begin%update%' OR sql LIKE '%begin%replace%' OR sql LIKE '%insert%begin%delete%'))
