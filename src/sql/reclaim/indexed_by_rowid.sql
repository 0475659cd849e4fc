-- SPDX-License-Identifier: Apache-2.0
-- A full-text index that finds the rows of another table by rowids, which VACUUM may renumber.
SELECT v.name
FROM (SELECT name, replace(replace(replace(replace(replace(lower(sql), ' ', ''), char(10), ''), char(39), ''),
                                   char(34), ''), ')', ',') AS options
      FROM sqlite_schema WHERE sql LIKE 'CREATE VIRTUAL TABLE%') v
JOIN sqlite_schema t ON t.type = 'table' AND instr(v.options, 'content=' || replace(lower(t.name), ' ', '') || ',') > 0
WHERE (instr(v.options, 'content_rowid=') = 0 OR instr(v.options, 'content_rowid=rowid,') > 0)
  AND (SELECT group_concat(upper(type)) FROM pragma_table_info(t.name) WHERE pk > 0) IS NOT 'INTEGER'
