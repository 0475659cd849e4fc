-- The bytes of 1,000 rows, judged by the first pages of the table and of each of its indexes.
SELECT CAST(total((SELECT 1000.0 * sum(pgsize) / sum(ncell)
                   FROM (SELECT pgsize, ncell FROM dbstat
                         WHERE name = m.name AND pagetype <> 'internal' LIMIT 300))) AS INTEGER),
       1000, 1
FROM sqlite_schema m
WHERE ? = 'main' AND tbl_name = ? COLLATE NOCASE AND rootpage > 0
