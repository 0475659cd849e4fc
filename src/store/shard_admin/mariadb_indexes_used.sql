-- SPDX-License-Identifier: Apache-2.0
-- The statement after which the front {shard} uses only the indexes that Spider reads correctly, or NULL. The nodes use all of theirs.
-- An index merge doubles rows or crashes the server, and SET GLOBAL does not reach open sessions. Ranges of a nullable column double rows.
SELECT CONCAT('ALTER TABLE `{shard}` ', GROUP_CONCAT('ALTER INDEX `', REPLACE(INDEX_NAME, '`', '``'), IF(is_safe, '` NOT IGNORED', '` IGNORED')))
FROM (SELECT INDEX_NAME, MAX(`IGNORED` = 'YES') AS is_ignored, NOT MAX(NULLABLE = 'YES') AND EXISTS (
                 SELECT 1 FROM information_schema.SYSTEM_VARIABLES WHERE VARIABLE_NAME = 'OPTIMIZER_SWITCH'
                 AND INSTR(GLOBAL_VALUE, 'index_merge=off') AND GLOBAL_VALUE_ORIGIN <> 'SQL') AS is_safe
      FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = '{shard}' AND INDEX_NAME <> 'PRIMARY'
      GROUP BY INDEX_NAME) i
WHERE is_safe = is_ignored
