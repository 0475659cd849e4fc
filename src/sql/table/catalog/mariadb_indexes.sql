-- SPDX-License-Identifier: Apache-2.0
-- A Spider front marks the hash indexes that are ordered on its shards with a comment.
SELECT index_name, IF(index_comment = 'drover: ordered', 'btree', LOWER(index_type)), NULL,
       non_unique = 0, index_name = 'PRIMARY', 0, 1,
       0 /*M!100600 OR ignored = 'YES' */ /*!80000 OR is_visible = 'NO' */, 0,
       column_name, COALESCE(sub_part, 0), NULL, COALESCE(collation = 'D', 0), 0, table_name
FROM information_schema.statistics WHERE table_schema = ? AND table_name IN (/* each */ ?)
ORDER BY index_name, seq_in_index
