-- SPDX-License-Identifier: Apache-2.0
-- The scan of step ?1 is in pass ?2, with ?3 billionths of that pass and ?4 ms to go.
INSERT INTO scans(op_id, node, step_id, pass, rest_before, rest, left_ms)
SELECT op_id, node, id, ?2, 1, ?3 / 1e9, ?4 FROM steps WHERE id = ?1
ON CONFLICT(op_id, node) DO UPDATE SET
    step_id = ?1, pass = ?2, left_ms = ?4,
    rest_before = CASE WHEN scans.step_id = ?1 AND scans.pass = ?2 THEN scans.rest_before
                       ELSE scans.rest END,
    rest = CASE WHEN scans.step_id = ?1 AND scans.pass = ?2 THEN scans.rest_before
                ELSE scans.rest END * excluded.rest
