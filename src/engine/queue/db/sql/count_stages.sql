-- SPDX-License-Identifier: Apache-2.0
-- Counts the open steps in each stage of operation ?1, forward and in undo. It reads the steps once,
-- since a file of statements has as many stages as steps.
UPDATE stages SET open = counted.forward, undo_open = counted.back
FROM (SELECT s.stage,
             count(*) FILTER (WHERE status IN ({created}, {failed})
                                 OR (status IN ({leased}, {waiting}, {unknown}) AND is_undo = 0))
                 AS forward,
             count(*) FILTER (WHERE status IN ({undoing}, {undo_failed})
                                 OR (status IN ({leased}, {waiting}, {unknown}) AND is_undo = 1))
                 AS back
      FROM steps s
      WHERE s.id >= (SELECT first_step FROM operations WHERE id = ?1)
        AND s.id < (SELECT first_step + steps FROM operations WHERE id = ?1)
      GROUP BY s.stage) counted
WHERE stages.op_id = ?1 AND stages.stage = counted.stage
  AND (stages.open <> counted.forward OR stages.undo_open <> counted.back)
