-- A row if {shard} is a Spider table that numbers its rows, and has no trigger that runs before an INSERT.
SELECT 1 FROM information_schema.TABLES
WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = '{shard}' AND ENGINE = 'SPIDER'
  AND EXISTS (SELECT 1 FROM information_schema.COLUMNS
              WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = '{shard}' AND INSTR(EXTRA, 'auto_increment'))
  AND NOT EXISTS (SELECT 1 FROM information_schema.TRIGGERS
                  WHERE EVENT_OBJECT_SCHEMA = DATABASE() AND EVENT_OBJECT_TABLE = '{shard}'
                    AND EVENT_MANIPULATION = 'INSERT' AND ACTION_TIMING = 'BEFORE')
