#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan long
"""A rollback or restore writes over no held row. It lists those rows, and puts them back after the release.
usage: test_legal_holds_rollback.py BUILD [--long] [NAME...]"""
import collections
import json
import os
import pathlib
import sys

import paths  # noqa: F401
from client_lib import Folder
from legal_holds_site import open_site
from harness import ALL, BLOCKED, DROVER, KILLED, REFUSED, ask_json, case, run_cases, run_drover, running, until

QUICK = ("sqlite", "postgres")


def orders(s, rows=60, key="PRIMARY KEY"):
    s.fill("orders", f"id INT {key}, account INT, status VARCHAR(20)", "n, n % 10, 'open'", rows)
    return s.rows("orders")


def update(s, *options, **expected):
    s.drover("sql", "update", "--url", s.url, "--table", "orders", "--where", "id > 1", "--set", "status = 'closed'",
             "--allow-scan", "--batch-max", "20", "--yes", *options, **expected)


def listed(s, op="1"):
    """The number of conflicts by their cause and hold."""
    lines = run_drover(s.data, "archive", "conflicts", op, "--json").stdout.splitlines()
    return collections.Counter((line["cause"], line.get("hold")) for line in map(json.loads, lines))


def listed_holds(s):
    return {hold: count for (_, hold), count in listed(s).items()}


def release_and_repeat(s, *holds, code=0):
    for name in holds:
        s.drover("legal-hold", "release", name)
    return s.json("rollback", "1", "--yes", code=code)["items"]["conflicts"]


@case(*QUICK, "mariadb", long=ALL)
def an_update_comes_back_around_the_held_rows(s):
    whole = orders(s)
    update(s)
    s.hold("four", "orders", "account = 4")
    s.hold("last", "orders", "id = 60")
    preview = s.json("rollback", "1", "--dry-run", code=BLOCKED)
    assert (preview["causes"], preview["legal_holds"]) == ({"held": 7}, {"four": 6, "last": 1}), preview
    assert "four" in s.drover("rollback", "1", "--dry-run", "--quiet", code=BLOCKED)
    said = s.drover("rollback", "1", "--yes", "--quiet", code=BLOCKED)
    assert "four" in said and "last" in said, said
    assert s.ids("orders", "status = 'closed'") == [4, 14, 24, 34, 44, 54, 60]
    assert (s.items()["undone"], s.items()["conflicts"]) == (52, 7)
    assert listed(s) == {("held", "four"): 6, ("held", "last"): 1}
    assert s.json("restore", "1", "id=4", "--yes", code=BLOCKED)["items"]["conflicts"] == 1
    assert "four" in s.drover("restore", "1", "id=4", "--dry-run", code=BLOCKED)
    assert "four" in s.drover("restore", "1", "id=4", "--yes", "--quiet", code=BLOCKED)
    assert s.ids("orders", "status = 'closed' AND id = 4") == [4]
    assert release_and_repeat(s, "four", code=BLOCKED) == 1
    assert release_and_repeat(s, "last") == 0
    assert s.rows("orders") == whole


@case(*QUICK, "mariadb", long=ALL)
def masks_stay_on_held_rows_without_a_key(s):
    whole = orders(s, key="")
    s.drover("sql", "mask", "--url", s.url, "--table", "orders", "--where", "id > 1", "--mask", "status=null",
             "--allow-scan", "--allow-no-key", "--yes")
    s.hold("four", "orders", "account = 4")
    s.drover("rollback", "1", "--yes", code=BLOCKED)
    assert s.ids("orders", "status IS NULL") == [4, 14, 24, 34, 44, 54]
    assert listed(s) == {("held", "four"): 6}
    assert release_and_repeat(s, "four") == 0
    assert s.rows("orders") == whole


@case(*QUICK, long=ALL)
def the_archive_waits_for_a_hold_that_is_older_than_the_update(s):
    whole = orders(s)
    s.hold("closed", "orders", "status = 'closed'")
    update(s)
    s.drover("rollback", "1", "--yes", code=BLOCKED)
    assert listed(s) == {("held", "closed"): 59}
    s.drover("archive", "expire", "1", "--yes", code=REFUSED)
    assert release_and_repeat(s, "closed") == 0
    assert s.rows("orders") == whole


