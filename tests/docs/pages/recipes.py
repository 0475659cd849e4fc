# SPDX-License-Identifier: Apache-2.0
"""Each application has a database and a twin, which is cleaned without drover. In the end the two must be equal,
and after the rollbacks each database must be as it was."""
import os
import pathlib
import re
import shlex

import drivers
import samples
import servers
from harness import must, same
from page import ROOT

DATA = pathlib.Path(__file__).with_name("recipes_data")

# The DAG "yearly" has only old runs. Run 150 is old, but still running.
AIRFLOW_ROWS = """
INSERT INTO dag_run (id, dag_id, run_id, run_type, state, run_after, start_date)
    SELECT n, CASE WHEN n > 197 THEN 'yearly' ELSE 'daily' END, n, 'scheduled',
        CASE n WHEN 150 THEN 'running' ELSE 'success' END, at, at
    FROM generate_series(1, 200) n, LATERAL (SELECT now() - (n - 0.5) * interval '24 hours' AS at) t;
INSERT INTO task_instance (id, task_id, dag_id, run_id)
    SELECT gen_random_uuid(), task, dag_id, run_id
    FROM dag_run, unnest('{extract,load}'::text[]) task;
INSERT INTO task_reschedule (ti_id) SELECT id FROM task_instance WHERE task_id = 'extract';
INSERT INTO dag_run_note SELECT id FROM dag_run WHERE id % 10 = 0;
INSERT INTO log (dttm, event, dag_id, run_id) SELECT start_date, 'success', dag_id, run_id FROM dag_run;
"""
AIRFLOW_CLEAN = "DELETE FROM dag_run WHERE id > 90 AND id NOT IN (150, 198); DELETE FROM log WHERE run_id::int > 90;"

JOBS_ROWS = """
INSERT INTO procrastinate_jobs (status) SELECT 'todo' FROM generate_series(1, 200);
UPDATE procrastinate_jobs SET status = 'doing' WHERE id % 10 > 0;
UPDATE procrastinate_jobs SET status = 'succeeded' WHERE id % 10 > 1;
UPDATE procrastinate_jobs SET status = 'failed' WHERE id % 10 = 1;
UPDATE procrastinate_events SET at = now() - interval '60 days' WHERE job_id <= 100 OR type = 'deferred';
INSERT INTO procrastinate_periodic_defers (job_id) VALUES (2);
"""
JOBS_CLEAN = "DELETE FROM procrastinate_jobs WHERE id <= 100 AND status = 'succeeded';"

ZABBIX_ROWS = """
INSERT INTO events SELECT n, 0, 1, extract(epoch FROM now()) - (n * 5 - 2) * 86400 FROM generate_series(1, 200) n;
INSERT INTO event_tag SELECT eventid, eventid FROM events;
INSERT INTO alerts SELECT eventid, eventid FROM events;
INSERT INTO problem VALUES (100);
"""
ZABBIX_CLEAN = "DELETE FROM events WHERE eventid > 73 AND eventid <> 100;"


def run_sql(host, database, script):
    host.write("script.sql", script)
    host.run(f"psql -q -1 -v ON_ERROR_STOP=1 -f script.sql postgres://app@db/{database}")


def rows_of(host, database):
    """The sorted lines of a dump, without the sequences, which a rollback may move."""
    dump = host.run(f"pg_dump --data-only --disable-triggers postgres://app@db/{database}")
    return sorted(line for line in dump.splitlines() if not line.startswith(("--", "\\", "SELECT pg_catalog.setval")))


def add_database(host, name, fill, clean):
    host.db.sql(f"CREATE DATABASE {name}")
    fill(name)
    run_sql(host, name, "ANALYZE")
    host.db.sql(f"CREATE DATABASE {name}_twin TEMPLATE {name}")
    clean(f"{name}_twin")
    host.before[name] = rows_of(host, name)


def add_from_sql(host, name, script, cleanup):
    add_database(host, name, lambda db: run_sql(host, db, script), lambda db: run_sql(host, db, cleanup))


def prepare(host):
    host.db, host.before = servers.postgres(host, "db"), {}
    host.run("psql postgres://admin@db/shop -c 'ALTER ROLE app CREATEDB'")
    add_from_sql(host, "airflow", (DATA / "airflow.sql").read_text() + AIRFLOW_ROWS, AIRFLOW_CLEAN)
    add_from_sql(host, "jobs", (DATA / "procrastinate.sql").read_text() + JOBS_ROWS, JOBS_CLEAN)
    zabbix = (ROOT / "tests/family/schemas/zabbix.sql").read_text()
    add_from_sql(host, "zabbix", re.split("-- purge:", zabbix)[0] + ZABBIX_ROWS, ZABBIX_CLEAN)
    python, why_not = drivers.find_python()
    if why_not:
        host.missing["django|auth_user"] = why_not
    else:
        django = shlex.join([python, str(DATA / "django_site.py")])
        add_database(host, "django", lambda db: host.run(f"{django} create {db}"),
                     lambda db: host.run(f"{django} clean {db}"))


def serve(host):
    host.db.sql(samples.SHOP)
    os.environ.update(DROVER_TOKEN="t" * 32, PYTHONPATH=str(ROOT / "clients"))
    host.write("tokens", f"operate:airflow:{os.environ['DROVER_TOKEN']}\n")
    host.run("mkdir -p drover-data")
    host.write("drover-data/drover.yaml", "stores: {shop: 'postgres://app@db/shop'}")
    host.daemon("drover serve --tokens tokens")


def check(host):
    same([(found["status"], found["items"]["undone"]) for found in host.operations()
          if found["target"] == "public.sessions"], [("rolled back", 50)])
    for name, before in host.before.items():
        rows = rows_of(host, name)
        must(rows != before, f"nothing was deleted in {name}")
        must(rows == rows_of(host, f"{name}_twin"), f"{name} differs from its twin")
    for operation in reversed(host.operations()):
        host.run(f"drover rollback {operation['id']} --yes")
    same([name for name, before in host.before.items() if rows_of(host, name) != before], [], "not restored")
