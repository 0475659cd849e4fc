#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""`sql.purge` while requests and answers are lost: test_sql_lost_replies.py BUILD [--long] [KIND [DOING]]

Each trial purges a table through a proxy that loses one request or one answer, and takes it back
through one that does the same. A commit whose answer is lost has happened or has not: what counts
is that the table, the counts and the archive are those of an undisturbed run in the end."""
import contextlib
import json
import sys

import paths  # noqa: F401
from crash_sql import SqlBench, SqlTrial
from tcp_proxy import Rule, TcpProxy
from harness import (BUILD, IS_LONG, KINDS_AT_ONCE, NAMES, Failed, attempt, finish, in_processes, installed, is_chosen,
                     run_drover)

ROWS = 1200
READ_SECONDS = 2  # how long the client waits for an answer, so that a silent one costs little
COMMIT, INSERT, LOCK = rb"(?<!AUTO)COMMIT(?!T)", rb"INSERT INTO|COPY |LOAD DATA", rb"FOR UPDATE|SET LOCAL lock_timeout"
DELETE = rb"DELETE FROM"
# What is lost, of which request in the run, of which in the rollback, and which of them.
TRIALS = [(do, run, back, nth) for do in ("cut_after", "cut_before") for run, back, nths in
          ((COMMIT, COMMIT, (1, 3)), (DELETE, INSERT, (2,)), (LOCK, INSERT, (1,))) for nth in nths]
TRIALS += [("hang", COMMIT, COMMIT, 2), ("hang", DELETE, INSERT, 1), ("delay", COMMIT, COMMIT, 2)]


class ProxyTrial(SqlTrial):
    def __init__(self, bench, kind, proxy, is_silent):
        super().__init__(bench, kind)
        with open(self.job, encoding="utf-8") as f:
            job = json.load(f)
        timeout = "?sslmode=disable"  # TLS would hide the statements
        timeout += "&read_timeout=%d" % READ_SECONDS if is_silent else ""
        job["store"] = bench.db.url.replace(f":{bench.db.port}/", f":{proxy.port}/") + timeout
        with open(self.job, "w", encoding="utf-8") as f:
            json.dump(job, f)

    def must(self, *args, wanted=(0,)):
        code, out = self.finish(self.start(list(args)))
        if code not in wanted:
            raise Failed(f"{args}: exit {code}: {out}")
        return out

    def must_count(self, what, wanted):
        out = run_drover(self.data, "--json", "status", "1").stdout
        items = json.loads(out)["items"]
        if items[what] != wanted or items["conflicts"] != 0:
            raise Failed(f"{wanted} rows should be {what}, counted are {items}")


def trial(bench, proxy, kind, do, of_run, of_rollback, nth):
    gone = bench.whole[kind].count("\n") - bench.purged[kind].count("\n")
    proxy.set()
    t = ProxyTrial(bench, kind, proxy, do == "hang")
    t.must("plan", t.job, "--save")  # its rehearsal deletes and inserts too
    rule = Rule(do, of_run, nth)
    proxy.set(rule)
    t.must("run", "1", "--yes")
    if not rule.done:
        raise Failed("the proxy lost nothing in the run")
    proxy.set()
    t.check_gone()
    t.must_count("done", gone)
    again = Rule(do, of_rollback, nth)
    proxy.set(again)
    t.must("rollback", "1", "--yes", wanted=(0, 10))
    if not again.done:
        raise Failed("the proxy lost nothing in the rollback")
    t.check_back()
    t.must_count("undone", gone)


def run_trials(server):
    with contextlib.closing(SqlBench(BUILD, server, ROWS)) as bench, \
            contextlib.closing(TcpProxy(bench.db.port)) as proxy:
        for i, (do, of_run, of_rollback, nth) in enumerate(TRIALS):
            kind = bench.kinds[i % len(bench.kinds)]
            if is_chosen(do, NAMES[1:]):
                attempt(f"{server}: {do} at {of_run.decode()} {nth}, table by_{kind}",
                        trial, bench, proxy, kind, do, of_run, of_rollback, nth)


if __name__ == "__main__":
    in_processes(run_trials, installed(NAMES[:1] or ["mariadb", "postgres", *["mysql"] * IS_LONG]), KINDS_AT_ONCE)
    sys.exit(finish())