@case(*QUICK, "mariadb", long=ALL)
def deleted_rows_come_back_and_held_references_wait(s):
    s.shop("p")
    tables = [f"p_{name}" for name in ("accounts", "orders", "items", "notes")]
    whole = [s.rows(table) for table in tables]
    s.drover(*s.job("p_accounts", "id <= 5"), "--with-children")
    s.hold("accounts", "p_accounts")
    s.hold("family", "p_accounts", "id = 7", "--with-children")  # has no note that has lost its order
    s.hold("notes", "p_notes", "id <= 10")
    assert s.json("rollback", "1", "--dry-run", code=BLOCKED)["legal_holds"] == {"notes": 5}
    s.drover("rollback", "1", "--yes", code=BLOCKED)
    assert [s.rows(table) for table in tables[:3]] == whole[:3]
    assert s.ids("p_notes", "ord IS NULL") == [1, 2, 3, 4, 10]
    assert listed(s) == {("held", "notes"): 5}
    assert release_and_repeat(s, "notes") == 0
    assert [s.rows(table) for table in tables] == whole


@case(*QUICK, long=ALL)
def a_deleted_row_comes_back_with_its_reference(s):
    s.fill("staff", "id INT PRIMARY KEY, boss INT, name INT, FOREIGN KEY (boss) REFERENCES staff(id)"
           " ON DELETE SET NULL", "n, NULLIF(n - 1, 0), n", 10)
    s.drover(*s.job("staff", "id <= 6"), "--with-children", "--batch-max", "2")
    s.hold("all", "staff")
    s.drover("rollback", "1", "--yes", code=BLOCKED)
    assert (len(s.ids("staff")), s.ids("staff", "boss IS NULL")) == (10, [1, 7])


@case(*QUICK, long=ALL)
def held_children_keep_their_updates(s):
    s.shop("p")
    s.sql("ALTER TABLE p_items ADD COLUMN price INT DEFAULT 1;")
    whole = s.rows("p_items")
    script = pathlib.Path(s.data + ".sql")
    script.write_text("UPDATE p_items SET price = 2 WHERE id > 1; UPDATE p_items SET price = 3 WHERE id > 1;")
    s.drover("sql", "run", "--file", str(script), "--url", s.url, "--allow-scan", "--yes")
    s.hold("family", "p_accounts", "id = 4", "--with-children")
    assert "family" in s.drover("rollback", "1", "--yes", "--quiet", code=BLOCKED)
    assert s.ids("p_items", "price = 3") == s.ids("p_items", "price > 1") == list(range(2, 100, 10))
    assert listed(s) == {("held", "family"): 20}
    release_and_repeat(s, "family")
    assert s.rows("p_items") == whole


@case(*QUICK, long=ALL)
def an_erasure_is_unmasked_after_the_release(s):
    s.fill("users", "id INT PRIMARY KEY, name VARCHAR(20)", "n, 'somebody'", 3)
    s.fill("posts", "id INT PRIMARY KEY, author INT, FOREIGN KEY (author) REFERENCES users(id)", "n, n % 3 + 1", 9)
    whole = s.rows("users"), s.rows("posts")
    users = {"store": "app", "find": {"id": "user_id"}, "mask": {"name": None}, "children": {"posts": "delete"}}
    places = {"users": users}
    subject_map = pathlib.Path(s.data + "-map.json")
    subject_map.write_text(json.dumps({"version": 3, "identities": ["user_id"], "stores": {"app": s.url},
                                       "links": {"app": [{"owner": "posts.author"}]}, "places": places}))
    s.drover("subject", "erase", "--map", str(subject_map), "user_id=2", "--yes")
    s.drover("legal-hold", "add", "person", "--map", str(subject_map), "user_id=2", "--note", "case 17")
    assert "person" in s.drover("rollback", "1", "--yes", "--quiet", code=BLOCKED)
    assert (s.ids("users", "name IS NULL"), s.rows("posts")) == ([2], whole[1])
    assert listed(s) == {("held", "person"): 1}
    s.drover("subject", "finalize", "1", "--yes", code=REFUSED)
    assert release_and_repeat(s, "person") == 0
    assert (s.rows("users"), s.rows("posts")) == whole


