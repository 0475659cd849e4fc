# SPDX-License-Identifier: Apache-2.0
"""The stores of test_nightly_cron_job.py. Each holds its data twice: drover purges one copy, the store's own DELETE the
other.

Items whose fate depends on the very second (those that expire or are backdated during the run) have no twin.
They are "racing" items: due before the run means gone, not due after the run means kept.
"""
import datetime
import itertools
import os
import subprocess
import time

import redis_tool
import sql_database
import sql_wire
from ports import reserve_port

KEEP = datetime.timedelta(days=2)


def literal(moment):
    return moment.strftime("'%Y-%m-%d %H:%M:%S'")


class Table:
    """Events with a local time without zone, as most applications store it. Racing rows have negative ids."""

    def __init__(self):
        self.ids = itertools.count(1)

    def query(self, text):
        return self.session.query(text)

    def begin_week(self, zone):
        self.set_zone(zone)
        self.session, self.writer = self.connect(), self.connect()
        for table in "events", "twin":
            self.session.query(f"DROP TABLE IF EXISTS {table}")
            self.session.query(f"CREATE TABLE {table} (id BIGINT PRIMARY KEY, created {self.time_type} NOT NULL,"
                               " views INT NOT NULL)")
        self.session.query("CREATE INDEX by_time ON events (created)")

    def record(self, moments):
        rows = ", ".join(f"({next(self.ids)}, {literal(at)}, 0)" for at in moments)
        for table in "events", "twin":
            self.writer.query(f"INSERT INTO {table} VALUES {rows}")

    def record_racing(self, moments):
        rows = ", ".join(f"({-next(self.ids)}, {literal(at)}, 0)" for at in moments)
        self.writer.query(f"INSERT INTO events VALUES {rows}")

    def touch(self, now, turn):
        for table in "events", "twin":
            self.writer.query(f"UPDATE {table} SET views = views + 1 WHERE id % 97 = {turn}")

    def racing(self):
        return {row[0] for row in self.query("SELECT id FROM events WHERE id < 0")}

    def racing_due(self, now):
        return {row[0] for row in self.query(f"SELECT id FROM events WHERE id < 0 AND {self.due}")}

    def racing_valid(self, now):
        """Racing rows that the database still calls valid, from the copy made by remember_racing."""
        return {row[0] for row in self.query(f"SELECT id FROM remembered WHERE NOT ({self.due})")}

    def remember_racing(self):
        self.session.query("DROP TABLE IF EXISTS remembered")
        self.session.query("CREATE TABLE remembered AS SELECT * FROM events WHERE id < 0")

    def forget_racing(self):
        self.session.query("DELETE FROM events WHERE id < 0")

    def cron_line(self, now):
        return ["sql", "purge", "--url", self.url, "--table", "events", "--where", self.due]

    def delete_from_twin(self, now):
        self.query(f"DELETE FROM twin WHERE {self.due}")

    def content(self, is_twin):
        return set(map(tuple, self.session.query(f"SELECT * FROM {'twin' if is_twin else 'events'} WHERE id > 0")))


class Server(Table):
    def __init__(self, folder):
        super().__init__()
        self.server = sql_database.Database(self.kind, folder / "server")
        self.url = self.server.url

    def connect(self):
        return self.client(self.server.port, "drover", "drover", self.server.password)

    def stop(self):
        self.server.stop()


class MariaDb(Server):
    kind, client, database, time_type = "mariadb", sql_wire.MariaDb, "drover", "DATETIME"
    due = "created < NOW() - INTERVAL 2 DAY"

    def set_zone(self, zone):
        root = self.client(self.server.port, "mysql", "root", self.server.password)
        self.server.load_zone(zone)
        root.query(f"SET GLOBAL time_zone = '{zone}'")
        root.close()


class MySql(MariaDb):
    kind = "mysql"


class Postgres(Server):
    kind, client, database, time_type = "postgres", sql_wire.Postgres, "public", "timestamp"
    due = "created < now() - interval '2 days'"

    def set_zone(self, zone):
        self.server.sql(f"ALTER DATABASE drover SET timezone = '{zone}'")


