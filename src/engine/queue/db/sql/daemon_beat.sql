-- SPDX-License-Identifier: Apache-2.0
-- Renews the lease of daemon ?1 for ?2 ms, unless the database has forgotten some of its ?3
-- renewals. Returns all that an idle daemon needs to know; see take_reply in daemons.c.
UPDATE daemons me SET seen_at = c.now_ms, alive_until = c.now_ms + ?2, beats = beats + 1
FROM clock c CROSS JOIN election e
WHERE me.id = ?1 AND me.ending = '' AND me.alive_until > c.now_ms AND me.epoch = c.epoch
  AND me.beats >= ?3
RETURNING
    CASE WHEN e.leader = me.id THEN e.term ELSE 0 END,
    EXISTS(SELECT 1 FROM live_daemons d WHERE d.rank > me.rank),
    EXISTS(SELECT 1 FROM live_daemons d WHERE d.id = e.leader),
    EXISTS(SELECT 1 FROM daemons d WHERE d.ending = '' AND d.alive_until <= c.now_ms),
    e.hold_until > c.now_ms,
    e.is_adoption_due,
    (SELECT count(*) FROM live_daemons),
    EXISTS(SELECT 1 FROM offers f WHERE f.daemon = ?1 AND f.has_room),
    EXISTS(SELECT 1 FROM chores f WHERE f.daemon = ?1),
    (SELECT max(CASE WHEN f.is_blocked AND NOT f.has_room THEN 2
                     WHEN f.is_more_urgent AND f.has_room THEN 1 END)
     FROM offers f
     WHERE f.daemon = ?1 AND EXISTS(SELECT 1 FROM operations WHERE owner = ?1 AND owner > 0)),
    (SELECT string_agg(id::text, ' ') FROM operations WHERE owner = ?1 AND owner > 0)
