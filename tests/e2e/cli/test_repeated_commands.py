#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: core
"""A repeated job supersedes its unfinished operation. Ctrl-C halts the work that a daemon does for a command.

An operation that is stopped or superseded after a crash counts its last batch once, or says that it cannot."""
import contextlib
import itertools
import json
import os
import signal
import sqlite3
import subprocess
import sys
import unittest.mock
from pathlib import Path

import paths  # noqa: F401
from fake_clock import later
from harness import (DROVER, EARLY, KILLED, PATIENCE_S, REFUSED, UNHEALTHY, ask, case, run_cases, run_command,
                     run_drover, running, same, serving, start_over, until)
from sql_site import Site
from tcp_proxy import Rule, TcpProxy

INTERRUPTED = 130
ROWS, OLD = 200, 150
SLOW = ("--rate", "5", "--batch-max", "2")
AFTER_TWO_BATCHES = "worker.saved@2=kill"
AFTER_A_COMMIT, BEFORE_A_COMMIT = "erase.after@2=kill", "erase.archived@2=kill"
BY_KEY = ("--where", f"id <= {OLD}")


class Folder(Site):
    def reset(self):
        self.fill("t", "id INTEGER PRIMARY KEY, at text, v int",
                  f"n, CASE WHEN n <= {OLD} THEN '2001-01-01' ELSE '2999-01-01' END, 1", ROWS)

    def words(self, *options, select=("--older-than", "90d", "--column", "at"), verb="purge"):
        return "sql", verb, "--url", self.url, "--table", "t", *select, "--allow-scan", "--yes", *options

    def job_of(self, **more):
        return {"kind": "sql.purge", "store": self.url, "table": "t", "older_than": {"age": "90d", "column": "at"},
                "allow_scan": True, **more}

    def write(self, name, content):
        Path(self.data).mkdir(exist_ok=True)
        Path(self.data, name).write_text(content if isinstance(content, str) else json.dumps(content))
        Path(self.data, name).chmod(0o600)
        return str(Path(self.data, name))

    def erasure(self):
        places = {"t": {"store": self.url, "find": {"id": "id"}}}
        the_map = self.write("map.json", {"version": 3, "identities": ["id"], "places": places})
        return "subject", "erase", "--map", the_map, "id=7", "--yes"

    def kill(self, *words, fault=AFTER_TWO_BATCHES):
        self.drover(*(words or self.words()), "--batch-max", "10", fault=fault, code=KILLED)

    def size(self):
        return len(self.rows("t"))

    def status(self, op):
        return json.loads(self.drover("status", str(op), "--json"))

    def is_superseded(self, op):
        status = self.status(op)
        return (status["status"], status["cause"]) == ("stopped", "superseded")

    def count(self, op):
        """The count and whether it is certain, on which the status, the report and the list must agree."""
        status, report = self.status(op), json.loads(self.drover("report", str(op), "--json"))
        listed, = (one for one in json.loads(self.drover("status", "--since", "1d", "--json")) if one["id"] == op)
        count = status["items"]["done"], status["count_certain"]
        same((report["erased"], report["count_certain"]), count)
        same((listed["items"]["done"], listed["count_certain"]), count)
        return count

    def undo(self, op):
        self.drover("rollback", str(op), "--yes")
        items = self.status(op)["items"]
        same(items["undone"], items["done"])
        return items["done"]

    def check_that_new_rows_stay(self):
        """The rows match, and lie ahead of where an interrupted walk has stopped."""
        self.sql(f"INSERT INTO t VALUES ({OLD - 1}, '2001-01-01', 1), ({OLD}, '2001-01-01', 1)")
        before = self.rows("t")
        self.drover("work")
        same(self.rows("t"), before)
        self.sql(f"DELETE FROM t WHERE id IN ({OLD - 1}, {OLD})")

    def change_state(self, statement):
        with contextlib.closing(sqlite3.connect(Path(self.data, "queue.db"))) as state, state:
            state.execute(statement)

    def daemon(self, *words):
        return serving("--data", self.data, "--no-catalog", *words)

    @contextlib.contextmanager
    def working(self, *words):
        before = self.rows("t")
        with running(DROVER, *words, stderr=subprocess.PIPE) as process:
            until(lambda: self.rows("t") != before or process.poll() is not None, what="a first batch")
            yield process


