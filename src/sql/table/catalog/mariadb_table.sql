-- SPDX-License-Identifier: Apache-2.0
SELECT table_name, table_type LIKE '%VIEW', table_type = 'SEQUENCE',
       table_schema IN ('mysql', 'information_schema', 'performance_schema', 'sys'),
       COALESCE((SELECT e.transactions = 'YES' AND e.savepoints = 'YES' -- Spider has none
                 FROM information_schema.engines e WHERE e.engine = t.engine), 0),
       0, table_type = 'SYSTEM VERSIONED', 0, 0, NULL, 0, 0, 1, 0, table_name
FROM information_schema.tables t WHERE table_schema = ? AND table_name IN (/* each */ ?)
