#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What a front costs: bench_front.py BUILD [ROWS]

One client inserts ROWS rows one by one, reads each by its key and counts them: through a front with 8 shards on
4 nodes (databases of one other server), and on a plain table in the front's own database."""
import os
import pathlib
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests" / "e2e"))
from table_apps import Server, admin_url, latencies, start_gateway  # noqa: E402
from table_lib import Drover  # noqa: E402

COLUMNS = "id BIGINT PRIMARY KEY, v VARCHAR(60)"
NODES = ("n1", "n2", "n3", "n4")


def measure(link, statement, count):
    seconds = []
    for key in range(count):
        begin = time.perf_counter()
        link.query(statement.format(key=key))
        seconds.append(time.perf_counter() - begin)
    return f"{count / sum(seconds):7.0f}/s, {latencies(seconds)}"


def compare(drover, gateway, server, rows):
    nodes = [word for name in NODES for word in ("--node", admin_url(server, name))]
    drover.must("table", "create", "front", "--columns", COLUMNS, "--shards", 8, "--rf", 1, "--yes", *nodes,
                "--front", admin_url(gateway, "shop"))
    link = gateway.connect("shop", is_admin=True)
    link.query(f"CREATE TABLE plain ({COLUMNS})")
    if gateway.kind == "postgres":
        link.query("SET enable_partitionwise_aggregate = on")
    for name, statement, count in (("insert", "INSERT INTO %s VALUES ({key}, 'x')", rows),
                                   ("read", "SELECT v FROM %s WHERE id = {key}", rows),
                                   ("count", "SELECT count(*) FROM %s", 20)):
        for table in ("plain", "front"):
            print(f"{gateway.kind:8} {name:6} {table}: {measure(link, statement % table, count)}", flush=True)
    if link.query("SELECT count(*) FROM front") != [(str(rows),)]:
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


if __name__ == "__main__":
    main()