def interrupt(process, number=signal.SIGINT):
    process.send_signal(number)
    said = process.communicate(timeout=PATIENCE_S)[1]
    same(process.returncode, INTERRUPTED, said)
    return said


@case("sqlite")
def a_repeat_with_other_tuning_supersedes_and_both_can_be_undone(db):
    whole = db.rows("t")
    db.kill(*db.words("--note", "first"))
    said = db.drover(*db.words("--rate", "9000", "--archive-days", "3", "--max-items", "999", "--quiet"))
    assert "drover rollback 1" in said and "interrupted" not in said, said
    assert db.is_superseded(1) and "operation 2" in db.status(1)["reason"]
    for command in "status", "report", "explain":
        assert db.status(1)["reason"] in db.drover(command, "1")
    assert "drover run" not in db.drover("watch", "1", code=EARLY)
    db.check_that_new_rows_stay()
    assert "drover rollback 1" in db.drover("rollback", "2", "--yes")
    db.drover("rollback", "1", "--yes")
    same(db.rows("t"), whole)


@case("sqlite")
def another_job_supersedes_nothing(db):
    db.kill()
    db.drover(*db.words(select=("--where", "id = 200")))
    db.drover(*db.words("--where", "id = 100"))
    db.drover(*db.words("--where", "id = 0"))
    other = db.folder + "-copy"
    run_command(["sqlite3", db.folder, f".backup {other}"])
    db.drover("run", db.write("copy.json", db.job_of(store=f"sqlite:{other}")), "--yes")
    db.drover("work")
    same((db.status(1)["status"], db.size()), ("done", ROWS - OLD - 1))


@case("sqlite")
def a_repeat_that_finds_nothing_supersedes_but_a_dry_run_does_not(db):
    db.kill()
    db.sql(f"DELETE FROM t WHERE id <= {OLD}")
    db.drover(*db.words("--dry-run"))
    assert db.status(1)["interrupted"]
    assert "drover rollback 1" in db.drover(*db.words("--quiet"))
    assert db.is_superseded(1)
    db.check_that_new_rows_stay()


@case("sqlite")
def queued_paused_and_blocked_operations_are_superseded_but_a_saved_plan_is_not(db):
    job = db.write("job.json", db.job_of())
    db.sql("CREATE TRIGGER refuses BEFORE DELETE ON t WHEN OLD.id > 5 BEGIN SELECT raise(ABORT, 'no'); END")
    db.drover(*db.words("--allow-triggers"), code=None)  # its rehearsal takes only the first rows
    same(db.status(1)["status"], "blocked")
    db.sql("DROP TRIGGER refuses")
    db.drover("submit", job, "--yes")
    db.drover("submit", job, "--yes")
    db.drover("pause", "3")
    db.drover("plan", job, "--save")
    db.drover(*db.words())
    same([db.is_superseded(op) for op in (1, 2, 3)], [True] * 3)
    same((db.status(1)["steps"]["failed"], db.status(4)["status"]), (0, "planned"))
    db.check_that_new_rows_stay()


@case("sqlite")
def a_person_can_still_continue_it(db):
    db.kill()
    db.drover(*db.words())
    db.sql(f"INSERT INTO t VALUES ({OLD}, '2001-01-01', 1)")
    db.drover("run", "1")
    same((db.status(1)["status"], db.size()), ("done", ROWS - OLD))


@case("sqlite")
def a_crash_before_the_stop_and_an_older_release_leave_it_to_the_next_worker(db):
    db.kill()
    db.drover(*db.words("--note", "again"), fault="queue.supersede.due=kill", code=KILLED)
    same((db.status(1)["wish"], db.status(2)["status"]), ("run", "done"))
    db.change_state("UPDATE texts SET summary_json = json_remove(summary_json, '$.work_hash')")
    db.check_that_new_rows_stay()
    assert db.is_superseded(1)


