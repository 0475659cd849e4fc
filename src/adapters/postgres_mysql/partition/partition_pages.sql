-- SPDX-License-Identifier: Apache-2.0
-- Of a table and its partitions: a number that changes when rows move to other places or the server restarts, the oldest
-- transaction that is still running, and the pages of the largest.
SELECT hashtextextended(string_agg(c.relfilenode::text, ' ' ORDER BY c.oid) || pg_postmaster_start_time(), 0) & 9223372036854775807,
       txid_snapshot_xmin(txid_current_snapshot()),
       max(pg_relation_size(c.oid)) / current_setting('block_size')::bigint
FROM (SELECT ?::text::regclass AS oid) t
JOIN pg_catalog.pg_class c ON c.oid = ANY (t.oid || ARRAY(SELECT relid FROM pg_catalog.pg_partition_tree(t.oid)))
