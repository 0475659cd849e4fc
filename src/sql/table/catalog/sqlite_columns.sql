-- SPDX-License-Identifier: Apache-2.0
-- A primary key without an index of its own is the rowid. A hidden rowid takes a name that no column has.
WITH own_rowid AS (SELECT 1 FROM pragma_table_info(?2, ?1)
                   WHERE pk AND NOT EXISTS (SELECT 1 FROM pragma_index_list(?2, ?1) WHERE origin = 'pk'))
SELECT name, type, lower(type), NULL, NOT "notnull" AND NOT (pk AND EXISTS (SELECT 1 FROM own_rowid)),
       dflt_value IS NOT NULL OR (pk AND EXISTS (SELECT 1 FROM own_rowid)), hidden > 1, hidden = 2, 0,
       0, type, "notnull", dflt_value, 0
FROM pragma_table_xinfo(?2, ?1) WHERE hidden <> 1
UNION ALL
SELECT * FROM (
    SELECT column1, 'INTEGER', 'hidden rowid', NULL, 0, 1, 0, 0, 0, 0, 'INTEGER', 1, NULL, 0
    FROM (VALUES ('_rowid_'), ('rowid'), ('oid')), pragma_table_list(?2)
    WHERE schema = ?1 AND NOT wr AND NOT EXISTS (SELECT 1 FROM own_rowid)
      AND column1 NOT IN (SELECT lower(name) FROM pragma_table_xinfo(?2, ?1))
    LIMIT 1)
