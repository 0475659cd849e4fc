-- SPDX-License-Identifier: Apache-2.0
-- A row if a new table in this schema would be published through a slot: 1 if a slot shows that it feeds a PostgreSQL
-- subscriber, else 0. Other consumers, such as Debezium, accept new tables. A subscriber gives its own name to its slot and its
-- connection by default. Only pg_depend shows a published schema in every version.
SELECT (a.application_name = slot_name OR a.query ~ '^START_REPLICATION SLOT ".*\(proto_version '
        OR slot_name IN (SELECT subslotname FROM pg_catalog.pg_subscription)) IS TRUE
FROM pg_catalog.pg_replication_slots LEFT JOIN pg_catalog.pg_stat_activity a ON a.pid = active_pid
WHERE database = current_database() AND plugin = 'pgoutput'
  AND (EXISTS (SELECT FROM pg_catalog.pg_publication WHERE puballtables)
       OR EXISTS (SELECT FROM pg_catalog.pg_depend WHERE classid = to_regclass('pg_catalog.pg_publication_namespace')
                  AND refclassid = 'pg_catalog.pg_namespace'::regclass AND refobjid = to_regnamespace(quote_ident(?::text))))
ORDER BY 1 DESC LIMIT 1
