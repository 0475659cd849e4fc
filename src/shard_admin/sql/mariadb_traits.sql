-- SPDX-License-Identifier: Apache-2.0
-- What {shard} has that a swap does not hand over, in words that are the same for the plain table, a shard and the front.
SELECT CONCAT_WS(' ', 'the column', COLUMN_NAME, COLUMN_TYPE, IF(IS_NULLABLE = 'NO', 'NOT NULL', NULL),
                 CONCAT('DEFAULT ', COLUMN_DEFAULT), IF(COLUMN_COMMENT = '', NULL, CONCAT('COMMENT ', QUOTE(COLUMN_COMMENT))))
    FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = '{shard}' AND COLUMN_COMMENT NOT LIKE 'drover:%'
UNION ALL SELECT CONCAT('the index on ', GROUP_CONCAT(COLUMN_NAME ORDER BY SEQ_IN_INDEX SEPARATOR ', '))
    FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = '{shard}' AND LEFT(INDEX_NAME, 7) <> 'drover_'
    GROUP BY INDEX_NAME
UNION ALL SELECT CONCAT('CHECK (', CHECK_CLAUSE, ')') FROM information_schema.CHECK_CONSTRAINTS
    WHERE CONSTRAINT_SCHEMA = DATABASE() AND TABLE_NAME = '{shard}' AND LEFT(CONSTRAINT_NAME, 7) <> 'drover_'
UNION ALL SELECT CONCAT('the comment ', NULLIF(REGEXP_REPLACE(TABLE_COMMENT, '^table "drover:.*|^drover:[^ ]* ?', ''), ''))
    FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = '{shard}'
