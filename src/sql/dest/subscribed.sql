-- SPDX-License-Identifier: Apache-2.0
-- A row if a new table in this schema, or a partition of this table, would be published through a slot: 1 if that may feed a PostgreSQL subscriber, and 0 if
-- its name or its client shows another consumer, which accepts new tables. Only pg_depend shows a published schema in every version.
SELECT concat_ws(' ', slot_name, a.application_name) !~* 'debezium|dbz|cdc|jdbc|kafka|airbyte|fivetran|datastream|peerflow|realtime'
       AND (a.query ~ '^START_REPLICATION' AND a.query !~ 'SLOT ".*\(proto_version ') IS NOT TRUE
FROM /*probe*/pg_catalog.pg_replication_slots LEFT JOIN pg_catalog.pg_stat_activity a ON a.pid = active_pid
     /*else (VALUES ('', '', '', current_database(), 'pgoutput')) a(slot_name, application_name, query, database, plugin)*/
WHERE database = current_database() AND plugin = 'pgoutput'
  AND (EXISTS (SELECT FROM pg_catalog.pg_publication WHERE puballtables)
       OR EXISTS (SELECT FROM pg_catalog.pg_depend WHERE classid = to_regclass('pg_catalog.pg_publication_namespace')
                  AND refclassid = 'pg_catalog.pg_namespace'::regclass AND refobjid = to_regnamespace(quote_ident(?::text)))
       OR EXISTS (SELECT FROM pg_catalog.pg_publication_rel
                  WHERE prrelid IN (SELECT relid FROM pg_catalog.pg_partition_ancestors(to_regclass(NULLIF(?::text, ''))))))
ORDER BY 1 DESC LIMIT 1
