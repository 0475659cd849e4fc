#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan long
"""Legal holds on SQL databases: no way of deleting takes a held row or a parent of one.
usage: test_legal_holds_sql.py BUILD [--long] [NAME...]"""
import json
import os
import pathlib
import shutil
import sqlite3
import sys
import urllib.parse

import paths  # noqa: F401
from client_lib import Folder
from legal_holds_site import open_site
from harness import (ALL, DROVER, INNODB, INPUT, KILLED, NOT_FOUND, REFUSED, SERVERS, ask, case, for_any_store,
                     run_cases, run_drover, running, until)

QUICK = ("sqlite", "postgres")


@case(*QUICK, "mariadb", long=ALL)
def held_rows_stay_are_counted_and_go_after_the_release(s):
    s.accounts("plain")
    whole = s.rows("plain")
    assert s.hold("four", "plain", "account = 4")["items"] == 60
    assert s.hold("low", "plain", "id <= 10")["items"] == 10
    plan = s.summary("plain", "id <= 500")
    assert (plan["estimated"], plan["held"]) == (441, 59), plan
    s.purge("plain", "id <= 500", "--report", s.data + ".json")
    assert s.ids("plain", "id <= 500") == [n for n in range(1, 501) if n % 10 == 4 or n <= 10]
    assert (s.items()["done"], s.items()["held"], s.items()["late"]) == (441, 59, 0)
    with open(s.data + ".json") as report:
        assert json.load(report)["held"] == 59
    again = s.json(*s.job("plain", "id <= 500"))
    assert again["nothing_due"] and again["held"] == 59, again
    s.drover("rollback", "1", "--yes")
    assert s.rows("plain") == whole
    s.drover("legal-hold", "release", "four")
    s.purge("plain", "id <= 500", "--irreversible")
    assert s.ids("plain", "id <= 500") == list(range(1, 11))
    s.purge("plain", "id > 0", code=REFUSED)  # still selects every row, held or not


@case(*QUICK, long=ALL)
def rows_for_which_the_expression_is_null_are_held(s):
    s.fill("nulls", "id INT PRIMARY KEY, account INT", "n, NULLIF(n % 3, 0)", 30)
    added = s.hold("one", "nulls", "account = 1")
    assert added["items"] == 20 and len(added["warnings"]) == 1, added
    s.purge("nulls", "id < 30")
    assert s.ids("nulls") == [n for n in range(1, 31) if n % 3 != 2]


@case(*QUICK, long=ALL)
def lists_keyless_tables_filters_and_moves_obey(s):
    s.accounts("listed")
    s.fill("keyless", "id INT, account INT", "n % 20, n % 10", 100)
    s.hold("a", "listed", "account = 4")
    s.hold("b", "keyless", "account = 4")
    with open(s.data + ".csv", "w") as keys:
        keys.write("".join(f"{n}\n" for n in range(1, 101)))
    listed = "sql", "purge", "--url", s.url, "--table", "listed", "--keys-from", s.data + ".csv", "--yes"
    plan = s.json(*listed, "--dry-run")
    assert (plan["estimated"], plan["held"]) == (90, 10), plan
    s.drover(*listed)
    assert s.items()["held"] == 10
    s.purge("keyless", "account < 8", "--allow-no-key")
    assert len(s.ids("keyless", "account < 8")) == len(s.ids("keyless", "account = 4")) == 10
    s.purge("listed", "id <= 200", "--dest", s.url, "--into", "listed_history")
    assert s.ids("listed_history") == [n for n in range(101, 201) if n % 10 != 4]
    database = s.json("legal-hold", "list")["legal_holds"][0]["selection"]["database"]
    with open(s.data + ".job", "w") as job:
        json.dump({"kind": "purge", "store": s.url, "database": database, "collection": "listed",
                   "filter": {"id": {"le": 300}}, "allow_scan": True}, job)
    assert s.json("plan", s.data + ".job")["held"] == 30
    s.drover("run", s.data + ".job", "--yes")
    assert s.ids("listed", "id <= 300") == list(range(4, 300, 10))
    s.hold("c", "listed_history", "id = 101")  # the rollback of the move would take it out
    s.drover("rollback", "3", "--yes", code=9)
    advice = s.drover("quarantine", "list", "3")
    assert 101 in s.ids("listed_history") and "--keep-dest" in advice and "--dest" not in advice, advice


