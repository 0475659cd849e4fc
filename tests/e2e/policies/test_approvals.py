#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""What makes the run of a policy wait for a person: its selection, its safeguards and its size.

The seeded case edits a policy at random, and the database's own client judges each run. SEED=N repeats it."""
import contextlib
import datetime
import itertools
import json
import os
import pathlib
import random
import signal
import subprocess
import sys

import paths  # noqa: F401
from sql_site import Site
from fake_clock import Clock
from tcp_proxy import Rule, TcpProxy
from harness import ALL, DROVER, IS_LONG, NOT_FOUND, REFUSED, case, run_cases, run_drover, running, start_over, until

START = datetime.datetime.now(datetime.timezone.utc).replace(hour=3, minute=16, second=0)
USUAL = ("sqlite", "postgres", "mariadb")


def ago(days):
    return f"'{START - datetime.timedelta(days=days):%Y-%m-%d %H:%M:%S}'"


class ApprovalSite(Site):
    """The policy `p` on the table `t`. Only SQLite's cases run on a moved clock."""

    def __init__(self, kind, folder):
        self.home = pathlib.Path(folder)
        self.clock = Clock(self.home) if kind == "sqlite" else None
        super().__init__(kind, os.path.join(folder, kind))

    def close(self):
        if self.clock:
            del os.environ["LD_PRELOAD"]  # another kind may get this process
        super().close()

    def reset(self):
        self.data = pathlib.Path(self.data)
        self.data.mkdir()
        self.ids = itertools.count(1)
        self.sql("CREATE TABLE t (id INTEGER PRIMARY KEY, a INT, b INT, s VARCHAR(20),"
                 f" at {'TEXT' if self.kind == 'sqlite' else 'TIMESTAMP' if self.kind == 'postgres' else 'DATETIME'});"
                 "CREATE TABLE l (v INT);")
        if self.clock:
            self.night(0)

    def night(self, number):
        self.clock.set(START + datetime.timedelta(days=number))

    def add(self, *rows):
        """Each is (a, b, s, days ago), in SQL."""
        values = (f"({next(self.ids)}, {a}, {b}, {s}, {ago(days)})" for a, b, s, days in rows)
        self.sql(f"INSERT INTO t VALUES {', '.join(values)};")

    def selected(self, where="1 = 1"):
        return {int(line) for line in self.sql(f"SELECT id FROM t WHERE {where}\n;").split()}

    def write(self, name="p", **keys):
        keys = {"store": self.url, "table": "t", "approve_above": 1000, "schedule": "15 3 * * *", "timezone": "UTC",
                "allow_scan": True, **keys}
        keys = {key: value for key, value in keys.items() if value is not None}
        (self.data / "policies.json").write_text(json.dumps({"policies": {name: keys} if name else {}}))

    def policy(self, *args, codes=(0,)):
        return json.loads(run_drover(self.data, "--json", "policy", *args, code=tuple(codes)).stdout)

    def run(self, name="p"):
        """Why it waits, or None."""
        run, = self.policy("run", name, codes=(0, REFUSED))["runs"]
        assert run["status"] in ("waiting", "done", "nothing_due"), run
        return run["cause"] if run["status"] == "waiting" else None

    def approve(self):
        self.policy("approve", "p", "--yes")

    def listed(self):
        return self.policy("list")["policies"][0]

    def is_alarm(self):
        run = run_drover(self.data, "--json", "alerts", "check", code=None)
        return any(alert["firing"] and alert["alert"] == "waiting_policies" for alert in json.loads(run.stdout))


# --- selections


CONDITIONS = ("a = 1", "a < 3", "a <> 2", "a IS NULL", "b = 0", "b BETWEEN 1 AND 2", "NOT b = 1", "a = b", "s = 'x;'",
              "s <> '-- y'", "(a = 0 OR b IS NULL)", "a IN (SELECT v FROM l)", "b NOT IN (SELECT v FROM l)",
              "NOT EXISTS (SELECT 1 FROM l WHERE v = t.a)", "coalesce(b, 0) < 2")


