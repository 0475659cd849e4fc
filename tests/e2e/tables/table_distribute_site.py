# SPDX-License-Identifier: Apache-2.0
"""For tests of `table distribute`: a server with the application's database and two nodes, and writers."""
import contextlib
import os
import random
import tempfile
import threading

from table_apps import SPIDER, admin_url
from table_lib import Drover
from table_steps import YES
from shard_nodes import BOOKKEEPING, HELPERS, TABLES, Server
from harness import ROUTER_LIMITS, must, until

DATABASES = ("shop", "n1", "n2")
# A loaded machine may need longer for a switch than the default allows.
PATIENT = ("--write-pause-ms", 20000)
SERVERS = {"postgres": "SELECT srvname FROM pg_foreign_server", "mariadb": "SELECT Server_name FROM mysql.servers"}
IS_FRONT = {"postgres": "SELECT 1 FROM pg_class WHERE oid = '{}'::regclass AND relkind = 'p'",
            "mariadb": "SELECT 1 FROM information_schema.TABLES WHERE ENGINE = 'SPIDER' AND TABLE_NAME = '{}'"}


def start_server(kind, top, *more):
    os.chmod(top, 0o755)
    options = (*SPIDER, "--spider-same-server-link=1") if kind == "mariadb" else (
        "-c", "deadlock_timeout=1s", "-c", "max_connections=200")
    return Server(kind, os.path.join(top, kind), (), *options, *more)


class Site:
    """Empty databases and a new data folder. The account "drover" plays the application."""

    def __init__(self, build, server, top):
        self.server, self.kind = server, server.kind
        self.dir = tempfile.mkdtemp(dir=top)
        self.drover = Drover(build, os.path.join(self.dir, "data"))
        self.writers = []
        for name in DATABASES:
            force = " WITH (FORCE)" if self.kind == "postgres" else ""
            self.ask(f"DROP DATABASE IF EXISTS {name}{force}", f"CREATE DATABASE {name}", database="drover")
        for (name,) in self.ask(SERVERS[self.kind]):
            self.ask(f"DROP SERVER {name}")

    def close(self):
        for writer in self.writers:
            writer.stop()

    def ask(self, *statements, database="shop", is_admin=True):
        with contextlib.closing(self.server.connect(database, is_admin)) as link:
            return [link.query(one) for one in statements][-1]

    def url(self, database):
        return admin_url(self.server, database)

    def nodes(self, names=DATABASES[1:]):
        return [word for name in names for word in ("--node", f"{name}={self.url(name)}")]

    def distribute(self, table, *accepted, shards=2, hold="0s", nodes=DATABASES[1:], limits=ROUTER_LIMITS):
        accepted += (*limits, "upserts")
        return ("table", "distribute", table, "--url", self.url("shop"), *self.nodes(nodes), "--shards", shards,
                "--grace-period", hold, *PATIENT, *YES, *(word for name in accepted for word in ("--accept", name)))

    @staticmethod
    def undistribute(table, hold="0s"):
        return ("table", "undistribute", table, "--grace-period", hold, *PATIENT, *YES)

    def is_front(self, table):
        return bool(self.ask(IS_FRONT[self.kind].format(table)))

    def check_tidy(self):
        """Nothing of drover is left but its empty notes."""
        must(not self.drover.tables(), "the catalog still has a table")
        for database in DATABASES:
            tables = {row[0] for row in self.ask(TABLES[self.kind], database=database)}
            left = {name for name in tables - BOOKKEEPING if database != "shop" or "drover" in name or "_dr_" in name}
            left |= {row[0] for row in self.ask(HELPERS[self.kind], database=database) if "drover" in row[0]}
            if "drover_shards" in tables:
                left |= set(self.ask("SELECT name, role FROM drover_shards", database=database))
            must(not left, f"left in {database}: {left}")
        must(not self.ask(SERVERS[self.kind]), "foreign servers are left")

    @staticmethod
    def until(what, seconds=30, pause=0.02):
        until(what, seconds, pause)


class Writer(threading.Thread):
    """Changes rows of its own in `users` over one connection, with transactions and a prepared statement. It repeats
    nothing, and stops at the first error."""

    def __init__(self, site, seed):
        super().__init__(daemon=True)
        self.kind, self.link, self.random = site.kind, site.server.connect("shop"), random.Random(seed)
        self.rows, self.numbers, self.error, self.rounds = {}, [], None, 0
        self.is_ending, self.is_between = threading.Event(), threading.Lock()
        self.link.query("PREPARE fetch_row AS SELECT * FROM users WHERE id = $1" if self.kind == "postgres" else
                        "PREPARE fetch_row FROM 'SELECT * FROM users WHERE id = ?'")
        site.writers.append(self)
        self.start()

    def read(self, key):
        found = self.link.query(f"EXECUTE fetch_row ({key})" if self.kind == "postgres" else
                                f"EXECUTE fetch_row USING {key}")
        must([row[1] for row in found] == [self.rows[key]], f"row {key} is {found}, not {self.rows[key]}")

    def change(self):
        key = self.random.choice(list(self.rows)) if self.rows else None
        self.link.query("BEGIN")
        if key and self.kind == "postgres":  # on MariaDB, a waiting lock makes this order a deadlock
            self.read(key)
        insert = "INSERT INTO users (v) VALUES (1)"
        new = self.link.query(f"{insert} RETURNING id" if self.kind == "postgres" else insert)
        self.numbers.append((new or self.link.query("SELECT LAST_INSERT_ID()"))[0][0])
        self.rows[self.numbers[-1]] = "1"
        if key and self.random.random() < 0.3:
            self.link.query(f"DELETE FROM users WHERE id = {key}")
            del self.rows[key]
        elif key:
            self.link.query(f"UPDATE users SET v = v + 1 WHERE id = {key}")
            self.rows[key] = str(int(self.rows[key]) + 1)
        self.link.query("COMMIT")
        self.read(self.numbers[-1])

    def run(self):
        try:
            while not self.is_ending.wait(0.03):
                with self.is_between:
                    self.change()
                    self.rounds += 1
        except Exception as error:
            self.error = error
        finally:
            self.link.close()

    def stop(self):
        self.is_ending.set()
        self.join()


def check_writers(site, base):
    """After a few more writes, the table has exactly what was acknowledged, and no number was given out twice."""
    for writer in site.writers:
        wanted = writer.rounds + 3
        site.until(lambda w=writer, n=wanted: w.error or w.rounds >= n, 120)
        must(writer.error is None, f"a writer got an error: {writer.error}")
    with contextlib.ExitStack() as stack:
        rows, numbers = dict(base), list(base)
        for writer in site.writers:
            stack.enter_context(writer.is_between)
            rows.update(writer.rows)
            numbers += writer.numbers
        found = site.ask("SELECT id, v FROM users")
    must(sorted(found) == sorted(rows.items()), f"rows differ: {sorted(set(found) ^ set(rows.items()))[:6]}")
    must(len(numbers) == len(set(numbers)), "a number was given out twice")