@case("sqlite")
def finishing_the_first_of_two_killed_operations_supersedes_the_second(db):
    db.kill()
    db.kill()
    db.drover("run", "1", fault="queue.supersede.due=kill", code=KILLED)
    db.check_that_new_rows_stay()
    assert db.is_superseded(2)


@case("sqlite")
def a_repeat_that_was_rolled_back_is_not_deleted_again(db):
    db.kill()
    db.kill()
    db.drover("rollback", "2", "--yes")
    before = db.rows("t")
    db.drover("work")
    same((db.rows("t"), db.is_superseded(1)), (before, True))


@case("sqlite")
def masks_and_restores_are_superseded(db):
    mask = db.words("--mask", "v=null", verb="mask")
    db.kill(*mask)
    db.drover(*mask)
    assert db.is_superseded(1)
    source = str(json.JSONDecoder().raw_decode(db.drover(*db.words("--json")))[0]["id"])
    db.kill("restore", source, "--yes", fault="worker.leased=kill")
    db.drover("restore", source, "--yes")
    assert db.is_superseded(int(source) + 1)
    db.sql(f"DELETE FROM t WHERE id <= {OLD}")
    db.drover("work")
    same(db.rows("t", f"id <= {OLD}"), [])


@case("sqlite")
def updates_and_files_of_statements_refuse_their_repeat(db):
    update = db.words("--set", "v = v + 1", verb="update")
    db.kill(*update)
    assert "drover run 1" in db.drover(*update, code=REFUSED)
    db.drover("work")
    same(len(db.rows("t", "v = 2")), OLD)
    file = "sql", "run", "DELETE FROM t WHERE id <= 40; DELETE FROM t WHERE id > 190;", "--url", db.url, "--yes"
    db.kill(*file)
    assert "drover run 2" in db.drover(*file, code=REFUSED)


@case("sqlite")
def a_policy_supersedes_nothing_before_it_has_done_the_work(db):
    db.write("policies.yaml", {"policies": {"old": {**db.job_of(max_items=1000), "approve_above": 1000,
                                                    "schedule": "@daily"}}})
    db.kill()
    db.sql("UPDATE t SET at = '2001-01-01'")
    db.drover("policy", "run", "old", fault="worker.leased=kill", code=KILLED)
    assert not db.is_superseded(1)


@case("sqlite")
def a_policy_and_a_command_supersede_each_other(db):
    db.write("policies.yaml", {"policies": {"old": {**db.job_of(max_items=1000), "approve_above": 1000,
                                                    "schedule": "@daily"}}})
    db.kill()
    db.drover("policy", "run", "old")
    assert db.is_superseded(1)
    db.sql("INSERT INTO t VALUES (1, '2001-01-01', 1)")
    db.drover("policy", "run", "old", fault="worker.leased=kill", code=KILLED)
    db.drover(*db.words())
    assert db.is_superseded(3)
    db.check_that_new_rows_stay()


@case("sqlite")
def over_http_a_waiting_operation_is_superseded_and_a_running_one_is_not(db):
    def post(**more):
        return json.loads(ask(daemon.port, "POST", "/operations", db.job_of(**more))[1])

    def post_for_later():
        op = post(tuning={"quiet": ["00:00-12:00", "12:00-00:00"]})["id"]
        until(lambda: (now := db.status(op))["cause"] == "quiet_hours" and not now["steps"]["leased"])
        return op

    with db.daemon() as daemon:
        post_for_later()
        post(tuning={"rate": 5, "batch_items_max": 2})
        until(lambda: db.size() < ROWS)
        db.sql(f"DELETE FROM t WHERE id <= {OLD} AND id > 8")
        post()
        until(lambda: db.status(2)["status"] == "done" and db.is_superseded(1))
        db.sql("INSERT INTO t VALUES (1, '2001-01-01', 1)")
        waiting = post_for_later()
        db.sql("DELETE FROM t WHERE id = 1")
        same([other["operation"] for other in post()["same_job"]], [waiting])
        assert db.is_superseded(waiting)


