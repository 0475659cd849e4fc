-- SPDX-License-Identifier: Apache-2.0
SELECT name, type = 'view', type = 'virtual', type = 'shadow' OR name LIKE 'sqlite\_%' ESCAPE '\', 1, 0, 0, 0, 0, NULL, 0, 0, 1, wr
FROM pragma_table_list(?2) WHERE schema = ?1
