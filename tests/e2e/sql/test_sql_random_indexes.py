#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""Purges and masks along random keys and indexes do what the database's own DELETE or UPDATE does to a twin table,
also after kills and beside a locked row. SEED=N repeats one trial."""
import contextlib
import csv
import datetime
import os
import pathlib
import random
import re
import shutil
import sqlite3
import sys
import uuid

import paths  # noqa: F401
from sql_site import Site
from harness import (DONE, DROVER, EARLY, INPUT, IS_LONG, KILLED, SERVERS, case, must, run_cases, run_drover, running,
                     same, wait_for)

os.environ["TZ"] = "America/New_York"  # the servers' zone
ROWS, SELECTED_MIN = 500, 170
TAKEN = "store.sql.take.deleted"
POINTS = (TAKEN, "erase.archived", "erase.before", "erase.after", "store.sql.erase.committed", "worker.saved")
TROUBLES = ("none", "kills", "limit", "lock", "kills", "lost reply")
LABELS = ("pear", "apple", "zoo", "10", "2", "fig")  # not in the order of their texts
ENUM = "(" + ", ".join(f"'{label}'" for label in LABELS) + ")"
# In PostgreSQL, MariaDB and MySQL.
TYPES = {"integer": ("bigint",) * 3, "uuid": ("uuid", "uuid", "char(36)"), "enum": ("fruit", *["enum" + ENUM] * 2),
         "text": ("varchar(30) COLLATE caseless", "varchar(30)", "varchar(30)"),
         "binary": ("bytea", "varbinary(20)", "varbinary(20)"), "time": ("timestamptz(3)", *["timestamp(3)"] * 2),
         "real": ("real", "float", "float"), "decimal": ("numeric(30, 2)",) * 3}
KEYS = (["integer"], ["uuid"], ["text"], ["binary"], ["time"], ["enum", "integer"], ["integer", "text"],
        ["time", "binary", "integer"])
AUTUMN = datetime.datetime(2025, 11, 2, 4)  # in UTC; the second and third hour from here have the same local times


def open_site(kind, folder):
    return Site(kind, os.path.join(folder, kind), ("-c", "timezone=" + os.environ["TZ"]) * (kind == "postgres"))


def value(kind, n, draw):
    """The nth value of a kind of column. A text comes in either case."""
    own = random.Random(n)
    return {"integer": lambda: (n - 40) * (1 if n % 50 else 2 ** 52 + 1),
            "uuid": lambda: str(uuid.UUID(int=own.getrandbits(128), version=own.choice((1, 4)))),
            "enum": lambda: LABELS[n % len(LABELS)],
            "text": lambda: draw.choice((str.lower, str.upper))(
                "k" + "".join(own.choices("abé'\\\"%?,{ ", k=3)) + f"x{n}"),
            "binary": lambda: bytes(own.choices(b"\0'\\\xff a", k=2)) + n.to_bytes(2, "big") + b"\0" * (n % 2),
            "time": lambda: str(AUTUMN + datetime.timedelta(milliseconds=n * 2_400_007 % 14_400_000)),
            "real": lambda: n / 10, "decimal": lambda: f"{10 ** 20 + n // 4}.{n % 4 * 25:02}"}[kind]()


def literal(db, found):
    if found is None:
        return "NULL"
    if isinstance(found, bytes):
        return f"'\\x{found.hex()}'" if db.kind == "postgres" else f"x'{found.hex()}'"
    if isinstance(found, str) and not re.fullmatch(r"\d{21}\.\d\d", found):
        return "'" + (found if db.kind == "postgres" else found.replace("\\", "\\\\")).replace("'", "''") + "'"
    return str(found)


class Trial:
    """The table t with the key k0... and an index on c0..., its twin, and one job on it."""

    def __init__(self, db, session, seed):
        self.db, self.ask, self.draw = db, session.query, random.Random(f"{db.kind} {seed}")
        self.trouble = TROUBLES[seed % len(TROUBLES)]
        self.batch = self.draw.choice((33, 34, 40, 64))
        self.key = {f"k{i}": kind for i, kind in enumerate(self.draw.choice(KEYS))}
        self.index = {f"c{i}": self.draw.choice(list(TYPES)) for i in range(self.draw.randint(1, 3))}
        self.kinds = self.key | self.index
        self.points = pathlib.Path(db.folder + "-points")
        self.points.write_text("")
        self.story = []
        shutil.rmtree(db.data, ignore_errors=True)

    def in_utc(self, text):
        zone = "SET TIME ZONE {}" if self.db.kind == "postgres" else "SET time_zone = {}"
        return self.ask("; ".join((zone.format("'+00:00'"), text, zone.format("DEFAULT"))))

    def draw_column(self, name):
        """Groups of equal values, smaller and larger than a batch. The key's last column is unique."""
        draw, kind = self.draw, self.kinds[name]
        if name == list(self.key)[-1]:
            return [value(kind, n, draw) for n in draw.sample(range(draw.choice((ROWS, 3 * ROWS))), ROWS)]
        nulls = 0 if name in self.key else draw.choice((0, 0.03, 0.3))
        count, skew = draw.choice((2, 6, 40, 1000)), draw.choice((1, 4))
        return [None if draw.random() < nulls else value(kind, int(count * draw.random() ** skew), draw)
                for _ in range(ROWS)]

    def create(self):
        db = self.db
        self.values = {name: self.draw_column(name) for name in self.kinds}
        columns = ", ".join(f"{name} {TYPES[kind][('postgres', 'mariadb', 'mysql').index(db.kind)]} "
                            + ("NULL" if None in self.values[name] else "NOT NULL")
                            for name, kind in self.kinds.items())
        rows = ", ".join(f"({', '.join(literal(db, one) for one in row)}, {n}, 'note {n}')"
                         for n, row in enumerate(zip(*self.values.values())))
        definition = f"({columns}, n int, note varchar(20), PRIMARY KEY ({', '.join(self.key)}))"
        self.story += [definition]
        self.in_utc(f"DROP TABLE IF EXISTS t, twin; CREATE TABLE t {definition}; CREATE TABLE twin {definition};"
                    f"CREATE INDEX t_x ON t ({', '.join(self.index)}); INSERT INTO t VALUES {rows};"
                    "INSERT INTO twin SELECT * FROM t")
        if self.draw.random() < 0.5:
            self.ask("ANALYZE t" if db.kind == "postgres" else "ANALYZE TABLE t")

    def rows(self, table):
        shown = [f"hex({name})" if kind == "binary" and self.db.kind != "postgres" else name
                 for name, kind in self.kinds.items()]
        return set(self.in_utc(f"SELECT n, note, {', '.join(shown)} FROM {table}"))

    def draw_term(self, name):
        draw, kind = self.draw, self.kinds[name]
        bound = literal(self.db, draw.choice([one for one in self.values[name] if one is not None]))
        if kind == "time":  # a local time that occurs once
            bound = draw.choice(("'2025-11-02 00:30:00'", "'2025-11-02 02:10:00'"))
        # InnoDB compares an ENUM with a text in one order through an index, and in another without.
        signs = ("=", "<>") if kind == "enum" else ("<", "<=", ">", ">=", "=", "<>")
        return draw.choice((*[f"{name} {draw.choice(signs)} {bound}"] * 3, f"{name} IS NULL", f"{name} IS NOT NULL",
                            f"({name} IS NULL OR {name} {draw.choice(signs)} {bound})"))

    def draw_expression(self):
        while True:
            terms = [self.draw_term(self.draw.choice(("c0", "c0", "c0", "k0", list(self.index)[-1])))]
            terms += self.draw.choice(([], ["n % 7 > 0"], ["n % 2 = 0"], [self.draw_term(list(self.index)[-1])]))
            where = " AND ".join(terms)
            if SELECTED_MIN <= int(self.ask(f"SELECT count(*) FROM twin WHERE {where}")[0][0]) < ROWS:
                order = self.draw.choice(([], ["c0"], self.index, self.index, self.key))
                return where, ["--where", where, *(word for name in order for word in ("--order-by", name))]

    def draw_list(self):
        """Some of its keys have no row."""
        chosen = self.draw.sample(range(ROWS), 300)
        self.ask("; ".join(f"DELETE FROM {table} WHERE n IN {tuple(chosen[:20])}" for table in ("t", "twin")))
        path = self.db.folder + "-keys.csv"
        with open(path, "w", encoding="utf-8", newline="") as file:
            keys = ([self.values[name][n] for name in self.key] for n in chosen)
            csv.writer(file).writerows([self.key, *([one.hex() if isinstance(one, bytes) else one for one in key]
                                                    for key in keys)])
        return f"n IN {tuple(chosen)}", ["--keys-from", path]

    def draw_job(self):
        """Does it to the twin, and returns drover's words for it."""
        draw = self.draw
        is_listed = draw.random() < 0.25 and "time" not in self.key.values()
        where, selection = self.draw_list() if is_listed else self.draw_expression()
        self.selected = [int(n) for n, in self.ask(f"SELECT n FROM twin WHERE {where} ORDER BY n")]
        self.is_reversible = draw.random() < 0.75
        self.whole = self.rows("t")
        if draw.random() < 0.3:  # it may move the rows in the index that it walks
            cleared = [name for name in self.index if None in self.values[name] and draw.random() < 0.3]
            self.ask(f"UPDATE twin SET note = 'gone'{''.join(f', {name} = NULL' for name in cleared)} WHERE {where}")
            words = ["mask", "--mask", "note=text:gone", *(f"--mask={name}=null" for name in cleared)]
        else:
            self.ask(f"DELETE FROM twin WHERE {where}")
            words = ["purge"]
        return ["sql", *words, "--url", self.db.url, "--table", "t", *selection, "--allow-scan", "--yes",
                *["--irreversible"] * (not self.is_reversible), "--batch-max", self.batch, "--target-ms", 30000]

    def count_done(self):
        return len(self.whole) - int(self.ask("SELECT count(*) FROM t WHERE note <> 'gone'")[0][0])

    def check_batches(self, log):
        sizes = [int(size) for size in re.findall(r"\bbatch\b.* items=(\d+)", log)]
        must(max(sizes, default=0) <= self.batch, f"batches of {sizes}")
        return sizes

    def run(self, *words, fault="", code=DONE):
        self.story += [(fault, *words)]
        run = run_drover(self.db.data, "--log-level", "debug", *words, fault=fault, code=code,
                         variables={"DROVER_FAULT_LOG": str(self.points)})
        self.sizes = self.check_batches(run.stderr)
        return run.returncode

    def run_with_kills(self, job):
        for _ in range(3):
            before, passing = self.count_done(), self.draw.randint(2, 3)
            point = self.draw.choice(POINTS)
            if self.run(*job, fault=f"{point}@{passing}=kill", code=(DONE, KILLED)) == DONE:
                return
            must(point != "erase.after" or self.count_done() - before <= passing * self.batch, "a batch was too large")
            job = "run", 1
        self.run(*job)

    def run_to_a_limit(self, job):
        limit = self.draw.randrange(3 * self.batch // 2, len(self.selected))
        self.run(*job, fault="worker.leased=kill", code=KILLED)
        self.db.drover("tune", "1", "--max-items", str(limit))
        self.run("run", 1, code=EARLY)
        same(self.count_done(), limit, "rows at --max-items")
        self.db.drover("tune", "1", "--max-items", str(ROWS))
        self.run("run", 1)

    def run_beside_a_lock(self, job):
        n = self.draw.choice(self.selected)
        row = " AND ".join(f"{name} = {literal(self.db, self.values[name][n])}" for name in self.key)
        self.story += [(row, *job)]
        with contextlib.closing(self.db.connect()) as other, open(self.db.folder + "-log", "w+") as log:
            other.query("SET TIME ZONE 'UTC'" if self.db.kind == "postgres" else "SET time_zone = '+00:00'")
            same(other.query(f"BEGIN; SELECT n FROM t WHERE {row} FOR UPDATE"), [(str(n),)])
            with running(DROVER, "--data", self.db.data, "--log-level", "debug", *job, stderr=log,
                         variables={"DROVER_FAULT_LOG": str(self.points)}) as process:
                wait_for("all other rows", lambda: process.poll() is not None
                         or self.count_done() == len(self.selected) - 1)
                other.query("COMMIT")
                code = process.wait()
            log.seek(0)
            said = log.read()
        same(code, DONE, said)
        self.check_batches(said)

    def count_passes(self):
        with contextlib.closing(sqlite3.connect(f"{self.db.data}/queue.db")) as queue:
            return queue.execute("SELECT max(pass & 255) FROM steps").fetchone()[0]

    def play(self):
        """Returns whether a batch was deleted as a span."""
        self.create()
        job = self.draw_job()
        lost = f"store.sql.erase.committed@{self.draw.randint(2, 3)}=error"
        {"none": lambda job: self.run(*job), "lost reply": lambda job: self.run(*job, fault=lost),
         "kills": self.run_with_kills, "limit": self.run_to_a_limit, "lock": self.run_beside_a_lock}[self.trouble](job)
        same(self.rows("t"), self.rows("twin"), "rows after the job")
        if self.trouble != "lock":  # the second pass would make up for rows that a cursor has skipped
            must(1 <= self.count_passes() <= 2, f"{self.count_passes()} passes")
        if self.trouble == "none":
            must(any(self.sizes), "the log shows no batch")
        if self.is_reversible or self.trouble != "kills":  # only an archive tells what a killed batch has done
            same(self.db.items()["done"], len(self.selected), "rows counted")
        if self.is_reversible:
            self.db.drover("rollback", "1", "--yes")
            same(self.rows("t"), self.whole, "rows after the rollback")
        return TAKEN in self.points.read_text().split()


def play_trials(db, count):
    seeds = [int(os.environ["SEED"])] if "SEED" in os.environ else range(count)
    taken, failures = 0, []
    with contextlib.closing(db.connect()) as session:
        if db.kind == "postgres":
            session.query(f"CREATE TYPE fruit AS ENUM {ENUM}; CREATE COLLATION caseless"
                          " (provider = icu, locale = 'und-u-ks-level2', deterministic = false)")
        local = "to_timestamp(86400)::timestamp" if db.kind == "postgres" else "from_unixtime(86400)"
        same(session.query(f"SELECT {local}"), [("1970-01-01 19:00:00",)], "the server's zone")
        for seed in seeds:
            trial = Trial(db, session, seed)
            try:
                taken += trial.play()
            except AssertionError as error:
                failures += [f"SEED={seed} {trial.story}: {error!s:.1500}"]
    must(not failures, "\n".join(failures))
    must(taken >= len(seeds) // 2, f"only {taken} of {len(seeds)} trials deleted a span")


@case("postgres", "mariadb")
def a_batch_that_is_killed_before_and_then_after_its_commit_counts_once(db):
    db.sql(f"CREATE TABLE twice (id int PRIMARY KEY); INSERT INTO twice SELECT seq FROM {db.series(400)};")
    db.purge("twice", "id <= 300", batch=50, fault="erase.before@2=kill", code=KILLED)
    db.drover("run", "1", fault="erase.after=kill", code=KILLED)
    db.drover("run", "1")
    same((db.items()["done"], db.number("SELECT count(*) FROM twice")), (300, 100))
    db.drover("rollback", "1", "--yes")
    same(db.number("SELECT count(*) FROM twice"), 400)


@case("postgres", "mariadb")
def a_batch_that_a_killed_rollback_has_found_deleted_stays_counted(db):
    db.sql(f"CREATE TABLE found (id int PRIMARY KEY); INSERT INTO found SELECT seq FROM {db.series(400)};")
    db.purge("found", "id <= 300", batch=50, fault="erase.after@2=kill", code=KILLED)
    deleted = 400 - db.number("SELECT count(*) FROM found")
    db.drover("rollback", "1", "--yes", fault="restore.after=kill", code=KILLED)
    db.drover("rollback", "1", "--yes")
    same((db.items()["done"], db.items()["undone"], db.number("SELECT count(*) FROM found")), (deleted, deleted, 400))


@case("postgres", "mariadb")
def random_jobs_do_what_one_statement_does(db):
    play_trials(db, 300 if IS_LONG else 12)


@case("mysql")
def random_jobs_that_lock_first_do_what_one_statement_does(db):
    play_trials(db, 300 if IS_LONG else 6)


# A type, its rows, and listed keys that would become the second row if they were cut, rounded or wrapped.
MISFITS = (("varchar(3)", ("'a'", "'abc'", "'z'"), ("abcd",)),
           ("char(3)", ("'a'", "'abc'", "'z'"), ("abcd",)),
           ("smallint", ("1", "32767", "5"), ("32768", "98303", "32766.6")),
           ("bigint", ("1", "9223372036854775807", "5"), ("9223372036854775808",)),
           ("numeric(4, 1)", ("1", "2.5", "5"), ("2.51",)),
           ("timestamp(0)", ("'2024-01-01'", "'2024-01-31'", "'2025-01-01'"), ("2024-01-31 00:00:00.2",)),
           ("date", ("'2024-01-01'", "'2024-01-31'", "'2025-01-01'"), ("2024-01-32",)),
           ("varchar(9)", ("'a'", "'b'", "'z'"), ('"a"",""b"', '"{b}"', "\\b", "NULL")))


@case("postgres", "mariadb", long=SERVERS)
def a_listed_key_that_does_not_fit_names_no_other_row(db):
    path = pathlib.Path(db.folder + "-keys.csv")
    domain = [("short", *MISFITS[0][1:])] * (db.kind == "postgres")
    with contextlib.closing(db.connect()) as session:
        if domain:
            session.query("CREATE DOMAIN short AS varchar(3)")
        for column, rows, misfits in (*MISFITS, *domain):
            for misfit in misfits:
                session.query(f"DROP TABLE IF EXISTS m; CREATE TABLE m (id {column} PRIMARY KEY, n int); INSERT INTO m"
                              f" VALUES {', '.join(f'({row}, {n})' for n, row in enumerate(rows))}")
                path.write_text("\n".join(("id", rows[0].strip("'"), misfit, "")))
                shutil.rmtree(db.data, ignore_errors=True)
                run = run_drover(db.data, "sql", "purge", "--url", db.url, "--table", "m", "--keys-from", path, "--yes",
                                 code=(DONE, INPUT))
                same([int(n) for n, in session.query("SELECT n FROM m ORDER BY n")],
                     [1, 2] if run.returncode == DONE else [0, 1, 2], f"{misfit} in {column}")


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
