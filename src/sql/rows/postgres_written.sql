-- SPDX-License-Identifier: Apache-2.0
-- For trial.c, as mariadb_written.sql. The sequences that were used are asked for afterwards.
SELECT count(*), 0 FROM pg_class WHERE relkind = 'f' AND lower(relname) = lower(?::text) AND ?::text || ?::text <> ''
