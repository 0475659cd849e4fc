-- SPDX-License-Identifier: Apache-2.0
-- The columns of system versioning count as virtual: the server sets them anew.
-- A Spider front marks the columns that its shards generate with a comment.
SELECT column_name, column_type, data_type, character_set_name, is_nullable = 'YES',
       column_default IS NOT NULL OR extra LIKE '%auto_increment%',
       COALESCE(generation_expression, '') <> '' OR column_comment = 'drover: generated',
       extra LIKE '%VIRTUAL%' OR COALESCE(generation_expression, '') IN ('ROW START', 'ROW END'),
       extra LIKE '%on update%', 0, column_type, is_nullable = 'NO',
       IF(extra LIKE '%auto_increment%', 'DEFAULT', column_default), COALESCE(collation_name LIKE '%ci', 0), table_name
FROM information_schema.columns WHERE table_schema = ? AND table_name IN (/* each */ ?)
ORDER BY ordinal_position
