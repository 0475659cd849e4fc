#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""What was deleted, when and where, and whether it is back: status, audit, archive list, export and find, and "last".
test_history.py BUILD [--long] [NAME...]; SEED=N repeats the random case."""
import contextlib
import csv
import io
import json
import os
import pathlib
import random
import re
import sqlite3
import sys
import time
import urllib.request

import paths  # noqa: F401
from sql_site import open_site
from harness import (BLOCKED, DROVER, INPUT, KILLED, NOT_FOUND, REFUSED, USAGE, ask, ask_json, case, run_cases,
                     run_command, run_drover, serving, until)

DAY_MS = 86_400_000


def run(db, *words, code=0):
    return run_drover(db.data, *map(str, words), code=code)


def answer(db, *words, code=0):
    return json.loads(run(db, "--json", *words, code=code).stdout)


def purge(db, table, where, *options, url=None):
    run(db, "sql", "purge", "--url", url or db.url, "--table", table, "--where", where, "--allow-scan", "-y", *options)


def listed(db, *options):
    return [op["id"] for op in answer(db, "status", *options)]


def make_shop(db):
    db.fill("users", "id int PRIMARY KEY, email varchar(40)", "n, 'u@example.com'", 20)
    db.fill("orders", "id int PRIMARY KEY, user_id int NOT NULL, FOREIGN KEY (user_id) REFERENCES users (id)",
            "n, n % 20 + 1", 60)
    db.fill("items", "id int PRIMARY KEY, order_id int NOT NULL, FOREIGN KEY (order_id) REFERENCES orders (id)",
            "n, n % 60 + 1",
            120)
    db.fill("logs", "id int PRIMARY KEY, v varchar(9)", "n, 'x'", 100)


def backdate(db, op, days):
    with contextlib.closing(sqlite3.connect(f"{db.data}/queue.db")) as queue, queue:
        queue.execute("UPDATE operations SET created_at = created_at - ?1, started_at = started_at - ?1,"
                      " ended_at = ended_at - ?1 WHERE id = ?2", (days * DAY_MS, op))
        queue.execute("UPDATE audit SET at = at - ? WHERE op_id = ?", (days * DAY_MS, op))


def day(days_ago):
    return time.strftime("%Y-%m-%d", time.gmtime(time.time() - days_ago * 86400))


def next_second():
    """A time after everything so far, and before everything that follows."""
    second = int(time.time()) + 1
    until(lambda: time.time() >= second, pause=0.02)
    return second


@case("sqlite")
def lists_take_a_period_a_store_and_a_table(db):
    make_shop(db)
    other = db.folder + "-other.db"
    run_command(["sqlite3", other, "CREATE TABLE logs (id int PRIMARY KEY); INSERT INTO logs VALUES (1), (2), (3)"])
    purge(db, "logs", "id <= 10", "--note", "Ticket 4411")
    purge(db, "users", "id <= 2", "--with-children")
    purge(db, "logs", "id <= 15")
    purge(db, "logs", "id < 3", url=f"sqlite:{other}")
    backdate(db, 1, 20)
    backdate(db, 2, 3)
    for options, ops in [(["--since", "7d"], [4, 3, 2]), (["--until", "1w"], [1]),
                         (["--since", "1mo", "--until", "2d"], [2, 1]),
                         (["--since", day(3), "--until", day(3)], [2]), (["--since", "yesterday"], [4, 3]),
                         (["--table", "logs"], [4, 3, 1]), (["--table", "MAIN.Items"], [2]),
                         (["--store", f"sqlite:{other}"], [4]), (["--store", "sqlite-other.db"], [4]),
                         (["--store", db.url, "--table", "logs", "--since", "7d"], [3]), (["--table", "log"], [])]:
        assert listed(db, *options) == ops, options
        assert [archive["operation"] for archive in answer(db, "archive", "list", *options)] == ops, options
        assert [line["operation"] for line in answer(db, "audit", *options)] == ops[::-1], options
    assert (listed(db, "--search", "ticket 44"), listed(db, "--status", "rolled-back")) == ([1], [])
    assert (listed(db, "--search", "orders"), listed(db, "--search", "<= 15")) == ([2], [3])
    assert "warning" in run(db, "status", "--table", "log").stderr
    assert "warning" not in run(db, "status", "--table", "users", "--since", "1h").stderr
    [archive] = answer(db, "archive", "list", "--table", "users")
    assert (archive["deleted"], archive["started_at"][:10]) == (20, day(3))
    [line] = answer(db, "audit", "--table", "orders")
    assert (line["target"], line["items"]) == ("main.users", 20)
    for command in (["status"], ["audit"], ["archive", "list"]):
        assert day(3) in run(db, *command, "--table", "users").stdout
    for wrong in (["--since", "7"], ["--since", "3m"], ["--until", "2026-02-30"], ["--since", "1d", "--until", "7d"],
                  ["--status", "finished"], ["1", "--since", "7d"], ["--since", ""]):
        run(db, "status", *wrong, code=USAGE)


@case("sqlite", "postgres", long=("mariadb",))
def totals_agree_with_the_database(db):
    make_shop(db)
    before = {table: len(db.rows(table)) for table in ("users", "orders", "items", "logs")}
    purge(db, "users", "id <= 3", "--with-children")
    purge(db, "logs", "id <= 10")
    purge(db, "logs", "id <= 30")
    purge(db, "users", "id <= 5", "--with-children")
    for chosen in "id=2", "id=2", "id=3":
        run(db, "restore", 1, chosen, "-y")
    run(db, "restore", 2, "id=4", "--into", "copy", "-y")
    db.sql("INSERT INTO logs VALUES (11, 'new'); INSERT INTO users VALUES (4, 'new')")
    run(db, "rollback", 3, "-y", code=BLOCKED)
    run(db, "rollback", 4, "-y", code=BLOCKED)
    db.sql("DELETE FROM logs WHERE id = 11; DELETE FROM users WHERE id = 4")
    with serving("--data", db.data) as daemon:
        history = ask_json(daemon.port, "/history?since=1h")
        assert {sum["table"].split(".")[1]: sum["items"] - sum["put_back"] for sum in history["tables"]} == {
            table: rows - len(db.rows(table)) for table, rows in before.items()}
        sizes = [each["bytes"] for each in answer(db, "archive", "list")]
        assert history["archives"]["count"] == len(sizes)
        assert sum(sizes) / 2 < history["archives"]["bytes"] <= sum(sizes)
        [only] = ask_json(daemon.port, "/history?table=orders")["tables"]
        assert (only["items"], only["operations"]) == (15, 2)
        first = ask_json(daemon.port, "/operations?table=logs&limit=1")
        second = ask_json(daemon.port, f"/operations?table=logs&status=done&before={first['next']}")
        assert ([op["id"] for op in first["operations"]], [op["id"] for op in second["operations"]]) == ([3], [2])
        assert ask(daemon.port, "GET", "/history?since=soon")[0] == 400
        remote = run_command([DROVER, "--server", daemon.url, "status", "--since", "1h"]).stdout
    assert remote == run(db, "status", "--since", "1h").stdout


def files_in(folder):
    return {str(path.relative_to(folder)): path.read_bytes()
            for path in pathlib.Path(folder).rglob("*") if path.is_file()}


def ids_in(text):
    return [int(row["id"]) for row in csv.DictReader(io.StringIO(text.lstrip("\ufeff")))]


@case("sqlite", long=("postgres",))
def an_export_covers_several_operations(db):
    make_shop(db)
    purge(db, "logs", "id <= 3")
    purge(db, "users", "id = 1", "--with-children")
    purge(db, "logs", "id <= 5")
    purge(db, "logs", "id <= 6", "--irreversible")
    later = next_second()
    db.sql('ALTER TABLE logs ADD COLUMN "new\nline" int')
    purge(db, "logs", "id <= 8")
    purge(db, "logs", "id <= 9")
    export = ("archive", "export")
    done = run(db, *export, "--table", "logs")
    assert [json.loads(line)["id"] for line in done.stdout.splitlines()] == [1, 2, 3, 4, 5, 7, 8, 9]
    assert "operation 4" in done.stderr
    assert ids_in(run(db, *export, 1, 3, "--format", "csv").stdout) == [1, 2, 3, 4, 5]
    assert ids_in(run(db, *export, "--since", later, "--format", "csv").stdout) == [7, 8, 9]
    assert run(db, *export, "--until", later - 1, "--table", "logs", "id=4").stdout.count("\n") == 1
    assert [json.loads(line)["id"] for line in run(db, *export, "--since", "1h", "user_id=1").stdout.splitlines()] == [
        20, 40, 60]
    assert run(db, *export, 1, "--since", later).stdout == run(db, *export, "--until", "1d").stdout == ""
    for wrong, code in [([], USAGE), (["id=1"], USAGE), ([1, "x"], USAGE), ([1, 99], NOT_FOUND), ([1, 4], REFUSED),
                        (["--table", "log"], NOT_FOUND), (["--since", "1h"], INPUT),
                        (["--since", "1h", "colour=1"], INPUT),
                        (["--table", "logs", "--format", "csv"], INPUT), ([1, 3, "--format", "parquet"], INPUT)]:
        assert run(db, *export, *wrong, code=code).stdout == ""
    with serving("--data", db.data, "--allow-rows") as daemon:
        for form, count in [("csv", 5), ("jsonl", 4), ("parquet", 7), ("sql", 5)]:
            here, there = (f"{db.folder}-{side}-{form}" for side in ("here", "there"))
            words = (*export, "--since", "1h", "--format", form, "--output")
            result = answer(db, *words, here)
            run_command([DROVER, "--server", daemon.url, *words, there])
            assert (result["rows"], len(result["files"])) == (8 + 1 + 3 + 6, count), result
            assert files_in(here) == files_in(there)
            run(db, *words, here, code=REFUSED)
        assert run_command([DROVER, "--server", daemon.url, *export, "1", "--since", str(later)]).stdout == ""
    files = files_in(f"{db.folder}-here-csv")
    assert [ids_in(files[name].decode()) for name in ("logs.csv", "logs~2.csv")] == [[1, 2, 3, 4, 5], [7, 8, 9]]


@case("sqlite")
def a_period_cuts_a_long_operation_and_leaves_out_erasures(db):
    db.fill("logs", "id int PRIMARY KEY, email text", "n, 'u' || n || '@example.com'", 20)
    purge(db, "logs", "id <= 12", "--rate", "5", "--batch-max", "2")
    rows = answer(db, "archive", "show", 1)["rows"]
    middle = rows[-1]["deleted_at"][:19]
    late = [row["row"]["id"] for row in rows if row["deleted_at"] >= middle]
    assert 0 < len(late) < 12
    pathlib.Path(db.folder + ".yaml").write_text(
        f"version: 3\nidentities: [email]\nplaces:\n  logs:\n    store: {db.url}\n    find: {{email: email}}\n")
    run(db, "subject", "erase", "--map", db.folder + ".yaml", "email=u15@example.com", "--note", "ticket 4411", "-y")
    done = run(db, "archive", "export", "--since", middle, "--format", "csv")
    assert ids_in(done.stdout) == late and "operation 2" in done.stderr
    assert (listed(db, "--search", "4411"), listed(db, "--table", "logs")) == ([3, 2], [3, 2, 1])
    with serving("--data", db.data) as daemon:
        [found] = json.loads(ask(daemon.port, "GET", "/events?search=4411&folded=1")[1])["operations"]
        assert (found["id"], found["note"], [part["id"] for part in found["parts"]]) == (2, "ticket 4411", [3])


def states(db, table):
    found = answer(db, "archive", "find", "--table", table, "--filter", '{"id": {"gt": 0}}')["found"]
    return {hit["row"]["id"]: hit["returned"] and hit["returned"]["state"] for hit in found}


@case("sqlite", "postgres", long=("mariadb",))
def find_says_back_for_the_rows_that_the_database_has_again(db):
    seed = int(os.environ.get("SEED", 1))
    dice = random.Random(seed)
    make_shop(db)
    original = {table: db.rows(table) for table in ("users", "orders", "items", "logs")}
    purge(db, "users", "id <= 8", "--with-children")
    purge(db, "logs", "id <= 40", "--batch-max", "7")

    def check(*allowed):
        for table, rows in original.items():
            there = {int(row.replace("\t", "|").split("|")[0]) for row in set(rows) & set(db.rows(table))}
            found = states(db, table)
            assert {id for id, state in found.items() if state == "back"} == there & set(found), (seed, table, found)
            assert set(found.values()) <= {"back", *allowed}, (seed, table, found)

    check(None)
    users, logs = dice.sample(range(1, 9), 4), dice.sample(range(1, 41), 6)
    run(db, "restore", 1, f"id={users[0]}", "-y")
    run(db, "restore", 2, "--key", logs[0], "--key", logs[1], "-y")
    run(db, "restore", 2, f"id={logs[2]}", "--into", "copy", "-y")
    check(None, "copied")
    assert states(db, "logs")[logs[2]] == "copied"
    db.sql(f"INSERT INTO logs VALUES ({logs[3]}, 'new'), ({logs[4]}, 'new');"
           f"INSERT INTO users VALUES ({users[1]}, 'new'), ({users[2]}, 'new')")
    run(db, "restore", 2, "--key", logs[3], "--key", logs[5], "-y", code=BLOCKED)
    run(db, "restore", 1, "--key", users[1], "--key", users[3], "-y", code=BLOCKED)
    check(None, "copied", "failed")
    run(db, "rollback", 1, "-y", code=BLOCKED)
    run(db, "rollback", 2, "-y", code=BLOCKED)
    check("failed")
    find = ("archive", "find", "--table", "logs", f"id={logs[4]}")
    [hit] = answer(db, *find)["found"]
    assert hit["returned"]["reason"] in run(db, *find).stdout and hit["started_by"] == answer(db, "audit", 2)[0]["by"]
    pathlib.Path(db.data, "archive/op-2/conflicts.jsonl").unlink()
    assert states(db, "logs")[logs[4]] == "unknown"


@case("sqlite")
def last_is_the_latest_that_a_reading_command_can_use(db):
    def last(*words, code=0):
        return int(re.search(r"\d+", run(db, *words, code=code).stderr)[0])

    db.fill("logs", "id int PRIMARY KEY", "n", 50)
    job = pathlib.Path(db.folder + ".json")
    job.write_text(json.dumps({"kind": "sql.purge", "store": db.url, "table": "logs", "where": "id = 50"}))
    run(db, "plan", job, "--save")
    for command in (["archive", "export"], ["archive", "show"], ["archive", "verify"], ["rollback"], ["rollbacks"],
                    ["archive", "conflicts"], ["quarantine", "retry"], ["subject", "tasks"]):
        run(db, *command, "last", code=NOT_FOUND)
    run(db, "stop", 1)
    purge(db, "logs", "id <= 10")
    assert last("restore", "last", "id=1", "-y") == 2
    run(db, "restore", 2, "id=2", "-y")
    assert run(db, "archive", "export", "last").stdout.count("\n") == 10
    assert (last("status", "last"), last("archive", "conflicts", "last"), last("run", "last")) == (4, 4, 4)
    run(db, "archive", "expire", "last", "-y", code=NOT_FOUND)
    with serving("--data", db.data, "--allow-rows") as daemon:
        assert run_command([DROVER, "--server", daemon.url, "archive", "export", "last"]).stdout.count("\n") == 10
    purge(db, "logs", "id = 20")
    assert last("rollback", "last", "-y") == last("rollback", "last", "-y") == 5
    purge(db, "logs", "id = 30", "--irreversible")
    assert (last("archive", "show", "last"), last("rollback", "last", "-y", code=REFUSED)) == (5, 6)
    assert len(db.rows("logs")) == 50 - 8 - 1


@case("sqlite")
def an_export_sets_rows_that_still_exist_apart(db):
    db.fill("t", "id int PRIMARY KEY, v varchar(9)", "n, 'old'", 5)
    db.fill("notes", "id int PRIMARY KEY, t_id int REFERENCES t (id) ON DELETE SET NULL", "n, n", 1)
    purge(db, "t", "id = 1", "--with-children")
    for number, change in (2, ("mask", "--mask", "v=null")), (3, ("update", "--set", "v='new'")):
        run(db, "sql", *change, "--url", db.url, "--table", "t", "--where", f"id = {number}", "-y")
    actions = {1: "deleted", 2: "masked", 3: "updated"}
    folders = {1: "", 2: "action=masked/", 3: "action=updated/"}
    with serving("--data", db.data, "--allow-rows") as daemon:
        for side, place in ("here", ("--data", db.data)), ("there", ("--server", daemon.url)):
            def export(*words, code=0, place=place):
                return run_command([DROVER, *map(str, (*place, "archive", "export", *words))], code=code)

            for form in "jsonl", "csv", "sql", "parquet":
                out = f"{db.folder}-{side}-{form}"
                files = json.loads(export("--since", "1h", "--format", form, "--output", out, "--json").stdout)["files"]
                assert [(file["operations"], file["action"]) for file in files] == [([n], actions[n]) for n in actions]
                assert all(file["path"].startswith(f"{out}/{folders[n]}t") for n, file in zip(folders, files)), files
            stream = export("--since", "1h")
            assert [json.loads(line)["id"] for line in stream.stdout.splitlines()] == [1, 2, 3]
            assert "operation 2" in stream.stderr and "operation 3" in stream.stderr
            assert "operation 2" in export(1, 2).stderr and "operation 2" not in export(2).stderr
            export(2, "--output", f"{db.folder}-{side}-named")
            assert os.listdir(f"{db.folder}-{side}-named") == ["t.jsonl"]
        for number, action in actions.items():
            assert [table["action"] for table in answer(db, "archive", "show", number)["tables"]] == [action]
            assert [hit["action"] for hit in answer(db, "archive", "find", f"id={number}")["found"]] == [action]
            with urllib.request.urlopen(urllib.request.Request(
                    f"{daemon.url}/operations/{number}/archive/export", b"{}",
                    {"Content-Type": "application/json"})) as reply:
                assert (reply.headers["Drover-Action"], reply.headers["Drover-Warning"]) == (action, None)
        run(db, "restore", 1, "-y")
        run(db, "rollback", 2, "-y")
        for n, place in enumerate((("--data", db.data), ("--server", daemon.url))):
            for chosen, count in (["1"], 1), (["2"], 1), (["3"], 0), (["--since", "1h"], 2):
                out = f"{db.folder}-back-{n}{chosen[0]}"
                done = run_command([DROVER, *place, "archive", "export", *chosen, "--output", out, "--json"])
                assert len(json.loads(done.stdout)["warnings"]) == count, done.stdout


@case("sqlite")
def last_starts_no_deletion_that_was_not_meant(db):
    db.fill("logs", "id int PRIMARY KEY", "n", 300)
    db.fill("other", "id int PRIMARY KEY", "n", 9)
    db.purge("logs", "id <= 250", fault="erase.after@1=kill", code=KILLED)
    left = len(db.rows("logs"))
    purge(db, "other", "id = 1")
    run(db, "run", "last")
    run(db, "pause", "last", code=REFUSED)
    run(db, "pause", 1)
    assert answer(db, "status", 1)["wish"] == "pause"
    run(db, "resume", "last", code=None)
    assert (answer(db, "status", 1)["wish"], len(db.rows("logs"))) == ("pause", left)
    job = pathlib.Path(db.folder + ".json")
    job.write_text(json.dumps({"kind": "sql.purge", "store": db.url, "table": "other", "where": "id = 2"}))
    run(db, "plan", job, "--save")
    run(db, "stop", "last", "--rollback", "-y")
    assert answer(db, "status", 2)["status"] == "done"


sys.exit(run_cases(open_site))
