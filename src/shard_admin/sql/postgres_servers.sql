-- Gives the servers of a front the options that they lack.
-- Without use_remote_estimate, a join never sends its keys to the nodes.
-- No server sees a deadlock that spans nodes, so a lock time-out ends it. It differs from node to node,
-- so that only one of the transactions fails. A pooler may refuse the option.
DO $$DECLARE
    s record;
    detail text;
    wait_ms bigint := 1000 * extract(epoch FROM
        coalesce(nullif(current_setting('drover.lock_timeout', true), ''), '8s')::interval);
BEGIN
    PERFORM pg_advisory_xact_lock(hashtext('{prefix}'));
    FOR s IN SELECT srvname, array_to_string(srvoptions, ' ') AS options,
                    '-c lock_timeout=' || wait_ms + wait_ms / 40 * ((row_number() OVER (ORDER BY oid) - 1) % 10) AS wait
             FROM pg_foreign_server WHERE starts_with(srvname, '{prefix}') LOOP
        -- Otherwise only superusers could use a node that asks for no password. Other roles cannot make tables on the server.
        IF current_setting('is_superuser')::boolean AND EXISTS (
            SELECT FROM pg_user_mappings WHERE srvname = s.srvname AND umuser = 0 AND umoptions::text !~ 'password_required=') THEN
            EXECUTE format('ALTER USER MAPPING FOR PUBLIC SERVER %I OPTIONS (password_required %L)', s.srvname, 'false');
        END IF;
        IF s.options !~ 'use_remote_estimate=' THEN
            EXECUTE format('ALTER SERVER %I OPTIONS (use_remote_estimate %L)', s.srvname, 'true');
        END IF;
        IF s.options ~ ' options=' THEN
            EXECUTE format('ALTER SERVER %I OPTIONS (SET options %L)', s.srvname, s.wait);
            CONTINUE;
        END IF;
        BEGIN
            EXECUTE format('ALTER SERVER %I OPTIONS (options %L)', s.srvname, s.wait);
            EXECUTE format('CREATE FOREIGN TABLE %I () SERVER %1$I OPTIONS (schema_name %L, table_name %L)',
                           s.srvname, 'pg_catalog', 'pg_am');
            EXECUTE format('SELECT FROM %I LIMIT 1', s.srvname);
            EXECUTE format('DROP FOREIGN TABLE %I', s.srvname);
        EXCEPTION WHEN connection_exception OR SQLSTATE '2F003' THEN
            GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL;
            IF detail !~ 'startup parameter' THEN
                EXECUTE format('ALTER SERVER %I OPTIONS (options %L)', s.srvname, s.wait);
            END IF;
        END;
    END LOOP;
END$$
