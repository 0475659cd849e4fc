#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What "last" means for each command that takes it: test_last.py BUILD [NAME...]

The commands come from the help. One that is not known here to only read counts as one that changes something."""
import contextlib
import json
import pathlib
import re
import sqlite3
import sys

import paths  # noqa: F401
from harness import (DROVER, KILLED, NOT_FOUND, REFUSED, ask, must, run_command, run_each, same, scratch_folder,
                     serving)

# Each command that reads, and the operation that it finds in the history of make_history().
READERS = {"status": "restore", "watch": "restore", "explain": "restore", "report": "restore", "steps": "restore",
           "audit": "restore", "archive conflicts": "restore", "archive list": "purge", "archive verify": "purge",
           "archive show": "purge", "archive export": "purge", "subject tasks": "erasure", "rollbacks": "undone",
           "quarantine list": "blocked"}
# Each call that changes something. It refuses and names this operation, or with None takes the newest.
CHANGES = {"pause last": "blocked", "resume last": "blocked", "stop last": "blocked",
           "quarantine retry last": "blocked", "rollback last": "purge", "rollback last --dry-run": "purge",
           "restore last id=1": "purge",
           "archive expire last": "purge", "subject finalize last": "erasure", "subject confirm last paper": "erasure",
           "subject settle last --note n": "erasure",
           "subject replay --finish last": "erasure", "run last": None, "tune last --rate 5": None,
           "stop last --rollback": None, "cleanup --same-database last": None}
SHOP = """CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT UNIQUE); INSERT INTO users VALUES (1, 'a'), (2, 'b');
CREATE TABLE logs (id INTEGER PRIMARY KEY);
CREATE TABLE away (id INTEGER PRIMARY KEY); INSERT INTO away VALUES (1), (2);
INSERT INTO logs WITH RECURSIVE s(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < 99) SELECT n FROM s;"""
cases = []
case = cases.append


class Site:
    def __init__(self, folder):
        self.folder, self.url = pathlib.Path(folder), f"sqlite:{folder}/app.db"
        self.where = ("--data", "data")
        self.sql(SHOP)

    def sql(self, script):
        with contextlib.closing(sqlite3.connect(self.folder / "app.db")) as db:
            db.executescript(script)
            return list(db.iterdump())

    def run(self, line, *words, **how):
        return run_command([DROVER, *self.where, *line.split(), *words, "--yes"], cwd=self.folder, **how)

    def json(self, line):
        return json.loads(self.run(line, "--json").stdout)

    def start(self, line, *words, **how):
        """Returns the number of the new operation."""
        self.run(line, *words, **how)
        return self.json("status last")["id"]

    def purge(self, where, table="logs", **how):
        return self.start(f"sql purge --url {self.url} --table {table} --where", where, **how)

    def write(self, name, value):
        (self.folder / name).write_text(json.dumps(value))
        return name

    def everything(self):
        fields = ("id", "status", "wish", "items", "steps", "archive_expired")
        return self.sql(""), [[op[name] for name in fields] for op in self.json("status")], self.json("subject list")

    def taken(self, line, code=None):
        """The first line names it, and a refusal begins with the program's name."""
        said = self.run(line, code=code).stderr
        must(not said.startswith("drover:"), said)
        return int(re.search(r"\d+", said)[0])

    def must_refuse(self, line, *meant):
        said = self.run(line, code=NOT_FOUND if line.startswith("archive expire") else REFUSED).stderr
        must(said.count("\n") == 1 and set(map(str, meant)) <= set(re.findall(r"\b\d+\b", said)), f"{line}: {said}")


@contextlib.contextmanager
def open_site(_):
    with scratch_folder() as folder:
        yield Site(folder)


def make_history(s):
    """Every command has an older operation that it can use. The newest is a restore, but not from the purge."""
    place = {"store": s.url, "table": "users", "find": {"email": "email"}}
    the_map = s.write("map.json", {"version": 3, "identities": ["email"], "places": {"users": place}})
    ops = {"erasure": s.start(f"subject erase --map {the_map} email=a"), "undone": s.purge("id = 50")}
    s.run("rollback", ops["undone"])
    source = s.purge("id <= 9")
    ops["blocked"] = s.purge("id = 1", "away", fault="worker.leased=kill", code=KILLED)
    s.sql("DROP TABLE away")
    s.run("run", ops["blocked"], code=None)
    ops["purge"] = s.purge("id = 60")
    return ops | {"restore": s.start(f"restore {source} id=2")}


