-- SPDX-License-Identifier: Apache-2.0
-- Whether a new table in this schema would be sent to a subscriber. Only pg_depend shows a published schema in every version.
SELECT 1 FROM pg_catalog.pg_replication_slots
WHERE database = current_database() AND plugin = 'pgoutput'
  AND (EXISTS (SELECT FROM pg_catalog.pg_publication WHERE puballtables)
       OR EXISTS (SELECT FROM pg_catalog.pg_depend WHERE classid = to_regclass('pg_catalog.pg_publication_namespace')
                  AND refclassid = 'pg_catalog.pg_namespace'::regclass AND refobjid = to_regnamespace(quote_ident(?::text))))