class Editor:
    """A list of conditions and an age, and many ways to write them."""

    def __init__(self, dice, is_mysql):
        self.dice, self.is_mysql = dice, is_mysql
        self.parts, self.days = dice.sample(CONDITIONS, 2), 30

    def edit(self):
        dice = self.dice
        remark = dice.choice(("--", "#") if self.is_mysql else ("--",))
        move = dice.choice(("keep", "reword", "narrow", "narrow", "drop", "drop", "replace", "or", "age"))
        end = dice.choice(("", ";", f" {remark} it's fine", " /* OR 1 = 1 */", f"; {remark} )"))
        place = dice.randrange(len(self.parts))
        if move == "reword":
            dice.shuffle(self.parts)
            self.parts[place] = dice.choice(("({})", "NOT (NOT ({}))", "({}) IS TRUE")).format(self.parts[place])
        elif move == "narrow" and len(self.parts) < 4:
            self.parts.append(dice.choice(CONDITIONS))
        elif move == "drop" and len(self.parts) > 1:
            gone = self.parts.pop(place)
            end = dice.choice((f"\n{remark} AND {gone}", f" /* AND {gone} */", f" /*!99999 AND {gone} */"))
        elif move == "replace":
            self.parts[place] = dice.choice(CONDITIONS)
        elif move == "or":
            end = dice.choice((" OR {}", " /*! OR {} */")).format(dice.choice(CONDITIONS))
        if move == "age" or dice.random() < 0.15:
            self.days = dice.choice((10, 25, 30, 35, 60))
        age = {"column": "at", "age": f"{self.days}d", "timezone": "UTC"}
        return {"where": "\nAND ".join(self.parts) + end, "older_than": age}


def chosen_by(site, job):
    """As the client selects them."""
    return site.selected(job["where"]) & site.selected(f"at < {ago(int(job['older_than']['age'][:-1]))}")


def change_data(site, dice):
    def number():
        return dice.choice((0, 1, 2, 3, "NULL"))
    site.add(*((number(), number(), dice.choice(("'x;'", "'-- y'", "NULL")), dice.choice((5, 20, 45, 100)))
               for _ in range(dice.choice((1, 5, 20)))))
    site.sql(f"UPDATE t SET b = {number()} WHERE id % 7 = {dice.randrange(7)};"
             f"DELETE FROM l; INSERT INTO l VALUES ({number()}), ({number()});")


def play(site, dice, steps):
    editor = Editor(dice, site.dialect == "mariadb")
    fixed = {"approve_factor": 0, "whole_collection": True}
    approved = editor.edit()
    texts = {approved["where"]}
    change_data(site, dice)
    site.write(**approved, **fixed)
    assert site.run() is None
    job = approved
    for _ in range(steps):
        job = editor.edit() if dice.random() < 0.8 else job
        site.write(**job, **fixed)
        change_data(site, dice)
        listed = site.listed()
        shown = listed["approval"] or listed["edit"]
        if shown and not shown["run"] and dice.random() < 0.15:
            site.approve()
            approved, shown = job, None
        texts.add(job["where"])
        before, due, allowed = site.selected(), chosen_by(site, job), chosen_by(site, approved)
        # A text that is provably narrower takes the place of the approved one.
        compared = chosen_by(site, shown["accepted"]) if shown else due
        assert compared <= allowed and (not shown or shown["accepted"]["where"] in texts), (approved, shown)
        foreseen = site.policy("plan")["policies"][0]["needs_approval"]
        waits = site.run() is not None
        gone = before - site.selected()
        assert gone <= allowed, (approved, job, gone - allowed)
        assert waits == bool(due - compared) == bool(foreseen), (approved, shown, job, foreseen)
        assert gone == (set() if waits else due), (approved, job)
        if waits and dice.random() < 0.6:
            site.approve()
            approved = job
            assert site.run() is None and before - site.selected() == due
        elif waits:
            site.policy("reject", "p")


@case(*USUAL, long=ALL)
def random_edits_delete_only_what_is_approved(site):
    site.shell = [*site.shell, "--comments"] if site.dialect == "mariadb" else site.shell
    first = int(os.environ.get("SEED", random.randrange(10**6) if IS_LONG else 1))
    for seed in range(first, first + (2 if IS_LONG and "SEED" not in os.environ else 1)):
        print(f"{site.kind}: SEED={seed}", flush=True)
        start_over(site)
        play(site, random.Random(f"{site.kind} {seed}"), 25 if IS_LONG else 5)


@case("sqlite", long=ALL)
def an_edit_that_adds_nothing_today_is_asked_about_again(site):
    site.add((1, 0, "NULL", 0), (9, 0, "NULL", 0))
    site.write(where="a = 1 AND b = 0")
    assert site.run() is None
    site.write(where="a = 1 -- done\nAND b = 0")
    assert site.listed()["approval"] is None
    site.write(where="a = 1 -- AND b = 0")
    assert site.listed()["approval"]["cause"] == "unchecked" and not site.is_alarm()
    site.add((1, 0, "NULL", 0))
    assert site.run() is None and site.listed()["approval"] is None and site.selected() == {2}
    site.add((1, "NULL", "NULL", 0))
    assert site.run() == "widened"
    site.policy("reject", "p")
    assert site.is_alarm()
    site.sql("DELETE FROM t WHERE a = 1;")
    assert site.run() is None
    site.approve()  # although nothing waits
    site.add((1, 1, "NULL", 0))
    assert site.run() is None and site.selected() == {2}


