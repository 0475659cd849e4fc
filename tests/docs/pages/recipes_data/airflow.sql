-- SPDX-License-Identifier: Apache-2.0
-- Modelled on Airflow 3.4: its log, and runs with some of the tables below them. Only the columns that matter here.
-- Source: the tables that `airflow db migrate` creates (airflow.apache.org).
CREATE TABLE dag_run (id int PRIMARY KEY, dag_id text NOT NULL, run_id text NOT NULL, run_type text NOT NULL, state text,
  run_after timestamptz NOT NULL, start_date timestamptz, UNIQUE (dag_id, run_id));
CREATE TABLE dag_run_note (dag_run_id int PRIMARY KEY REFERENCES dag_run ON DELETE CASCADE);
CREATE TABLE backfill_dag_run (id int PRIMARY KEY, dag_run_id int REFERENCES dag_run ON DELETE SET NULL);
CREATE TABLE task_instance (id uuid PRIMARY KEY, task_id text NOT NULL, dag_id text NOT NULL, run_id text NOT NULL,
  FOREIGN KEY (dag_id, run_id) REFERENCES dag_run (dag_id, run_id) ON DELETE CASCADE);
CREATE TABLE task_reschedule (id serial PRIMARY KEY, ti_id uuid NOT NULL REFERENCES task_instance ON DELETE CASCADE);
CREATE TABLE log (id serial PRIMARY KEY, dttm timestamptz NOT NULL, event text, dag_id text, run_id text);
CREATE INDEX ON task_instance (dag_id, run_id);
CREATE INDEX ON task_reschedule (ti_id);
CREATE INDEX ON log (dttm);
