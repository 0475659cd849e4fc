-- The statement that makes the generated columns of the front {shard} ordinary ones, or NULL.
WITH c AS (SELECT CONCAT('`', REPLACE(COLUMN_NAME, '`', '``'), '`') AS name, ORDINAL_POSITION AS place, COLUMN_TYPE,
                  COLLATION_NAME, EXTRA, IS_GENERATED
           FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = '{shard}')
SELECT CONCAT('ALTER TABLE `{shard}` ', GROUP_CONCAT(
    CONCAT_WS(' ', 'DROP', c.name, ', ADD', c.name, c.COLUMN_TYPE, CONCAT('COLLATE ', c.COLLATION_NAME), 'NULL',
              IF(INSTR(c.EXTRA, 'INVISIBLE'), 'INVISIBLE', NULL), 'COMMENT ''drover: generated''',
              COALESCE(CONCAT('AFTER ', b.name), 'FIRST'))
    ORDER BY c.place SEPARATOR ', '))
FROM c LEFT JOIN c b ON b.place = c.place - 1 WHERE c.IS_GENERATED = 'ALWAYS'
