-- SPDX-License-Identifier: Apache-2.0
SELECT index_name, column_name, index_name = 'PRIMARY', 0 FROM information_schema.statistics
WHERE table_schema = ? AND table_name = ? AND non_unique = 0
ORDER BY 3 DESC, 1, seq_in_index
