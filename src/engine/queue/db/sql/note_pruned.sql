-- SPDX-License-Identifier: Apache-2.0
-- Adds the operations in the list ?1 to pruned_numbers, under the numbers that their archives have.
INSERT INTO pruned_numbers
SELECT number / 32, CAST(sum(CAST(1 AS BIGINT) << CAST(number % 32 AS INTEGER)) AS BIGINT)
FROM (SELECT DISTINCT CASE origin_op WHEN 0 THEN id ELSE origin_op END AS number
      FROM operations
      WHERE id IN {list_1} AND items_done > 0
        AND (origin_op = 0 OR origin_installation = (SELECT id FROM installation))) AS own
WHERE number > 0
GROUP BY 1
ON CONFLICT(block) DO UPDATE SET bits = pruned_numbers.bits | excluded.bits