@case(*QUICK, "mariadb", long=ALL)
def a_held_child_keeps_its_family(s):
    s.shop("f")
    s.hold("item", "f_items", "id = 12")  # of order 13, of account 4
    s.hold("note", "f_notes", "id = 1")  # of order 1, of account 2; would be set to NULL
    s.hold("root", "f_accounts", "id = 7")
    plan = s.summary("f_accounts", "id < 10", "--with-children")
    assert (plan["held"], plan["estimated"]) == (3, 6 * 16), plan
    s.purge("f_accounts", "id < 10", "--with-children")
    assert s.ids("f_accounts") == [2, 4, 7, 10]
    assert (len(s.ids("f_orders")), len(s.ids("f_items")), len(s.ids("f_notes", "ord IS NOT NULL"))) == (20, 40, 20)
    certificate = s.json("report", "1")["certificate"]
    assert (certificate["held"], certificate["verified"], s.items()["held"]) == (3, True, 3), certificate


@case(*QUICK, long=ALL)
def a_hold_between_collecting_and_erasing_is_obeyed(s):
    s.shop("g")
    s.purge("g_accounts", "id < 10", "--with-children", fault="family.changed=kill", code=KILLED)
    s.hold("item", "g_items", "id = 12")
    s.drover("run", "1", "--yes")
    assert s.ids("g_accounts") == [4, 10] and len(s.ids("g_items")) == 20
    certificate = s.json("report", "1")["certificate"]
    assert (certificate["held"], certificate["remaining"], certificate["verified"]) == (1, 0, True), certificate


@case(*QUICK, long=ALL)
def tenant_drop_leaves_held_rows_and_their_parents(s):
    s.shop("t")
    s.fill("t_parents", "id INT PRIMARY KEY", "n", 5)
    s.fill("t_children", "id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES t_parents(id)", "n, n", 5)
    database = s.hold("item", "t_items", "id = 12")["selection"]["database"]
    s.hold("child", "t_children", "id = 3")

    def drop(*tables, options=(), code=0):
        names = [word for table in tables for word in ("--table", "t_" + table)]
        s.drover("tenant", "drop", "--url", s.url, "--database", database, *names, *options, "--yes", code=code)
    drop("parents", "children", options=["--drop-when-empty"], code=REFUSED)
    drop("parents", "children")
    assert s.ids("t_parents") == s.ids("t_children") == [3]
    drop("accounts", "orders", "items", "notes")
    assert (s.ids("t_accounts"), s.ids("t_orders"), s.ids("t_items")) == ([4], [13], [12])


@case(*QUICK, long=ALL)
def nothing_held_goes_once_add_has_returned(s):
    s.accounts("live", 900)
    with running(DROVER, "--data", s.data, *s.job("live", "id < 900"), "--rate", "4", "--batch-max", "10") as purge:
        until(lambda: s.ids("live", "id = 1") == [])
        s.hold("late", "live", "account < 5")
        there = s.ids("live", "account < 5")
        until(lambda: s.ids("live", f"id = {there[0] // 10 * 10 + 5}") == [])
        s.hold("late", "live", "account < 5")  # does not wait for the step that obeys it
        assert s.ids("live", "id = 899") == [899]
        s.drover("tune", "1", "--rate", "0")
        assert purge.wait(120) == 0
    assert there and s.ids("live") == there
    assert s.items()["held"] == len(there) - 1


@case(*QUICK)
def add_does_not_wait_for_a_whole_step_that_began_with_it(s):
    s.accounts("slow", 900)
    env = dict(os.environ, DROVER_FAULT="worker.leased@1=delay:2000")
    with running(DROVER, "--data", s.data, *s.job("slow", "id < 900"), "--rate", "20", env=env) as purge:
        until(lambda: os.path.exists(s.data + "/queue.db") and any(op["steps"]["leased"] for op in s.json("status")))
        s.hold("late", "slow", "account < 5")
        assert s.ids("slow", "id = 899") == [899]
        s.drover("tune", "1", "--rate", "0")
        assert purge.wait(120) == 0


@case("postgres", long=SERVERS)
def add_waits_for_the_batch_in_flight(s):
    s.accounts("flight", 100)
    env = dict(os.environ, DROVER_FAULT="erase.before=delay:1500")
    with running(DROVER, "--data", s.data, *s.job("flight", "id < 100"), "--batch-max", "10", env=env) as purge:
        until(lambda: os.path.exists(s.data + "/archive/op-1") and any(
            name.startswith("step") for name in os.listdir(s.data + "/archive/op-1")))
        s.hold("all", "flight")
        there = s.ids("flight")
        assert purge.wait(120) == 0
    assert s.ids("flight") == there


