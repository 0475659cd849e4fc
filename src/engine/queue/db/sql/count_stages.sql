-- SPDX-License-Identifier: Apache-2.0
-- Counts the open steps in each stage of operation ?1, forward and in undo.
UPDATE stages SET (open, undo_open) = (
    SELECT count(*) FILTER (WHERE status IN ({created}, {failed})
                               OR (status IN ({leased}, {waiting}, {unknown}) AND is_undo = 0)),
           count(*) FILTER (WHERE status IN ({undoing}, {undo_failed})
                               OR (status IN ({leased}, {waiting}, {unknown}) AND is_undo = 1))
    FROM steps s
    WHERE s.id >= (SELECT first_step FROM operations WHERE id = ?1)
      AND s.id < (SELECT first_step + steps FROM operations WHERE id = ?1)
      AND s.stage = stages.stage)
WHERE op_id = ?1