@case("sqlite", long=ALL)
def a_row_that_changes_after_the_question_stays(site):
    site.add((1, 0, "NULL", 0), (9, 0, "NULL", 0))
    site.write(where="a = 1 AND b = 0")
    site.run()
    site.write(where="a = 1")
    site.add((1, 0, "NULL", 0), (1, 0, "NULL", 0))
    with running(DROVER, "--data", site.data, "policy", "run", "p",
                 env=dict(os.environ, DROVER_FAULT="policy.planned=stop")) as command:
        until(lambda: "T (stopped)" in pathlib.Path(f"/proc/{command.pid}/status").read_text())
        site.sql("UPDATE t SET b = 1 WHERE id = 3;")
        command.send_signal(signal.SIGCONT)
        assert command.wait(300) == 0
    assert site.selected() == {2, 3}


@case(long=ALL)
def masks_children_rankings_and_holds_are_asked_about_too(site):
    newest = {"keep_newest": {"count": 1, "by": "id"}}
    for more in {"mask": {"s": None}}, {"with_children": True}, newest, {}:
        start_over(site)
        site.sql("CREATE TABLE child (id INTEGER PRIMARY KEY, t_id INTEGER NOT NULL,"
                 " FOREIGN KEY (t_id) REFERENCES t (id));"
                 if "with_children" in more else "")
        site.add((9, 0, "'x'", 0), (1, 0, "'x'", 0))
        site.write(where="a = 1 AND b = 0", **more)
        site.run()
        site.write(where="b < 2 AND a = 1", **more)
        site.add((1, 0, "'x'", 0), (1, 0, "'x'", 0))
        assert site.run() is None and site.selected("s = 'x'") == ({1, 4} if more is newest else {1}), more
        site.add((1, 0, "'x'", 0), (1, 1, "'x'", 0))  # the second would displace the first as the newest
        if not more:
            site.drover("legal-hold", "add", "h", "--url", site.url, "--table", "t", "--where", "b = 1",
                        "--note", "case 17")
        assert site.run() == "widened", more


@case("sqlite", long=ALL)
def an_approved_text_that_no_longer_runs_waits(site):
    site.add((1, 0, "NULL", 0), (9, 0, "NULL", 0))
    site.write(where="a IN (SELECT v FROM l)")
    site.run()
    site.sql("DROP TABLE l;")
    site.write(where="mistyped = 1")
    assert site.policy("run", "p", codes=(4, NOT_FOUND))["runs"][0]["status"] == "failed"
    site.write(where="a = 1")
    assert site.run() == "widened" and site.selected() == {1, 2}


@case("postgres")
def a_question_without_an_answer_waits(site):
    with contextlib.closing(TcpProxy(site.port)) as proxy:
        url = site.url.replace(f":{site.port}/", f":{proxy.port}/") + "?sslmode=disable"
        site.add((9, 0, "NULL", 0))
        site.write(store=url, where="a = 1")
        site.run()
        site.add((1, 0, "NULL", 0))
        site.write(store=url, where="1 = a")
        proxy.set(Rule("cut_before", rb"count\(\*\).*IS NOT TRUE", times=1000))
        assert site.run() == "widened" and site.selected() == {1, 2}


# --- safeguards


@case("sqlite")
def a_weaker_safeguard_waits(site):
    strict = {"where": "a = 1", "archive_days": 365, "max_items": "5k"}
    site.add((9, 0, "NULL", 0))
    site.write(**strict)
    site.run()
    site.add((1, 0, "NULL", 0))
    for edit in ({"archive_days": 1}, {"max_items": 0, "tuning": {"max_items": 5001}}, {"approve_factor": 0},
                 {"approve_above": "2k"}, {"irreversible": True}, {"drift": 9}):
        site.write(**{**strict, **edit})
        assert site.listed()["approval"]["cause"] == "widened", edit
    assert site.run() == "widened"
    site.write(**{**strict, "max_items": 0, "approve_factor": 4})
    (site.data / "drover.json").write_text('{"defaults": {"max_items": 5000}}')
    assert site.run() is None
    (site.data / "drover.json").unlink()
    assert site.listed()["approval"] and site.is_alarm()


@case("sqlite")
def safeguards_that_an_old_version_did_not_record_need_no_approval(site):
    for above, cause in (5000, None), (5001, "widened"):
        start_over(site)
        site.add((9, 0, "NULL", 0))
        site.write(where="a = 1", approve_factor=9, approve_above=5000)
        site.run()
        old = ", ".join(f"{name} = json_remove({name}, '$.approve_factor', '$.approve_above')"
                        for name in ("job", "accepted"))
        subprocess.run(["sqlite3", site.data / "queue.db", f"UPDATE policies SET {old}"], check=True)
        site.add((1, 0, "NULL", 0))
        site.write(where="a = 1", approve_factor=9, approve_above=above)
        assert bool(site.policy("plan")["policies"][0]["needs_approval"]) == bool(cause)
        assert site.run() == cause


