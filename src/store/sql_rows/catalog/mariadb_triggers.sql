-- SPDX-License-Identifier: Apache-2.0
SELECT trigger_name, 1, 1 FROM information_schema.triggers
WHERE event_object_schema = ? AND event_object_table = ? AND event_manipulation = 'INSERT'
ORDER BY 1