@case(*QUICK, long=ALL)
def whole_tables_are_refused_and_a_pending_drop_waits(s):
    s.accounts("whole")
    s.accounts("pending")
    s.hold("h", "whole", "account = 4")
    table = "sql", "purge", "--url", s.url, "--irreversible", "--yes", "--table"
    for mode in ("drop",) if s.kind == "sqlite" else ("drop", "truncate"):
        assert "legal hold h" in s.drover(*table, "whole", "--mode", mode, code=REFUSED)
    s.drover(*table, "pending", "--mode", "drop", "--grace-period", "0", fault="worker.finished=kill", code=KILLED)
    s.hold("later", "pending_drover_hold")
    with running(DROVER, "--data", s.data, "run", "1", "--yes"):
        until(lambda: "legal hold later" in s.drover("explain", "1"))
    assert len(s.ids("pending_drover_hold")) == 600


@case("postgres", long=SERVERS)
def partitions_are_held_by_either_name(s):
    if s.kind in INNODB:
        s.sql("CREATE TABLE events (id INT PRIMARY KEY, account INT) PARTITION BY RANGE (id) (PARTITION a VALUES LESS"
              " THAN (100), PARTITION b VALUES LESS THAN (200), PARTITION c VALUES LESS THAN (400));")
    else:
        s.sql("CREATE TABLE events (id INT PRIMARY KEY, account INT) PARTITION BY RANGE (id);" + "".join(
            f"CREATE TABLE events_{n} PARTITION OF events FOR VALUES FROM ({n}00) TO ({n + 1}00);" for n in range(4)))
    s.sql("INSERT INTO events VALUES " + ", ".join(f"({n}, {n % 10})" for n in range(400)) + ";")
    s.drover("plan", "--save", *write_job(s, table="events", where="id < 100", drop_partitions=True))
    s.hold("parent", "events", "id IN (4, 104)")
    s.drover("run", "1", "--yes")
    assert s.ids("events", "id < 100") == [4]
    if s.kind == "postgres":
        s.purge("events_1", "id < 150")
        s.hold("part", "events_2", "account = 7")
        s.purge("events", "id < 390", "--drop-partitions")
        assert s.ids("events", "id < 390") == [4, 104, *range(207, 300, 10)]
        s.drover("sql", "purge", "--url", s.url, "--table", "events_1", "--mode", "truncate", "--irreversible", "--yes",
                 code=REFUSED)


def write_job(s, **keys):
    with open(s.data + ".job", "w") as job:
        json.dump({"kind": "sql.purge", "store": s.url, "allow_scan": True, **keys}, job)
    return [s.data + ".job"]


@case(*QUICK, "mariadb", long=ALL)
def a_migration_does_not_free_held_rows(s):
    s.accounts("before_rename")
    s.accounts("reshaped")
    s.hold("column", "reshaped", "account = 4")
    s.sql("ALTER TABLE reshaped RENAME COLUMN account TO customer;")
    assert "legal hold column" in s.purge("reshaped", "id < 100", code=REFUSED)
    s.drover("legal-hold", "release", "column")
    s.hold("table", "before_rename", "account = 4")
    s.sql("ALTER TABLE before_rename RENAME TO after_rename;")
    s.purge("after_rename", "id < 100")
    s.fill("before_rename", "id INT PRIMARY KEY, account INT", "n, (n + 1) % 10", 900)  # as a rotation does
    s.purge("after_rename", "id < 200")
    s.drop("after_rename", code=REFUSED)
    assert s.ids("after_rename", "id < 200") == list(range(4, 200, 10))
    assert s.json(*s.job("reshaped", "id < 100"))["items"]["done"] == 99


@case(*QUICK, long=ALL)
def what_a_hold_reads_stays_too(s):
    s.accounts("disputed")
    s.fill("disputes", "id INT PRIMARY KEY", "n", 5)
    s.hold("h", "disputed", "id IN (SELECT id FROM disputes)")
    assert s.json(*s.job("disputes", "id < 3"))["held"] == 2
    s.purge("disputed", "id < 300")
    assert s.ids("disputed", "id < 300") == s.ids("disputes") == [1, 2, 3, 4, 5]


