-- SPDX-License-Identifier: Apache-2.0
SELECT 'main', p.name, 'main', c.name, f.seq + 1,
       COALESCE(f."to", (SELECT name FROM pragma_table_info(p.name) WHERE pk = f.seq + 1)),
       f."from", f.on_delete, 1
FROM sqlite_master c, pragma_foreign_key_list(c.name) f
JOIN sqlite_master p ON p.type = 'table' AND p.name = f."table" COLLATE NOCASE
WHERE c.type = 'table'
ORDER BY c.name, f.id, f.seq
