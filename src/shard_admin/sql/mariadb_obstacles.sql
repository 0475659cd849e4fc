-- SPDX-License-Identifier: Apache-2.0
-- What would not work after a swap of {shard}, as shard_admin/plain.h describes it.
-- An obstacle with "if" counts only if that query gives a row. The query "show" gives the exact text for "on".
WITH t AS (SELECT TABLE_TYPE, ENGINE, CREATE_OPTIONS, NOT {is_front} AS is_plain
           FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = '{shard}'),
c AS (SELECT * FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = '{shard}'),
i AS (SELECT * FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = '{shard}'),
k AS (
    SELECT u.CONSTRAINT_NAME AS name, u.TABLE_NAME AS child, u.REFERENCED_TABLE_NAME AS parent, UPDATE_RULE, DELETE_RULE,
           CONCAT('`', REPLACE(u.TABLE_SCHEMA, '`', '``'), '`.`', REPLACE(u.TABLE_NAME, '`', '``'), '`') AS quoted,
           CONCAT('(', GROUP_CONCAT('`', REPLACE(COLUMN_NAME, '`', '``'), '`' ORDER BY ORDINAL_POSITION), ') REFERENCES `',
                  REPLACE(REFERENCED_TABLE_SCHEMA, '`', '``'), '`.`', REPLACE(u.REFERENCED_TABLE_NAME, '`', '``'), '` (',
                  GROUP_CONCAT('`', REPLACE(REFERENCED_COLUMN_NAME, '`', '``'), '`' ORDER BY ORDINAL_POSITION), ')') AS link,
           -- Cascades fire no triggers, so the log would miss them.
           BINARY u.TABLE_NAME = '{shard}' AND CONCAT(UPDATE_RULE, DELETE_RULE) RLIKE 'CASCADE|SET' AS is_early
    FROM information_schema.KEY_COLUMN_USAGE u JOIN information_schema.REFERENTIAL_CONSTRAINTS r
        ON (r.CONSTRAINT_SCHEMA, r.CONSTRAINT_NAME, r.TABLE_NAME) = (u.CONSTRAINT_SCHEMA, u.CONSTRAINT_NAME, u.TABLE_NAME)
    WHERE REFERENCED_TABLE_SCHEMA IS NOT NULL AND (u.TABLE_SCHEMA = DATABASE() AND BINARY u.TABLE_NAME = '{shard}'
        OR REFERENCED_TABLE_SCHEMA = DATABASE() AND BINARY u.REFERENCED_TABLE_NAME = '{shard}')
    GROUP BY u.TABLE_SCHEMA, u.TABLE_NAME, u.CONSTRAINT_NAME),
flaws(name, effect) AS (
    SELECT 'table', 'only an ordinary InnoDB table can be distributed' FROM t
        WHERE TABLE_TYPE <> 'BASE TABLE' OR ENGINE <> 'InnoDB'
    UNION ALL SELECT 'primary-key', 'rows are placed by their primary key; add one' FROM DUAL
        WHERE NOT EXISTS (SELECT 1 FROM i WHERE INDEX_NAME = 'PRIMARY')
    UNION ALL SELECT 'primary-key', 'it cannot have a prefix, an ENUM, a SET or a BIT' FROM i JOIN c USING (COLUMN_NAME)
        WHERE INDEX_NAME = 'PRIMARY' AND (SUB_PART IS NOT NULL OR DATA_TYPE IN ('enum', 'set', 'bit'))
    UNION ALL SELECT CONCAT('default:', COLUMN_NAME), 'the nodes lack its sequence; use AUTO_INCREMENT' FROM c
        WHERE COLUMN_DEFAULT LIKE 'nextval(%'),
