-- SPDX-License-Identifier: Apache-2.0
-- The event is read from the statement. SQLite has one switch for all triggers. They must fire if one of them keeps a
-- virtual table up to date, such as a full-text index: that would be corrupt without the row.
WITH own AS (SELECT name, sql FROM sqlite_schema WHERE ?1 = 'main' AND type = 'trigger' AND tbl_name = ?2 COLLATE NOCASE)
SELECT name, sql, 1, EXISTS (SELECT 1 FROM own, pragma_table_list v
                             WHERE v.type = 'virtual' AND instr(lower(own.sql), lower(v.name))), 0, 0, sql
FROM own ORDER BY 1
