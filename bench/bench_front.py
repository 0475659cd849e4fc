#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What a front costs: bench_front.py BUILD [ROWS]

One client inserts ROWS rows one by one and reads each by its key, inserts 100,000 more in statements of 5,000, and
then counts and searches all of them, and joins one by its key. It does so through a front with 8 shards on 4 nodes
(databases of one other server), and on a plain table in the front's own database."""
import os
import pathlib
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests/e2e/tables"))
from harness import ROUTER_ACCEPTED  # noqa: E402
from table_apps import Server, admin_url, latencies, start_gateway  # noqa: E402
from table_lib import Drover  # noqa: E402

COLUMNS = "id BIGINT PRIMARY KEY, v VARCHAR(60)"
NODES = ("n1", "n2", "n3", "n4")
BULK_ROWS, BULK_STATEMENTS = 5000, 20
SERIES = {"postgres": f"generate_series(1, {BULK_ROWS}) seq", "mariadb": f"seq_1_to_{BULK_ROWS}"}
CITUS = """Citus, not measured here: 3.1 ms for a single insert; 9,000 inserts/s at 28.5 ms with 256 clients on a
coordinator with two cores and two workers with one core each, on AWS (its manual, "Scaling Out Data Ingestion":
github.com/citusdata/citus_docs, performance/performance_tuning.rst)"""


def measure(link, statement, count):
    seconds = []
    for key in range(count):
        begin = time.perf_counter()
        link.query(statement.format(key=key))
        seconds.append(time.perf_counter() - begin)
    return seconds


def compare(drover, gateway, server, rows):
    nodes = [word for name in NODES for word in ("--node", admin_url(server, name))]
    drover.must("table", "create", "front", "--columns", COLUMNS, "--shards", 8, "--rf", 1, "--yes", *nodes,
                "--router", admin_url(gateway, "shop"), *ROUTER_ACCEPTED)
    link = gateway.connect("shop", is_admin=True)
    link.query(f"CREATE TABLE plain ({COLUMNS})")
    link.query("CREATE TABLE notes AS SELECT 7 AS person")
    link.query("ANALYZE notes" if gateway.kind == "postgres" else "ANALYZE TABLE notes")
    bulk = f"INSERT INTO %s SELECT {rows} + {{key}} * {BULK_ROWS} + seq, 'x' FROM {SERIES[gateway.kind]}"
    for name, statement, count in (("insert", "INSERT INTO %s VALUES ({key}, 'x')", rows),
                                   ("read", "SELECT v FROM %s WHERE id = {key}", rows),
                                   ("bulk", bulk, BULK_STATEMENTS),
                                   ("count", "SELECT count(*) FROM %s", 20),
                                   ("search", "SELECT id FROM %s WHERE v = 'y'", 20),
                                   ("join", "SELECT v FROM notes JOIN %s ON id = person", 20)):
        times = {table: measure(link, statement % table, count) for table in ("plain", "front")}
        for table, seconds in times.items():
            print(f"{gateway.kind:8} {name:6} {table}: {count / sum(seconds):6.0f}/s "
                  f"({sum(times['plain']) / sum(seconds):.2f}), {latencies(seconds)}", flush=True)
    if link.query("SELECT count(*) FROM front") != [(str(rows + BULK_ROWS * BULK_STATEMENTS),)]:
        sys.exit("bench_front: rows are missing")


def main():
    rows = int(sys.argv[2]) if len(sys.argv) > 2 else 5000
    for kind in ("postgres", "mariadb"):
        with tempfile.TemporaryDirectory() as top:
            os.chmod(top, 0o755)
            gateway = start_gateway(kind, f"{top}/gateway", ("shop",))
            server = Server(kind, f"{top}/nodes", NODES)
            try:
                compare(Drover(sys.argv[1], f"{top}/data"), gateway, server, rows)
            finally:
                gateway.stop()
                server.stop()
    print(CITUS)


if __name__ == "__main__":
    main()
