-- SPDX-License-Identifier: Apache-2.0
-- For trial.c: whether a table that a trigger writes lacks transactions, and whether it numbers its rows. It is in the
-- trigger's schema, or in one that the statement names.
SELECT MAX(e.transactions <> 'YES'), MAX(t.auto_increment IS NOT NULL)
FROM information_schema.tables t JOIN information_schema.engines e ON e.engine = t.engine
WHERE t.table_name = ? AND (t.table_schema = ? OR LOCATE(t.table_schema, ?) > 0)
