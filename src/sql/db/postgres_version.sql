-- SPDX-License-Identifier: Apache-2.0
-- Changes with the database, the login, and every definition or privilege, except those of temporary tables.
-- A catalog row gets a new xmin whenever it is changed. The user's objects have oids from 16384 on.
-- There is no version if the catalog is too large to read often.
WITH lasting AS (SELECT oid, xmin FROM pg_class WHERE oid >= 16384 AND relpersistence <> 't'),
spaces AS (SELECT oid, xmin FROM pg_namespace WHERE nspname !~ '^pg_(toast_)?temp_')
SELECT CASE WHEN pg_relation_size('pg_attribute') > 4 * 1024 * 1024 THEN NULL
ELSE concat_ws(' ', extract(epoch FROM pg_postmaster_start_time()), pg_is_in_recovery(), current_user, current_schemas(false), (
    SELECT sum(hashtextextended(line, 0)) FROM (
        SELECT concat(oid, ' ', xmin) FROM pg_database WHERE datname = current_database()
        UNION ALL SELECT concat(oid, rolsuper, rolinherit, rolbypassrls) FROM pg_roles
        UNION ALL SELECT concat(xmin, indisvalid) FROM pg_index
        UNION ALL SELECT xmin::text FROM lasting
        UNION ALL SELECT xmin::text FROM spaces
        UNION ALL SELECT xmin::text FROM pg_attribute WHERE attnum > 0 AND attrelid IN (SELECT oid FROM lasting)
        UNION ALL SELECT xmin::text FROM pg_type WHERE oid >= 16384 AND typnamespace IN (SELECT oid FROM spaces)
        UNION ALL SELECT xmin::text FROM pg_proc WHERE oid >= 16384
        UNION ALL SELECT xmin::text FROM pg_collation WHERE oid >= 16384
        UNION ALL SELECT xmin::text FROM pg_description WHERE objoid >= 16384
        UNION ALL SELECT xmin::text FROM pg_attrdef
        UNION ALL SELECT xmin::text FROM pg_auth_members
        UNION ALL SELECT xmin::text FROM pg_constraint
        UNION ALL SELECT xmin::text FROM pg_enum
        UNION ALL SELECT xmin::text FROM pg_inherits
        UNION ALL SELECT xmin::text FROM pg_policy
        UNION ALL SELECT xmin::text FROM pg_publication
        UNION ALL SELECT concat_ws(' ', pubname, schemaname, tablename) FROM pg_publication_tables
        UNION ALL SELECT xmin::text FROM pg_rewrite
        UNION ALL SELECT xmin::text FROM pg_trigger) lines(line))) END
