-- SPDX-License-Identifier: Apache-2.0
SELECT trigger_name, CASE event_manipulation WHEN 'INSERT' THEN 4 WHEN 'DELETE' THEN 8 WHEN 'UPDATE' THEN 16 ELSE 28 END, 1, 1, 0, 0,
       action_statement, event_object_table
FROM information_schema.triggers WHERE event_object_schema = ? AND event_object_table IN (/* each */ ?)
ORDER BY 1
