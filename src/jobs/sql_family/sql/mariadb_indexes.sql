-- SPDX-License-Identifier: Apache-2.0
SELECT index_name, column_name, non_unique = 0, NULL
FROM information_schema.statistics
WHERE table_schema = ? AND table_name = ? AND index_type = 'BTREE'
  /*M!100600 AND ignored = 'NO' */ /*!80000 AND is_visible = 'YES' */
ORDER BY index_name <> 'PRIMARY', index_name, seq_in_index
