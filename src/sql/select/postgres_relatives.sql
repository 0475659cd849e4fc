-- The names of a table, its ancestors and its descendants, which share rows with it.
WITH RECURSIVE t AS (SELECT to_regclass(?::text)::oid AS id),
up AS (TABLE t UNION SELECT inhparent FROM pg_catalog.pg_inherits JOIN up ON inhrelid = id),
down AS (TABLE t UNION SELECT inhrelid FROM pg_catalog.pg_inherits JOIN down ON inhparent = id)
SELECT string_agg(quote_ident(relname), ' ') FROM pg_catalog.pg_class WHERE oid IN (TABLE up UNION TABLE down)
