#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan long
"""Legal holds are counted around each operation and by health.

usage: test_legal_holds_counts.py BUILD [--long] [NAME...]"""
import contextlib
import json
import os
import pathlib
import sqlite3
import sys

import paths  # noqa: F401
from client_lib import Folder
from sql_site import Site
from harness import ALL, BLOCKED, DROVER, KILLED, UNHEALTHY, ask, case, run_cases, running, until


class CountSite(Site):
    def reset(self):
        self.fill("evidence", "id INT PRIMARY KEY, account INT", "n, n % 10", 100)
        self.fill("junk", "id INT PRIMARY KEY, note VARCHAR(9)", "n, 'x'", 300)

    def json(self, *args, code=0):
        return json.JSONDecoder().raw_decode(self.drover("--json", *args, code=code))[0]

    def hold(self, name="four", where="account = 4"):
        self.drover("legal-hold", "add", name, "--url", self.url, "--table", "evidence", "--where", where,
                    "--note", "case 17")

    def job(self, table="junk", where="id > 1", url=None):
        return "sql", "purge", "--url", self.url, "--table", table, "--where", where, "--allow-scan", "--yes"

    def interrupted(self):
        self.purge("junk", "id > 1", code=KILLED, fault="worker.saved=kill")

    def lose(self, key):
        patience = "PRAGMA busy_timeout = 60000;" if self.kind == "sqlite" else ""
        self.sql(f"{patience} DELETE FROM evidence WHERE id = {key};")

    def status(self):
        return self.json("status", "1")["status"]

    def findings(self, code):
        report = self.json("health", code=code)
        return {one["type"]: one["details"] for one in report["issues"] + report["warnings"]}

    def shrunken(self):
        return [(one["hold"], one["most"], one["now"]) for one in self.findings(UNHEALTHY)["shrunken_holds"]]

    def alert(self, code):
        one, = (one for one in self.json("alerts", "check", code=code) if one["alert"] == "shrunken_holds")
        return "firing" if one["firing"] else "unknown" if one["unknown"] else "ok"

    def queue(self, statement):
        with contextlib.closing(sqlite3.connect(f"{self.data}/queue.db", timeout=60)) as db, db:
            return db.execute(statement).fetchall()

    def counts(self):
        return self.queue("SELECT event, items FROM audit WHERE event LIKE 'hold!_%' ESCAPE '!' ORDER BY id")

    @contextlib.contextmanager
    def slow_purge(self):
        self.drover(*self.job(), "--rate", "1", code=KILLED, fault="worker.leased=kill")
        with running(DROVER, "--data", self.data, "run", "1", "--yes") as process:
            until(lambda: self.items()["done"] > 0)
            yield
            process.wait(300)


@case("sqlite", long=ALL)
def a_loss_blocks_the_operation_until_a_person_retries(s):
    s.hold()
    s.interrupted()
    s.lose(4)
    s.drover("run", "1", "--yes", code=KILLED, fault="legal.shrunk=kill")
    said = s.drover("run", "1", "--yes", code=BLOCKED)
    assert all(name in said for name in ("four", " 10 ", " 9 ", "rollback 1", "quarantine retry 1")), said
    s.drover("health", "--recover")
    assert s.status() == "blocked"
    s.drover("quarantine", "retry", "1")
    s.drover("run", "1", "--yes")
    assert (s.status(), s.rows("junk", "id > 1")) == ("done", [])
    s.drover("rollback", "1", "--yes")
    assert len(s.rows("junk")) == 300


@case("sqlite")
def a_mask_is_checked_and_a_blocked_operation_rolls_back(s):
    s.hold()
    s.drover("sql", "mask", *s.job()[2:], "--mask", "note=text:gone", code=KILLED, fault="worker.finished=kill")
    s.lose(4)
    s.drover("run", "1", "--yes", code=BLOCKED)
    s.drover("rollback", "1", "--yes")
    assert len(s.rows("junk", "note = 'x'")) == 300


@case("sqlite")
def a_child_that_sees_a_loss_blocks_its_parent(s):
    s.hold()
    path = pathlib.Path(s.data + ".yaml")
    path.write_text(f"version: 3\nidentities: [id]\nstores: {{db: '{s.url}'}}\nplaces:\n"
                    "  junk: {store: db, table: junk, find: {id: id}}\n")
    s.drover("subject", "erase", "--map", str(path), "id=7", "--yes", code=KILLED, fault="erase.before=kill")
    s.lose(4)
    s.drover("run", "1", "--yes", code=BLOCKED)
    s.drover("quarantine", "retry", "1")
    s.drover("run", "1", "--yes")
    assert (s.status(), s.rows("junk", "id = 7")) == ("done", [])


@case("sqlite")
def what_goes_before_the_run_or_during_a_pause_is_not_blamed_on_it(s):
    s.hold()
    s.lose(4)
    with s.slow_purge():
        s.drover("pause", "1")
        until(lambda: s.status() == "paused")
        s.drover("stop", "1", "--yes")
    s.lose(14)
    s.drover("tune", "1", "--rate", "100000")
    s.drover("run", "1", "--yes")
    assert s.counts() == [("hold_before", 9), ("hold_after", 9), ("hold_before", 8), ("hold_after", 8)], s.counts()


@case("sqlite")
def a_stop_compares_too(s):
    s.hold()
    with s.slow_purge():
        s.lose(4)
        s.drover("stop", "1", "--yes")
    assert s.counts() == [("hold_before", 10), ("hold_shrunk", 9)]
    assert "four" in s.drover("quarantine", "list")


