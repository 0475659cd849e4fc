-- SPDX-License-Identifier: Apache-2.0
SELECT index_name, column_name, non_unique = 0, NULL
FROM information_schema.statistics
WHERE table_schema = ? AND table_name = ? AND index_type = 'BTREE'
ORDER BY index_name <> 'PRIMARY', index_name, seq_in_index
