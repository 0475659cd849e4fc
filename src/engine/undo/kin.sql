-- SPDX-License-Identifier: Apache-2.0
-- PostgreSQL: the tables that share rows with a table by partitioning or inheritance, and itself.
WITH RECURSIVE below AS (
    SELECT c.oid FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
    WHERE n.nspname = ?::text AND c.relname = ?::text
    UNION SELECT inhrelid FROM pg_catalog.pg_inherits JOIN below ON inhparent = below.oid
), kin AS (
    SELECT oid FROM below
    UNION SELECT inhparent FROM pg_catalog.pg_inherits JOIN kin ON inhrelid = kin.oid
)
SELECT n.nspname || '.' || c.relname
FROM kin JOIN pg_catalog.pg_class c USING (oid)
JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
