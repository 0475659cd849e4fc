-- SPDX-License-Identifier: Apache-2.0
-- Notes that the database may have lost commits: it has restarted or failed over, or it has
-- forgotten some of the ?2 renewals of daemon ?1. Nothing is claimed until every lease of ?3 ms
-- from before that has ended. ?4 is 1 if the server is known to have been the primary since its
-- start.
UPDATE election e
SET epoch = c.epoch,
    is_adoption_due = CASE WHEN e.epoch = '' THEN 0 ELSE 1 END,
    hold_until = CASE WHEN e.epoch = '' THEN 0
                      WHEN e.epoch <> c.epoch AND ?4 = 1
                          THEN c.started_ms + ?3
                      ELSE c.now_ms + ?3 END
FROM clock c
WHERE e.epoch <> c.epoch
   OR (?1 > 0 AND NOT EXISTS(SELECT 1 FROM daemons d
                             WHERE d.id = ?1 AND (d.beats >= ?2 OR d.epoch <> c.epoch)))