@case("sqlite")
def a_released_hold_is_not_compared(s):
    s.hold()
    s.interrupted()
    s.drover("legal-hold", "release", "four")
    s.lose(4)
    s.hold(where="id = 5")
    s.drover("run", "1", "--yes")


@case("sqlite")
def a_hold_that_cannot_be_counted_is_named_in_the_report(s):
    s.hold()
    s.sql("ALTER TABLE evidence RENAME COLUMN account TO client;")
    s.purge("junk", "id > 1")
    assert any("four" in note for note in s.json("report", "1")["notes"])
    assert s.counts() == [("hold_given_up", 0)]


@case("sqlite")
def health_compares_with_the_most_and_unknown_changes_nothing(s):
    s.hold()
    s.lose(4)
    assert (s.shrunken(), s.alert(UNHEALTHY)) == ([("four", 10, 9)], "firing")
    s.sql("INSERT INTO evidence VALUES (4, 4), (104, 4);")
    assert (s.findings(0), s.alert(0)) == ({}, "ok")
    s.sql("ALTER TABLE evidence RENAME COLUMN account TO client;")
    assert (list(s.findings(0)), s.alert(0)) == (["uncounted_holds"], "unknown")
    s.sql("ALTER TABLE evidence RENAME COLUMN client TO account;")
    s.lose(104)
    assert s.shrunken() == [("four", 11, 10)]
    s.sql("ALTER TABLE evidence RENAME COLUMN account TO client;")
    assert (set(s.findings(UNHEALTHY)), s.alert(UNHEALTHY)) == ({"shrunken_holds", "uncounted_holds"}, "firing")
    s.drover("legal-hold", "release", "four")
    assert (s.findings(0), s.alert(0)) == ({}, "ok")
    assert "drover_shrunken_holds" in s.drover("alerts", "rules")


@case("sqlite")
def an_older_hold_begins_with_its_first_recount(s):
    s.hold()
    s.queue("UPDATE legal_holds SET selection = json_remove(selection, '$.is_exact'), items = 12")
    assert s.findings(0) == {}
    s.lose(4)
    assert s.shrunken() == [("four", 10, 9)]


@case("sqlite")
def a_slow_count_rests_unless_the_clock_went_back(s):
    def edit(**changes):
        path = pathlib.Path(s.data, "legal-hold-counts.json")
        path.write_text(json.dumps({mark: {**one, **changes} for mark, one in json.loads(path.read_text()).items()}))

    s.hold()
    s.findings(0)
    s.lose(4)
    edit(rest_ms=10**9)
    assert s.findings(0) == {}
    edit(tried_ms=10**14)
    assert s.shrunken() == [("four", 10, 9)]
    pathlib.Path(s.data, "legal-hold-counts.json").write_text("{")
    assert s.shrunken() == [("four", 10, 9)]


@case("sqlite")
def only_health_asks_the_store_over_http(s):
    folder = Folder(DROVER, s.data)
    folder.json("legal-hold", "add", "four", "--url", s.url, "--table", "evidence", "--note", "case 17")
    s.lose(4)
    config = folder.write("config.json", {"maintenance": {"enabled": False}})
    with folder.daemon("--no-catalog", "--config", config) as port:
        ask(port, "GET", "/readyz")
        assert "drover_shrunken_holds 0" in ask(port, "GET", "/metrics")[1]
        assert json.loads(ask(port, "GET", "/health")[1])["checks"]["shrunken_holds"]["status"] == "issue"
        assert "drover_shrunken_holds 1" in ask(port, "GET", "/metrics")[1]


@case(long=("postgres", "mariadb"))
def health_takes_a_password_from_the_configuration(s):
    s.hold()
    s.lose(4)
    found = s.findings(0)
    assert list(found) == ["uncounted_holds"] and s.password not in json.dumps(found), found
    config = pathlib.Path(s.data + ".json")
    config.write_text(json.dumps({"stores": {"shop": s.url}}))
    config.chmod(0o600)
    assert s.json("health", "--config", str(config), code=UNHEALTHY)["checks"]["shrunken_holds"]["count"] == 1


@case("sqlite")
def a_sharded_table_is_counted_on_every_shard(s):
    node = s.folder + "-node"
    pathlib.Path(node).touch()
    s.drover("table", "create", "users", "--columns", "id INTEGER PRIMARY KEY", "--shards", "2", "--rf", "1",
             "--node", f"sqlite:{node}", "--yes")
    with contextlib.closing(sqlite3.connect(node, isolation_level=None)) as db:
        db.executescript("INSERT INTO users_s0 VALUES (1), (2); INSERT INTO users_s1 VALUES (3), (4);")
        s.drover("legal-hold", "add", "h", "--url", "catalog:tables", "--table", "users", "--where", "id > 1",
                 "--note", "case 17")
        s.drover("sql", "purge", "--table", "users", "--where", "id < 4", "--allow-scan", "--yes")
        assert s.counts()[-1][1] == 3
        db.execute("DELETE FROM users_s1 WHERE id = 4")
    assert s.shrunken() == [("h", 3, 2)]


@case("sqlite")
def an_archive_that_a_hold_keeps_is_not_overdue(s):
    s.purge("evidence", "id < 10")
    s.queue("UPDATE operations SET archive_until = ended_at - 86400000")
    assert list(s.findings(0)) == ["overdue_archives"]
    s.hold()
    assert s.findings(0) == {}


def open_site(kind, folder):
    return CountSite(kind, os.path.join(folder, kind))


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
