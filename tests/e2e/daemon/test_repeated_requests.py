#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A request that is repeated with its Idempotency-Key while the first is being planned gets the first one's answer,
from the same daemon or another. The store's password_command holds a plan for as long as the test wants."""
import concurrent.futures
import http.client
import json
import re
import sys

import paths  # noqa: F401
from daemons_site import Machine, Site
from harness import DROVER, ask, case, run_cases, same, skip_suite_if, until
from ports import reserve_port
from s3_client import why_no_bucket

JOB = {"kind": "sql.purge", "store": "shop", "table": "t", "where": "id <= 50"}
MORE_THAN_PLANS_AT_ONCE = 12
pool = concurrent.futures.ThreadPoolExecutor(2 * MORE_THAN_PLANS_AT_ONCE)


class Daemon(Machine):
    def __init__(self, site, is_shared=True):
        super().__init__(site)
        self.port, self.planning, self.gate = reserve_port(), self.folder / "planning", self.folder / "gate"
        script = f'touch {self.planning}; until [ -e {self.gate} ]; do sleep 0.05; done; echo "$SHOP_PASSWORD"'
        store = {"url": site.stores["shop"], "password_command": ["sh", "-c", script]}
        (self.folder / "drover.json").write_text(json.dumps({"stores": {"shop": store}}))
        words = "serve", "--no-catalog", "--allow-anonymous", "--listen", f"127.0.0.1:{self.port}"
        if is_shared:
            self.start(*words)
        else:
            del self.env["DROVER_STATE"]
            self.launch(*words)
        until(lambda: ask(self.port, "GET", "/readyz")[0] == 200, ignoring=OSError)

    def post(self, job=None, key="night"):
        status, text = ask(self.port, "POST", "/operations", job or JOB, {"Idempotency-Key": key})
        return status, json.loads(text)

    def post_and_hang_up(self, job=None):
        link = http.client.HTTPConnection("127.0.0.1", self.port)
        link.request("POST", "/operations", json.dumps(job or JOB),
                     {"Content-Type": "application/json", "Idempotency-Key": "night"})
        until(self.planning.exists)
        link.close()

    def await_repeats(self, count):
        """The log counts equal lines instead of repeating them."""
        until(lambda: sum(int(re.search(r"repeated=(\d+)|$", line)[1] or 1)
                          for line in self.log.read_text().splitlines() if "waits=true" in line) == count)

    def operations(self):
        return len(json.loads(ask(self.port, "GET", "/operations")[1])["operations"])


def fill(site):
    site.shop.sql("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 100);")


@case("postgres")
def repeats_wait_for_the_first_plan(site):
    fill(site)
    daemon = Daemon(site, is_shared=False)
    job = {**JOB, "where": "id > 0", "whole_collection": True}  # its plan has a warning
    first = pool.submit(daemon.post, job)
    until(daemon.planning.exists)
    repeats = [pool.submit(daemon.post, job) for _ in range(MORE_THAN_PLANS_AT_ONCE)]
    other = pool.submit(daemon.post, {**job, "where": "id > 90"})
    daemon.await_repeats(len(repeats) + 1)
    daemon.gate.touch()

    status, answer = first.result()
    same((status, answer["repeated"], bool(answer["plan_warnings"])), (202, False, True), answer)
    for status, again in (repeat.result() for repeat in repeats):
        same((status, again["repeated"]), (200, True), again)
        for field in "id", "plan_warnings", "warnings":
            same(again[field], answer[field], field)
    same((other.result()[0], other.result()[1]["error"]["code"]), (409, "EXISTS"))
    same(daemon.operations(), 1)


@case("postgres")
def a_repeat_that_hangs_up_stops_waiting(site):
    fill(site)
    daemon = Daemon(site, is_shared=False)
    daemon.post_and_hang_up()
    daemon.post_and_hang_up()
    until(lambda: "path=/operations code=503" in daemon.log.read_text())
    daemon.gate.touch()
    same(daemon.post()[0], 200)


@case("postgres")
def a_command_waits_and_follows_the_first(site):
    fill(site)
    daemon = Daemon(site, is_shared=False)
    daemon.post_and_hang_up()
    (site.folder / "job.json").write_text(json.dumps(JOB))
    repeat = pool.submit(daemon.drover, "--server", f"http://127.0.0.1:{daemon.port}", "run", site.folder / "job.json",
                         "--idempotency-key", "night")
    daemon.await_repeats(1)
    daemon.gate.touch()
    same((repeat.result()["id"], repeat.result()["status"], daemon.operations()), (1, "done", 1))


@case("postgres")
def another_daemon_waits_instead_of_planning(site):
    fill(site)
    first, second = Daemon(site), Daemon(site)
    first.post_and_hang_up()
    repeat = pool.submit(second.post)
    second.await_repeats(1)
    assert not second.planning.exists()
    first.gate.touch()
    status, answer = repeat.result()
    same((status, answer["id"], answer["repeated"]), (200, 1, True))
    second.gate.touch()
    until(lambda: site.number("SELECT count(*) FROM documents WHERE name LIKE 'planning/%'") == 0)


@case("postgres")
def a_refused_request_leaves_the_key_to_the_next(site):
    fill(site)
    first, second = Daemon(site), Daemon(site)
    first.post_and_hang_up({**JOB, "table": "missing"})
    repeat = pool.submit(second.post)
    second.await_repeats(1)
    second.gate.touch()
    first.gate.touch()
    same(repeat.result()[0], 202)


@case("postgres")
def the_key_of_a_dead_daemon_is_planned_by_another(site):
    fill(site)
    first, second = Daemon(site), Daemon(site)
    first.post_and_hang_up()
    second.gate.touch()
    repeat = pool.submit(second.post)
    second.await_repeats(1)
    first.process.kill()
    first.gate.touch()
    same((repeat.result()[0], second.operations()), (202, 1))


@case("postgres")
def a_plan_that_a_command_has_overtaken_answers_with_its_operation(site):
    fill(site)
    daemon = Daemon(site)
    late = pool.submit(daemon.post)
    until(daemon.planning.exists)
    (site.folder / "job.json").write_text(json.dumps(JOB))
    Machine(site).drover("submit", site.folder / "job.json", "--idempotency-key", "night", "--yes")
    site.shop.sql("DELETE FROM t WHERE id <= 50;")
    daemon.gate.touch()
    same((late.result()[0], late.result()[1]["id"]), (200, 1))


def open_site(_, folder):
    return Site(DROVER, folder)


if __name__ == "__main__":
    skip_suite_if(why_no_bucket(), "repeated requests")
    sys.exit(run_cases(open_site))
