#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""A long purge or mask works on the next batch on further connections. Tables and counts stay exact after kills, lost
replies, wishes and migrations, and no transaction stays open."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import sys

import paths  # noqa: F401
from sql_site import Site
from harness import (BLOCKED, DONE, DROVER, EARLY, IS_LONG, KILLED, ROLLED_BACK, SERVERS, case, must, run_cases,
                     running, same, wait_for)
from wide_site import SERVER_OPTIONS

ROWS, SELECTED = 25000, 24000
DUE = f"at <= {SELECTED}"
# A job's words, and its batch. A batch of 2,500 keys takes a whole slice of the list.
JOBS = {"expression": (("purge", "--where", DUE), 1000), "index": (("purge", "--where", DUE, "--order-by", "at"), 1000),
        "list": (("purge", "--keys-from"), 1000), "slices": (("purge", "--keys-from"), 2500),
        "mask": (("mask", "--where", DUE, "--mask", "note=null"), 1000)}
FAULTS = ("store.sql.take.deleted@{}=kill", "erase.archived@{}=kill", "erase.before@{}=kill", "erase.after@{}=kill",
          "store.sql.erase.committed@{}=error", "store.sql.erase.committed@{}=kill", "store.sql.take.deleted@{}=error",
          "erase.archived@{}=error")
CONNECTING = "relay.connecting=error"  # the step waits until the further connections have logged in
WRITER = rb"(?m)(?:^|\t *)(\d+)(?::LOG:  [^:]*: | Query\t| Execute\t)(?:SET STATEMENT .*? FOR )?(?:DELETE|UPDATE) "
SLOWLY = ",".join(f"erase.after@{n}=delay:250" for n in range(8, 24))


class Relay(Site):
    """A server that logs who changes the table t."""

    def __init__(self, kind, folder):
        options = ("-c", "log_statement=mod", "-c", "log_line_prefix=%p:", "-c", "log_parameter_max_length=0")
        super().__init__(kind, os.path.join(folder, kind),
                         options if kind == "postgres" else tuple(SERVER_OPTIONS[kind]))
        self.log = pathlib.Path(self.folder, "log" if kind == "postgres" else "data/queries")

    def reset(self):
        self.session = self.connect()
        self.ask = self.session.query
        self.ask(f"SET cte_max_recursion_depth = {ROWS}" if self.kind == "mysql" else "SELECT 1")
        self.keys = pathlib.Path(self.folder + "-keys")
        self.keys.write_text("".join(f"{n * 7 % 25013}\n" for n in range(1, SELECTED + 1)))
        self.is_whole = False

    def sums(self, where="note IS NOT NULL"):
        return self.ask(f"SELECT count(*), sum(id), sum(id * at), sum(length(note) * id) FROM t WHERE {where}")

    def count_done(self):
        return ROWS - int(self.ask("SELECT count(note) FROM t")[0][0])

    def make_table(self):
        if not self.is_whole:
            self.ask("DROP TABLE IF EXISTS t; CREATE TABLE t (id bigint PRIMARY KEY, at int, note varchar(20));"
                     f"INSERT INTO t SELECT seq * 7 % 25013, seq, concat('n', seq) FROM {self.series(ROWS)};"
                     f"CREATE INDEX t_at ON t (at); ANALYZE {'' if self.kind == 'postgres' else 'TABLE'} t")
        self.is_whole, self.before, self.kept = False, self.sums(), self.sums(f"NOT ({DUE})")

    def begin(self, name, *options, url=None):
        """The words of a job on a new data folder."""
        self.make_table()
        shutil.rmtree(self.data, ignore_errors=True)
        self.log_start = self.log.stat().st_size
        words, batch = JOBS[name]
        return ("sql", *words, *[self.keys] * (words[-1] == "--keys-from"), "--table", "t", "--allow-scan", "--yes",
                "--url", (url or self.url) + "?drover.holdBack=0", "--batch-min", batch, "--batch-max", batch,
                *(options if "--target-ms" in options else (*options, "--target-ms", 600000)))

    def read_log(self):
        with self.log.open("rb") as log:
            log.seek(self.log_start)
            return log.read()

    def count_writers(self):
        return len(set(re.findall(WRITER, self.read_log())))

    def check_relayed(self):
        if (count := self.count_writers()) <= 1:
            log = self.read_log()
            errors = re.findall(rb"(?:ERROR|FATAL): .{,200}", log)
            changes = re.findall(rb"(?:DELETE|UPDATE) .{,300}", log)
            must(False, f"connections that did the work: {count}; errors: {errors[:4]}; "
                        f"the last of {len(changes)} changes: {changes[-1:]}; items: {self.items()}")

    def count_transactions(self):
        return int(self.ask("SELECT count(*) FROM pg_locks WHERE relation = 't'::regclass" if self.kind == "postgres"
                            else "SELECT count(*) FROM information_schema.innodb_trx")[0][0])

    def wait_until_idle(self):
        """InnoDB renews its list only after a tenth of a second in which nobody reads it."""
        wait_for("the end of all transactions", lambda: self.count_transactions() == 0, pause=0.2)

    def status(self):
        return json.loads(self.drover("--json", "status", "1"))["status"]

    def check_done(self):
        same((self.sums(), self.items()["done"]), (self.kept, SELECTED), "rows left and counted")

    def check_back(self):
        same(self.sums("1 = 1"), self.before, "rows after the rollback")
        self.is_whole = True

    def roll_back(self):
        self.drover("rollback", "1", "--yes")
        self.check_back()

    @contextlib.contextmanager
    def in_mid_run(self, name, *options):
        """The job goes on slowly, with its next batch deleted and waiting."""
        job = self.begin(name, *options)
        with running(DROVER, "--data", self.data, *job, fault=f"{CONNECTING},{SLOWLY}") as process:
            wait_for("eight batches", lambda: process.poll() is not None or self.count_done() >= 8000)
            self.check_relayed()
            yield process


