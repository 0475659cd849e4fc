-- SPDX-License-Identifier: Apache-2.0
-- Reads the parked front {new} as each role that may use {shard}, as far as this account can become it. To be rolled back,
-- and run in a new session: postgres_fdw checks a role only when it connects.
DO $$DECLARE
    me text := current_setting('role');
    who name;
BEGIN
    SET LOCAL row_security = on;
    GRANT SELECT ON "{new}" TO PUBLIC;
    FOR who IN SELECT rolname FROM pg_roles r, pg_class t WHERE t.oid = '"{shard}"'::regclass AND NOT rolsuper
               AND has_schema_privilege(r.oid, relnamespace, 'USAGE')
               AND (has_any_column_privilege(r.oid, t.oid, 'SELECT, INSERT, UPDATE') OR has_table_privilege(r.oid, t.oid, 'DELETE'))
               ORDER BY r.oid DESC LOOP
        DECLARE
            probe text := format('SELECT FROM %I."{new}" LIMIT 1', current_schema());
        BEGIN
            PERFORM set_config('role', who, true);
            EXECUTE probe;
            PERFORM set_config('role', me, true);
        EXCEPTION WHEN OTHERS THEN
            IF SQLSTATE <> '42501' OR current_setting('is_superuser')::boolean THEN
                RAISE USING ERRCODE = replace(SQLSTATE, '2F003', '42501'),
                            MESSAGE = format('the role %s could not use the front: %s', who, SQLERRM);
            END IF;
        END;
    END LOOP;
END$$