@case(*QUICK, "mariadb", long=ALL)
def another_address_is_the_same_database(s):
    s.accounts("aliased")
    if s.kind == "sqlite":
        os.link(s.folder, s.folder + "-link")
        other = s.url + "-link"
        shutil.copy(s.folder, s.folder + "-copy")
    else:
        other = s.url.replace("127.0.0.1", "localhost") if s.kind == "postgres" else s.url.replace("127.0.0.1", "127.1")
        assert urllib.parse.urlsplit(other).netloc != urllib.parse.urlsplit(s.url).netloc
    s.hold("h", "aliased", "account = 4", url=other)
    assert s.summary("aliased", "id <= 100")["held"] == 10
    if s.kind == "sqlite":
        os.unlink(s.folder + "-link")
        assert s.json(*s.job("aliased", "id <= 100", s.url + "-copy"), "--dry-run")["held"] == 0


@case(*QUICK, long=ALL)
def masks_and_ages_leave_held_rows_out(s):
    s.fill("people", "id INT PRIMARY KEY, name VARCHAR(20), seen INT", "n, 'ann', 1500000000 + n * 86400", 20)
    s.fill("bills", "id INT PRIMARY KEY, person INT, FOREIGN KEY (person) REFERENCES people(id)", "n, n + 10", 2)
    s.hold("oldest", "people", "id <= 3")
    s.hold("bills", "bills", "person IN (SELECT id FROM people WHERE name = 'ann' AND id = 11)")
    plan = s.summary("people", "id < 10", "--older-than", "30d", "--column", "seen")
    assert (plan["held"], plan["oldest_overdue"][:10]) == (3, "2017-07-18"), plan
    s.drover("run", *write_job(s, kind="sql.mask", table="people", where="id < 20", mask={"name": None}), "--yes")
    assert s.ids("people", "name = 'ann'") == [1, 2, 3, 11, 20] and s.items()["held"] == 4


@case("sqlite")
def a_sharded_table_is_held_on_every_shard(s):
    nodes = [f"{s.folder}-node{n}" for n in range(3)]
    for node in nodes:
        pathlib.Path(node).touch()
    s.drover("table", "create", "users", "--columns", "id INTEGER PRIMARY KEY, account INTEGER", "--shards", "2",
             "--rf", "1", "--node", f"sqlite:{nodes[0]}", "--node", f"sqlite:{nodes[1]}", "--yes")
    for key in range(1, 13):
        place, = s.json("table", "route", "users", str(key))
        with sqlite3.connect(place["holders"][0].removeprefix("sqlite:")) as node:
            node.execute(f"INSERT INTO {place['table']} VALUES (?, ?)", (key, key % 3))
    s.hold("shard", "users_s0", url=f"sqlite:{nodes[0]}", code=INPUT)
    assert s.hold("h", "users", "account = 1", url="catalog:tables")["items"] == 4
    s.drover("table", "rebalance", "users", "--add", f"sqlite:{nodes[2]}", "--remove", f"sqlite:{nodes[0]}",
             "--grace-period", "0s", "--yes")
    items = s.json("sql", "purge", "--table", "users", "--where", "id < 12", "--allow-scan", "--yes")["items"]
    assert (items["done"], items["held"]) == (7, 4), items
    s.drover("table", "drop", "users", "--grace-period", "0s", "--yes", code=REFUSED)
    s.drover("table", "exec", "users", "--do", "DELETE FROM {shard}", "--undo", "SELECT 1 FROM {shard}", "--yes",
             code=REFUSED)
    assert "legal hold h" in s.drover("table", "exec", "users", "--do", "ALTER TABLE {shard} /* it's */ DROP account",
                                      "--undo", "ALTER TABLE {shard} ADD account INTEGER", "--yes", code=REFUSED)


@case("postgres")
def the_token_servers_purge_is_refused(s):
    s.accounts("users")
    s.hold("h", "users", "account = 4")
    assert "legal hold h" in s.drover("tokenserver", "purge", "--url", s.url, "--oneshot", "secret", code=REFUSED)


