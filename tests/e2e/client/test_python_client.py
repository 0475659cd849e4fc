#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: core
"""The Python client against a real daemon on SQLite: it starts nothing twice, follows across a restart, keeps its time
limits, and raises for every ending but a good one. A proxy loses requests and replies."""
import concurrent.futures
import contextlib
import dataclasses
import pathlib
import pickle
import sqlite3
import ssl
import sys

import paths
from harness import (DROVER, Failed, ask, for_any_store, listening, must, run_command, run_each, same, scratch_folder,
                     until)
from ports import reserve_port
from tcp_proxy import Rule, TcpProxy

sys.path.insert(0, str(paths.TESTS.parent / "clients"))
import drover_client as dc  # noqa: E402
from drover_client.endings import check_ending, has_ended  # noqa: E402

ROWS = 400
OPERATOR, READER = "o" * 32, "r" * 32
SLOW = {"tuning": {"rate": 5, "batch_items_max": 5}}  # 20 seconds, unless the case makes it faster


class Site:
    def __init__(self, folder, stack):
        self.folder, self.stack, self.port = pathlib.Path(folder), stack, reserve_port()
        self.sql("CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER CHECK (n < 1000))")
        self.sql(f"WITH RECURSIVE s(i) AS (SELECT 1 UNION SELECT i + 1 FROM s WHERE i < {ROWS}) "
                 "INSERT INTO t SELECT i, i FROM s")
        (self.folder / "tokens").write_text(f"operate:airflow:{OPERATOR}\nread:screen:{READER}\n")
        (self.folder / "tokens").chmod(0o600)
        self.proxy = stack.enter_context(contextlib.closing(TcpProxy(self.port)))
        self.drover = self.client()
        self.serve()

    def serve(self, *words, data="data"):
        command = [DROVER, "serve", "--no-catalog", "--listen", f"127.0.0.1:{self.port}", "--data", self.folder / data,
                   "--tokens", self.folder / "tokens", *for_any_store(self.folder / "config"), *words]
        self.daemon = self.stack.enter_context(listening(command, self.port))

    def kill(self):
        self.daemon.kill()
        self.daemon.wait()

    def client(self, token=OPERATOR, **limits):
        return dc.Client(f"http://127.0.0.1:{self.proxy.port}", token, **{"outage_seconds": 120} | limits)

    def sql(self, statement):
        with contextlib.closing(sqlite3.connect(self.folder / "app.db", timeout=60, autocommit=True)) as database:
            return database.execute(statement).fetchall()

    def count(self):
        return self.sql("SELECT count(*) FROM t")[0][0]

    def job(self, **more):
        return {"kind": "sql.purge", "store": f"sqlite:{self.folder}/app.db", "table": "t", "where": "id <= 100"} | more

    def steer(self, verb, body):
        status, text = ask(self.port, "POST", f"/operations/1/{verb}", body, {"api-key": OPERATOR})
        must(status in (200, 202), text)


@contextlib.contextmanager
def open_site(_name):
    with scratch_folder() as folder, contextlib.ExitStack() as stack:
        yield Site(folder, stack)


def raised(kind, function, *args, **options):
    try:
        result = function(*args, **options)
    except Exception as error:
        must(type(error) is kind, f"{error!r} is not a {kind.__name__}")
        same(str(pickle.loads(pickle.dumps(error))), str(error), "after a trip to another process")
        return error
    raise Failed(f"it returned {result}, and did not raise {kind.__name__}")


def plans_runs_and_rolls_back(site):
    before = site.sql("SELECT * FROM t")
    same((site.drover.plan(site.job()).estimated, site.count()), (100, ROWS))
    operation = site.drover.run(site.job(), key="night-1")
    same((operation.id, operation.status, operation.done, site.count()), (1, "done", 100, ROWS - 100))
    undone = site.drover.rollback(operation, reason="a test")
    same((undone.status, undone.undone, site.sql("SELECT * FROM t")), ("rolled back", 100, before))
    same(raised(dc.RolledBack, site.drover.run, site.job(), key="night-1").operation.id, 1)


def nothing_due_is_a_success_without_an_operation(site):
    operation = site.drover.run(site.job(where="id < 0"), key="night-1")
    same((operation.id, operation.status, operation.done), (None, "done", 0))
    for call in (site.drover.wait, site.drover.status, site.drover.stop, site.drover.rollback):
        same(call(operation), operation)


def lost_replies_and_retried_tasks_update_once(site):
    rules = [Rule("cut_before", b"^POST", 1), Rule("cut_after", b"^POST", 1), Rule("hang", b"^POST", 1)]
    site.proxy.set(*rules)
    job = site.job(kind="sql.update", set=["n = n + 1"])
    same([site.client(request_seconds=2).run(job, key="night-1").id for _ in range(2)], [1, 1])
    same(([rule.done for rule in rules], site.sql("SELECT sum(n - id) FROM t")), ([1, 1, 1], [(100,)]))
    raised(dc.NotFound, site.drover.status, 2)
    raised(dc.Refused, site.drover.start, site.job(), key="night-1")


def a_rollback_is_asked_for_once(site):
    operation = site.drover.run(site.job(), key="night-1")
    lost = Rule("cut_after", b"^POST")
    site.proxy.set(lost)
    site.drover.rollback(operation)
    site.sql("DELETE FROM t WHERE id = 7")
    site.drover.rollback(1)
    same((lost.seen, site.count()), (1, ROWS - 1))
    site.drover.rollback(1, again=True)
    same(site.count(), ROWS)