@case("sqlite")
def ctrl_c_pauses_what_a_daemon_does_for_the_command(db):
    def halt(*words, advice):
        with db.working(*place, *words) as process:
            assert f"drover {advice}" in interrupt(process)
        status = db.status(advice.split()[1])
        same((status["status"], status["steps"]["leased"]), ("paused", 0))

    db.write("policies.yaml", {"policies": {"old": {
        **db.job_of(max_items=1000), "approve_above": 1000, "schedule": "@yearly", "tuning": {"rate": 5,
                                                                                              "batch_items_max": 2}}}})
    job = db.write("job.json", db.job_of(tuning={"rate": 5, "batch_items_max": 2, "throttle_rollback": True}))
    with db.daemon() as daemon:
        for op, place in (1, ("--data", db.data)), (3, ("--server", daemon.url)):
            halt("run", job, "--yes", advice=f"run {op}")
            halt("run", str(op), advice=f"run {op}")
            halt("run", str(op), advice=f"run {op}")
            db.drover("tune", str(op), "--rate", "1")
            # The daemon's first batch then comes before the command has begun to follow it.
            with unittest.mock.patch.dict(os.environ, DROVER_FAULT="cli.rollback.asked=delay:1000"):
                halt("rollback", str(op), "--yes", advice=f"rollback {op}")
            db.drover("tune", str(op), "--rate", "0")
            run_command([DROVER, *place, "rollback", str(op)])
            same(db.size(), ROWS)
            halt("policy", "run", "old", advice=f"run {op + 1}")
            db.drover("rollback", str(op + 1), "--yes")
            db.drover("policy", "resume", "old")


@case("sqlite")
def a_watch_and_other_signals_leave_the_work_alone(db):
    with db.daemon() as daemon:
        with db.working("--data", db.data, *db.words(*SLOW)) as process:
            assert "drover stop 1" in interrupt(process, signal.SIGTERM)
        for place in ("--data", db.data), ("--server", daemon.url):
            with running(DROVER, *place, "watch", "1", stderr=subprocess.PIPE) as process:
                process.stderr.readline()
                assert "drover stop 1" in interrupt(process)
        same(db.status(1)["wish"], "run")


@case("sqlite")
def ctrl_c_waits_for_the_answer_to_a_job_and_admits_when_it_cannot_pause(db):
    with db.daemon() as daemon, contextlib.closing(TcpProxy(daemon.port)) as proxy:
        place = "--server", f"http://127.0.0.1:{proxy.port}"
        late_answer = Rule("delay", rb"POST /operations HTTP", seconds=1)
        proxy.set(late_answer)
        with running(DROVER, *place, *db.words(*SLOW), stderr=subprocess.PIPE) as process:
            until(lambda: late_answer.seen)
            interrupt(process)
        same(db.status(1)["status"], "paused")
        proxy.set(Rule("cut_before", rb"/pause HTTP"))
        with db.working(*place, "run", "1") as process:
            said = interrupt(process)
        assert "goes on" in said and "drover stop 1" in said, said
        same(db.status(1)["wish"], "run")


# ---- the count after a crash ----

def purge(db, *options):
    return db.words(*options, select=BY_KEY)


def check_the_count_after_a_stop(db, words, fault, changed):
    """`changed` counts the rows that are gone or different."""
    whole = db.rows("t")
    db.kill(*words, fault=fault)
    for _ in 1, 2:
        db.drover("stop", "1")
        same(db.count(1), (changed(), True))
    count = changed()
    assert count > 0
    same(db.undo(1), count)
    same(db.rows("t"), whole)


@case("sqlite", "postgres")
def a_stop_counts_the_last_batch_only_if_it_committed(db):
    jobs = (purge(db), db.words("--mask", "v=null", select=BY_KEY, verb="mask"),
            db.words("--set", "v = v + 1", select=BY_KEY, verb="update"))
    for words, fault in itertools.product(jobs, (AFTER_A_COMMIT, BEFORE_A_COMMIT)):
        start_over(db)
        check_the_count_after_a_stop(db, words, fault, lambda: ROWS - len(db.rows("t", "v = 1")))


@case("sqlite", "postgres")
def a_stop_counts_the_last_batch_of_a_purge_with_children(db):
    db.fill("c", "id INTEGER PRIMARY KEY, t_id int NOT NULL REFERENCES t (id)", "n, n", ROWS)
    db.sql("CREATE INDEX c_t ON c (t_id)")
    check_the_count_after_a_stop(db, purge(db, "--with-children"), "family.committed@1=kill",
                                 lambda: 2 * ROWS - db.size() - len(db.rows("c")))


