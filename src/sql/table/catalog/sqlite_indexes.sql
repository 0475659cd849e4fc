-- SPDX-License-Identifier: Apache-2.0
-- A partial index comes with its whole statement, from which the predicate is cut.
SELECT i.name, 'btree', CASE WHEN i.partial THEN (SELECT sql FROM sqlite_schema WHERE type = 'index' AND name = i.name) END,
       i."unique", i.origin = 'pk', 0, 1, 0, i.origin <> 'c', c.name, 0, upper(c.coll), c."desc", 0, c.seqno AS place
FROM pragma_index_list(?2, ?1) i, pragma_index_xinfo(i.name, ?1) c WHERE c.key
UNION ALL
SELECT 'PRIMARY', 'rowid', NULL, 1, 1, 0, 1, 0, 1, name, 0, NULL, 0, 0, 0 FROM pragma_table_info(?2, ?1)
WHERE pk AND NOT EXISTS (SELECT 1 FROM pragma_index_list(?2, ?1) WHERE origin = 'pk')
ORDER BY 1, place