class PgBouncer(Postgres):
    kind = "pgbouncer-transaction"

    def set_zone(self, zone):
        """The pool keeps its connections, and tells its clients the zone of the first one."""
        super().set_zone(zone)
        for verb in "crash", "again":
            subprocess.run([sql_database.HERE / "sql_server.sh", verb, self.server.folder / "pool"], check=True,
                           stdout=subprocess.DEVNULL)


class Sqlite(Table):
    database, time_type = "main", "DATETIME"
    due = "created < datetime('now', 'localtime', '-2 days')"

    def __init__(self, folder):
        super().__init__()
        self.path = folder / "app.db"
        self.url = f"sqlite:{self.path}"
        self.query("PRAGMA journal_mode = WAL")

    def query(self, text):
        """Runs in the shell, because only child processes see the moved clock."""
        out = subprocess.check_output(["sqlite3", "-cmd", ".timeout 60000", self.path, text], text=True)
        return [line.split("|") for line in out.splitlines()]

    def connect(self):
        session = sql_wire.Sqlite(str(self.path), 60)
        session.query("PRAGMA synchronous = OFF")
        return session

    def set_zone(self, zone):
        os.environ["TZ"] = zone

    def stop(self):
        """There is no server."""


class Redis:
    """Counters per UTC day, with lifetime totals. The twin is database 1; racing keys have their own metrics."""

    PREFIX = "stats/{service:1006}/cinstance:app/metric:"

    def __init__(self, folder):
        self.port = reserve_port()
        # No key expires, so the server keeps the real clock.
        self.server = subprocess.Popen(
            ["redis-server", "--port", str(self.port), "--bind", "127.0.0.1", "--save", "", "--dir", folder],
            env=dict(os.environ, LD_PRELOAD=""), stdout=subprocess.DEVNULL)
        self.copies = [self.connect(0), self.connect(1)]
        self.ids = itertools.count(1)

    def connect(self, database):
        limit = time.monotonic() + 60
        while self.server.poll() is None and time.monotonic() < limit:
            try:
                client = redis_tool.Redis(self.port)
                client.call("SELECT", database)
                return client
            except OSError:
                time.sleep(0.05)
        self.stop()
        raise RuntimeError("redis-server did not start")

    @staticmethod
    def day(moment):
        return moment.astimezone(datetime.timezone.utc).strftime("%Y%m%d")

    def last_day(self, now):
        return self.day(now - KEEP - datetime.timedelta(days=1))

    def due_of(self, keys, now):
        return {key for key in keys if b"/day:" in key and key[-8:].decode() <= self.last_day(now)}

    def begin_week(self, zone):
        os.environ["TZ"] = zone
        self.copies[0].call("FLUSHALL")

    def record(self, moments):
        for copy in self.copies:
            copy.many([("INCR", f"{self.PREFIX}m{at.hour}/{period}")
                       for at in moments for period in ("eternity", f"day:{self.day(at)}")])

    def record_racing(self, moments):
        self.copies[0].many([("INCR", f"{self.PREFIX}racing{next(self.ids)}/day:{self.day(at)}") for at in moments])

    def touch(self, now, turn):
        for copy in self.copies:
            copy.call("SET", f"{self.PREFIX}m{turn}/day:{self.last_day(now)}", turn, "XX")

    def racing(self):
        return {key for key in self.copies[0].keys() if b"racing" in key}

    def racing_due(self, now):
        return self.due_of(self.racing(), now)

    def racing_valid(self, now):
        return self.remembered - self.due_of(self.remembered, now)

    def remember_racing(self):
        self.remembered = self.racing()

    def forget_racing(self):
        self.copies[0].many([("DEL", key) for key in self.racing()])

    def cron_line(self, now):
        return ["redis", "purge-stats", "--url", f"redis://127.0.0.1:{self.port}", "--service", "1006",
                "--from", "2030-01-01", "--to", self.last_day(now), "--allow-scan"]

    def delete_from_twin(self, now):
        self.copies[1].many([("DEL", key) for key in self.due_of(self.copies[1].keys(), now)])

    def content(self, is_twin):
        copy = self.copies[is_twin]
        keys = [key for key in copy.keys() if b"racing" not in key]
        return set(zip(keys, copy.call("MGET", *keys)))

    def stop(self):
        self.server.kill()
        self.server.wait()


STORES = {"mariadb": MariaDb, "postgres": Postgres, "sqlite": Sqlite, "redis": Redis, "mysql": MySql,
          "pgbouncer": PgBouncer}
