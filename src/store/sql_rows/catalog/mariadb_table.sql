-- SPDX-License-Identifier: Apache-2.0
SELECT COALESCE((SELECT e.transactions = 'YES' FROM information_schema.engines e WHERE e.engine = t.engine), 0),
       0, 0, NULL, 0, 0, 1
FROM information_schema.tables t
WHERE table_schema = ? AND table_name = ? AND table_type IN ('BASE TABLE', 'SYSTEM VERSIONED')