def follows_across_a_kill_of_the_daemon(site):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        task = pool.submit(site.drover.run, site.job(**SLOW), key="night-1", timeout=120)
        until(lambda: site.count() < ROWS)
        site.steer("pause", {})
        site.kill()
        site.proxy.set(looks := Rule("delay", b"^GET", seconds=0))
        raised(dc.Unavailable, site.client(outage_seconds=1.5).status, 1)
        site.serve()
        until(lambda: looks.seen > 1 or task.done())
        must(not task.done(), "a person's pause ended the wait")
        site.steer("tune", {"rate": 100000})
        site.steer("resume", {})
        same((task.result().done, site.count()), (100, ROWS - 100))


def another_data_folder_is_not_taken_for_the_first(site):
    first = site.drover.run(site.job(), key="night-1")
    site.kill()
    site.serve(data="other")
    same(site.drover.run(site.job(kind="sql.update", where="id <= 150", set=["n = 0"]), key="night-2").id, first.id)
    raised(dc.DroverError, site.drover.wait, first)
    raised(dc.DroverError, site.drover.rollback, first)
    same(site.drover.status(1).status, "done")


def a_timeout_leaves_it_running_until_it_is_stopped(site):
    started = site.drover.start(site.job(**SLOW), key="night-1")
    same(raised(dc.TimedOut, site.drover.run, site.job(**SLOW), key="night-1", timeout=1).operation.id, 1)
    same([site.drover.stop(started).status for _ in range(2)], ["stopped"] * 2)
    raised(dc.EndedEarly, site.drover.wait, started)
    site.proxy.set(Rule("hang", b"^GET", times=100))
    same(raised(dc.TimedOut, site.drover.wait, 1, timeout=0.3).operation, None)


def the_end_of_the_run_time_is_not_a_success(site):
    error = raised(dc.EndedEarly, site.drover.run, site.job(run_time="1s", **SLOW), key="night-1")
    same(error.operation.cause, "run_time")


def a_failing_step_is_blocked(site):
    job = site.job(kind="sql.update", set=["n = n * 11"], tuning={"batch_items_max": 20})
    same(raised(dc.Blocked, site.drover.run, job, key="night-1").operation.cause, "quarantine")


def a_rollback_that_leaves_rows_out_is_blocked(site):
    operation = site.drover.run(site.job(), key="night-1")
    site.sql("ALTER TABLE t RENAME COLUMN n TO m")
    same(raised(dc.Blocked, site.drover.rollback, operation).operation.undone, 0)
    site.drover.rollback(operation, options={"rename_column": {"n": "m"}}, again=True)
    same(site.sql("SELECT count(*), sum(m - id) FROM t"), [(ROWS, 0)])
    site.sql("UPDATE t SET m = 0 WHERE id = 7")
    same(raised(dc.Incomplete, site.drover.rollback, operation, options={"rename_column": {"n": "m"}},
                again=True).operation.conflicts, 1)


def other_endings_are_not_a_success(site):
    """These states are put into a real answer, because they need a race or a later version."""
    done = site.drover.run(site.job(), key="night-1")
    for kind, status, cause, data in [
            (dc.EndedEarly, "paused", "max_items", {}),
            (dc.EndedEarly, "planned", None, {}),
            (dc.OperationError, "a later status", None, {}),
            (dc.Incomplete, "done", None, {"items": done.data["items"] | {"skipped": 1}}),
            (dc.Incomplete, "done", None, {"verdict": {"verified": False}}),
            (dc.Blocked, "done", None, {"items": done.data["items"] | {"damaged": 1}})]:
        operation = dataclasses.replace(done, status=status, cause=cause, data=done.data | data)
        must(has_ended(operation), status)
        raised(kind, check_ending, operation, "done")


def rejected_requests_have_their_own_errors(site):
    start = site.drover.start
    same(raised(dc.InvalidRequest, start, {"kind": "sql.purge"}, key="k").field, "store")
    same([found["key"] for found in raised(dc.Refused, start, site.job(where="id > 0"), key="k").refusals],
         ["whole_collection"])
    raised(dc.StoreError, start, site.job(store=f"postgres://app@127.0.0.1:{reserve_port()}/shop"), key="k")
    same(raised(dc.Denied, site.client(READER).start, site.job(), key="k").status, 403)
    same(raised(dc.Denied, site.client("x" * 32).status, 1).status, 401)
    for key in ("", "two words", "line\n", "k" * 201):
        raised(ValueError, start, site.job(), key=key)
    must("secret" not in str(raised(ValueError, site.client, "secret\nsecret")), "the token is in the message")
    raised(ValueError, dc.Client, "127.0.0.1:8350")
    same(site.count(), ROWS)


def tls_is_verified(site):
    certificate, key = site.folder / "tls.pem", site.folder / "tls.key"
    run_command(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=drover", "-addext",
                 "subjectAltName=IP:127.0.0.1", "-out", certificate, "-keyout", key])
    site.kill()
    site.serve("--tls-cert", certificate, "--tls-key", key)
    url = f"https://127.0.0.1:{site.port}"
    raised(dc.DroverError, dc.Client(url, OPERATOR).plan, site.job())
    same(dc.Client(url, OPERATOR, tls=ssl.create_default_context(cafile=certificate)).plan(site.job()).estimated, 100)


sys.exit(run_each([
    plans_runs_and_rolls_back, nothing_due_is_a_success_without_an_operation,
    lost_replies_and_retried_tasks_update_once, a_rollback_is_asked_for_once, follows_across_a_kill_of_the_daemon,
    another_data_folder_is_not_taken_for_the_first, a_timeout_leaves_it_running_until_it_is_stopped,
    the_end_of_the_run_time_is_not_a_success, a_failing_step_is_blocked, a_rollback_that_leaves_rows_out_is_blocked,
    other_endings_are_not_a_success, rejected_requests_have_their_own_errors, tls_is_verified], open_site))
