-- SPDX-License-Identifier: Apache-2.0
-- Keeps a copy of the front {shard} away from the shards.
--
-- The mark is a type whose second attribute is named by the database's OID. Its first attribute is dropped, so a restored
-- dump has no second one, and a database made from a template has another OID. Standbys and pg_upgrade keep both.
--
-- The planner evaluates the expressions of a table's statistics, which is the only hook for reads. Triggers cover the
-- writes that scan nothing. The function reads the mark from the catalog cache, because a snapshot may be older than it.
DO $mark$DECLARE
    test constant text := $$"drover_mark_{stem}"('"drover_mark_{stem}"')$$;
    t record;
BEGIN
    IF to_regclass(quote_ident(current_schema()) || '."drover_mark_{stem}"') IS NULL THEN
        EXECUTE format('CREATE TYPE "drover_mark_{stem}" AS (dropped int, %I int)',
                       (SELECT oid FROM pg_database WHERE datname = current_database()));
        ALTER TYPE "drover_mark_{stem}" DROP ATTRIBUTE dropped;
        CREATE OR REPLACE FUNCTION "drover_mark_{stem}"(mark regclass) RETURNS boolean LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE
        SET search_path = pg_catalog, pg_temp AS $$BEGIN
            IF {is_copy} THEN
                RAISE object_not_in_prerequisite_state USING
                    MESSAGE = '{table} is sharded, and this database is a copy of its front, so it may not use the live shards',
                    HINT = 'For staging, replace it with an ordinary table. Only if the real front is lost, see drover table node-up in docs/guides/fronts.md.';
            END IF;
            RETURN false;
        END$$;
    END IF;
    GRANT EXECUTE ON FUNCTION "drover_mark_{stem}" TO PUBLIC;
    FOR t IN SELECT relid, relname, isleaf FROM pg_partition_tree('"{shard}"') JOIN pg_class ON oid = relid
             WHERE NOT EXISTS (SELECT FROM pg_trigger WHERE (tgrelid, tgname, tgenabled) = (relid, 'drover_mark', 'A')) LOOP
        -- The condition fails or is false, so the trigger's own function never runs.
        EXECUTE format('CREATE OR REPLACE TRIGGER drover_mark BEFORE INSERT OR UPDATE OR DELETE %s ON %s WHEN (%s) '
                       'EXECUTE FUNCTION suppress_redundant_updates_trigger()',
                       CASE WHEN NOT t.isleaf OR current_setting('server_version_num')::int >= 160000 THEN 'OR TRUNCATE' END, t.relid, test);
        EXECUTE format('ALTER %s TABLE ONLY %s ENABLE ALWAYS TRIGGER drover_mark', CASE WHEN t.isleaf THEN 'FOREIGN' END, t.relid);
        IF t.isleaf THEN
            EXECUTE format('CREATE STATISTICS IF NOT EXISTS %I ON (%s) FROM %s', t.relname, test, t.relid);
        END IF;
    END LOOP;
END$mark$
