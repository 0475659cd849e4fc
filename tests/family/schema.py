# SPDX-License-Identifier: Apache-2.0
"""Loads a file of schemas/ with random rows, and works out what its purge must leave.

A file has the tables, lines "-- purge: OPTIONS", and the same deletion in plain SQL, which runs on a copy in SQLite.
Each file names the source of its tables, keys and ON DELETE rules. Most other tables and columns are left out,
types are simplified, and dates are plain numbers."""
import pathlib
import random
import re
import shlex
import sqlite3

ROWS = 60
FOREIGN_KEY = re.compile(r"(,\s+FOREIGN KEY \([^)]*\))? REFERENCES \w+ \([^)]*\)( ON DELETE (SET )?\w+)?")


class Schema:
    def __init__(self, name):
        text = (pathlib.Path(__file__).parent / "schemas" / f"{name}.sql").read_text()
        definition, *options, deletion = re.split(r"-- purge:(.*)\n", text)
        self.options = ["--with-children", *shlex.split("".join(options))]
        self.copy = sqlite3.connect(":memory:")
        self.copy.executescript(definition)
        self.tables = dict(self.copy.execute("SELECT name, sql FROM sqlite_master WHERE type = 'table'"))
        self.random = random.Random(name)
        for table in self.tables:
            self.fill(table)
        self.before = self.content()
        self.copy.executescript(deletion)
        self.after = self.content()
        self.deleted = {t: n for t in self.tables if (n := len(self.before[t]) - len(self.after[t]))}

    def content(self):
        return {t: sorted((tuple(None if v is None else str(v) for v in row)
                           for row in self.copy.execute(f"SELECT * FROM {t}")), key=repr) for t in self.tables}

    def keys(self, table):
        return self.copy.execute('SELECT group_concat("from"), "table", group_concat("to"), on_delete '
                                 "FROM pragma_foreign_key_list(?) GROUP BY id", [table]).fetchall()

    def value(self, number, kind, is_required, default, is_key):
        if default and self.random.random() < 0.7:
            return default.strip("'")
        if not is_required and not is_key and self.random.random() < 0.3:
            return None
        number = number if is_key else self.random.randint(1, ROWS)
        return number if "int" in kind.lower() else f"it's \\ é? {number}"

    def fill(self, table):
        columns = self.copy.execute(f"PRAGMA table_info({table})").fetchall()
        for number in range(1, ROWS + 1):
            row = {name: self.value(number, *facts) for _, name, *facts in columns}
            for own, parent, theirs, _ in sorted(self.keys(table), key=lambda key: len(key[0])):  # the widest wins
                if "," in own:
                    parents = self.copy.execute(f"SELECT {theirs} FROM {parent}").fetchall()
                    row.update(zip(own.split(","), self.random.choice(parents)))
            self.copy.execute(f"INSERT OR IGNORE INTO {table} VALUES ({','.join('?' * len(row))})", [*row.values()])

    def load(self, site):
        """Servers get their foreign keys last, because of cycles."""
        for table, definition in self.tables.items():
            definition = definition.replace('"', "`") if site.dialect == "mariadb" else definition
            site.sql(definition if site.kind == "sqlite" else FOREIGN_KEY.sub("", definition))
            site.insert(table, self.before[table])
        for table in self.tables if site.kind != "sqlite" else ():
            keys = ["ADD FOREIGN KEY (%s) REFERENCES %s (%s) ON DELETE %s" % key for key in self.keys(table)]
            if keys:
                site.sql(f"ALTER TABLE {table} {', '.join(keys)}")
        return self
