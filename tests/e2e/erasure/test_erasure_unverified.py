#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An erasure that is not verified says so last, and raises an alert until something settles it."""
import contextlib
import json
import sqlite3
import sys

import paths  # noqa: F401
from erasure_shop import Shop, later, open_site
from harness import (BLOCKED, INPUT, KILLED, NOT_FOUND, REFUSED, UNHEALTHY, USAGE, ask, ask_json, case,
                     run_cases, same, serving)

ANN, BOB = "ann@example.com", "bob@example.com"
SQL = f"""
    CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT);
    CREATE TABLE notes (id INTEGER PRIMARY KEY, user_id INT);
    CREATE TABLE newsletter (id INTEGER PRIMARY KEY, email TEXT);
    INSERT INTO users VALUES (1, '{ANN}'), (2, '{BOB}'), (3, 'eve@example.com');
    INSERT INTO notes VALUES (1, 1);
    INSERT INTO newsletter VALUES (1, '{ANN}'), (2, '{BOB}');"""


class Leaky(Shop):
    """The map lacks the newsletter, which has Ann and Bob."""

    def __init__(self, site):
        super().__init__(site, sql=SQL, find=None)
        self.map = self.vault.data / "subject-map.yaml"
        self.places = {"users": {"store": self.db.url, "find": [{"email": "email"}, {"id": "id"}]},
                       "notes": {"store": self.db.url, "find": {"user_id": "users.id"}}}
        self.add_places()

    def add_places(self, **more):
        self.write_map(self.places | more, ["email", "id"])

    def map_newsletter(self):
        self.add_places(newsletter={"store": self.db.url, "find": {"email": "email"}})

    def request(self, *words, **more):
        """Returns the operation's number, and whether it is verified."""
        op = self.json("subject", "erase", *words, "--yes", **more)
        return op["id"], op["verdict"]["verified"]

    def record(self, op):
        return next(one for one in self.json("subject", "list")["erasures"] if one["operation"] == op)

    def unsettled(self, **more):
        """The operations that health names. The alert and the list must agree, and health must exit with 0."""
        found = [one["operation"] for warning in self.json("health", **more)["warnings"]
                 if warning["type"] == "unverified_erasures" for one in warning["details"]]
        alerts = self.json("alerts", "check", "--dry-run", code=UNHEALTHY if found else 0, **more)
        assert [one["alert"] for one in alerts if one["firing"]] == ["unverified_erasures"] * bool(found), alerts
        listed = self.json("subject", "list", **more)["erasures"]
        assert found == [one["operation"] for one in listed if one["needs_settling"]]
        return sorted(found)

    def forget_verdicts(self):
        """Leaves the records as the upgrade from an older release does."""
        with contextlib.closing(sqlite3.connect(self.vault.data / "queue.db")) as queue, queue:
            queue.execute("UPDATE erasures SET verdict = 0")


def ends_with_the_next_step(run, op):
    return f"drover subject settle {op} " in run.stderr.splitlines()[-1]


@case("sqlite")
def the_last_line_tells_and_the_exit_code_is_13(site):
    code = UNHEALTHY
    words = "subject", "erase", f"email={ANN}", "--yes"
    for more in (), ("--quiet",), ("--irreversible",), ("--report", f"{site.folder}-report.json"):
        run = Leaky(site).vault.run(*words, *more, code=code)
        assert ends_with_the_next_step(run, 1) and not run.stdout, run

    shop = Leaky(site)
    shop.vault.run(*words, fault="subject.certified=kill", code=KILLED)
    assert ends_with_the_next_step(shop.vault.run("run", 1, code=code), 1)
    shop.json("subject", "finalize", 1, "--yes")
    assert ends_with_the_next_step(shop.vault.run("run", 1, code=code), 1)
    shop.json("subject", "settle", 1, "--note", "seen")
    same(shop.vault.run("run", 1).returncode, 0)

    shop = Leaky(site)
    with serving("--data", shop.vault.data) as daemon:
        for command in words, ("run", 1):
            assert ends_with_the_next_step(shop.vault.run("--server", daemon.url, *command, code=code), 1)


