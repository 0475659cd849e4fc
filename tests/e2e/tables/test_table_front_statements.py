#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: short=postgres long
"""Sends the same statements to a plain table and to its front, and compares results, errors and contents.

    test_table_front_statements.py BUILD [--long] [postgres | mariadb | mariadb-tuned] [KIND ...]

front_statements.txt has the statements. SEED chooses their values, and SHOW=refused,listed prints those trials too."""
import collections
import os
import pathlib
import random
import re
import sys
import tempfile

import paths  # noqa: F401
from table_distribute_site import Site, start_server
from sql_wire import Lost, SqlError
from harness import BUILD, IS_LONG, NAMES, REFUSED, finish

VERDICTS = ("equal", "refused", "listed", "different")
TABLES = ("t", "r")
SHARDS = 4
LONG_ROUNDS = 5
MANUAL = (pathlib.Path(__file__).parents[3] / "docs/guides/fronts.md").read_text()
TUNED = ["--%s=%s" % line for line in re.findall(r"(?m)^(\w+) = (\S+)$", MANUAL)]


def read_rules(engine):
    rules = {}
    for line in pathlib.Path(__file__).with_name("front_statements.txt").read_text().replace("\n    ", " ").split("\n"):
        if line.startswith("["):
            lines = rules[line[1:-1]] = []
        elif line and not line.startswith(("#", "my:" if engine == "postgres" else "pg:")):
            lines += re.sub("^(pg|my): ", "", line).split(" ¦ ")
    return rules


class Side:
    """A database with the tables, and two sessions in it."""

    def __init__(self, site, database):
        self.site, self.database, self.links, self.stored = site, database, {}, []

    def keep(self, database, table):
        self.site.ask(f"CREATE TABLE {table}_kept AS SELECT * FROM {table}", database=database)
        self.stored.append((database, table))

    def link(self, database, session=0):
        if (database, session) not in self.links:
            self.links[database, session] = self.site.server.connect(database, is_admin=True)
        return self.links[database, session]

    def ask(self, statement):
        link = self.link(self.database, 2 if statement.startswith("other: ") else 1)
        try:
            rows = link.query(statement.removeprefix("other: "))
        except SqlError as error:
            return error
        is_ordered = re.search(r"ORDER BY [^()]*$", statement)
        is_counted = re.match("INSERT|UPDATE|DELETE|REPLACE", statement) and "RETURNING" not in statement
        return link.affected if is_counted else rows if is_ordered else sorted(rows, key=repr)

    def read_stored(self):
        return sorted((row for database, table in self.stored
                       for row in self.link(database).query(f"SELECT * FROM {table}")), key=repr)

    def restore(self):
        verb = "TRUNCATE" if self.site.kind == "postgres" else "DELETE FROM"  # so that ctids repeat across shards
        for database, table in self.stored:
            self.link(database).query(f"{verb} {table}; INSERT INTO {table} SELECT * FROM {table}_kept")

    def close(self):
        while self.links:
            self.links.popitem()[1].close()