limits(name, effect) AS (
    SELECT CONCAT('view:', TABLE_NAME), IF(IS_UPDATABLE = 'YES', 'an UPDATE through it will crash the server; give it ALGORITHM = TEMPTABLE',
                                         'it will read through the front, which fetches the rows for its joins and sums')
        FROM information_schema.VIEWS WHERE INSTR(BINARY VIEW_DEFINITION, CONCAT('`', DATABASE(), '`.`{shard}`'))
    UNION ALL SELECT 'partitions', 'only the shards will have them; change them with table exec --on-routers never' FROM t
        WHERE INSTR(CREATE_OPTIONS, 'partitioned')
    UNION ALL SELECT CONCAT('unique:', INDEX_NAME), 'it lacks the shard key, so it and its upserts will hold only within each shard'
        FROM i WHERE NON_UNIQUE = 0 GROUP BY INDEX_NAME
        HAVING NOT MAX(SUB_PART IS NULL AND COLUMN_NAME = (SELECT COLUMN_NAME FROM i WHERE INDEX_NAME = 'PRIMARY' AND SEQ_IN_INDEX = 1))
    UNION SELECT CONCAT('index:', INDEX_NAME), CONCAT('a front has no ', INDEX_TYPE, ' indexes')
        FROM i WHERE INDEX_TYPE IN ('FULLTEXT', 'SPATIAL')
    UNION ALL SELECT 'upserts', 'ON DUPLICATE KEY UPDATE will fail, because the table has a generated column' FROM DUAL
        WHERE EXISTS (SELECT 1 FROM c WHERE IS_GENERATED = 'ALWAYS')
    UNION ALL SELECT 'other-databases', 'this account cannot see their foreign keys and views on the table' FROM DUAL
        WHERE NOT EXISTS (SELECT 1 FROM information_schema.USER_PRIVILEGES WHERE PRIVILEGE_TYPE = 'ALTER'
                          AND REPLACE(GRANTEE, '''', '') = CURRENT_USER()))
SELECT JSON_OBJECT('name', name, 'effect', effect) FROM flaws, t WHERE is_plain
UNION ALL SELECT JSON_OBJECT('name', CONCAT('foreign-key:', name), 'early', is_early = 1,
    'effect', CONCAT('from ', child, ' to ', parent, '; it is dropped', IF(is_early, ' before the copy begins', '')),
    'off', CONCAT('ALTER TABLE ', quoted, ' DROP FOREIGN KEY IF EXISTS `', REPLACE(name, '`', '``'), '`'),
    'on', CONCAT('ALTER TABLE ', quoted, ' ADD CONSTRAINT `', REPLACE(name, '`', '``'), '` FOREIGN KEY ', link,
                 IF(DELETE_RULE = 'RESTRICT', '', CONCAT(' ON DELETE ', DELETE_RULE)),
                 IF(UPDATE_RULE = 'RESTRICT', '', CONCAT(' ON UPDATE ', UPDATE_RULE)))) FROM k
UNION ALL SELECT * FROM (
    SELECT JSON_OBJECT('name', CONCAT('trigger:', TRIGGER_NAME), 'effect', 'it is dropped', 'sql_mode', SQL_MODE,
        'charset', CHARACTER_SET_CLIENT, 'collation', COLLATION_CONNECTION,
        'show', CONCAT('SHOW CREATE TRIGGER `', REPLACE(TRIGGER_NAME, '`', '``'), '`'),
        'off', CONCAT('DROP TRIGGER IF EXISTS `', REPLACE(TRIGGER_NAME, '`', '``'), '`'),
        'on', CONCAT('CREATE DEFINER = `', REGEXP_REPLACE(REGEXP_REPLACE(REPLACE(DEFINER, '`', '``'), '@([^@]*)$', '`@`\\1'), '`@`$', ''),
                     '` TRIGGER `', REPLACE(TRIGGER_NAME, '`', '``'), '` ', ACTION_TIMING, ' ', EVENT_MANIPULATION,
                     ' ON `{shard}` FOR EACH ROW ', ACTION_STATEMENT))
    FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = DATABASE() AND EVENT_OBJECT_TABLE = '{shard}'
        AND LEFT(TRIGGER_NAME, 7) <> 'drover_' ORDER BY ACTION_ORDER LIMIT 10000) g
UNION ALL SELECT JSON_OBJECT('name', CONCAT('default:', COLUMN_NAME), 'off', '',
    'effect', 'the server shows a character of it as ?, which new rows would get; write it as CONVERT(0x... USING utf8mb4)',
    'if', CONCAT('SELECT 1 FROM (SELECT CONVERT(DEFAULT(`', REPLACE(COLUMN_NAME, '`', '``'), '`) USING utf8mb4) AS d ',
                 'FROM `{shard}` LIMIT 1) x HAVING MAX(HEX(CONVERT(d USING utf8mb3)) <> HEX(d))'))
    FROM c, t WHERE is_plain AND CHARACTER_SET_NAME IS NOT NULL AND COLUMN_DEFAULT LIKE '''%?%'
UNION ALL SELECT JSON_OBJECT('name', name, 'effect', effect, 'off', '') FROM limits, t WHERE is_plain
