-- SPDX-License-Identifier: Apache-2.0
-- Grows with each row that this transaction deletes, or updates in a table with a foreign key.
SELECT sum(pg_stat_get_xact_tuples_deleted(oid) + pg_stat_get_xact_tuples_updated(oid) *
           (oid IN (SELECT conrelid FROM pg_constraint WHERE contype = 'f'))::int)::bigint
FROM pg_class WHERE relkind = 'r' HAVING current_setting('track_counts')::bool
