# SPDX-License-Identifier: Apache-2.0
"""A database with legal holds, for the cases of test_legal_holds_sql.py and test_legal_holds_after_changes.py."""
import contextlib
import json
import os
import shutil

from sql_site import Site


class HoldSite(Site):
    def reset(self):
        shutil.rmtree(self.data, ignore_errors=True)

    def json(self, *args, code=0):
        return json.JSONDecoder().raw_decode(self.drover("--json", *args, code=code))[0]

    def hold(self, name, table, where=None, *options, url=None, code=0):
        args = ["legal-hold", "add", name, "--url", url or self.url, "--note", "case 17", *options]
        args += (["--table", table] if table else []) + (["--where", where] if where else [])
        return self.drover(*args, code=code) if code else self.json(*args)

    def job(self, table, where, url=None):
        return "sql", "purge", "--url", url or self.url, "--table", table, "--where", where, "--allow-scan", "--yes"

    def summary(self, table, where, *options):
        return self.json(*self.job(table, where), *options, "--dry-run")

    def ids(self, table, where="1 = 1"):
        return sorted(map(int, self.rows(table, where, "id")))

    def drop(self, table, code=0):
        return self.drover("sql", "purge", "--url", self.url, "--table", table, "--mode", "drop", "--irreversible",
                           "--grace-period", "0", "--yes", code=code)

    def schema(self, name):
        """Makes another schema or database, and gives a URL whose sessions begin there."""
        if self.kind == "postgres":
            self.sql(f"CREATE SCHEMA {name};")
            return f"{self.url}?options=-c%20search_path%3D{name}"
        self.admin(f"CREATE DATABASE {name}; GRANT ALL ON {name}.* TO drover@'%';")
        return f"{self.url.rpartition('/')[0]}/{name}"

    @contextlib.contextmanager
    def zone(self, named="Asia/Tokyo"):
        """New sessions begin nine hours east of UTC, or on PostgreSQL in the named zone."""
        if self.kind == "sqlite":
            yield
            return
        change = "ALTER ROLE drover SET TimeZone = '{}';" if self.kind == "postgres" else "SET GLOBAL time_zone = '{}';"
        self.admin(change.format(named if self.kind == "postgres" else "+09:00"))
        try:
            yield
        finally:
            self.admin(change.format("UTC" if self.kind == "postgres" else "+00:00"))

    def trigger(self, name, event, table, statement):
        if self.kind == "postgres":
            self.sql(f"CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {statement}; RETURN NULL;"
                     f" END $$; CREATE CONSTRAINT TRIGGER {name.rpartition('.')[2]} AFTER {event} ON {table}"
                     f" INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION {name}();")
        elif self.kind == "sqlite":
            self.sql(f"CREATE TRIGGER {name} AFTER {event} ON {table} BEGIN {statement}; END;")
        else:
            self.admin(f"CREATE TRIGGER {name} AFTER {event} ON {table} FOR EACH ROW {statement};")

    def accounts(self, table, rows=600):
        self.fill(table, "id INT PRIMARY KEY, account INT", "n, n % 10", rows)

    def shop(self, p):
        """Ten accounts with five orders each. Every order has two items and a note."""
        self.fill(f"{p}_accounts", "id INT PRIMARY KEY", "n", 10)
        self.fill(f"{p}_orders", f"id INT PRIMARY KEY, account INT, FOREIGN KEY (account) REFERENCES {p}_accounts(id)"
                  " ON DELETE CASCADE", "n, n % 10 + 1", 50)
        self.fill(f"{p}_items", f"id INT PRIMARY KEY, ord INT, FOREIGN KEY (ord) REFERENCES {p}_orders(id)"
                  " ON DELETE CASCADE", "n, n % 50 + 1", 100)
        self.fill(f"{p}_notes", f"id INT PRIMARY KEY, ord INT, FOREIGN KEY (ord) REFERENCES {p}_orders(id)"
                  " ON DELETE SET NULL", "n, n", 50)


def open_site(kind, folder):
    return HoldSite(kind, os.path.join(folder, kind))
