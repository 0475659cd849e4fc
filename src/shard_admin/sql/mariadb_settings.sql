-- SPDX-License-Identifier: Apache-2.0
-- The settings that a front needs and that its definition cannot hold. They keep aggregates and whole queries on the front.
SELECT CONCAT(name, ' = ', wanted) AS line, GLOBAL_VALUE = wanted AS is_set, GLOBAL_VALUE_ORIGIN AS origin
FROM (SELECT 'spider_direct_aggregate' AS name, 'OFF' AS wanted UNION SELECT 'spider_disable_group_by_handler', 'ON') w
JOIN information_schema.SYSTEM_VARIABLES ON VARIABLE_NAME = UPPER(name)
