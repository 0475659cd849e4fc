-- SPDX-License-Identifier: Apache-2.0
SELECT table_name FROM information_schema.columns
WHERE table_schema = ? AND column_name = ?
  AND table_name NOT IN (SELECT table_name FROM information_schema.tables
                         WHERE table_schema = ? AND table_type = 'VIEW')
ORDER BY 1