@case("sqlite")
def a_job_and_a_replay_exit_with_13_too(site):
    shop = Leaky(site)
    assert shop.request("email=eve@example.com", "--require-verified")[1]
    job = shop.vault.folder / "job.json"
    job.write_text(json.dumps({"kind": "subject.erase", "people": {"email": ANN}}))
    shop.json("run", job, "--yes", code=UNHEALTHY)
    for options in (), ("--require-verified",):
        shop.db.sql(f"INSERT INTO users VALUES (1, '{ANN}')")
        assert shop.replay("--since", "2020-01-01", *options, code=UNHEALTHY)["verdict"]["verified"] is False


@case("sqlite")
def the_alert_and_the_operation_last_until_a_person_settles_it(site):
    shop = Leaky(site)
    op = shop.erase(who=ANN)
    assert shop.unsettled() == [op]
    shop.json("subject", "finalize", op, "--yes")
    shop.json("cleanup", **later(100))
    assert shop.json("status", op)["verdict"]["verified"] is False
    assert shop.unsettled() == [op] and shop.record(op)["caveat"]

    shop.json("subject", "settle", op, code=USAGE)
    for note in " ", f"asked <{ANN.upper()}>", f"It was {ANN}.", "x" * 500:
        shop.json("subject", "settle", op, "--note", note, code=INPUT)
    shop.json("subject", "settle", 99, "--note", "x", code=NOT_FOUND)
    shop.json("subject", "settle", op, "--note", "lost", fault="erasure.settling=kill", code=KILLED)
    assert shop.unsettled() == [op] and shop.record(op)["settled_note"] is None

    for note in "ticket 4711", "a repeat changes nothing":
        assert shop.json("subject", "settle", op, "--note", note)["erasures"][0]["settled_note"] == "ticket 4711"
    assert shop.unsettled() == []
    assert shop.vault.run("audit").stdout.count("ticket 4711") == 1
    assert "ticket 4711" in shop.vault.run("subject", "list").stdout
    assert "ticket 4711" in (shop.vault.data / f"certificates/op-{op}.html").read_text()
    shop.json("cleanup", **later(100))
    assert shop.json("status") == [] and shop.record(op)["settled_note"] == "ticket 4711"


@case("sqlite")
def a_daemon_settles_it_for_a_caller(site):
    shop = Leaky(site)
    ann, bob, eve = (shop.erase(who=who) for who in (ANN, BOB, "eve@example.com"))
    with serving("--data", shop.vault.data) as daemon:
        for op, body, status in (ann, {}, 400), (ann, {"note": ""}, 400), (eve, {"note": "x"}, 409):
            assert ask(daemon.port, "POST", f"/erasures/{op}/settle", body)[0] == status
        assert ask_json(daemon.port, f"/erasures/{ann}")["needs_settling"]
        assert not ask_json(daemon.port, f"/erasures/{ann}/settle", {"note": "seen"})["needs_settling"]
        shop.json("--server", daemon.url, "subject", "settle", bob, "--note", "seen")
    verdict = shop.json("status", ann)["verdict"]
    assert (verdict["verified"], verdict["settled_note"]) == (False, "seen") and verdict["settled_by"]
    assert shop.unsettled() == []


@case("sqlite")
def a_rollback_settles_it_and_a_restore_raises_it(site):
    shop = Leaky(site)
    op = shop.erase(who=ANN)
    shop.json("rollback", op, "--yes")
    assert shop.unsettled() == []
    shop.json("subject", "settle", op, "--note", "x", code=REFUSED)

    op = shop.erase(who=ANN)
    shop.json("subject", "settle", op, "--note", "x")
    shop.json("restore", op + 1, "--into", "copy", "--yes")
    shop.db.sql("DROP TABLE copy")
    assert shop.unsettled() == []
    shop.json("restore", op + 1, "--yes")
    assert shop.unsettled() == [op] and "settled_by" not in shop.json("status", op)["verdict"]


