-- The statements that take the primary key (place -1) and the partitions (-2) from the front {shard}, and
-- put them back (2, then 1). Meanwhile, a view that relies on the key selects from itself.
WITH k AS (SELECT * FROM pg_constraint WHERE conrelid = '"{shard}"'::regclass AND contype = 'p'),
v AS (
    SELECT DISTINCT c.oid::regclass AS name, format('CREATE OR REPLACE VIEW %s %s AS ', c.oid::regclass,
                    'WITH (' || array_to_string(reloptions, ', ') || ')') AS head
    FROM k JOIN pg_depend ON refclassid = 'pg_constraint'::regclass AND refobjid = k.oid
    JOIN pg_rewrite r ON (r.tableoid, r.oid) = (classid, objid) JOIN pg_class c ON c.oid = ev_class),
p AS (
    SELECT c.oid::regclass AS name, pg_get_expr(relpartbound, c.oid) AS bound, srvname,
           (SELECT string_agg(format('%I %L', option_name, option_value), ', ') FROM pg_options_to_table(ftoptions)) AS options
    FROM pg_inherits JOIN pg_class c ON c.oid = inhrelid JOIN pg_foreign_table ON ftrelid = c.oid
    JOIN pg_foreign_server s ON s.oid = ftserver WHERE inhparent = '"{shard}"'::regclass),
statements(place, turn, text) AS (
    SELECT -1, 1, head || 'TABLE ' || name FROM v
    UNION ALL SELECT -1, 2, format('ALTER TABLE "{shard}" DROP CONSTRAINT %I', conname) FROM k
    UNION ALL SELECT -2, 3, 'DROP FOREIGN TABLE ' || name FROM p
    UNION ALL SELECT 2, 4, format('CREATE FOREIGN TABLE %s PARTITION OF "{shard}" %s SERVER %I OPTIONS (%s)',
                                  name, bound, srvname, options) FROM p
    UNION ALL SELECT 1, 5, format('ALTER TABLE ONLY "{shard}" ADD CONSTRAINT %I %s', conname, pg_get_constraintdef(oid)) FROM k
    UNION ALL SELECT 1, 6, head || pg_get_viewdef(name) FROM v)
SELECT text FROM statements WHERE place IN ({places}) ORDER BY turn
