-- SPDX-License-Identifier: Apache-2.0
-- What only shared state has: daemons, their claims, and what a data folder keeps in files.
-- PostgreSQL runs this with the schema as its search path.

-- `beats` counts renewals, so that a daemon notices a database that has gone back in time. Columns
-- that a renewal changes are in no index.
CREATE TABLE daemons(
    id bigint PRIMARY KEY,
    host text NOT NULL,
    pid bigint NOT NULL,
    version text NOT NULL,
    url text NOT NULL,
    rank bigint NOT NULL,           -- the highest leads: 2 serve, 1 work --forever, 0 others
    only_op bigint NOT NULL,
    threads bigint NOT NULL,
    epoch text NOT NULL,
    started_at bigint NOT NULL,
    seen_at bigint NOT NULL,
    alive_until bigint NOT NULL,
    beats bigint NOT NULL DEFAULT 0,
    is_replaced bigint NOT NULL DEFAULT 0, -- its process has joined again
    ending text NOT NULL DEFAULT ''        -- '', 'left' or 'died'
) WITH (fillfactor = 20);

CREATE TABLE election(leader bigint NOT NULL, term bigint NOT NULL, epoch text NOT NULL,
                      hold_until bigint NOT NULL, is_adoption_due bigint NOT NULL);
INSERT INTO election VALUES (0, 0, '', 0, 0);

-- A daemon that cannot run an operation. Without a reason, it has only failed there for now.
CREATE TABLE declines(op_id bigint NOT NULL, daemon bigint NOT NULL, reason text NOT NULL,
                      retry_at bigint NOT NULL, PRIMARY KEY(op_id, daemon));

ALTER TABLE operations
    ADD COLUMN home_host text NOT NULL DEFAULT '',
    ADD COLUMN home_folder text NOT NULL DEFAULT '',
    ADD COLUMN drift_limit bigint NOT NULL DEFAULT 0,
    ADD COLUMN drift_since bigint NOT NULL DEFAULT -1; -- the wanted_since that it was made for
CREATE INDEX operations_unrecorded ON operations(id)
    WHERE ended_at > 0 AND started_at > 0 AND archive_days > 0 AND archive_expired = 0
      AND coalesce(manifest_ended_at, 0) <> ended_at;

CREATE TABLE documents(name text PRIMARY KEY, content text NOT NULL);
CREATE TABLE conflicts(op_id bigint NOT NULL, round bigint NOT NULL, step_id bigint NOT NULL,
                       id bigint GENERATED ALWAYS AS IDENTITY, batch bigint NOT NULL,
                       line bytea NOT NULL, PRIMARY KEY(op_id, id));

-- The epoch changes with every restart and failover.
CREATE VIEW clock AS
SELECT (date_part('epoch', statement_timestamp()) * 1000)::bigint AS now_ms,
       (date_part('epoch', pg_postmaster_start_time()) * 1000)::bigint AS started_ms,
       date_part('epoch', pg_postmaster_start_time())::numeric(20, 3)::text AS epoch;

CREATE VIEW live_daemons AS
SELECT d.* FROM daemons d CROSS JOIN clock c
WHERE d.ending = '' AND d.is_replaced = 0 AND d.alive_until > c.now_ms AND d.epoch = c.epoch;

-- The nodes on which an operation has a step that can move without a person.
CREATE VIEW pending_lanes AS
SELECT o.id AS op_id, o.owner, o.priority, o.store_url, o.per_node, l.node
FROM operations o JOIN lanes l ON l.op_id = o.id
WHERE o.ended_at = 0 AND o.wish <> {wish_hold} AND CASE
    WHEN o.steps_leased > 0 THEN true
    WHEN o.wish NOT IN ({wish_run}, {wish_rollback}) THEN false
    WHEN o.steps_waiting + o.steps_unknown > 0 THEN true
    WHEN o.wish = {wish_run} THEN EXISTS(
        SELECT 1 FROM steps s
        WHERE s.op_id = o.id AND s.node = l.node AND s.status = {created} AND s.ready = 1
          AND s.stage = (SELECT min(stage) FROM stages WHERE op_id = o.id AND open > 0))
    ELSE EXISTS(
        SELECT 1 FROM steps s
        WHERE s.op_id = o.id AND s.node = l.node AND s.status = {undoing}
          AND s.stage = (SELECT max(stage) FROM stages WHERE op_id = o.id AND undo_open > 0)
          AND NOT EXISTS(SELECT 1 FROM steps b WHERE b.id = s.rollback_wait_for_id
                                                 AND b.status NOT IN ({cancelled}, {undone})))
    END;

