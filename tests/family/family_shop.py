# SPDX-License-Identifier: Apache-2.0
"""A database of any kind, a shop of six tables in it, and an application that uses the shop."""
import collections
import contextlib
import json
import pathlib
import random
import re
import subprocess
import sys
import tempfile
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from sql_database import Database, renew_sqlite  # noqa: E402
from sql_wire import SqlError, Sqlite  # noqa: E402
from harness import start_command  # noqa: E402

# Table, parent, and rows for each user: 20 with the user's own.
CHILDREN = [("orders", "users", 3), ("items", "orders", 9), ("payments", "orders", 3), ("sessions", "users", 3),
            ("addresses", "users", 1)]
ERROR_KINDS = {1452: "foreign key", "23503": "foreign key", "SQLITE_CONSTRAINT_FOREIGNKEY": "foreign key",
               1213: "deadlock"}


def for_mysql(statement):
    """Moves each REFERENCES into a FOREIGN KEY clause, because MySQL ignores it after a column."""
    if not statement.lstrip().startswith("CREATE TABLE"):
        return statement
    return re.sub(r"\b(\w+) (int|varchar\(\d+\))( UNIQUE| NOT NULL)? REFERENCES",
                  r"\1 \2\3, FOREIGN KEY (\1) REFERENCES", statement)


class Site:
    def __init__(self, program, kind, folder, options=()):
        self.program, self.kind, self.folder = program, kind, folder
        self.server = None if kind == "sqlite" else Database(kind, f"{folder}/server", options)
        self.dialect = self.server.dialect if self.server else kind
        self.database = {"mariadb": "drover", "postgres": "public", "sqlite": "main"}[self.dialect]
        self.url = self.server.url if self.server else f"sqlite:{folder}/app.db"
        if kind == "mysql":  # its TLS would hide statements from proxies, and costs more than most cases
            self.url += "?sslmode=disable"
        self.db, self.tables = None, []

    def connect(self):
        return self.server.connect() if self.server else Sqlite(f"{self.folder}/app.db", 300)

    def statements(self, text):
        return [for_mysql(part) if self.kind == "mysql" else part for part in text.split(";")]

    def as_root(self, text):
        """MariaDB and MySQL only."""
        with contextlib.closing(self.server.connect("root")) as root:
            return [root.query(statement) for statement in self.statements(text)][-1]

    @contextlib.contextmanager
    def may_skip_checks(self):
        """PostgreSQL only."""
        with contextlib.closing(self.server.connect("postgres")) as admin:
            admin.query("GRANT SET ON PARAMETER session_replication_role TO drover")
            try:
                yield
            finally:
                admin.query("REVOKE SET ON PARAMETER session_replication_role FROM drover")

    def url_through(self, proxy):
        return self.url.replace(f":{self.server.port}/", f":{proxy.port}/")

    def close(self):
        if self.db:
            self.db.close()
        if self.server:
            self.server.stop()

    def forget(self):
        """A new data folder, so that the next operation is number 1."""
        self.data = tempfile.mkdtemp(dir=self.folder)

    def renew(self):
        if self.db:
            self.db.close()
        if self.server:
            self.server.renew()
        else:
            renew_sqlite(f"{self.folder}/app.db")

    def reset(self):
        self.db = self.connect()
        if self.kind == "sqlite":
            self.sql("PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF")
        elif self.kind == "mysql":  # its default character set depends on the build
            self.sql("ALTER DATABASE drover CHARSET utf8mb4; USE drover")
        self.tables = []
        self.forget()

    def sql(self, text):
        self.tables += re.findall(r"CREATE TABLE (\S+)", text)
        return [self.db.query(statement) for statement in self.statements(text)][-1]

    def numbers(self, text):
        return sorted(int(row[0]) for row in self.sql(text))

    def insert(self, table, rows):
        def literal(value):
            text = str(value).replace("'", "''").replace("\\", "\\\\" if self.dialect == "mariadb" else "\\")
            return "NULL" if value is None else f"'{text}'"
        self.db.query(f"INSERT INTO {table} VALUES " + ",".join(f"({','.join(map(literal, row))})" for row in rows))

    def content(self):
        return {t: sorted(map(tuple, self.sql(f"SELECT * FROM {t}")), key=repr) for t in self.tables}

    def start(self, *words, **env):
        return start_command([self.program, "--data", self.data, *words], variables=env)

    @staticmethod
    def finish(process, code=0):
        try:
            out, errors = process.communicate(timeout=600)
        finally:
            process.kill()
        assert process.returncode == code, f"{process.args[3:]}: exit {process.returncode}\n{errors[-1500:]}"
        return out if code == 0 else errors

    def drover(self, *words, code=0, **env):
        return self.finish(self.start(*words, **env), code)

    def purge(self, *words, **more):
        return self.drover("sql", "purge", "--url", self.url, "--yes", *words, **more)

    def report(self):
        return json.loads(self.drover("report", "1", "--json"))

    def counts(self):
        """Of operation 1's rollback: undone, conflicts, misfits and damaged."""
        items = json.loads(self.drover("status", "1", "--json"))["items"]
        return tuple(items[name] for name in ("undone", "conflicts", "misfits", "damaged"))

    def listed(self):
        return [json.loads(line) for path in pathlib.Path(self.data).rglob("conflicts.jsonl")
                for line in path.read_text().splitlines() if line.strip()]


