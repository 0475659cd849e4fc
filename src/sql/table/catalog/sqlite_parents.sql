-- SPDX-License-Identifier: Apache-2.0
SELECT CAST(id AS TEXT), seq + 1, ?1, (SELECT name FROM pragma_table_list(?2) WHERE schema = ?1), "from", ?1,
       COALESCE((SELECT name FROM pragma_table_list(k."table") WHERE schema = ?1), "table"),
       COALESCE("to", (SELECT name FROM pragma_table_info(k."table", ?1) WHERE pk = seq + 1), ''), on_delete, 1, 0
FROM pragma_foreign_key_list(?2, ?1) k ORDER BY id, seq
