-- SPDX-License-Identifier: Apache-2.0
-- Status records are written after the end, and need the password too.
SELECT o.id FROM operations o JOIN texts t ON t.op_id=o.id
WHERE o.id>? AND o.has_password=1 AND o.ended_at>0 AND (o.archive_days=0 OR o.archive_expired=1)
  AND NOT EXISTS(SELECT 1 FROM cleanups c WHERE c.op_id=o.id AND c.is_done=0)
  AND (o.archive_expired=1 OR t.request_json NOT LIKE '%"status_database"%'
       OR EXISTS(SELECT 1 FROM audit a WHERE a.op_id=o.id AND a.event='status_published'))
ORDER BY o.id LIMIT 1
