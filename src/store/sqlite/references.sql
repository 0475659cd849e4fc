-- SPDX-License-Identifier: Apache-2.0
-- The foreign keys that refer to table ?1: the child, whether that is ?1 itself, and the test for rows without such a
-- child; then its number among the child's keys. Where no index serves, an IN list is built once for each statement.
SELECT child, is_self,
       CASE WHEN max(is_indexed) THEN
           printf('NOT EXISTS (SELECT 1 FROM "%w" drover_child WHERE %s%s)', child,
                  group_concat(ours || ' = ' || theirs, ' AND '),
                  CASE WHEN is_self THEN ' AND (' || group_concat(own || ' IS NOT ' || theirs, ' OR ') || ')' END)
       ELSE
           printf('((%s) IN (SELECT %s FROM "%w" drover_child%s)) IS NOT TRUE', group_concat(ours), group_concat(theirs),
                  child, CASE WHEN is_self THEN ' WHERE ' || group_concat(own || ' IS NOT ' || theirs, ' OR ') END)
       END,
       row_number() OVER (PARTITION BY child ORDER BY id)
FROM (SELECT m.name AS child, f.id AS id, m.name = ?1 COLLATE NOCASE AS is_self,
             printf('"%w"."%w"', ?1, p.name) AS ours, printf('drover_child."%w"', p.name) AS own,
             printf('drover_child."%w"', f."from") AS theirs,
             EXISTS (SELECT 1 FROM pragma_index_list(m.name) l, pragma_index_info(l.name) i, pragma_table_xinfo(m.name) c
                     WHERE NOT l.partial AND i.seqno = 0 AND i.name = f."from" AND c.name = i.name AND c.type <> '') AS is_indexed
      FROM sqlite_master m, pragma_foreign_key_list(m.name) f, pragma_table_xinfo(?1) p
      WHERE m.type = 'table' AND f."table" = ?1 COLLATE NOCASE
        AND coalesce(p.name = f."to" COLLATE NOCASE, p.pk = f.seq + 1))
GROUP BY child, id
ORDER BY child, id
