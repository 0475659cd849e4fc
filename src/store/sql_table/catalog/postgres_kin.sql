-- SPDX-License-Identifier: Apache-2.0
-- A table, and those above and below it by partitioning or inheritance: oid, name, is it itself?
WITH RECURSIVE own AS (
    SELECT c.oid FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
    WHERE n.nspname = ?::text AND c.relname = ?::text
), below AS (
    SELECT oid FROM own
    UNION SELECT inhrelid FROM pg_catalog.pg_inherits JOIN below ON inhparent = below.oid
), above AS (
    SELECT oid FROM own
    UNION SELECT inhparent FROM pg_catalog.pg_inherits JOIN above ON inhrelid = above.oid
)
SELECT oid::text, relname::text, oid IN (SELECT oid FROM own) FROM pg_catalog.pg_class
WHERE oid IN (SELECT oid FROM below UNION SELECT oid FROM above)
