-- SPDX-License-Identifier: Apache-2.0
SELECT CAST(id AS TEXT), "from", ?1, "table",
       COALESCE("to", (SELECT name FROM pragma_table_info(k."table", ?1) WHERE pk = seq + 1), ''), 0
FROM pragma_foreign_key_list(?2, ?1) k ORDER BY id, seq
