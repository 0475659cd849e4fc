-- The statements that take away the primary key of the front {shard} (place < 0) and put it back.
-- Meanwhile, a view that relies on the key selects from itself.
WITH k AS (SELECT * FROM pg_constraint WHERE conrelid = '"{shard}"'::regclass AND contype = 'p'),
v AS (
    SELECT DISTINCT c.oid::regclass AS name, format('CREATE OR REPLACE VIEW %s %s AS ', c.oid::regclass,
                    'WITH (' || array_to_string(reloptions, ', ') || ')') AS head
    FROM k JOIN pg_depend ON refclassid = 'pg_constraint'::regclass AND refobjid = k.oid
    JOIN pg_rewrite r ON (r.tableoid, r.oid) = (classid, objid) JOIN pg_class c ON c.oid = ev_class),
statements(place, text) AS (
    SELECT -2, head || 'TABLE ' || name FROM v
    UNION ALL SELECT -1, format('ALTER TABLE "{shard}" DROP CONSTRAINT %I', conname) FROM k
    UNION ALL SELECT 1, format('ALTER TABLE ONLY "{shard}" ADD CONSTRAINT %I %s', conname, pg_get_constraintdef(oid)) FROM k
    UNION ALL SELECT 2, head || pg_get_viewdef(name) FROM v)
SELECT text FROM statements
