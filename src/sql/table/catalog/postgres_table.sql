-- SPDX-License-Identifier: Apache-2.0
-- The constants are right unless postgres_restrictions.sql has to be asked, which takes long to plan.
SELECT c.relname::text, c.relkind IN ('v', 'm'), c.relkind NOT IN ('r', 'p', 'v', 'm'),
       c.relnamespace::regnamespace::text ~ '^(pg_|information_schema$|_timescaledb_c)'
           OR EXISTS (SELECT FROM pg_attribute WHERE attname = 'token_floor' AND attrelid = ( -- drover's shared state
                      SELECT oid FROM pg_class s WHERE s.relname = 'shared_state' AND s.relnamespace = c.relnamespace)),
       true, c.relkind = 'p', false, row_security_active(c.oid), false, getdatabaseencoding()::text, false, false, true, false,
       -- A restored dump may get the same oid, so add the transaction that created the table.
       (SELECT concat(c.oid, '/', xmin) FROM pg_attribute WHERE attrelid = c.oid AND attnum = -1),
       -- Whether there may be partitions or heirs, triggers or rules, children, parents, and deferrable constraints.
       c.relhassubclass, c.relhastriggers OR c.relhasrules,
       EXISTS (SELECT FROM pg_constraint WHERE confrelid = c.oid AND oid = ANY (ARRAY( -- confrelid has no index
           SELECT objid FROM pg_catalog.pg_depend WHERE refclassid = 'pg_catalog.pg_class'::regclass AND refobjid = c.oid
             AND refobjsubid > 0 AND classid = 'pg_catalog.pg_constraint'::regclass AND deptype = 'n'))),
       EXISTS (SELECT FROM pg_constraint WHERE conrelid = c.oid AND contype = 'f'),
       EXISTS (SELECT FROM pg_constraint WHERE conrelid = c.oid AND condeferrable),
       EXISTS (SELECT FROM pg_namespace WHERE nspname = 'timescaledb_information')
FROM pg_class c WHERE c.oid = to_regclass(format('%I.%I', ?::text, ?::text))