@case("sqlite")
def adding_and_releasing_need_their_own_role(s):
    s.accounts("served")
    folder = Folder(DROVER, s.data)
    tokens = {name: f"{name}-0123456789abcdef" for name in ("boss", "counsel")}
    (folder.path / folder.write("tokens", f"admin:boss:{tokens['boss']}\nread+holds:counsel:{tokens['counsel']}\n")
     ).chmod(0o600)
    hold = {"name": "h", "store": s.url, "table": "served", "where": "account = 4", "reason": "case 17"}
    with folder.daemon("--no-catalog", "--tokens", "tokens", *for_any_store(folder.path / "config")) as port:
        def call(who, path, body=None):
            status, text = ask(port, "GET" if body is None else "POST", path, body, {"api-key": tokens[who]})
            return status, json.loads(text)

        def command(who, *words):
            return folder.run("--server", f"http://127.0.0.1:{port}", "--json", *words,
                              env={"DROVER_TOKEN": tokens[who]})
        assert call("boss", "/legal-holds", hold)[0] == 403
        assert call("counsel", "/legal-holds", {**hold, "wher": "1"})[0] == 400
        assert call("counsel", "/legal-holds", hold)[1]["added_by"] == "api:counsel"
        assert json.loads(command("boss", *s.job("served", "id <= 100")).stdout)["items"]["held"] == 10
        assert command("boss", "legal-hold", "release", "h").returncode != 0
        assert call("boss", "/legal-holds/h/release", {})[0] == 403
        add = "legal-hold", "add", "other", "--url", s.url, "--table", "served", "--note", "case 18"
        assert json.loads(command("counsel", *add).stdout)["items"] == 510
        released = call("counsel", "/legal-holds/h/release", {"reason": "settled"})[1]
        assert (released["released_by"], released["warnings"]) == ("api:counsel", [])
        assert [len(call("boss", "/legal-holds" + query)[1]["legal_holds"]) for query in ("", "?all=1")] == [1, 2]


@case("sqlite")
def archives_that_may_have_held_rows_stay(s):
    s.accounts("archived")
    s.accounts("unrelated")
    s.purge("archived", "id <= 100")
    s.purge("unrelated", "id <= 100")
    s.hold("h", "archived", "account = 4")
    s.purge("archived", "id <= 200")
    with sqlite3.connect(s.data + "/queue.db") as queue:
        queue.execute("UPDATE operations SET archive_until = ended_at")
    assert "legal hold h" in s.drover("archive", "expire", "1", "--yes", code=REFUSED)
    assert s.json("archive", "expire", "--due")["archives"] == 2
    s.drover("cleanup", "--all", "--yes")
    assert os.path.exists(s.data + "/archive/op-1")
    s.drover("legal-hold", "release", "h")
    s.drover("archive", "expire", "1", "--yes")
    assert not os.path.exists(s.data + "/archive/op-1")


@case("sqlite")
def nothing_goes_while_the_holds_cannot_be_read(s):
    s.accounts("unread")
    s.drover("plan", "--save", *write_job(s, table="unread", where="id < 100"))
    s.hold("h", "unread", "account = 4")
    with sqlite3.connect(s.data + "/queue.db") as queue:
        queue.execute("UPDATE legal_holds SET selection = '{'")
    for args in (s.job("unread", "id < 100"), ("run", "1", "--yes")):
        assert run_drover(s.data, *args, code=None).returncode != 0
    assert len(s.ids("unread")) == 600


@case("sqlite", long=ALL)
def the_record_is_kept_and_mistakes_are_refused(s):
    s.accounts("recorded")
    assert s.json("legal-hold", "list") == {"legal_holds": []}
    for name, table, where, code in (("a b", "recorded", None, INPUT), ("h", "recorded", "nope = 1", INPUT),
                                     ("h", "recorded", "1 = 1; DELETE FROM recorded", INPUT),
                                     ("h", None, "id = 1", INPUT), ("h", "missing", None, NOT_FOUND)):
        s.hold(name, table, where, code=code)
    s.drover("legal-hold", "add", "h", "--url", s.url, "--match", "a*", "--note", "r", code=INPUT)
    s.drover("legal-hold", "add", "h", "--url", s.url, "--table", "recorded", "--where", "", "--note", "r",
             code=INPUT)
    first = s.hold("h", "recorded", "account = 4")
    assert s.data in s.drover("legal-hold", "add", "h", "--url", s.url, "--table", "recorded", "--where", "account = 4",
                              "--note", "r")
    assert s.hold("h", "recorded", "account = 4") == first
    s.hold("h", "recorded", "account = 5", code=INPUT)
    s.drover("legal-hold", "release", "h", "--note", "settled")
    s.drover("legal-hold", "release", "h", code=NOT_FOUND)
    assert s.hold("h", None)["items"] >= 600
    assert s.json(*s.job("recorded", "id < 100"))["held"] == 99
    old, new = s.json("legal-hold", "list", "--all")["legal_holds"]
    assert (old["active"], old["release_reason"], new["active"], new["released_at"]) == (False, "settled", True, None)
    assert s.drover("audit").count("legal hold h") == 3


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
