# SPDX-License-Identifier: Apache-2.0
"""A cold tier as an analyst sees it: through DuckDB, and the view that drover prints."""
import json
import pathlib

from harness import run_drover, same
from parquet_readers import duckdb

NO_PERIOD = "__HIVE_DEFAULT_PARTITION__"


def change_type(site, table, column, declared):
    if site.kind == "sqlite":
        return (f"ALTER TABLE {table} RENAME {column} TO old; ALTER TABLE {table} ADD {column} {declared};"
                f" UPDATE {table} SET {column} = old; ALTER TABLE {table} DROP old;")
    if site.kind == "postgres":
        return f"ALTER TABLE {table} ALTER {column} TYPE {declared} USING {column}::{declared};"
    return f"ALTER TABLE {table} MODIFY {column} {declared};"


class Lake:
    """The tier of a site, in a folder. Unlike the site's own purges, these share one data folder."""

    def __init__(self, site, place=None):
        self.site, self.folder = site, pathlib.Path(f"{site.folder}-lake")
        self.place = place or str(self.folder)
        self.data, self.options = site.data, ()  # for every command

    def run(self, *words, **how):
        return run_drover(self.data, *self.options, *words, **how).stdout

    def ask(self, *words, **how):
        return json.loads(self.run("--json", *words, **how))

    def job(self, table, where):
        return ("sql", "purge", "--url", self.site.url, "--table", table, "--where", where, "--allow-scan", "--yes",
                "--allow-all", "--tier-to", self.place)

    def purge(self, table, where, *options, batch=100, **how):
        self.run(*self.job(table, where), "--batch-max", batch, *options, **how)

    def warnings(self, table, where):
        return [warning["code"] for warning in self.ask(*self.job(table, where), "--dry-run")["warnings"]]

    def fetch(self):
        """Brings the files into `folder`, if they are elsewhere."""

    def files(self, table):
        return sorted((self.folder / table).rglob("*.parquet"))

    def query(self, text):
        views = self.run("tier", "--sql", "duckdb")
        self.fetch()
        return duckdb(views.replace(self.place, str(self.folder)) + text)

    def rows(self, table, columns):
        """As the site's rows(), for values that the database and DuckDB print alike."""
        self.fetch()
        if not self.files(table):
            return []
        separator = "|" if self.site.kind == "sqlite" else "\t"
        return [separator.join(map(str, row)) for row in self.query(f"SELECT {columns} FROM {table}")]

    def check(self, table, columns, twin):
        """Table plus tier has each row of `twin` once, and the files agree with drover's record."""
        same(sorted(self.site.rows(table, columns=columns) + self.rows(table, columns)), twin, f"{table} plus tier")
        self.run("tier", "--verify")
