# SPDX-License-Identifier: Apache-2.0
"""Cases of test_tokenserver.py for the last-seen tables. A script stands in for Google's program `bq`."""
import contextlib
import json
import os
import pathlib

import paths  # noqa: F401
from tokenserver_lib import once, same, truth, w, wait_for
from tokenserver_world import DAY_S
from harness import BLOCKED, DONE, KILLED, USAGE, scratch_folder

RETIRED = 2**63 - 1
TABLES = "--last-seen-staging-table", "my-project.sync.staging", "--last-seen-table", "my-project.sync.last-seen"
STAND_IN = """#!/bin/sh
[ "$1" = version ] && exit 0
printf '%s\\n' "$@" >>"$0.calls"
[ -z "$BQ_HANGS" ] || exec sleep 600
exit "${BQ_EXIT:-0}"
"""


class BigQuery:
    def __init__(self, folder):
        self.program = pathlib.Path(folder, "bq")
        self.program.write_text(STAND_IN)
        self.program.chmod(0o755)
        self.calls = self.program.with_suffix(".calls")
        self.calls.touch()

    def purge(self, *options, **variables):
        path = f"{self.program.parent}:{os.environ['PATH']}"
        return once(*TABLES, "--metric_host", "127.0.0.1", "--metric_port", w.statsd.port, *options,
                    env={"PATH": path, **variables})

    def words(self):
        return self.calls.read_text().splitlines()

    def deleted(self):
        """The ids of each call."""
        start = "--parameter=uids:ARRAY<STRING>:"
        return [sorted(json.loads(word.removeprefix(start))) for word in self.words() if word.startswith(start)]


@contextlib.contextmanager
def big_query():
    with scratch_folder() as folder:
        yield BigQuery(folder)


def retire(uids, node=0, age=2 * DAY_S, email="id{}@example.com"):
    w.users([(uid, node, age) for uid in uids], email=email, generation=RETIRED)


def case_last_seen_rows_go_only_with_a_retired_record():
    w.old([1], node=0)
    retire([2])
    retire([3], node=None, email="\"`--{}@example.com")
    retire([4], node=1)
    retire([5], age=DAY_S + 100)
    w.down(1)
    with big_query() as bq:
        same("a dry run", (bq.purge("--dry-run").code, bq.words()), (DONE, []))
        same("a run", (bq.purge().code, bq.deleted(), w.left()), (DONE, [['"`--3', "id2"]], 2))
        same("the call", [word for word in bq.words() if not word.startswith("--parameter")], [
            "--headless", "--project_id=my-project", "query", "--use_legacy_sql=false",
            "BEGIN TRANSACTION; DELETE FROM `my-project.sync.staging` WHERE uid IN UNNEST(@uids); "
            "DELETE FROM `my-project.sync.last-seen` WHERE uid IN UNNEST(@uids); COMMIT TRANSACTION;"])
        wait_for("the metric", lambda: w.statsd.counted("purge.last_seen.deleted") == 2)
        bq.purge("--force", "--grace-period", DAY_S)
        same("a downed node, and a shorter grace period", (bq.deleted()[1:], w.left()), ([["id4", "id5"]], 0))


def case_last_seen_failure_defers_the_record():
    for failure in {"BQ_EXIT": "1"}, {"BQ_HANGS": "1"}:
        w.clear()
        w.old([1])
        retire([2])
        retire([3], node=None)
        with big_query() as bq:
            ended = bq.purge("--request-timeout", 1, **failure)
            same("deferred", (ended.code, ended.result()["deferred"], w.left(), w.left("uid = 1")), (BLOCKED, 2, 2, 0))
            wait_for("the reason", lambda: w.statsd.counted("row_failure", "|c|#reason:bigquery_delete") == 2)
            same("not due again", (bq.purge().code, len(bq.deleted())), (DONE, 1))
            same("later", (bq.purge("--grace-period", 0).code, w.left()), (DONE, 0))


def case_last_seen_rows_go_before_their_records_in_few_calls():
    retire(range(1, 451))
    with big_query() as bq:
        same("killed after a call", (bq.purge(DROVER_FAULT="tokenserver.last_seen=kill").code, w.left()), (KILLED, 450))
        bq.calls.write_text("")
        same("a limit", (bq.purge("--max-records", 7).code, w.left()), (DONE, 443))
        same("the rest", (bq.purge().code, w.left(), len(bq.deleted())), (DONE, 0, 4))
        same("each id once", sorted(sum(bq.deleted(), [])), sorted(f"id{uid}" for uid in range(1, 451)))


def case_last_seen_options_are_checked_first():
    retire([1])
    with big_query() as bq:
        same("a name that could end the statement", bq.purge("--last-seen-table", "p.d.t`; x").code, USAGE)
    same("one table alone", once(*TABLES[:2]).code, USAGE)
    without = once(*TABLES, env={"PATH": "/nowhere"})
    truth("without the program", without.code == USAGE and "bq" in without.log, without.log)
    same("nothing was asked", (w.left(), w.requests()), (1, 0))
