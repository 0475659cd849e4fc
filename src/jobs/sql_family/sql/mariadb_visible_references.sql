-- SPDX-License-Identifier: Apache-2.0
SELECT referenced_table_name, constraint_schema, table_name
FROM information_schema.referential_constraints
WHERE constraint_schema = ? AND BINARY unique_constraint_schema = ?
ORDER BY BINARY referenced_table_name, BINARY table_name
