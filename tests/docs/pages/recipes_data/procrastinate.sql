-- SPDX-License-Identifier: Apache-2.0
-- Modelled on Procrastinate 3.10: jobs, their events, and the kinds of trigger that a purge meets there.
-- Source: the schema that the package installs (procrastinate.readthedocs.io).
CREATE TABLE procrastinate_jobs (id bigserial PRIMARY KEY, status text NOT NULL DEFAULT 'todo');
CREATE TABLE procrastinate_events (id bigserial PRIMARY KEY, type text, at timestamptz DEFAULT now(),
  job_id bigint NOT NULL REFERENCES procrastinate_jobs ON DELETE CASCADE);
CREATE TABLE procrastinate_periodic_defers (id bigserial PRIMARY KEY, job_id bigint REFERENCES procrastinate_jobs);
CREATE INDEX ON procrastinate_events (job_id);

CREATE FUNCTION add_event() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  INSERT INTO procrastinate_events (job_id, type) VALUES (NEW.id, coalesce(TG_ARGV[0], NEW.status)); RETURN NULL; END $$;
CREATE FUNCTION clear_defers() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  UPDATE procrastinate_periodic_defers SET job_id = NULL WHERE job_id = OLD.id; RETURN OLD; END $$;
CREATE TRIGGER job_added AFTER INSERT ON procrastinate_jobs FOR EACH ROW WHEN (NEW.status = 'todo')
  EXECUTE FUNCTION add_event('deferred');
CREATE TRIGGER job_changed AFTER UPDATE OF status ON procrastinate_jobs FOR EACH ROW EXECUTE FUNCTION add_event();
CREATE TRIGGER job_deleted BEFORE DELETE ON procrastinate_jobs FOR EACH ROW EXECUTE FUNCTION clear_defers();
