-- SPDX-License-Identifier: Apache-2.0
SELECT constraint_name, column_name, referenced_table_schema, referenced_table_name, referenced_column_name, 0
FROM information_schema.key_column_usage
WHERE table_schema = ? AND table_name = ? AND referenced_column_name IS NOT NULL
ORDER BY 1, ordinal_position
