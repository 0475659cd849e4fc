-- SPDX-License-Identifier: Apache-2.0
-- A column without a type cannot be found through its index by a value of another affinity.
SELECT CAST(f.id AS TEXT), f.seq + 1, ?1, c.name, f."from", ?1, (SELECT name FROM pragma_table_list(?2) WHERE schema = ?1),
       COALESCE(f."to", (SELECT name FROM pragma_table_info(?2, ?1) WHERE pk = f.seq + 1), ''), f.on_delete, 1, 0, NULL, NULL, 1,
       EXISTS (SELECT 1 FROM pragma_index_list(c.name) l, pragma_index_info(l.name) i, pragma_table_xinfo(c.name) x
               WHERE NOT l.partial AND i.seqno = 0 AND i.name = f."from" AND x.name = i.name AND x.type <> ''), 0, 0
FROM sqlite_schema c, pragma_foreign_key_list(c.name) f
WHERE c.type = 'table' AND f."table" = ?2 COLLATE NOCASE
ORDER BY c.name, f.id, f.seq
