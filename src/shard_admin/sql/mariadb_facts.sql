-- Describes the front or shard {shard} in lines of "KIND text". dr_front_describe explains the kinds.
-- It selects only what the server knows without opening the table, which would make Spider ask the nodes.
WITH i AS (SELECT INDEX_NAME, NON_UNIQUE, SEQ_IN_INDEX, COLUMN_NAME, SUB_PART, INDEX_COMMENT FROM information_schema.STATISTICS
           WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = '{shard}'),
t AS (SELECT ENGINE, TABLE_COMMENT FROM information_schema.TABLES
      WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = '{shard}' AND (ENGINE = 'SPIDER' OR TABLE_COMMENT LIKE 'table "drover:%')),
k AS (SELECT COLUMN_NAME AS name, SUB_PART FROM i WHERE INDEX_NAME = 'PRIMARY' AND SEQ_IN_INDEX = 1),
c AS (SELECT COLUMN_NAME AS name, DATA_TYPE, COLUMN_TYPE, COLLATION_NAME, IS_NULLABLE, EXTRA
      FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = '{shard}')
SELECT CONCAT_WS(' ', 'columns column', name, COLUMN_TYPE, COLLATION_NAME, IF(IS_NULLABLE = 'NO', 'NOT NULL', NULL),
                 IF(INSTR(EXTRA, 'auto_increment'), 'AUTO_INCREMENT', NULL)) FROM c
UNION ALL SELECT CONCAT('columns the shard key ', name) FROM k
UNION ALL SELECT CONCAT('rules ', sort, ' index on ', GROUP_CONCAT(COLUMN_NAME ORDER BY SEQ_IN_INDEX SEPARATOR ', '))
    FROM i JOIN (SELECT 'an' AS sort UNION SELECT 'a unique') s ON sort = 'an' OR NOT NON_UNIQUE GROUP BY INDEX_NAME, sort
UNION ALL SELECT CONCAT('rules the engine ', ENGINE, ' in place of Spider') FROM t WHERE ENGINE <> 'SPIDER'
UNION ALL SELECT CONCAT('key ', name) FROM k
UNION ALL SELECT CONCAT_WS(' ', 'hash', name, COLLATION_NAME, IF(DATA_TYPE REGEXP '^var|int$', DATA_TYPE, COLUMN_TYPE),
                           INSTR(COLUMN_TYPE, 'unsigned') > 0) FROM k JOIN c USING (name)
UNION ALL SELECT CONCAT('numbered ', name) FROM c WHERE INSTR(EXTRA, 'auto_increment')
UNION ALL SELECT CONCAT('flaws column ', name, CASE
    WHEN DATA_TYPE = 'float' THEN ' is a FLOAT, which Spider cannot write; use DOUBLE'
    WHEN DATA_TYPE = 'bit' THEN ' is a BIT, which Spider compares wrongly; use an integer'
    WHEN INSTR(COLUMN_TYPE, ' COMPRESSED*/') THEN ' is COMPRESSED, which Spider writes as empty text; compress the table instead'
    WHEN DATA_TYPE REGEXP 'geometry|point|linestring|polygon' THEN ' has a spatial type, which Spider lacks; use a BLOB'
    END) FROM c
UNION ALL SELECT CONCAT('flaws the shard key ', name, ' is only a prefix in the primary key; use the whole of a VARCHAR')
    FROM k WHERE SUB_PART IS NOT NULL
UNION ALL SELECT CONCAT('loose (', GROUP_CONCAT(COLUMN_NAME ORDER BY SEQ_IN_INDEX SEPARATOR ', '), ')')
    FROM i, k WHERE NOT NON_UNIQUE GROUP BY INDEX_NAME HAVING NOT MAX(COLUMN_NAME = name)
UNION ALL SELECT CONCAT('outdated inserts fail on the generated column ', name) FROM t, c WHERE INSTR(EXTRA, 'GENERATED')
UNION ALL SELECT 'outdated concurrent inserts that use AUTO_INCREMENT wait for each other' FROM t
    WHERE NOT INSTR(TABLE_COMMENT, 'auto_increment_mode') AND EXISTS (SELECT 1 FROM c WHERE INSTR(EXTRA, 'auto_increment'))
UNION ALL SELECT 'outdated it lacks the triggers of this version, so statements can give wrong results, empty rows or crash the server'
    FROM t WHERE 2 > (SELECT COUNT(*) FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = DATABASE()
                      AND EVENT_OBJECT_TABLE = '{shard}' AND LEFT(TRIGGER_NAME, 15) IN ('drover_deletes_', 'drover_updates_'))
UNION ALL SELECT DISTINCT 'outdated sorting or grouping by an indexed column can repeat or lose rows' FROM t, i
    WHERE NON_UNIQUE AND INDEX_COMMENT <> 'drover: ordered'
UNION ALL SELECT 'outdated a restored copy of it could use the live shards' FROM t WHERE NOT INSTR(TABLE_COMMENT, 'active_link_count')
UNION ALL SELECT CONCAT('broken the definer of its triggers, ', DEFINER, ', lacks TRIGGER or SELECT on the database')
    FROM t, information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = DATABASE() AND EVENT_OBJECT_TABLE = '{shard}' AND LEFT(TRIGGER_NAME, 7) = 'drover_' AND ({powerless})
UNION ALL SELECT 'settings drover cannot tell whether it is a restored copy: grant its account SELECT on mysql.spider_tables' FROM t WHERE NOT EXISTS
    (SELECT 1 FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = 'mysql' AND TABLE_NAME = 'spider_tables' AND INSTR(PRIVILEGES, 'select'))
/*M! UNION ALL SELECT CONCAT('settings aggregates give wrong results: add ', GROUP_CONCAT(line SEPARATOR ', '),
                        ' to the configuration of the front, and restart it') FROM t, ({settings}) s WHERE NOT is_set
UNION ALL SELECT CONCAT('settings a LIMIT can miss rows: add spider_direct_order_limit = 0 to the configuration of the front, ',
                        'or a high number to keep such queries fast (docs/guides/fronts.md)')
    FROM t, information_schema.SYSTEM_VARIABLES WHERE VARIABLE_NAME = 'SPIDER_DIRECT_ORDER_LIMIT' AND GLOBAL_VALUE_ORIGIN = 'COMPILE-TIME' */
