-- SPDX-License-Identifier: Apache-2.0
-- Shows in the status of an operation that every daemon has declined it.
UPDATE operations o
SET waiting = left('no daemon can run it: ' || x.reason, 480), waiting_cause = 'no_daemon'
FROM declines x
WHERE x.op_id = o.id AND x.reason <> '' AND o.ended_at = 0 AND o.owner = 0
  AND NOT EXISTS(SELECT 1 FROM live_daemons d
                 WHERE d.only_op IN (0, o.id, o.parent_id)
                   AND NOT EXISTS(SELECT 1 FROM declines y
                                  WHERE y.op_id = o.id AND y.daemon = d.id AND y.reason <> ''))
