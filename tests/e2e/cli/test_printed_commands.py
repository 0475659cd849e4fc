#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The commands that drover prints work as printed: test_printed_commands.py BUILD [NAME...]

This suite has the kinds that run on SQLite. The others are in the suites that start their servers."""
import contextlib
import json
import pathlib
import re
import signal
import sqlite3
import sys

import paths  # noqa: F401
from harness import (BLOCKED, DROVER, EARLY, INTERRUPTED, KILLED, NOT_FOUND, REFUSED, SUPPORT, UNHEALTHY, ask_json,
                     must, run_command, run_each, running, same, scratch_folder, serving, start_command, until)
from pasting import WORD, follow_printed_lines, follow_printed_undo, paste, suggested

ROOT = SUPPORT.parents[1]
DATA = "it's $my data"
EVENTS = ("--url", "sqlite:app.db", "--table", "events", "--allow-scan", "--yes")
PURGE = ("sql", "purge", *EVENTS, "--batch-max", 10, "--where")
SHOP = """CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT UNIQUE);
CREATE TABLE orders (id INTEGER PRIMARY KEY, user_id INT NOT NULL REFERENCES users (id));
CREATE INDEX o ON orders (user_id);
CREATE TABLE events (id INTEGER PRIMARY KEY, note TEXT);
INSERT INTO events WITH RECURSIVE s(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < 300) SELECT n, n FROM s;
INSERT INTO users SELECT id, id || '@example.com' FROM events WHERE id <= 9;
INSERT INTO orders SELECT id, id FROM users;"""
cases = []
case = cases.append


class Site:
    """A shell whose own data folder has a purge as operation 1. No pasted line may touch that."""

    def __init__(self, folder):
        self.folder = pathlib.Path(folder)
        self.shell = {"cwd": folder, "variables": {"DROVER_DATA": f"{folder}/of-the-shell"}}
        self.sql(SHOP)
        self.run(*PURGE, "id > 290")

    def sql(self, script):
        with contextlib.closing(sqlite3.connect(self.folder / "app.db")) as db:
            db.executescript(script)

    def read(self):
        with contextlib.closing(sqlite3.connect(self.folder / "app.db")) as db:
            return list(db.iterdump())

    def run(self, *words, **how):
        run = run_command([DROVER, *words], **self.shell, **how)
        return run.stdout + run.stderr

    def there(self, *words, **how):
        return self.run(*words, "--data", DATA, **how)

    def json(self, *words):
        return json.loads(run_command([DROVER, *words, "--data", DATA, "--json"], **self.shell).stdout)

    def paste(self, text, command, code=0):
        return paste(suggested(text, command), code, **self.shell)

    def write(self, name, value):
        (self.folder / name).write_text(json.dumps(value))
        return name

    def write_map(self, is_old=False):
        place = {"store": f"sqlite:{self.folder}/app.db", "table": "users", "find": {"email": "email"}}
        links = {place["store"]: [{"owner": "orders.user_id"}]}
        the_map = {"identities": ["email"], "places": {"users": place}}
        return self.write("a map.json", the_map if is_old else the_map | {"version": 3, "links": links})

    def follow_printed_lines(self, kind, *words, **how):
        follow_printed_lines(kind, DATA, words, **{"read": self.read, "cwd": self.folder} | how)


@contextlib.contextmanager
def open_site(_):
    with scratch_folder() as folder:
        site = Site(folder)
        yield site
        same(json.loads(site.run("status", 1, "--json"))["status"], "done", "the shell's own operation")


# --- every kind ---

@case
def every_kind_has_its_lines_followed_by_some_suite(s):
    with serving("--data", s.folder / "daemon", "--no-catalog") as daemon:
        kinds = {kind["name"] for kind in ask_json(daemon.port, "/kinds")["kinds"]}
    calls = (re.findall(r'follow_printed_lines\(\s*"([\w.-]+)"', path.read_text())
             for path in (ROOT / "tests/e2e").rglob("*.py"))
    same(kinds - {kind for found in calls for kind in found}, set(), "kinds that no suite follows")


@case
def kinds_that_change_rows(s):
    s.follow_printed_lines("sql.purge", *PURGE, "id < 30")
    s.follow_printed_lines("sql.mask", "sql", "mask", *EVENTS, "--where", "id < 30", "--mask", "note=null")
    s.follow_printed_lines("sql.update", "sql", "update", *EVENTS, "--where", "id < 30", "--set", "note = 'x'")
    s.follow_printed_lines("sql.purge-family", "sql", "purge", "--url", "sqlite:app.db", "--table", "users",
                           "--where", "id = 1", "--with-children", "--yes")
    s.follow_printed_lines("sql.run", "sql", "run", "--url", "sqlite:app.db", "--yes",
                           "DELETE FROM orders WHERE id = 2; DELETE FROM events WHERE id = 2")
    in_main = ("--url", "sqlite:app.db", "--database", "main", "--yes")
    s.follow_printed_lines("purge", "purge", *in_main, "--collection", "events", "--filter", '{"id": {"lt": 30}}')
    s.follow_printed_lines("tenant.drop", "tenant", "drop", *in_main, "--table", "events")
    s.there("subject", "review", "--map", s.write_map())
    s.follow_printed_lines("subject.erase", "subject", "erase", "--map", s.write_map(), "email=3@example.com", "--yes")
    s.there(*PURGE, "id < 30")
    s.follow_printed_lines("archive.restore", "restore", "last", "id=7", "--yes", can_undo=False)


@case
def kinds_of_sharded_tables(s):
    def read():
        tables = [s.json("table", "status", table["name"]) for table in s.json("table", "status")]
        return [([shard["holders"] for shard in table["shards"]], [node.get("down") for node in table["nodes"]])
                for table in tables]

    def read_columns():
        with contextlib.closing(sqlite3.connect(s.folder / "a.db")) as db:
            return list(db.execute("SELECT c.name FROM sqlite_master t, pragma_table_info(t.name) c"
                                   " WHERE t.name GLOB 't_*'"))

    def node(option, name):
        (s.folder / f"{name}.db").touch()
        return option, f"{name}=sqlite:{s.folder}/{name}.db"

    def follow_printed_lines(kind, *words, read=read):
        verb = "grace-period" if kind == "table.hold" else kind.removeprefix("table.")
        s.follow_printed_lines(kind, "table", verb, *words, "--yes", read=read, can_undo=False)

    create = ("t", "--columns", "id INTEGER PRIMARY KEY", "--shards", 2, "--rf", 2, *node("--node", "a"),
              *node("--node", "b"))
    follow_printed_undo(DATA, ("table", "create", *create, "--yes"), read, cwd=s.folder)
    follow_printed_lines("table.create", *create)
    alter = ("t", "--do", "ALTER TABLE {shard} ADD n INT", "--undo", "ALTER TABLE {shard} DROP n")
    follow_printed_undo(DATA, ("table", "exec", *alter, "--yes"), read_columns, cwd=s.folder)
    follow_printed_lines("table.exec", *alter, read=read_columns)
    rebalance, reshard, drop = ("t", *node("--add", "c")), ("t", "--shards", 3), ("t",)
    for command, words in ("rebalance", rebalance), ("reshard", reshard), ("drop", drop):
        follow_printed_undo(DATA, ("table", command, *words, "--yes"), read, cwd=s.folder)
    follow_printed_lines("table.rebalance", *rebalance, "--grace-period", "0s")
    follow_printed_lines("table.reshard", *reshard, "--grace-period", "0s")
    follow_printed_lines("table.node-down", "b")
    follow_printed_lines("table.node-up", "b")
    s.there("table", "node-down", "b", "--yes")
    s.paste(s.there("health", code=None), "table node up b")
    assert not any(is_down for _, nodes in read() for is_down in nodes)
    follow_printed_lines("table.adopt", "t", read=None)
    before, held = read(), s.json("status", "last")["id"] + 1
    with running(DROVER, "--data", DATA, "table", "drop", "t", "--yes", **s.shell):
        until(lambda: s.json("status", held)["cause"] == "hold", ignoring=(AssertionError,))
    follow_printed_lines("table.hold", "t", "--for", "2h", read=None)
    s.paste(s.there("explain", held), f"rollback {held}")
    same(read(), before)
    follow_printed_lines("table.drop", *drop, "--grace-period", "0s")


# --- every way to end early ---

@case
def after_an_interrupt(s):
    before = s.read()
    with start_command([DROVER, *PURGE, "id <= 200", "--rate", 10, "--data", DATA], **s.shell) as process:
        until(lambda: s.json("status", 1)["items"]["done"] > 0, ignoring=(AssertionError,))
        process.send_signal(signal.SIGINT)
        said = process.communicate()[1]
    same(process.returncode, INTERRUPTED)
    s.paste(said, "stop 1")
    same(s.json("status", 1)["status"], "stopped")
    s.there("tune", 1, "--rate", 0)
    s.paste(s.paste(said, "run 1"), "rollback 1")
    same(s.read(), before)


@case
def after_the_time_is_up(s):
    before = s.read()
    said = s.there(*PURGE, "id <= 200", "--rate", 10, "--run-time", "1s", code=(0, EARLY))
    s.there("tune", 1, "--rate", 0)
    s.paste(said, "run 1")
    same(s.json("status", 1)["items"]["done"], 200)
    s.paste(said, "rollback 1")
    same(s.read(), before)


@case
def after_a_saved_plan(s):
    job = s.write("job.json", {"kind": "sql.purge", "store": "sqlite:app.db", "table": "events", "where": "id = 1"})
    s.paste(s.there("plan", job, "--save"), "run 1")
    same(s.json("status", 1)["status"], "done")


@case
def after_a_blocked_operation(s):
    before = s.read()
    s.there(*PURGE, "id <= 30", fault="worker.leased=kill", code=KILLED)
    s.sql("ALTER TABLE events RENAME TO away")
    said = s.there("run", 1, code=BLOCKED)
    same(suggested(s.there("health", code=UNHEALTHY), "quarantine retry 1"), suggested(said, "quarantine retry 1"))
    s.sql("ALTER TABLE away RENAME TO events")
    s.paste(s.paste(said, "quarantine list 1"), r"quarantine retry 1 \d+")
    s.paste(s.paste(s.there("explain", 1), "run 1"), "rollback 1")
    same(sorted(line for line in s.read() if "INSERT" in line), sorted(line for line in before if "INSERT" in line))


# --- refusals and advice ---

@case
def a_refused_job_prints_the_line_that_accepts_it(s):
    before = s.read()
    said = s.there("sql", "purge", "--url", "sqlite:app.db", "--table", "events", "--where", "note <> 'it''s'",
                   code=REFUSED)
    s.paste(paste(said.splitlines()[-1], **s.shell), "rollback 1")
    same(s.read(), before)


@case
def refusals_name_commands_for_the_same_folder(s):
    s.there("sql", "purge", "--url", "sqlite:app.db", "--table", "orders", "--where", "id = 1", "--yes")
    assert "orders" in s.paste(s.there("explain", 9, code=NOT_FOUND), "status")
    assert "orders" in s.paste(s.there("rollback", 1, "--to-step", 99, "--yes", code=NOT_FOUND), "steps 1")
    s.there("restore", 1, "id=1", "--yes")
    s.paste(s.there("rollback", 2, "--yes", code=REFUSED), "rollback 1")
    same(s.json("status", 1)["status"], "rolled back")


@case
def advice_about_an_erasure_keeps_its_map(s):
    the_map = s.write_map()
    s.there("legal-hold", "add", "case", "--url", f"sqlite:{s.folder}/app.db", "--table", "users", "--where", "id = 3",
            "--note", "dispute")
    said = s.there("subject", "erase", "--map", the_map, "email=3@example.com", "--yes", code=None)
    assert "case" in s.paste(said, "legal-hold list")
    plan = run_command([DROVER, "subject", "erase", "--map", the_map, "email=4@example.com", "-n", "--data", DATA],
                       **s.shell).stdout
    same(suggested(plan, "subject review"), suggested(said, "subject review"))
    assert the_map in s.paste(plan, "subject review", code=None)
    s.there("legal-hold", "release", "case", "--note", "settled", "--yes")
    s.paste(s.there("report", 1), "subject replay --finish 1", code=UNHEALTHY)  # its saved map has no review
    assert "3@example.com" not in str(s.read())


@case
def a_written_map_names_the_command_that_reviews_it(s):
    drafted = s.there("subject", "map", "--url", "sqlite:app.db", "--output", "Ann's draft.yaml")
    assert "Ann's draft.yaml" in s.paste(drafted, "subject review", code=UNHEALTHY)  # it has a question
    old = s.write_map(is_old=True)
    converted = s.there("subject", "convert", "--map", old, "--output", "new.yaml")
    review = suggested(converted, "subject review")  # after the new map has taken the old one's place
    assert "new.yaml" in converted and old in review and "new.yaml" not in review


@case
def the_name_of_a_policy_is_quoted(s):
    name, command = "Ann's old mail", rf"policy resume {WORD}"
    policy = {"store": f"sqlite:{s.folder}/app.db", "table": "events", "where": "id <= 5", "approve_above": 1000,
              "schedule": "@yearly"}
    policies = ("--policies", s.write("my policies.json", {"policies": {name: policy}}))
    s.there("policy", "pause", name, *policies)
    s.paste(s.there("policy", "run", name, *policies, code=REFUSED), command)
    s.there("policy", "run", name, *policies)
    s.paste(s.there("rollback", 1, "--yes", *policies), command)  # the rollback has suspended it
    s.there("policy", "run", name, *policies)


@case
def a_line_carries_the_configuration_and_the_key_file(s):
    before = s.read()
    s.run("key", "create", "my key", "--data", "keys")
    config = s.write("my config.json", {"stores": {"shop": {"url": f"sqlite:{s.folder}/app.db"}}})
    said = s.there("sql", "purge", "--url", "shop", "--table", "events", "--where", "id = 1", "--yes",
                   "--config", config, "--key-file", "my key")
    s.paste(said, "rollback 1")
    same(s.read(), before)


@case
def a_line_carries_the_daemon_but_not_its_token(s):
    before, token = s.read(), "a-secret-token-of-32-characters."
    for name, text in ("tokens", f"admin:{token}\n"), ("my token", token):
        (s.folder / name).write_text(text)
        (s.folder / name).chmod(0o600)
    with serving("--data", "served", "--no-catalog", "--tokens", "tokens", cwd=s.folder) as daemon:
        there = ("--server", daemon.url, "--token-file", "my token")
        said = s.run("sql", "purge", "--url", "sqlite:app.db", "--table", "orders", "--where", "id = 1", "-y", *there)
        assert token not in said and "orders" in s.paste(s.run("explain", 9, *there, code=NOT_FOUND), "status")
        s.paste(said, "rollback 1")
    same(s.read(), before)


@case
def rows_that_look_like_advice_are_left_alone(s):
    s.sql("UPDATE events SET note = 'see drover run 1' WHERE id = 1")
    s.there(*PURGE, "id = 1")
    for words in ("show", 1), ("export", 1), ("find", "id=1"):
        said = s.there("archive", *words)
        assert "drover run 1" in said and "drover run 1 --data" not in said, said


@case
def every_suggested_option_exists(s):
    """This also covers the advice that no test provokes."""
    described = json.loads(s.run("help", "all", "--json"))
    options = {command["name"]: {name for one in command["options"] + described["options"] for name in one["names"]}
               for command in described["commands"]}
    names = "|".join(sorted(options, key=len, reverse=True))
    found = []
    for path in (ROOT / "src").rglob("*.[ch]"):
        code = re.sub(r"/\*.*?\*/", "", path.read_text(), flags=re.S)
        code = re.sub(r'"\s*"', "", re.sub(r'"\s*PRI\w+\s*"', "d", code))
        for name, rest in re.findall(rf"drover ({names})((?: (?:%\w+|[A-Z]+|--[a-z-]+))+)", code):
            found += [(path.name, name, option) for option in re.findall(r"--([a-z-]+)", rest)]
    must(len(found) > 30, f"only {len(found)} options were found")
    same([(file, name, option) for file, name, option in found if option not in options[name]], [])


sys.exit(run_each(cases, open_site))