CREATE VIEW running_steps AS
SELECT o.id AS op_id, o.owner, o.priority, o.store_url, o.steps_leased, s.node
FROM steps s JOIN operations o ON o.id = s.op_id
WHERE s.status = {leased};

CREATE VIEW claimants AS
SELECT d.id, d.only_op, c.now_ms FROM live_daemons d CROSS JOIN clock c CROSS JOIN election e
WHERE e.hold_until <= c.now_ms;

CREATE VIEW unfinished_endings AS
SELECT id AS op_id, owner FROM operations
WHERE ended_at > 0 AND started_at > 0 AND archive_days > 0 AND archive_expired = 0
  AND coalesce(manifest_ended_at, 0) <> ended_at
UNION ALL
SELECT o.id, o.owner FROM cleanups c JOIN operations o ON o.id = c.op_id
WHERE c.is_done = 0 AND o.ended_at > 0;

CREATE VIEW chores AS
SELECT d.id AS daemon, u.op_id FROM claimants d JOIN unfinished_endings u ON u.owner = 0
WHERE NOT EXISTS(SELECT 1 FROM declines x
                 WHERE x.op_id = u.op_id AND x.daemon = d.id AND x.retry_at > d.now_ms);

CREATE VIEW below_share AS
SELECT d.id AS daemon FROM daemons d
WHERE (SELECT count(*) FROM operations WHERE owner = d.id AND owner > 0 AND steps_leased > 0)
      * (SELECT count(*) FROM live_daemons WHERE only_op = 0)
      < (SELECT count(*) FROM operations
         WHERE ended_at = 0 AND wish IN ({wish_run}, {wish_rollback}));

-- Planning these views takes far longer than running them. A function keeps its plan, also behind a
-- pooler. The settings keep a plan that was made for empty tables good for full ones.

-- `rival`: 2 if an operation is blocked by the daemon, 1 if one is more urgent than its work.
CREATE FUNCTION find_news(me bigint, OUT has_offer boolean, OUT has_chore boolean, OUT rival int)
LANGUAGE plpgsql STABLE SET search_path FROM CURRENT SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET jit = off AS '
BEGIN
    has_offer := EXISTS(SELECT 1 FROM offers WHERE daemon = me AND has_room);
    has_chore := EXISTS(SELECT 1 FROM chores WHERE daemon = me);
    IF EXISTS(SELECT 1 FROM running_steps WHERE owner = me) THEN
        SELECT max(CASE WHEN has_room THEN is_more_urgent::int ELSE 2 * is_blocked::int END)
        INTO rival FROM offers WHERE daemon = me;
    END IF;
END';

-- The operation that a daemon should claim. `what` is an enum dr_claim: 0 fair, 1 any, 2 urgent.
CREATE FUNCTION find_offer(me bigint, what bigint) RETURNS bigint
LANGUAGE plpgsql STABLE SET search_path FROM CURRENT SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET jit = off AS '
DECLARE
    may_take boolean := what = 1 OR EXISTS(SELECT 1 FROM below_share WHERE daemon = me);
BEGIN
    RETURN (SELECT op_id FROM offers
            WHERE daemon = me AND CASE
                WHEN what = 2 THEN CASE WHEN has_room THEN is_more_urgent ELSE is_blocked END
                WHEN may_take OR only_op <> 0 THEN has_room
                ELSE false END
            ORDER BY priority DESC, op_id LIMIT 1);
END';
