-- SPDX-License-Identifier: Apache-2.0
SELECT table_name,
       CASE WHEN table_type <> 'BASE TABLE' THEN 'it is a view or is system-versioned'
            WHEN table_schema IN ('mysql', 'sys') THEN 'it belongs to the database system'
            WHEN engine <> 'InnoDB' THEN 'its engine is not InnoDB' END,
       g.on_rows, g.on_update, 0
FROM information_schema.tables,
     (SELECT MAX(event_manipulation <> 'UPDATE') on_rows, MAX(event_manipulation = 'UPDATE') on_update
      FROM information_schema.triggers WHERE event_object_schema = ? AND event_object_table = ?) g
WHERE table_schema = ? AND table_name = ?
