-- Starts the counter of {shard}, if that is a Spider table which numbers its rows. Only an INSERT does that. Spider
-- refuses this one (12518) before it reaches a shard, and takes the number back. An INSERT that meets an UPDATE may
-- rely on what that one has read, without starting the counter, so there are several. A trigger of the user's
-- would see the rows, so a table with one is left alone.
BEGIN NOT ATOMIC
    DECLARE CONTINUE HANDLER FOR 12518 BEGIN END;
    IF EXISTS (SELECT 1 FROM information_schema.TABLES
               WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = '{shard}' AND ENGINE = 'SPIDER')
       AND EXISTS (SELECT 1 FROM information_schema.COLUMNS
                   WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = '{shard}' AND INSTR(EXTRA, 'auto_increment'))
       AND NOT EXISTS (SELECT 1 FROM information_schema.TRIGGERS
                       WHERE EVENT_OBJECT_SCHEMA = DATABASE() AND EVENT_OBJECT_TABLE = '{shard}'
                         AND EVENT_MANIPULATION = 'INSERT' AND ACTION_TIMING = 'BEFORE')
    THEN
        FOR attempt IN 1..20 DO
            SET STATEMENT spider_read_only_mode = 1, sql_mode = '', check_constraint_checks = 0
            FOR INSERT INTO `{shard}` () VALUES ();
        END FOR;
    END IF;
END
