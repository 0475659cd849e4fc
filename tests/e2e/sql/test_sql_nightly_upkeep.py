#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""What a nightly purge needs: an end, fresh statistics, a word on space, and regard for Galera.
test_sql_nightly_upkeep.py BUILD [--long] [NAME...]; see support/harness.py."""
import contextlib
import glob
import json
import subprocess
import sys

import paths  # noqa: F401
from sql_site import Site, open_site
from ports import reserve_ports
from harness import ALL, DROVER, INPUT, KILLED, SUPPORT, case, run_cases, run_drover, running, until

SLOWLY = ("--rate", "5", "--batch-min", "1")  # 400 rows would take 80 s
GALERA = "/usr/lib/galera/libgalera_smm.so"


def status(db, op=1):
    return json.loads(db.drover("--json", "status", str(op)))


def run_later(db, offset, *words):
    later = {"LD_PRELOAD": glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0], "FAKETIME": offset,
             "FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_FORCE_MONOTONIC_FIX": "0", "NO_FAKE_STAT": "1"}
    run_drover(db.data, "--quiet", *words, variables=later)


def family(db, name):
    db.fill(name, "id int PRIMARY KEY, note text", "n, 'x'")
    db.fill(f"{name}_notes", f"id int PRIMARY KEY, u int NOT NULL, FOREIGN KEY (u) REFERENCES {name} (id)", "n, n")
    db.sql(f"CREATE INDEX {name}_u ON {name}_notes (u);")
    return [db.rows(name), db.rows(f"{name}_notes")]


@case("sqlite", "postgres", long=ALL)
def the_next_night_goes_on_where_the_run_time_ended(db):
    before = family(db, "night")
    for table, options in (("night_notes", ()), ("night", ("--with-children",))):
        job = (*db.job(table, "id <= 400"), *options)
        db.drover(*job, *SLOWLY, "--batch-max", "5", "--run-time", "1s")
        first = status(db)
        assert (first["status"], first["cause"]) == ("stopped", "run_time")
        assert first["items"]["done"] == 1200 - len(db.rows("night")) - len(db.rows("night_notes"))
        db.drover(*job, "--run-time", "2h")
        assert status(db, 2)["status"] == "done" and len(db.rows(table)) == 200
        db.drover("work")
        db.drover("health")
        db.drover("rollback", "2", "--yes")
        db.drover("rollback", "1", "--yes")
        assert [db.rows("night"), db.rows("night_notes")] == before


@case("sqlite")
def a_killed_run_does_not_go_on_after_its_time_unless_it_is_asked_to(db):
    db.fill("late", "id int PRIMARY KEY", "n")
    whole = db.rows("late")
    db.drover("plan", write_job(db, "late", run_time="2h"), "--save")
    db.drover("run", "1", "--yes", fault="erase.after@2=kill", code=KILLED)
    run_later(db, "+3h", "work")
    assert status(db)["cause"] == "run_time" and len(db.rows("late")) == 580
    run_later(db, "+4h", "run", "1", "--yes")
    assert status(db)["items"]["done"] == 400 and len(db.rows("late")) == 200
    db.drover("rollback", "1", "--yes")
    assert db.rows("late") == whole


def write_job(db, table, **keys):
    db.job(table, "")
    with open(db.data + ".json", "w", encoding="ascii") as file:
        json.dump({"kind": "sql.purge", "store": db.url, "table": table, "where": "id <= 400",
                   "tuning": {"batch_items_min": 10, "batch_items_max": 10}, **keys}, file)
    return file.name


@case("sqlite")
def the_run_time_ends_quiet_hours_and_a_run_at_a_daemon_but_not_a_held_table(db):
    db.fill("quiet", "id int PRIMARY KEY", "n")
    db.purge("quiet", "id <= 400", "--run-time", "1s", "--quiet-hours", "00:00-24:00")
    assert status(db)["cause"] == "run_time" and len(db.rows("quiet")) == 600
    db.drover("sql", "purge", "--url", db.url, "--table", "quiet", "--mode", "drop", "--irreversible", "--yes",
              "--run-time", "1h", code=INPUT)
    address = f"127.0.0.1:{reserve_ports(1)[0]}"
    with running(DROVER, "--data", db.data + "2", "serve", "--listen", address, "--no-catalog", "--allow-anonymous"):
        until(lambda: subprocess.run(["curl", "-sf", f"http://{address}/readyz"], capture_output=True).returncode == 0)
        said = db.purge("quiet", "id <= 400", *SLOWLY, "--run-time", "1s", "--server", f"http://{address}", "--json",
                        batch=5)
    assert json.JSONDecoder().raw_decode(said)[0]["cause"] == "run_time"


def rows_in_statistics(db, table):
    return int(float(db.sql({
        "sqlite": f"SELECT max(stat + 0) FROM sqlite_stat1 WHERE tbl = '{table}';",
        "postgres": f"SELECT reltuples FROM pg_class WHERE relname = '{table}';",
    }[db.dialect]) if db.dialect != "mariadb" else
        db.admin(f"SELECT n_rows FROM mysql.innodb_table_stats WHERE table_name = '{table}';")))


def analyze_by_hand(db, *tables):
    for table in tables:
        db.sql({"sqlite": f"ANALYZE {table};",
                "postgres": f"ALTER TABLE {table} SET (autovacuum_enabled = off); ANALYZE {table};",
                "mariadb": f"ALTER TABLE {table} STATS_AUTO_RECALC = 0; ANALYZE TABLE {table};"}[db.dialect])


@case(*ALL)
def analyze_refreshes_the_statistics_of_every_purged_table(db):
    family(db, "stats")
    analyze_by_hand(db, "stats", "stats_notes")
    db.purge("stats_notes", "id <= 100")
    assert rows_in_statistics(db, "stats_notes") == 600
    db.purge("stats_notes", "id <= 200", "--analyze")
    assert rows_in_statistics(db, "stats_notes") == 400
    db.purge("stats", "id <= 550", "--with-children", "--analyze")
    assert (rows_in_statistics(db, "stats"), rows_in_statistics(db, "stats_notes")) == (50, 50)


@case(*ALL)
def the_summary_says_what_is_free_and_what_gives_it_back(db):
    db.fill("wide", "id int PRIMARY KEY, body text", f"n, '{'x' * 1500}'", 900)
    db.sql("INSERT INTO wide SELECT id + 900, body FROM wide; INSERT INTO wide SELECT id + 1800, body FROM wide;")
    analyze_by_hand(db, "wide")
    said = db.purge("wide", "id <= 1800")
    assert "--reclaim" not in said  # a few megabytes are not worth a line
    space = json.loads(db.drover("--json", "report", "1"))["space"]
    assert {"sqlite": "VACUUM", "postgres": "VACUUM FULL", "mariadb": "OPTIMIZE TABLE"}[db.dialect] in space["remedy"]
    assert 1800 * 1500 * 0.6 < space["free_bytes"] < 1800 * 1500 * 2.5, space
    db.drover("rollback", "1", "--yes")
    assert json.loads(db.drover("--json", "report", "1"))["space"] is None


@contextlib.contextmanager
def galera_node(folder, peer_port=None):
    port, transfer_port, copy_port = reserve_ports(3)
    with contextlib.closing(Site("mariadb", folder)) as node:
        subprocess.run([SUPPORT / "sql_server.sh", "halt", folder], check=True)
        with open(f"{folder}/command", "a", encoding="ascii") as command:
            print("--wsrep-on", f"--wsrep-provider={GALERA}", "--binlog-format=ROW",
                  f"--wsrep-sst-receive-address=127.0.0.1:{copy_port}",
                  f"--wsrep-cluster-address=gcomm://{f'127.0.0.1:{peer_port}' if peer_port else ''}",
                  f"--wsrep-node-address=127.0.0.1:{port}", "--slave-run-triggers-for-rbr=YES",
                  f"--wsrep-provider-options=gmcast.listen_addr=tcp://127.0.0.1:{port};gcache.size=8M;"
                  f"ist.recv_addr=127.0.0.1:{transfer_port};gcs.fc_limit=1", sep="\n", file=command)
        subprocess.run([SUPPORT / "sql_server.sh", "again", folder], check=True, stdout=subprocess.DEVNULL)
        until(lambda: "Synced" in node.admin("SHOW STATUS LIKE 'wsrep_local_state_comment';"))
        yield node, port


@case(long=["mariadb"])
def galeras_flow_control_is_a_brake(db):
    with galera_node(db.folder + "-a") as (first, port), galera_node(db.folder + "-b", port) as (second, _):
        first.fill("flow", "id int PRIMARY KEY", "n")
        first.sql("CREATE TABLE gate (id int PRIMARY KEY);")
        second.admin("SET wsrep_sync_wait = 15; SELECT * FROM gate; SET wsrep_on = OFF;"
                     "CREATE TRIGGER waits BEFORE INSERT ON gate FOR EACH ROW DO GET_LOCK('gate', 600);")
        first.drover("submit", write_job(first, "flow"), "--yes")
        with contextlib.closing(second.connect()) as keeper:
            keeper.query("SELECT GET_LOCK('gate', 600)")
            inserts = "".join(f"INSERT INTO gate VALUES ({n});" for n in range(20))
            with subprocess.Popen([*first.shell, "-e", inserts], env=first.env) as writer:
                until(lambda: "true" in first.admin("SHOW STATUS LIKE 'wsrep_flow_control_active';"))
                with subprocess.Popen([DROVER, "--data", first.data, "--quiet", "work"]) as worker:
                    try:
                        until(lambda: status(first)["brake"] == "flow_control")
                        assert len(first.rows("flow")) == 600
                    finally:
                        keeper.query("SELECT RELEASE_LOCK('gate')")
        assert (writer.returncode, worker.returncode) == (0, 0)
        until(lambda: len(second.rows("flow")) == 200)


sys.exit(run_cases(open_site))
