-- SPDX-License-Identifier: Apache-2.0
-- Modelled on Airflow, whose keys are made of texts: old runs with their tasks.
-- Source: airflow/models and the migrations of Airflow 2 (github.com/apache/airflow).
CREATE TABLE dag_run (id int PRIMARY KEY, dag_id varchar(100) NOT NULL, run_id varchar(100) NOT NULL, start_date int,
  UNIQUE (dag_id, run_id));
CREATE TABLE dag_run_note (dag_run_id int PRIMARY KEY REFERENCES dag_run (id) ON DELETE CASCADE, content text);
CREATE TABLE task_instance (dag_id varchar(100) NOT NULL, task_id varchar(100) NOT NULL, run_id varchar(100) NOT NULL,
  map_index int NOT NULL, state varchar(20), PRIMARY KEY (dag_id, task_id, run_id, map_index),
  FOREIGN KEY (dag_id, run_id) REFERENCES dag_run (dag_id, run_id) ON DELETE CASCADE);
CREATE TABLE xcom (dag_run_id int NOT NULL, dag_id varchar(100) NOT NULL, task_id varchar(100) NOT NULL,
  run_id varchar(100) NOT NULL, map_index int NOT NULL, "key" varchar(100) NOT NULL, value text,
  PRIMARY KEY (dag_run_id, task_id, map_index, "key"),
  FOREIGN KEY (dag_id, task_id, run_id, map_index) REFERENCES task_instance (dag_id, task_id, run_id, map_index) ON DELETE CASCADE);
CREATE TABLE task_fail (id int PRIMARY KEY, dag_id varchar(100) NOT NULL, task_id varchar(100) NOT NULL,
  run_id varchar(100) NOT NULL, map_index int NOT NULL, duration int,
  FOREIGN KEY (dag_id, task_id, run_id, map_index) REFERENCES task_instance (dag_id, task_id, run_id, map_index) ON DELETE CASCADE);
CREATE TABLE task_reschedule (id int PRIMARY KEY, dag_id varchar(100) NOT NULL, task_id varchar(100) NOT NULL,
  run_id varchar(100) NOT NULL, map_index int NOT NULL,
  FOREIGN KEY (dag_id, run_id) REFERENCES dag_run (dag_id, run_id) ON DELETE CASCADE,
  FOREIGN KEY (dag_id, task_id, run_id, map_index) REFERENCES task_instance (dag_id, task_id, run_id, map_index) ON DELETE CASCADE);
-- purge: --table dag_run --where 'start_date < 20'
CREATE TABLE gone AS SELECT dag_id, run_id FROM dag_run WHERE start_date < 20;
DELETE FROM task_fail WHERE (dag_id, run_id) IN gone;
DELETE FROM task_reschedule WHERE (dag_id, run_id) IN gone;
DELETE FROM xcom WHERE (dag_id, run_id) IN gone;
DELETE FROM task_instance WHERE (dag_id, run_id) IN gone;
DELETE FROM dag_run_note WHERE dag_run_id IN (SELECT id FROM dag_run WHERE start_date < 20);
DELETE FROM dag_run WHERE start_date < 20;