@case("sqlite")
def a_later_verified_erasure_settles_it_until_that_is_rolled_back(site):
    for who, is_final in (f"email={ANN}", False), (f"email={ANN}", True), ("id=1", False):
        shop = Leaky(site)
        first, _ = shop.request(who)
        if is_final:
            shop.json("subject", "finalize", first, "--yes")
        second, _ = shop.request(who)
        assert shop.unsettled() == [first, second], who
        shop.map_newsletter()
        shop.erase(who=BOB)
        assert shop.unsettled() == [first, second]
        third, is_verified = shop.request(who)
        assert is_verified and shop.unsettled() == [], (who, is_final)
        assert shop.record(first)["settled_by_operation"] == third
        assert shop.json("status", first)["verdict"]["settled_by_operation"] == third
        shop.json("rollback", third, "--yes")
        assert shop.unsettled() == [first, second]


@case("sqlite")
def a_repeat_settles_it_after_the_rest_was_removed_by_hand(site):
    shop = Leaky(site)
    shop.erase(who=ANN)
    shop.db.sql("DELETE FROM newsletter")
    shop.json("subject", "finalize", shop.erase(who=ANN), "--yes")
    assert shop.unsettled() == []


@case("sqlite")
def a_later_erasure_must_have_all_the_people_and_their_addresses(site):
    shop = Leaky(site)
    both = f"email={ANN}", f"email={BOB}"
    op, _ = shop.request(*both)
    shop.map_newsletter()
    assert shop.request(both[0])[1] and shop.unsettled() == [op]
    assert shop.request(*both)[1] and shop.unsettled() == []

    shop = Leaky(site)
    op = shop.erase(who=ANN)
    shop.json("subject", "finalize", op, "--yes")
    shop.request("id=1")
    assert op in shop.unsettled()

    shop = Leaky(site)
    shop.db.sql("INSERT INTO users VALUES (4, 'family@x'), (5, 'family@x')")
    op, _ = shop.request("email=family@x", "email=eve@example.com", "--require-verified", code=BLOCKED)
    assert shop.request("email=eve@example.com")[1] and shop.unsettled() == [op]


@case("sqlite")
def a_verified_replay_settles_it(site):
    shop = Leaky(site)
    shop.json("subject", "finalize", shop.erase(who=ANN), "--yes")
    shop.map_newsletter()
    assert shop.replay("--since", "2020-01-01", "--require-verified")["verdict"]["verified"]
    assert shop.unsettled() == []


@case("sqlite")
def the_end_of_a_hold_settles_only_what_the_hold_had_left(site):
    for table, has_rest in ("users", False), ("notes", False), ("users", True), ("notes", True):
        shop = Leaky(site)
        if not has_rest:
            shop.map_newsletter()
        shop.json("legal-hold", "add", "case", "--url", shop.db.url, "--table", table, "--where", "id = 1",
                  "--note", "x")
        op = shop.erase(who=ANN)
        if op in shop.unsettled():
            assert f"--finish {op} " in shop.vault.run("run", op).stderr.splitlines()[-1]
        shop.json("legal-hold", "release", "case")
        shop.replay("--finish", op)
        assert (op in shop.unsettled()) == has_rest, (table, has_rest)


@case("sqlite")
def an_upgrade_reports_only_the_erasures_that_are_not_final_yet(site):
    shop = Leaky(site)
    old, recent = shop.erase(who=ANN), shop.erase(who=BOB)
    shop.json("subject", "finalize", old, "--yes")
    shop.forget_verdicts()
    assert shop.unsettled() == [recent]
    shop.json("subject", "finalize", recent, "--yes")
    assert shop.unsettled() == [recent]


sys.exit(run_cases(open_site))
