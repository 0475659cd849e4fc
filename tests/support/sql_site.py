# SPDX-License-Identifier: Apache-2.0
"""A database of any engine with drover on it, for the cases of test_sql_servers.py and test_sql_rollback.py."""
import contextlib
import json
import os
import pathlib
import shutil
import subprocess

from sql_database import Database, renew_sqlite
from harness import INNODB, SUPPORT, run_drover

BINARY_LOG = ("--log-bin=binlog", "--server-id=1")


class Site(Database):
    """A database of any dialect, and drover on it."""

    def __init__(self, kind, folder, options=()):
        if kind == "sqlite":
            self.kind, self.dialect, self.folder, self.url = kind, kind, folder, f"sqlite:{folder}"
            self.shell, self.env = ["sqlite3", "-bail", "-cmd", ".timeout 20000", folder], None
        else:
            super().__init__(kind, folder, (BINARY_LOG if kind in INNODB else ()) + options)
        self.data = folder + "-data"

    def renew(self):
        """Also removes the data folder, and every other file or server whose path begins with `folder`."""
        folder = pathlib.Path(self.folder)
        for path in folder.parent.glob(f"{folder.name}?*"):
            if path.is_symlink() or not path.is_dir():
                path.unlink()
            elif (path / "kind").exists():
                subprocess.run([SUPPORT / "sql_server.sh", "stop", path], check=True)
            else:
                shutil.rmtree(path)
        self.data = self.folder + "-data"
        if self.kind == "sqlite":
            renew_sqlite(self.folder)
        else:
            super().renew()

    def reset(self):
        """A suite creates here what each of its cases begins with."""

    def close(self):
        if self.kind != "sqlite":
            self.stop()

    def admin(self, text):
        user = "-uroot" if self.dialect == "mariadb" else "-Upostgres"
        return subprocess.run([*self.shell, user], input=text, env=self.env, stdout=subprocess.PIPE, text=True,
                              check=True).stdout

    def fill(self, table, columns, values, rows=600):
        self.sql(f"CREATE TABLE {table} ({columns}); INSERT INTO {table} WITH RECURSIVE s(n) AS"
                 f" (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < {rows}) SELECT {values} FROM s;")

    def add_trigger(self, name, table):
        """A DELETE trigger that changes nothing."""
        head = f"CREATE TRIGGER {name} AFTER DELETE ON {table} FOR EACH ROW"
        if self.dialect == "postgres":
            self.sql("CREATE OR REPLACE FUNCTION idle() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN OLD; END';"
                     f" {head} EXECUTE FUNCTION idle();")
        elif self.dialect == "mariadb":
            self.admin(f"{head} SET @seen = 1;")
        else:
            self.sql(f"{head} BEGIN SELECT 1; END;")

    def rows(self, table, where="1 = 1", columns="*"):
        return sorted(self.sql(f"SELECT {columns} FROM {table} WHERE {where};").splitlines())

    def drover(self, *args, code=0, fault=""):
        run = run_drover(self.data, *args, code=code, fault=fault)
        return run.stdout + run.stderr

    def job(self, table, where, url=None):
        shutil.rmtree(self.data, ignore_errors=True)
        return "sql", "purge", "--url", url or self.url, "--table", table, "--where", where, "--allow-scan", "--yes"

    def purge(self, table, where, *options, url=None, batch=100, **expected):
        return self.drover(*self.job(table, where, url), "--batch-max", str(batch), "--target-ms", "30000", *options,
                           **expected)

    def plan(self, table, where, *options, url=None):
        said = self.purge(table, where, *options, "--dry-run", "--json", url=url)
        return json.JSONDecoder().raw_decode(said)[0]["parts"][0]

    def items(self):
        return json.loads(run_drover(self.data, "--json", "status", "1").stdout)["items"]

    def there_and_back(self, table, where, *options, stays=None, columns="*", batch=100):
        quoted = f"`{table}`" if self.dialect == "mariadb" else f'"{table}"'
        whole, kept = self.rows(quoted, columns=columns), self.rows(quoted, stays or f"({where}) IS NOT TRUE", columns)
        assert kept != whole
        said = self.purge(table, where, *options, batch=batch)
        assert " in_ms=" not in said, said  # the log line of a retry
        assert self.rows(quoted, columns=columns) == kept
        assert self.items()["done"] == len(whole) - len(kept)
        self.drover("rollback", "1", "--yes")
        assert self.rows(quoted, columns=columns) == whole

    @contextlib.contextmanager
    def transaction(self, query):
        """An application that has run a query of one row; gives a function that sends further statements."""
        with subprocess.Popen([*self.shell, "-n"], env=self.env, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              text=True, bufsize=1) as session:
            session.stdin.write(f"BEGIN; {query};\n")
            assert session.stdout.readline()
            yield session.stdin.write
            session.communicate("COMMIT;\n")
        assert session.returncode == 0, "the application got an error"


def open_site(kind, folder):
    return Site(kind, os.path.join(folder, kind))