@case(*QUICK, long=ALL)
def a_hold_counts_from_the_middle_of_a_rollback(s):
    orders(s, 400)
    update(s)
    env = dict(os.environ, DROVER_FAULT="restore.before@2=delay:1500")
    with running(DROVER, "--data", s.data, "rollback", "1", "--yes", env=env) as rollback:
        until(lambda: s.ids("orders", "id = 400 AND status = 'open'") != [])
        s.hold("late", "orders")
        closed = s.ids("orders", "status = 'closed'")
        assert rollback.wait(120) == BLOCKED
    assert closed and s.ids("orders", "status = 'closed'") == closed, closed
    assert s.json("rollback", "1", "--dry-run", code=BLOCKED)["legal_holds"] == listed_holds(s) == {"late": len(closed)}


@case("sqlite", long=ALL)
def a_killed_update_and_its_killed_rollback_obey(s):
    whole = orders(s, 200)
    update(s, fault="erase.after@5=kill", code=KILLED)
    s.hold("four", "orders", "account = 4")
    s.drover("stop", "1", "--rollback", "--yes", fault="restore.after@2=kill", code=KILLED)
    s.hold("five", "orders", "account = 5")
    held = s.ids("orders", "status = 'closed' AND account IN (4, 5)")
    s.drover("rollback", "1", "--yes", code=BLOCKED)
    assert held and s.ids("orders", "status = 'closed'") == held
    assert sum(listed_holds(s).values()) == s.items()["conflicts"] == len(held)
    assert release_and_repeat(s, "four", "five") == 0
    assert s.rows("orders") == whole


@case(*QUICK, "mariadb", long=ALL)
def rows_stay_if_the_hold_cannot_be_evaluated(s):
    orders(s)
    update(s)
    s.hold("four", "orders", "account = 4")
    s.sql("ALTER TABLE orders RENAME COLUMN account TO customer;")
    s.drover("rollback", "1", "--yes", code=BLOCKED)
    assert s.ids("orders", "status = 'open'") == [1]
    assert listed(s) == {("held", "four"): 59}


@case(*QUICK, long=ALL)
def only_a_trigger_that_reaches_held_rows_stops_a_rollback(s):
    whole = orders(s)
    s.fill("totals", "id INT PRIMARY KEY, changes INT", "n, 0", 2)
    update(s)
    s.trigger("on_delete", "DELETE", "orders", "DELETE FROM totals")
    s.trigger("on_update", "UPDATE", "orders", "UPDATE totals SET changes = changes + 1 WHERE id = 1")
    s.hold("one", "totals", "id = 1")
    s.hold("two", "totals", "id = 2")
    s.drover("rollback", "1", "--yes", code=BLOCKED)
    assert s.ids("totals", "changes = 0") == [1, 2]
    assert release_and_repeat(s, "one") == 0
    assert s.rows("orders") == whole


@case("sqlite")
def a_daemon_obeys_and_names_the_hold(s):
    orders(s)
    update(s)
    s.hold("four", "orders", "account = 4")
    folder = Folder(DROVER, s.data + "-client")
    folder.env["DROVER_DATA"] = s.data
    with folder.daemon("--no-catalog") as port:
        assert ask_json(port, "/operations/1/rollback", {"dry_run": True})["legal_holds"] == {"four": 6}
        done = folder.run("--server", f"http://127.0.0.1:{port}", "rollback", "1", "--yes", "--quiet")
        assert done.returncode == BLOCKED and "four" in done.stderr
        assert [line["hold"] for line in ask_json(port, "/operations/1/conflicts")["first"]] == ["four"] * 6
    assert s.ids("orders", "status = 'closed'") == s.ids("orders", "account = 4")


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
