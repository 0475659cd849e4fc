-- SPDX-License-Identifier: Apache-2.0
-- Counts the steps of operation ?1 by status.
UPDATE operations SET (steps_created, steps_leased, steps_waiting, steps_unknown, steps_failed,
                       steps_processed, steps_cancelled, steps_undoing, steps_undone,
                       steps_undo_failed) = (
    SELECT count(*) FILTER (WHERE status = {created}),
           count(*) FILTER (WHERE status = {leased}),
           count(*) FILTER (WHERE status = {waiting}),
           count(*) FILTER (WHERE status = {unknown}),
           count(*) FILTER (WHERE status = {failed}),
           count(*) FILTER (WHERE status = {processed}),
           count(*) FILTER (WHERE status = {cancelled}),
           count(*) FILTER (WHERE status = {undoing}),
           count(*) FILTER (WHERE status = {undone}),
           count(*) FILTER (WHERE status = {undo_failed})
    FROM steps s WHERE s.id >= first_step AND s.id < first_step + operations.steps)
WHERE id = ?1
