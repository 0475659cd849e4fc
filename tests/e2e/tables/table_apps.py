# SPDX-License-Identifier: Apache-2.0
"""Applications for tests of sharded tables: with the Python client, or with plain SQL at a front."""
import sqlite3
import sys
import threading
import time
import urllib.parse

from table_lib import HERE
from shard_nodes import Server

sys.path.append(str(HERE.parents[2] / "clients"))
import drover_table  # noqa: E402

SPIDER = ("--plugin-load-add=ha_spider", "--spider-conn-recycle-mode=1", "--thread-cache-size=0")


class Connection:
    """As much of the DB-API as the client needs, over the tests' own wire clients."""

    def __init__(self, node):
        self.link, self.is_open = node.connect(), False

    def cursor(self):
        if not self.is_open:
            self.link.query("BEGIN")
        self.is_open = True
        return Cursor(self.link)

    def commit(self, word="COMMIT"):
        self.is_open = False
        self.link.query(word)

    def rollback(self):
        self.commit("ROLLBACK")

    def close(self):
        self.link.close()


class Cursor:
    def __init__(self, link):
        self.link, self.description = link, None

    def execute(self, sql, parameters=()):
        self.description = self.link.query(sql % tuple(parameters))

    def fetchall(self):
        return self.description

    def close(self):
        pass


def client(case, give_up_seconds=100, fetch_map=None):
    def connect(record):
        node = case.nodes.by_name(record["name"])
        if node.kind == "sqlite":
            return sqlite3.connect(f"file:{node.path}?mode=rw", uri=True, timeout=0.1, check_same_thread=False)
        return Connection(node)
    fetch_map = fetch_map or drover_table.folder_map(case.drover.data, case.TABLE, case.drover.program)
    return drover_table.Table(fetch_map, connect, give_up_seconds)


def put(case, table, key, value):
    row = f"INTO {{shard}} (id, v) VALUES ({key}, '{value}')"
    table.write(key, f"INSERT {row} ON CONFLICT (id) DO UPDATE SET v = excluded.v" if case.kind == "postgres"
                else f"REPLACE {row}")


def admin_url(server, database):
    user = "mysql://root" if server.kind == "mariadb" else "postgres://postgres"
    return f"{user}:{urllib.parse.quote(server.password, safe='')}@127.0.0.1:{server.port}/{database}"


def start_gateway(kind, folder, databases):
    return Server(kind, folder, databases, *(SPIDER if kind == "mariadb" else []))


class Application(threading.Thread):
    """Writes a row and reads it back, about 40 times a second. It never repeats a call."""

    def __init__(self, write, read, first_key):
        super().__init__(daemon=True)
        self.write, self.read, self.key = write, read, first_key
        self.acknowledged, self.missed, self.errors, self.seconds = set(), [], {}, []
        self.is_ending = threading.Event()
        self.start()

    def run(self):
        while not self.is_ending.wait(0.02):
            self.key += 1
            begin = time.monotonic()
            try:
                self.write(self.key)
                self.acknowledged.add(self.key)
                if self.read(self.key) != [("x",)]:
                    self.missed.append(self.key)
            except Exception as error:
                self.errors[self.key] = str(error)
            self.seconds.append(time.monotonic() - begin)

    def stop(self):
        self.is_ending.set()
        self.join()


def latencies(seconds):
    ms = sorted(s * 1000 for s in seconds)
    return f"p50 {ms[len(ms) // 2]:.2f} ms, p99 {ms[len(ms) * 99 // 100]:.2f} ms, longest {ms[-1]:.0f} ms"