def check_every_command(s, ops):
    before = s.everything()
    for command, name in READERS.items():
        same(s.taken(f"{command} last"), ops[name], command)
    for line, name in CHANGES.items():
        if name:
            s.must_refuse(line, ops[name], ops["restore"])
        else:
            same(s.taken(line), ops["restore"], line)
    same(s.everything(), before)


@case
def every_command_that_takes_it_is_tried_here(s):
    commands = s.json("help all")["commands"]
    forms = {f"{command['name']} last" for command in commands if re.search(r"\bOP\b", command["arguments"])}
    forms |= {f"{command['name']} --{option['names'][0]} last" for command in commands for option in command["options"]
              if option["placeholder"] == "OP"}
    tried = {re.match(".* last", line)[0] for line in CHANGES} | {f"{command} last" for command in READERS}
    same(tried, forms)


@case
def only_a_command_that_reads_looks_further_back(s):
    ops = make_history(s)
    check_every_command(s, ops)
    with serving("--data", "data", "--allow-rows", "--no-catalog", cwd=s.folder) as daemon:
        check_every_command(s, ops)
        s.where = ("--server", daemon.url)
        check_every_command(s, ops)


@case
def the_api_takes_only_numbers(s):
    s.purge("id <= 9")
    before = s.everything()
    routes = json.loads((pathlib.Path(__file__).resolve().parents[3] / "docs/openapi.json").read_text())["paths"]
    requests = [(method.upper(), re.sub(r"{\w+}", "last", path), {}) for path in routes for method in routes[path]
                if path.startswith("/operations/{") and method in ("post", "put", "patch", "delete")]
    must(len(requests) > 4, f"too few routes: {requests}")
    requests += [("POST", "/commands", {"arguments": [*line.split(), "--yes"]}) for line in CHANGES]
    requests.append(("POST", "/operations", {"kind": "archive.restore", "operation": "last", "table": "logs"}))
    with serving("--data", "data", "--allow-rows", "--no-catalog", cwd=s.folder) as daemon:
        for method, path, body in requests:
            status, text = ask(daemon.port, method, path, body)
            must(400 <= status < 500, f"{method} {path} {body}: {status} {text}")
    same(s.everything(), before)


@case
def a_rollback_passes_over_only_the_restores_from_its_operation(s):
    whole = s.sql("")
    first = s.purge("id <= 9")
    s.run("restore last id=1")
    s.must_refuse("restore last id=2", first)
    s.run(f"restore {first} id=2")
    for line in "rollback last --dry-run", "rollback last":
        same(s.taken(line, code=0), first)
    same(s.sql(""), whole)

    older, newer = s.purge("id = 20"), s.purge("id IN (30, 31)")
    s.run(f"restore {older} id=20")
    s.run(f"restore {newer} id=30")
    s.must_refuse("rollback last", newer, older)

    script = s.start(f"sql run --url {s.url}", "DELETE FROM logs WHERE id IN (40, 41); DELETE FROM away WHERE id = 1")
    same(s.taken("restore last id=40", code=0), script)
    same(s.taken("rollback last", code=0), script)


@case
def a_rollback_does_not_pass_over_what_has_changed_nothing(s):
    purge = s.purge("id <= 9")
    s.sql("CREATE TABLE pins (log INT PRIMARY KEY REFERENCES logs (id)); INSERT INTO pins VALUES (21)")
    before = s.sql("")
    s.must_refuse("rollback last", purge, s.purge("id = 21"))
    job = s.write("job.json", {"kind": "sql.purge", "store": s.url, "table": "logs", "where": "id = 50"})
    plan = s.start(f"plan {job} --save")
    s.must_refuse("rollback last", purge, plan)
    same(s.taken("stop last", code=0), plan)
    same(s.sql(""), before)


sys.exit(run_each(cases, open_site))
