-- SPDX-License-Identifier: Apache-2.0
-- Renews the lease of daemon ?1 for ?2 ms, unless the database has forgotten some of its ?3
-- renewals. Returns all that an idle daemon needs to know; see take_reply in daemons.c.
UPDATE daemons me SET seen_at = c.now_ms, alive_until = c.now_ms + ?2, beats = beats + 1
FROM clock c CROSS JOIN election e CROSS JOIN {schema}.find_news(?1) n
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
    n.has_offer, n.has_chore, n.rival,
    (SELECT string_agg(id::text, ' ') FROM operations WHERE owner = ?1 AND owner > 0)
