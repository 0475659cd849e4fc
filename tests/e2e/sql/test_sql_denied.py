#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""A job, a restart and a rollback work without any of the server's functions and views that are not listed as needed.
Without a needed one, the job is refused before it changes a row. The names come from the server's log.

The short form denies all at once. --long also denies one at a time, and prints a table.
test_sql_denied.py BUILD [--long] [NAME...]; see support/harness.py."""
import concurrent.futures
import contextlib
import itertools
import os
import re
import sys

import paths  # noqa: F401
from denials import WAYS, Renamer, deny
from s3_client import s3_server, why_no_bucket
from sql_site import Site
from harness import INNODB, IS_LONG, case, run_cases, run_drover, scratch_folder, skip_suite_if, start_over
import wide_site

# The first is slow enough for a reading of health between its batches.
JOBS = {"purge": ("purge", "--rate", "12"), "state": ("purge",), "children": ("purge", "--with-children"),
        "update": ("update", "--set", "n = n + 1"), "move": ("purge", "--into", "history")}
# These describe the schema, the login or the meaning of a condition.
NEEDED = re.compile(r"pg_get_\w+|pg_partition_\w+|pg_has_role|pg_settings|pg_roles|"
                    r"information_schema\.(?!innodb|\w+_status)\w+")
# Locks, and how the shared state finds its tables and notices a change, a restart or a failover.
NEEDED_BY = {"children": {"pg_advisory_xact_lock"},
             "state": {"pg_advisory_xact_lock", "pg_tables", "txid_current_if_assigned", "pg_postmaster_start_time"}}
numbers = itertools.count()


def is_needed(name, job):
    return NEEDED.fullmatch(name) or name in NEEDED_BY.get(job, ())


class Trial:
    """A database of its own with a table for each job, and a login that lacks `names`."""

    def __init__(self, db, names=(), way="revoked", jobs=tuple(JOBS)):
        self.db, self.names, self.way, self.database = db, names, way, f"trial{next(numbers)}"
        self.jobs = [job for job in jobs if job != "state" or db.dialect == "postgres"]
        self.refused, self.faults, self.proxy = [], [], None
        db.admin(f"CREATE DATABASE {self.database}" + (" OWNER drover STRATEGY file_copy" if db.dialect == "postgres"
                                                       else f"; GRANT ALL ON {self.database}.* TO drover"))
        values = ", ".join(f"({n}, {n})" for n in range(30))
        self.query("".join(f"CREATE TABLE t_{job} (id int PRIMARY KEY, n int); INSERT INTO t_{job} VALUES {values};"
                           for job in JOBS) +
                   "CREATE TABLE history (id int PRIMARY KEY, n int);"
                   "CREATE TABLE child (id int PRIMARY KEY, n int NOT NULL,"
                   " FOREIGN KEY (n) REFERENCES t_children (id));"
                   f"INSERT INTO child VALUES {values}")
        self.whole = {job: self.rows(job) for job in self.jobs}
        if db.dialect == "postgres":
            deny(db, names, way, self.database)
        else:
            self.proxy = Renamer(db, {name: name[:-1] + "0" for name in names if way == "missing"})
        self.url = (self.proxy or db).url.rsplit("/", 1)[0] + "/" + self.database
        if db.dialect == "postgres":  # shared state stores no password
            self.url = self.url.replace(f":{db.password_url}", "")

    def query(self, text):
        with contextlib.closing(self.db.connect(database=self.database)) as session:
            return session.query(text)

    def rows(self, job):
        children = " UNION SELECT 2, id, n FROM child" if job == "children" else ""
        return set(self.query(f"SELECT 1, id, n FROM t_{job}{children}"))

    def drover(self, job, *words):
        state = ("--state", self.url, "--archive", f"s3://drover/{self.database}", "--key-file", "none")
        state = state if job == "state" else ()
        run = run_drover(f"{self.db.data}-{self.database}-{job}", *state, *words, code=None, env=self.db.env)
        return run.returncode, run.stdout + run.stderr

    def start(self, job, option):
        return self.drover(job, "sql", *JOBS[job], "--url", self.url, "--table", f"t_{job}", "--where", "id < 20",
                           "--batch-max", "10", *["--dest", self.url] * (job == "move"), option)

    def warnings(self):
        return self.start(self.jobs[0], "--dry-run")[1].count("pg_monitor")

    def change(self):
        for job in self.jobs:
            code, said = self.start(job, "--yes")
            changed = len(self.whole[job] - self.rows(job))
            needed = [name for name in self.names if is_needed(name, job)]
            if code != 0:
                self.refused.append(job)
                names_grant = "grant" in said and any(name in said for name in needed)
                is_right = needed and changed == 0 and (names_grant or self.way != "revoked")
            else:
                is_right = changed == (40 if job == "children" else 20)
            if not is_right:
                self.faults.append(f"{job}: exit {code}, {changed} rows changed: {said[-500:]}")

    def roll_back(self):
        for job in self.jobs:
            for words in () if job in self.refused else (("rollback", "1", "--yes"), ("health",)):
                code, said = self.drover(job, *words)
                if code != 0 or self.rows(job) != self.whole[job]:
                    self.faults.append(f"{job}: {words[0]} exits {code}: {said[-500:]}")
        if self.proxy:
            self.proxy.close()

    def outcome(self):
        if self.faults:
            return "FAILS"
        if self.refused:
            jobs = "all jobs" if self.refused == self.jobs else ", ".join(self.refused)
            return f"refused before any change: {jobs}"
        return "works"


def run_trials(db, trials, restarts=True):
    """Returns their faults."""
    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        list(pool.map(Trial.change, trials))
        if restarts:
            db.tell("halt")
            db.tell("again")
            db.connect().close()  # MySQL accepts a login without TLS only after one with TLS
        list(pool.map(Trial.roll_back, trials))
    return "".join(f"\n{trial.names} {trial.way}: {fault}" for trial in trials for fault in trial.faults)


def discover(db):
    """What drover asks about the server. General functions such as count() are left out."""
    trial = Trial(db)
    with wide_site.statements(db) as statements:
        faults = run_trials(db, [trial], restarts=False)
    assert not faults and trial.warnings() == 0, faults
    text = " ".join(statements).lower()
    if db.dialect == "postgres":
        known = db.sql("SELECT proname FROM pg_proc UNION SELECT viewname FROM pg_views;").split()
        names = set(re.findall(r"\b(?:pg|txid|inet)_\w+", text)) & set(known)
    else:
        names = set(re.findall(r"\b(?:information|performance)_schema\.\w+|show (?:global|session) \w+", text))
    assert len(names) > 8, names
    return sorted(names)


def without(db, job, names, way):
    return Trial(db, [name for name in names if not is_needed(name, job)], way, [job])


@case("postgres")
def jobs_work_without_all_optional_functions(db):
    names = discover(db)
    pairs = itertools.product(JOBS, WAYS) if IS_LONG else zip(JOBS, itertools.cycle(WAYS))
    trials = [without(db, job, names, way) for job, way in pairs]
    needy = [Trial(db, ["pg_settings"], jobs=["purge"]), Trial(db, ["pg_postmaster_start_time"], jobs=["state"]),
             Trial(db, ["pg_advisory_xact_lock"], jobs=["children"])]
    faults = run_trials(db, trials + needy)
    assert not faults, faults
    warnings = [trial.warnings() for trial in trials]
    assert set(warnings) == {1}, warnings


def revoke_monitoring(db, privileges=None):
    db.admin(f"REVOKE {privileges or ', '.join(monitoring(db))} ON *.* FROM drover;")
    db.connect().close()


def monitoring(db):
    return re.search(r"GRANT (.*) ON \*\.\*", db.sql("SHOW GRANTS;"))[1].split(", ")


@case("mariadb", long=INNODB)
def jobs_work_without_all_optional_views_and_privileges(db):
    names = [name for name in discover(db) if not NEEDED.fullmatch(name)]
    revoke_monitoring(db)
    faults = run_trials(db, [Trial(db, names, "missing"), Trial(db, jobs=["purge"])])
    assert not faults, faults


@case(long=["postgres", *INNODB])
def each_name_is_denied_alone(db):
    names, faults, outcomes = discover(db), "", {}
    if db.dialect == "postgres":
        rounds = [(names, way) for way in WAYS]
    else:
        rounds = [(names, "missing"), *(([privilege], "revoked") for privilege in monitoring(db))]
    for chosen, way in rounds:
        start_over(db)
        if db.dialect != "postgres" and way == "revoked":
            revoke_monitoring(db, chosen[0])
        trials = [Trial(db, [name], way) for name in chosen]
        faults += run_trials(db, trials)
        for trial in trials:
            outcomes.setdefault((trial.names[0], trial.outcome()), []).append(way)
    lines = [f"| `{name}` | {', '.join(ways)} | {outcome} |" for (name, outcome), ways in sorted(outcomes.items())]
    print("\n".join(["", f"| {db.kind} | denial | outcome |", "|---|---|---|", *lines]), flush=True)
    assert not faults, faults


def open_site(kind, folder):
    return Site(kind, os.path.join(folder, kind), tuple(wide_site.SERVER_OPTIONS[kind]))


skip_suite_if(why_no_bucket(), "denied functions")
with scratch_folder() as bucket_folder, s3_server(bucket_folder) as settings:
    os.environ.update(settings)
    sys.exit(run_cases(open_site))
