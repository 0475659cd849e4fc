-- SPDX-License-Identifier: Apache-2.0
-- nextval() locks its sequence until the transaction ends, also after a ROLLBACK TO SAVEPOINT.
SELECT string_agg(DISTINCT format('sequence %s', relation::regclass), ', ')
FROM pg_locks JOIN pg_class c ON c.oid = relation
WHERE pid = pg_backend_pid() AND relkind = 'S' AND mode = 'RowExclusiveLock'
