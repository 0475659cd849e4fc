-- SPDX-License-Identifier: Apache-2.0
-- What depends on {shard} and does not move with it.
SELECT CONCAT('view ', TABLE_NAME) FROM information_schema.VIEWS
    WHERE TABLE_SCHEMA = DATABASE() AND INSTR(VIEW_DEFINITION, '`{shard}`')
UNION SELECT CONCAT('trigger ', TRIGGER_NAME) FROM information_schema.TRIGGERS
    WHERE EVENT_OBJECT_SCHEMA = DATABASE() AND EVENT_OBJECT_TABLE = '{shard}' AND LEFT(TRIGGER_NAME, 7) <> 'drover_'
UNION SELECT 'any grant to another account (this one may not read the schema mysql)' FROM DUAL
    WHERE NOT EXISTS (SELECT 1 FROM information_schema.SCHEMATA WHERE SCHEMA_NAME = 'mysql')
