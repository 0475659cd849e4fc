-- SPDX-License-Identifier: Apache-2.0
-- For triggers.c. The code is NULL if this login may not see it.
SELECT CONVERT(event_object_table USING utf8mb4), CONCAT(action_timing, ' ', event_manipulation),
       CONVERT(action_statement USING utf8mb4), CONVERT(trigger_name USING utf8mb4), action_order
FROM information_schema.triggers WHERE event_object_schema = ? AND ? <> ''
UNION ALL
SELECT CONVERT(routine_name USING utf8mb4), 'routine', CONVERT(routine_definition USING utf8mb4), '', 0
FROM information_schema.routines WHERE routine_schema <> 'sys'
ORDER BY 5
