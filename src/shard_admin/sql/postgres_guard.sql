-- Makes the database refuse changes to the columns, checks and indexes of its fronts, which would not
-- reach the shards. Only a superuser can do that. A stale copy may be changed.
DO $guard$DECLARE
    old record;
BEGIN
IF NOT current_setting('is_superuser')::boolean THEN
    RETURN;
END IF;
PERFORM pg_advisory_xact_lock(hashtext('drover_fronts'));
SELECT evtfoid::regprocedure AS name, prosrc INTO old FROM pg_event_trigger JOIN pg_proc p ON p.oid = evtfoid
WHERE evtname = 'drover_fronts_after';
IF old.prosrc !~ 'drover_mark' THEN -- of an earlier release
    EXECUTE format('DROP FUNCTION %s CASCADE', old.name);
ELSIF FOUND THEN
    RETURN;
END IF;
CREATE OR REPLACE FUNCTION drover_guard_fronts() RETURNS event_trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    shapes jsonb;
    name text;
    change text;
BEGIN
    IF current_setting('drover.is_changing', true) = 'on' THEN
        RETURN;
    END IF;
    SELECT coalesce(jsonb_object_agg(t.oid, md5(concat(
        ARRAY(SELECT (attname, atttypid, atttypmod, attcollation, attnotnull) FROM pg_attribute
              WHERE attrelid = t.oid AND NOT attisdropped ORDER BY attnum),
        ARRAY(SELECT oid FROM pg_constraint WHERE conrelid = t.oid AND contype = 'c' ORDER BY 1),
        ARRAY(SELECT indexrelid FROM pg_index WHERE indrelid = t.oid AND NOT indisprimary ORDER BY 1)))), '{}')
    INTO shapes FROM pg_partitioned_table JOIN pg_class t ON t.oid = partrelid
    WHERE partstrat = 'h' AND EXISTS (SELECT FROM pg_trigger WHERE tgrelid = t.oid AND tgname = 'drover_key')
    AND NOT EXISTS (SELECT FROM pg_trigger g JOIN pg_depend ON (classid, objid, refclassid, deptype) = (g.tableoid, g.oid, t.tableoid, 'n'),
                    LATERAL (SELECT refobjid) m(mark) WHERE tgrelid = t.oid AND tgname = 'drover_mark' AND {is_copy});
    IF TG_EVENT = 'ddl_command_start' THEN
        PERFORM set_config('drover.shapes', shapes::text, true);
        RETURN;
    END IF;
    SELECT relname INTO name FROM jsonb_each(nullif(current_setting('drover.shapes', true), '')::jsonb)
    JOIN pg_class ON oid = key::oid WHERE shapes -> key <> value
    AND oid IN (SELECT relation FROM pg_locks WHERE pid = pg_backend_pid() AND mode !~ '^(AccessShare|Row)');
    IF FOUND THEN
        change := regexp_replace(btrim(current_query(), E'; \n'),
                                 '(TABLE|ONLY|EXISTS|ON)(\s+)(\S+\.)?("?)' || name || '\M', '\1\2\4{shard}', 'gi');
        change := regexp_replace(change, '(INDEX\s+(?:IF\s+NOT\s+EXISTS\s+)?"?)(?!ON\M|IF\M)(\w+"?\s+ON\M)', '\1{shard}_\2', 'i');
        RAISE feature_not_supported USING MESSAGE = format(
            '%s is sharded, and this change would not reach its shards; run: drover table exec %1$s --do ''%s'' --undo ''...''%s',
            name, replace(change, '''', '''\'''''), CASE WHEN change ~* '\mDROP\s+COLUMN\M' THEN ' --on-routers first' END);
    END IF;
END$$;
DROP EVENT TRIGGER IF EXISTS drover_fronts_before;
CREATE EVENT TRIGGER drover_fronts_before ON ddl_command_start WHEN TAG IN ('ALTER TABLE', 'CREATE INDEX', 'DROP INDEX')
    EXECUTE FUNCTION drover_guard_fronts();
CREATE EVENT TRIGGER drover_fronts_after ON ddl_command_end WHEN TAG IN ('ALTER TABLE', 'CREATE INDEX', 'DROP INDEX')
    EXECUTE FUNCTION drover_guard_fronts();
END$guard$
