-- SPDX-License-Identifier: Apache-2.0
-- The tables of a schema, or of all for '', whether each is a materialized view, and whether that is not filled.
-- A continuous aggregate of TimescaleDB counts as one: it is the view of an internal table that keeps its rows.
SELECT nspname::text, relname::text, (relkind IN ('m', 'v'))::int, (NOT relispopulated)::int
FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace
WHERE NOT relispartition AND nspname !~ '^(pg_|_timescaledb_|information_schema$)' AND ?::text IN ('', nspname)
  AND (relkind IN ('r', 'p', 'm') OR relkind = 'v' AND c.oid IN (
      SELECT r.ev_class FROM pg_catalog.pg_class kept
      JOIN pg_catalog.pg_depend d ON d.refclassid = kept.tableoid AND d.refobjid = kept.oid
      JOIN pg_catalog.pg_rewrite r ON d.classid = r.tableoid AND d.objid = r.oid
      WHERE kept.relname ~ '^_materialized_hypertable_'))
ORDER BY 1, 2
