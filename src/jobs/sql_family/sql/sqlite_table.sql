-- SPDX-License-Identifier: Apache-2.0
SELECT name, CASE WHEN type <> 'table' THEN 'it is not an ordinary table' END, triggers, triggers, 0
FROM pragma_table_list(?2),
     (SELECT count(*) triggers FROM sqlite_master WHERE type = 'trigger' AND tbl_name = ?2 COLLATE NOCASE)
WHERE schema = ?1