# --- sizes


BY_AGE = {"older_than": {"column": "at", "age": "30d", "timezone": "UTC"}, "approve_above": 20}


def add_days(site, first, last, each):
    """Rows that are due in the nights from `first` to `last`."""
    site.add(*((0, 0, "NULL", 30.5 - night) for night in range(first, last + 1) for _ in range(each)))


def nights(site, *numbers, name="p"):
    return [site.night(number) or site.run(name) for number in numbers]


@case("sqlite")
def a_first_run_waits_until_somebody_confirms_it(site):
    site.write(**BY_AGE | {"approve_above": None})
    site.add((1, 1, "''", 0))
    assert site.run() is None, "nothing is due"
    site.add(*[(1, 1, "''", 99)] * 5)
    site.night(1)
    assert site.policy("run", "--due", "--yes", codes=(REFUSED,))["runs"][0]["cause"] == site.run() == "first_run"
    assert len(site.selected()) == 6 and site.is_alarm()
    assert site.policy("run", "p", "--yes")["runs"][-1]["items"] == 5
    site.add(*[(1, 1, "''", 99)] * 5)
    assert site.run() is None and len(site.selected()) == 1


@case("sqlite")
def an_approved_count_is_a_limit(site):
    site.write(where="a = 1")
    site.add((1, 1, "''", 0), *[(2, 1, "''", 0)] * 20, *[(9, 1, "''", 0)] * 20)
    assert site.run() is None
    site.write(where="a < 3")
    assert site.run() == "widened"
    site.add(*[(2, 1, "''", 0)] * 5)
    site.approve()
    assert site.run() == "larger" and len(site.selected()) == 45
    site.add((2, 1, "''", 0))
    site.approve()
    assert site.run() is None and len(site.selected()) == 20


@case("sqlite")
def a_run_that_was_too_large_never_passes_by_waiting(site):
    for is_rejected in (True, False) if IS_LONG else (True,):
        start_over(site)
        add_days(site, 0, 40, 10)
        site.add(*[(1, 0, "NULL", -60)] * 150)
        site.write(**BY_AGE)
        assert nights(site, 0, 1) == [None, None]
        site.sql(f"UPDATE t SET at = {ago(900 if is_rejected else 28.5)} WHERE a = 1;")
        assert nights(site, 2) == ["larger"]
        if is_rejected:
            site.policy("reject", "p")
            site.policy("pause", "p")
            site.policy("resume", "p")
            site.write(None)
            site.policy("run", "--due")
        site.write("q", **BY_AGE, schedule="* * * * *")
        assert nights(site, 3, 7, name="q") == ["larger"] * 2
        site.sql(f"UPDATE t SET at = {ago(-60)} WHERE a = 1 AND id % 50 > 0;")
        if is_rejected:
            assert site.run("q") == "larger"  # a few of the old dates are left
        site.sql(f"UPDATE t SET at = {ago(-60)} WHERE a = 1;")
        assert nights(site, 8, 9, name="q") == [None, None] and len(site.selected("a = 1")) == 150


@case("sqlite")
def a_rejection_outlasts_the_record_of_runs(site):
    site.add((9, 0, "NULL", 0), (1, 0, "NULL", 0))
    site.write(where="a = 1", approve_above=20)
    site.run()
    site.add(*[(1, 0, "NULL", 0)] * 50)
    assert site.run() == "larger"
    site.policy("reject", "p")
    subprocess.run(["sqlite3", site.data / "queue.db", "CREATE TEMP TABLE r AS SELECT policy_runs.* FROM policy_runs,"
                    " generate_series(1, 1100) WHERE status = 'rejected'; UPDATE r SET id = NULL, status = 'failed',"
                    " cause = 'store'; INSERT INTO policy_runs SELECT * FROM r"], check=True)
    assert nights(site, 100) == ["larger"]


@case("sqlite")
def a_young_table_grows_without_waiting_but_an_outlier_waits(site):
    for outlier in [], [(1, 0, "NULL", 900)] * 30, [(1, 0, "NULL", 28.5)] * 900:
        start_over(site)
        add_days(site, 1, 1, 2)
        add_days(site, 2, 34, 60)
        site.write(**BY_AGE)
        assert nights(site, 0, 1) == [None, None]
        if outlier:
            site.add(*outlier)
        assert nights(site, 2, 3) == ["larger" if outlier else None] * 2


if __name__ == "__main__":
    sys.exit(run_cases(ApprovalSite))
