-- SPDX-License-Identifier: Apache-2.0
SELECT k.constraint_name, k.ordinal_position, k.table_schema, k.table_name, k.column_name, k.referenced_table_schema,
       k.referenced_table_name, k.referenced_column_name, r.delete_rule, 1, 0, k.table_name
FROM information_schema.key_column_usage k
LEFT JOIN (SELECT DISTINCT BINARY table_name AS child, constraint_name, delete_rule FROM information_schema.referential_constraints
           WHERE constraint_schema = ? AND table_name IN (/* each */ ?)) r
       ON r.child = BINARY k.table_name AND r.constraint_name = k.constraint_name
WHERE k.table_schema = ? AND k.table_name IN (/* each */ ?) AND k.referenced_column_name IS NOT NULL
ORDER BY 1, 2
