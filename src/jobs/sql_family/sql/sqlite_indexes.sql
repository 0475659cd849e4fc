-- SPDX-License-Identifier: Apache-2.0
SELECT 'primary key', name, 1, NULL, 0 AS rank, pk AS n FROM pragma_table_info(?2, ?1) WHERE pk
UNION ALL
SELECT i.name, c.name, i."unique", upper(c.coll), 3 - i."unique" - (i.origin <> 'c'), c.seqno
FROM pragma_index_list(?2, ?1) i, pragma_index_xinfo(i.name, ?1) c WHERE c.key AND NOT i.partial
UNION ALL
SELECT 'rowid', '_rowid_', 1, NULL, 4, 0
ORDER BY rank, 1, n