def create_shop(site, users, rule="CASCADE"):
    """The users with odd numbers have left."""
    def series(count):
        if site.server:
            return site.server.series(count)
        return f"(WITH s(seq) AS (SELECT 1 UNION ALL SELECT seq + 1 FROM s LIMIT {count}) SELECT * FROM s)"
    note = "printf('%032d', seq)" if site.kind == "sqlite" else "lpad(concat(seq), 32, '0')"
    site.sql("CREATE TABLE users (id integer PRIMARY KEY, has_left int, note varchar(40));"
             f"INSERT INTO users SELECT seq, seq % 2, {note} FROM {series(users)}")
    for table, parent, each in CHILDREN:
        key = f"FOREIGN KEY (parent) REFERENCES {parent} (id) ON DELETE {rule}"
        inline = "" if site.dialect == "postgres" else ", " + key
        site.sql(f"CREATE TABLE {table} (id integer PRIMARY KEY, parent int NOT NULL, note varchar(40){inline});"
                 f"INSERT INTO {table} SELECT seq, (seq - 1) % {users * (3 if parent == 'orders' else 1)} + 1, {note} "
                 f"FROM {series(users * each)}")
        if site.dialect != "mariadb":
            site.sql(f"CREATE INDEX {table}_parent ON {table} (parent)")
        if not inline:
            site.sql(f"ALTER TABLE {table} ADD {key}")


def kind_of(error):
    return ERROR_KINDS.get(error.code, str(error))


class Application(threading.Thread):
    """Signs up, orders and deletes while its `with` block lasts. It orders for users who have left, too."""

    def __init__(self, site, users, first_id=10 ** 8):
        super().__init__()
        self.db, self.users, self.number = site.connect(), users, first_id
        if site.kind == "sqlite":
            self.db.query("PRAGMA foreign_keys = ON")
        self.random = random.Random(first_id)
        self.ending = threading.Event()
        self.ms, self.orders, self.errors = [], [], collections.Counter()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.ending.set()
        self.join()
        self.db.close()

    def attempt(self, *statements):
        start = time.monotonic()
        try:
            for statement in ("BEGIN", *statements, "COMMIT"):
                self.db.query(statement)
            return True
        except SqlError as error:
            self.db.query("ROLLBACK")
            self.errors[kind_of(error)] += 1
            return False
        finally:
            self.ms.append((time.monotonic() - start) * 1000)

    def run(self):
        while not self.ending.wait(0.005) or not self.orders:
            n = self.number = self.number + 1
            user = self.random.randint(1, self.users)
            self.attempt(f"INSERT INTO users VALUES ({n}, 0, 'new')")
            if self.attempt(f"INSERT INTO orders VALUES ({n}, {user}, 'new')",
                            f"INSERT INTO items VALUES ({n}, {n}, 'new')"):
                self.orders.append(n)
            self.attempt(f"DELETE FROM sessions WHERE id = {user}")

    def __str__(self):
        ms = sorted(self.ms)
        return (f"{len(ms)} transactions, p50 {ms[len(ms) // 2]:.1f} ms, p99 {ms[len(ms) * 99 // 100]:.1f} ms, "
                f"max {ms[-1]:.0f} ms, errors {dict(self.errors)}")


class Backup:
    """A copy of the stopped server's files."""

    def __init__(self, site):
        self.site = site
        self.path = f"{site.server.folder}/data" if site.server else f"{site.folder}/app.db"
        self.while_stopped("halt", f"cp -a {self.path} {self.path}.backup")

    def restore(self):
        self.while_stopped("crash", f"rm -r {self.path} && mv {self.path}.backup {self.path}")

    def while_stopped(self, how, command):
        def control(verb):
            if self.site.server:
                self.site.server.tell(verb)
        self.site.db.close()
        control(how)
        subprocess.run(command, shell=True, check=True)
        control("again")
        self.site.db = self.site.connect()
        self.site.db.query("USE drover" if self.site.dialect == "mariadb" else "SELECT 1")
