-- SPDX-License-Identifier: Apache-2.0
-- A rowid that no column holds comes last, so that a rollback can keep it.
SELECT name, upper(type), NOT "notnull" AND pk = 0, hidden > 1, 0, 0, dflt_value, 0
FROM pragma_table_xinfo(?2, ?1)
UNION ALL
SELECT '_rowid_', 'hidden rowid', 0, 0, 0, 0, NULL, 0 FROM pragma_table_list(?2)
WHERE schema = ?1 AND NOT wr
  AND (EXISTS (SELECT 1 FROM pragma_index_list(?2, ?1) WHERE origin = 'pk')
       OR NOT EXISTS (SELECT 1 FROM pragma_table_info(?2, ?1) WHERE pk))