def survive(db, name, fault):
    is_kill = fault.endswith("kill")
    passing = SELECTED // JOBS[name][1] - 2
    db.drover(*db.begin(name), fault=f"{CONNECTING},{fault.format(passing)}", code=KILLED if is_kill else DONE)
    db.check_relayed()
    if is_kill:
        must(SELECTED // 2 <= db.count_done() < SELECTED, f"{name}, {fault}: {db.count_done()} rows at the kill")
        db.drover("run", "1")
    db.check_done()
    db.roll_back()


@case("postgres", "mariadb", long=SERVERS)
def a_late_kill_or_a_lost_reply_loses_nothing(db):
    names = ("expression", "slices", "index", "list", "expression") if db.kind == "postgres" else ("slices",) * 5
    some = list(zip(names, FAULTS))[::1 if db.kind == "postgres" else 4]
    for name, fault in [(name, fault) for name in JOBS for fault in FAULTS] if IS_LONG else some:
        try:
            survive(db, name, fault)
        except AssertionError as error:
            raise AssertionError(f"{name}, {fault}") from error


@case("postgres", long=SERVERS)
def a_rollback_after_a_kill_needs_no_resume(db):
    for name in JOBS if IS_LONG else ["mask"]:
        db.drover(*db.begin(name), fault=f"{CONNECTING},erase.archived@8=kill", code=KILLED)
        db.check_relayed()
        db.roll_back()


@case("postgres", long=SERVERS)
def a_lost_reply_without_an_archive_is_counted(db):
    db.drover(*db.begin("expression", "--irreversible"), fault=f"{CONNECTING},store.sql.erase.committed@20=error")
    db.check_relayed()
    db.check_done()


@case("postgres", long=SERVERS)
def a_batch_that_waits_too_long_for_its_turn_is_done_again(db):
    db.drover(*db.begin("expression", "--target-ms", 150), fault=f"{CONNECTING},erase.archived@12=delay:700")
    db.check_relayed()
    db.check_done()
    db.roll_back()


@case("postgres", long=SERVERS)
def a_pause_and_a_stop_leave_no_transaction_open(db):
    for name in ("expression", "list") if IS_LONG else ["expression"]:
        with db.in_mid_run(name) as process:
            db.drover("pause", "1", "--note", "test")
            wait_for("the pause", lambda: db.status() == "paused")
            db.wait_until_idle()
            wait_for("exact counts", lambda: db.items()["done"] == db.count_done() < SELECTED, 20)
            db.drover("stop", "1")
            same(process.wait(), EARLY)
        db.drover("run", "1")
        db.check_done()
        db.roll_back()


@case("mariadb", long=SERVERS)
def a_stop_and_a_rollback_in_mid_run_are_exact(db):
    for name in ("expression", "list") if IS_LONG else ["list"]:
        with db.in_mid_run(name) as process:
            db.drover("stop", "1")
            same(process.wait(), EARLY)
        must(db.items()["done"] == db.count_done() < SELECTED, f"{db.items()}, but {db.count_done()} rows are gone")
        db.roll_back()
        with db.in_mid_run(name) as process:
            db.drover("stop", "1", "--rollback", "--yes")
            same(process.wait(), ROLLED_BACK)
        db.check_back()


@case("postgres", "mariadb", long=SERVERS)
def a_login_with_one_connection_finishes(db):
    db.admin(f"CREATE ROLE single LOGIN PASSWORD '{db.password}' CONNECTION LIMIT 1 IN ROLE drover;"
             if db.kind == "postgres" else
             f"CREATE USER single IDENTIFIED BY '{db.password}' WITH MAX_USER_CONNECTIONS 1;"
             "GRANT ALL ON drover.* TO single;")
    db.drover(*db.begin("expression", url=db.url.replace("//drover:", "//single:")), fault=CONNECTING)
    same(db.count_writers(), 1)
    db.check_done()
    db.roll_back()


@case("postgres")
def a_pool_is_not_asked_for_more_connections(db):
    """A full pool would keep them waiting for the one that the step holds."""
    words = [word + "&pgbouncer=true" if "holdBack" in str(word) else word for word in db.begin("expression")]
    db.drover(*words, fault=CONNECTING)
    must(db.count_writers() <= 2, "more than the plan's and the step's connection have deleted")
    db.check_done()


@case("postgres", "mariadb", long=SERVERS)
def a_new_column_in_mid_run_is_not_lost(db):
    with db.in_mid_run("expression") as process:
        db.ask("ALTER TABLE t ADD COLUMN extra int DEFAULT 1; UPDATE t SET extra = 2 WHERE id % 10 = 0")
        marked = db.ask("SELECT count(*), sum(id) FROM t WHERE extra = 2")
        must(db.count_done() < SELECTED, "the migration had to wait for the whole purge")
        must(process.wait() in (DONE, BLOCKED), f"exit {process.returncode}")
    same(db.items()["done"], db.count_done())
    db.roll_back()
    same(db.ask("SELECT count(*), sum(id) FROM t WHERE extra = 2"), marked)


if __name__ == "__main__":
    sys.exit(run_cases(Relay))
