-- SPDX-License-Identifier: Apache-2.0
-- Forgets the table {owner} unless something of it is left here. The notes go with the last table, and so does postgres_fdw
-- if drover installed it and nobody uses it.
DO $$DECLARE
    owners text[] := '{}';
BEGIN
    SET LOCAL lock_timeout = '2s';
    PERFORM set_config('search_path', quote_ident(current_schema()), true), pg_advisory_xact_lock(hashtext('drover_shards'));
    LOCK TABLE drover_owners IN EXCLUSIVE MODE;
    IF to_regclass('drover_shards') IS NOT NULL THEN
        owners := ARRAY(SELECT owner FROM drover_shards);
    END IF;
    DELETE FROM drover_owners WHERE owner = '{owner}' AND owner <> ALL (owners);
    IF owners = '{}' AND NOT EXISTS (TABLE drover_owners) THEN
        DROP TABLE IF EXISTS drover_owners, drover_shards, drover_changes;
        IF EXISTS (SELECT FROM pg_extension e JOIN pg_foreign_data_wrapper w ON fdwname = extname AND fdwacl IS NULL
                   WHERE obj_description(e.oid, 'pg_extension') = 'installed by drover' AND pg_has_role(extowner, 'USAGE')
                   AND w.oid NOT IN (SELECT srvfdw FROM pg_foreign_server)) THEN
            DROP EXTENSION postgres_fdw;
        END IF;
    END IF;
END$$
