-- Drops the front {shard}, and the guard of all fronts with the last one.
DO $$DECLARE
    guard regprocedure;
BEGIN
    DROP TABLE "{shard}";
    DROP FUNCTION IF EXISTS "drover_key_{stem}"(), "drover_policies_{stem}"(), "drover_mark_{stem}"(regclass);
    DROP TYPE IF EXISTS "drover_mark_{stem}";
    PERFORM pg_advisory_xact_lock(hashtext('drover_fronts'));
    SELECT evtfoid INTO guard FROM pg_event_trigger WHERE evtname = 'drover_fronts_after' AND pg_has_role(evtowner, 'USAGE');
    IF FOUND AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgname = 'drover_key') THEN
        EXECUTE format('DROP FUNCTION %s CASCADE', guard);
    END IF;
END$$
