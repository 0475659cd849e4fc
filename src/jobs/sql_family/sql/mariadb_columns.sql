-- SPDX-License-Identifier: Apache-2.0
SELECT column_name, data_type, is_nullable = 'YES', COALESCE(generation_expression, '') <> '',
       numeric_precision IS NOT NULL, extra LIKE '%on update%',
       IF(extra LIKE '%auto_increment%', 'DEFAULT', column_default),
       COALESCE(collation_name LIKE '%ci', 0)
FROM information_schema.columns WHERE table_schema = ? AND table_name = ?
ORDER BY ordinal_position
