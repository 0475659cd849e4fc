-- SPDX-License-Identifier: Apache-2.0
-- How a legal hold relates to a table. Parameters: the hold's schema, its table or '', and the oid
-- that this had or ''; then the table. Gives how many tables the hold names, whether all rows of
-- the table are among theirs, and the oids of its partitions and heirs whose rows are.
WITH RECURSIVE named AS (
    SELECT c.oid FROM (SELECT ?::text AS schema, ?::text AS name, ?::text AS id) h,
        pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
    WHERE c.relkind IN ('r', 'p', 'f')
        AND (n.nspname = h.schema AND h.name IN ('', c.relname::text) OR c.oid::text = h.id)
), held AS (
    SELECT oid FROM named
    UNION SELECT inhrelid FROM pg_catalog.pg_inherits JOIN held ON inhparent = held.oid
), own AS (
    SELECT c.oid, true AS is_top
    FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
    WHERE n.nspname = ?::text AND c.relname = ?::text
    UNION SELECT inhrelid, false FROM pg_catalog.pg_inherits JOIN own ON inhparent = own.oid
)
SELECT (SELECT count(*) FROM named), coalesce(bool_or(is_top), false), string_agg(oid::text, ', ')
FROM own JOIN held USING (oid)