@case("sqlite", "postgres")
def a_stop_counts_the_last_batch_of_a_file_and_of_an_erasure(db):
    file = "sql", "run", "DELETE FROM t WHERE id <= 40; DELETE FROM t WHERE id > 190;", "--url", db.url, "--yes"
    check_the_count_after_a_stop(db, file, AFTER_A_COMMIT, lambda: ROWS - db.size())
    start_over(db)
    check_the_count_after_a_stop(db, db.erasure(), "erase.after@1=kill", lambda: ROWS - db.size())


@case("sqlite", "postgres")
def a_run_after_the_stop_counts_no_row_twice(db):
    db.kill(*purge(db), fault=AFTER_A_COMMIT)
    db.drover("stop", "1")
    same(json.loads(db.drover("report", "1", "--json"))["totals"]["done"], ROWS - db.size())
    db.drover("run", "1", fault=AFTER_A_COMMIT, code=KILLED)
    db.drover("stop", "1")
    same(db.count(1), (ROWS - db.size(), True))
    db.drover("run", "1")
    same(db.count(1), (OLD, True))


@case("sqlite", "postgres")
def an_operation_and_its_repeat_count_each_row_once(db):
    for fault in AFTER_A_COMMIT, BEFORE_A_COMMIT:
        start_over(db)
        db.kill(*purge(db), fault=fault)
        gone = ROWS - db.size()
        db.drover(*purge(db))
        same((db.is_superseded(1), db.count(1), db.count(2)), (True, (gone, True), (OLD - gone, True)))


@case("sqlite", "postgres")
def a_repeat_that_finds_nothing_counts_the_last_batch(db):
    words = db.words(select=("--where", "id <= 5"))
    db.kill(*words, fault="erase.after@1=kill")
    db.drover(*words)
    same((db.is_superseded(1), db.count(1)), (True, (5, True)))


@case("sqlite")
def a_stop_without_its_store_succeeds_and_the_next_one_counts(db):
    db.kill(*purge(db), fault=AFTER_A_COMMIT)
    os.rename(db.folder, db.folder + "-away")
    db.drover("stop", "1")
    count, is_certain = db.count(1)
    assert not is_certain and f" {count}+ " in db.drover("status") and not os.path.exists(db.folder)
    os.rename(db.folder + "-away", db.folder)
    db.drover("stop", "1")
    same(db.count(1), (ROWS - db.size(), True))


@case("sqlite")
def a_later_count_does_not_block_an_interrupted_restore(db):
    db.kill(*purge(db), fault=AFTER_A_COMMIT)
    assert not db.count(1)[1]
    os.rename(db.folder, db.folder + "-away")
    db.drover("stop", "1")
    os.rename(db.folder + "-away", db.folder)
    db.drover("restore", "1", "id=3", "--yes", fault="worker.leased=kill", code=KILLED)
    db.drover("stop", "1")
    db.drover("run", "2")
    same(len(db.rows("t", "id = 3")), 1)


@case("sqlite")
def without_an_archive_the_count_stays_uncertain(db):
    db.kill(*purge(db, "--irreversible"), fault=AFTER_A_COMMIT)
    db.drover("stop", "1")
    assert not db.count(1)[1]


@case("sqlite")
def health_reports_an_interrupted_erasure_after_a_cleanup_and_a_hold(db):
    def run_later(*words, code=0):
        return run_drover(db.data, *words, "--json", code=code, variables=later(20)).stdout

    db.kill(*db.erasure(), fault="worker.leased=kill")
    hold = "legal-hold", "add", "case", "--url", db.url, "--table", "t", "--where", "id = 200", "--note", "x"
    for words in hold, ("cleanup", "--all"):
        run_later(*words)
        assert json.loads(run_later("health", code=UNHEALTHY))["checks"]["owner_missing"]["count"] > 0


def open_site(kind, folder):
    return Folder(kind, os.path.join(folder, kind))


sys.exit(run_cases(open_site))