class Judge:
    def __init__(self, site):
        self.site, self.rules, self.random = site, read_rules(site.kind), random.Random()
        self.plain, self.front = Side(site, "plain"), Side(site, "shop")
        site.ask("DROP DATABASE IF EXISTS plain", "CREATE DATABASE plain")
        for side in (self.plain, self.front):
            site.ask(*self.rules["setup"], database=side.database)
        refusal = site.drover.must(*site.distribute("t", limits=()), "--dry-run", wanted=REFUSED)
        self.listed = set(re.findall(r"--accept ([\w-]+)  -- ", refusal))
        for table in TABLES:
            site.drover.must(*site.distribute(table, *self.listed, shards=SHARDS))
            self.plain.keep("plain", table)
            for shard in site.drover.table(table)["shards"]:
                self.front.keep(shard["holders"][0], shard["table"])
        self.rows = self.plain.read_stored()

    def fill(self, text):
        def choose(match):
            low, _, high = match[1].partition("..")
            return str(self.random.randint(int(low), int(high))) if high else self.fill(
                self.random.choice(self.rules[low]))

        def compare(match):
            found = self.plain.ask(f"SELECT {match[1]} FROM t WHERE id = {self.random.randint(1, 200)}")
            assert isinstance(found, list), f"{match[1]}: {found}"
            value = found[0][0]
            if value is None:
                return f"({match[1]}) IS NULL"
            value = value.replace("\\", "\\\\") if self.site.kind == "mariadb" else value
            return "(%s) = '%s'" % (match[1], value.replace("'", "''"))
        return re.sub("«(.*?)»", compare, re.sub(r"\{([a-z ]+|\d+\.\.\d+)\}", choose, text))

    def trials(self, kind, seed):
        self.random.seed(f"{seed} {kind}")
        for line in self.rules[kind]:
            each = re.search(r"\{each ([a-z ]+)\}", line)
            for text in [line.replace(each[0], one) for one in self.rules[each[1]]] if each else [line]:
                yield self.fill(text).split(" ; ")

    def compare_answers(self, statements):
        """A refusal ends the trial, as it would end the application's transaction."""
        for statement in statements:
            got = self.front.ask(statement.removeprefix("fails: "))
            if isinstance(got, SqlError) and not statement.startswith("fails: "):
                self.plain.ask("ROLLBACK" if len(statements) > 1 else "BEGIN")
                wanted = None if len(statements) > 1 else self.plain.ask(statement)
                assert not isinstance(wanted, SqlError), f"the plain table refuses {statement}: {wanted}"
                return "refused", str(got)
            wanted = self.plain.ask(statement.removeprefix("fails: "))
            if isinstance(got, SqlError) and isinstance(wanted, SqlError):
                if got.code != wanted.code:
                    return "refused", f"{got}, wanted {wanted}"
            elif got != wanted:
                return "different", difference(got, wanted)
        return "equal", ""

    def run(self, statements):
        verdict, why = self.compare_answers(statements)
        if verdict != "refused" and len(statements) == 1 and statements[0].startswith("SELECT"):
            return verdict, why
        for side in (self.plain, self.front):
            for statement in self.rules["reset"]:
                side.ask(statement)
        got, wanted = self.front.read_stored(), self.plain.read_stored()
        for side, rows in ((self.front, got), (self.plain, wanted)):
            if rows != self.rows:
                side.restore()
        if got != wanted and verdict != "different":
            return "different", f"stored: {difference(got, wanted)} {why}"
        return verdict, why

    def restart(self):
        self.site.server.crash()
        self.site.server.again()
        for side in (self.plain, self.front):
            side.close()
            side.restore()

    def count(self, kind, seeds):
        counts = collections.Counter()
        for statements in (one for seed in seeds for one in self.trials(kind, seed)):
            try:
                verdict, why = self.run(statements)
                if verdict == "different" and self.listed & set(kind.partition("; listed as ")[2].split()):
                    verdict = "listed"
            except Lost as error:
                verdict, why = "different", str(error)
                self.restart()
            if verdict == "refused" and "; never refused" in kind:
                verdict = "different"
            counts[verdict] += 1
            if verdict in ("different", *os.environ.get("SHOW", "").split(",")):
                print(f"  {verdict}: {' ; '.join(statements)}\n      {why[:400]}")
        return counts


def difference(got, wanted):
    if isinstance(got, list) and isinstance(wanted, list):
        extra, missing = ([row for row in one if row not in other][:1] for one, other in ((got, wanted), (wanted, got)))
        return f"{len(got)} rows with {extra}, wanted {len(wanted)} with {missing}"
    return f"{got}, wanted {wanted}"


def judge_site(site, name, words, seeds):
    judge, total = Judge(site), collections.Counter()
    print(f"{name:32}" + "".join(f"{verdict:>10}" for verdict in VERDICTS))
    for kind in judge.rules:
        if kind.startswith("kind: ") and any(word in kind for word in words or [""]):
            counts = judge.count(kind, seeds)
            total += counts
            if counts:
                print(f"{kind[6:].split(';')[0]:32}" + "".join(f"{counts[one]:10}" for one in VERDICTS), flush=True)
    print(f"{f'all {total.total()}':32}" + "".join(f"{total[one] / total.total():10.1%}" for one in VERDICTS))
    judge.plain.close()
    judge.front.close()
    return total


def main():
    first = int(os.environ.get("SEED", 1))
    seeds = range(first, first + (LONG_ROUNDS if IS_LONG else 1))
    total = collections.Counter()
    for name in NAMES[:1] or ("postgres", "mariadb", *["mariadb-tuned"] * IS_LONG):
        with tempfile.TemporaryDirectory(prefix="drover-judge.") as top:
            server = start_server(name.removesuffix("-tuned"), top, *TUNED * name.endswith("-tuned"))
            try:
                total += judge_site(Site(BUILD, server, top), name, NAMES[1:], seeds)
            finally:
                server.stop()
    return finish(passed=total.total() - total["different"], failed=total["different"])


if __name__ == "__main__":
    sys.exit(main())
