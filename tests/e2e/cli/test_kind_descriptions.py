#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: preflight whole-build
"""Kinds are descriptions: test_kind_descriptions.py BUILD

GET /kinds agrees with the help, short forms build the right jobs, and no other source names a kind."""
import http.server
import json
import pathlib
import re
import shlex
import sys
import tempfile
import threading

import paths  # noqa: F401
from harness import ask_json, finish, run_drover, serving, truth

SOURCES = pathlib.Path(__file__).resolve().parents[3] / "src"
# The jobs go to a recorder, so their stores are never opened.
SHORT_FORMS = [
    ("tenant drop --url sqlite:/a.db --database d --table x --table y --rate 10k --quiet-hours ''",
     {"kind": "tenant.drop", "store": "sqlite:/a.db", "database": "d", "collections": ["x", "y"],
      "tuning": {"rate": 10000, "quiet": []}}),
    ("""purge --url sqlite:/a.db --database d --collection x --filter '{"a": {"lt": 1}}' --archive-days 2w""",
     {"kind": "purge", "store": "sqlite:/a.db", "database": "d", "collection": "x", "filter": {"a": {"lt": 1}},
      "archive_days": 14}),
    ("sql purge --url sqlite:/a.db --table t --where a=1 --order-by a,b --order-by c --batch-max 50",
     {"kind": "sql.purge", "store": "sqlite:/a.db", "table": "t", "where": "a=1", "key": ["a", "b", "c"],
      "tuning": {"batch_items_max": 50}}),
    ("redis purge-stats --url redis://a.invalid:1/2 --url redis://b.invalid:1/2 --service 7 --from 1500000000"
     " --to 20190101",
     {"kind": "redis.purge-stats", "store": "redis://a.invalid:1,b.invalid:1/2", "services": ["7"],
      "from": 1500000000, "to": "20190101"}),
    ("mongodb drop --url mongodb://a.invalid --database d --no-chunk-sizes --rebalance-check 1m",
     {"kind": "mongodb.drop", "store": "mongodb://a.invalid/?w=majority&journal=true&drover.rebalanceCheck=60",
      "database": "d", "chunk_sizes": False}),
    ("mongodb drop --config drop.json --live --batch-max 7 --again",
     {"kind": "mongodb.drop", "store": "mongodb://a.invalid/?w=majority&journal=true", "database": "d",
      "again": True, "tuning": {"batch_items_max": 7, "lanes": 1}}),
    ("table create t --columns 'id INTEGER PRIMARY KEY' --shards 2 --rf 1 --node a=sqlite:/a.db --give-up 1m",
     {"kind": "table.create", "table": "t", "columns": "id INTEGER PRIMARY KEY", "shards": 2, "rf": 1,
      "nodes": [{"name": "a", "url": "sqlite:/a.db"}], "timeout_s": 60}),
    ("table rebalance t --add sqlite:/b.db --remove a --grace-period 1h",
     {"kind": "table.rebalance", "table": "t", "add": [{"url": "sqlite:/b.db"}], "remove": ["a"], "hold_s": 3600}),
    ("table drop t --if-exists --give-up 1m", {"kind": "table.drop", "table": "t", "if_exists": True, "give_up_s": 60}),
    ("table exec t --do 'A {shard}' --undo 'B {shard}'",
     {"kind": "table.exec", "table": "t", "do": "A {shard}", "undo": "B {shard}"}),
    ("table grace-period t --for 1m", {"kind": "table.hold", "table": "t", "hold_s": 60}),
    ("table adopt t", {"kind": "table.adopt", "table": "t"}),
    ("table node-down a", {"kind": "table.node-down", "node": "a"}),
    ("table node-up a", {"kind": "table.node-up", "node": "a"}),
    ("table node-failover a --url mysql://b/d", {"kind": "table.node-failover", "node": "a", "url": "mysql://b/d"}),
    ("sql purge --url sqlite:/a.db --table t", None),
    ("tenant drop --url sqlite:/a.db --database d --table ''", None),
]


def drover(folder, *words):
    return run_drover("data", *words, code=None, cwd=folder)


def read_kinds(folder):
    with serving("--data", f"{folder}/daemon", "--no-catalog") as daemon:
        return ask_json(daemon.port, "/kinds")["kinds"]


def test_the_api_and_the_help_agree(folder, kinds):
    truth("every kind is listed", {job["kind"] for _, job in SHORT_FORMS if job} <= {k["name"] for k in kinds})
    for command in filter(None, (kind["command"] for kind in kinds)):
        text = drover(folder, "help", *command["name"].split()).stdout
        unwrapped = " ".join(text.split())
        shown = {o["key"] for o in command["options"] if o["key"] and o["help"] in unwrapped}
        missing = [o["name"] for o in command["options"] if o["help"] not in unwrapped and o["key"] not in shown]
        values = {None: "", "AGE": "=7s", "DURATION": "=7s"}
        options = [f"--{o['name']}" + values.get(o["placeholder"] or None, "=7") for o in command["options"]]
        truth(f"{command['name']} takes the API's names",
              drover(folder, *command["name"].split(), *options, "--help").stdout == text)
        truth(f"help {command['name']}", command["options"] and not missing, missing)


class Recorder(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path == "/operations":
            self.server.job = body
        self.send_response(202)
        self.send_header("Drover-Commands", "1")
        self.end_headers()
        self.wfile.write(b'{"id": 1, "target": "d", "status": "done"}')

    def log_message(self, *_):
        pass


def test_short_forms_build_their_jobs(folder):
    pathlib.Path(folder, "drop.json").write_text('{"mongo_uri": "mongodb://a.invalid", "tenant_db_name": "d"}')
    with http.server.HTTPServer(("127.0.0.1", 0), Recorder) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        for line, job in SHORT_FORMS:
            server.job = None
            run = drover(folder, *shlex.split(line), "--yes", "--server", f"http://127.0.0.1:{server.server_port}")
            truth(line, server.job == job and run.returncode in ((0,) if job else (2, 4)), (server.job, run.stderr))
        server.job = None
        run = drover(folder, "mongodb", "drop", "--config", "drop.json", "--yes",
                     "--server", f"http://127.0.0.1:{server.server_port}")
        truth("a dry run unless the file says otherwise", server.job is None and run.returncode == 0, run.stderr)
        server.shutdown()


def test_no_option_is_dropped_on_the_way_to_a_daemon(folder, kinds):
    """An option either goes into the job, or means something to the sender, or is refused."""
    of_the_sender = {"idempotency-key", "report", "verbose"}
    with http.server.HTTPServer(("127.0.0.1", 0), Recorder) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        for command in filter(None, (kind["command"] for kind in kinds)):
            line, job = next((form for form in SHORT_FORMS if form[0].startswith(command["name"] + " ")), ("", None))
            for option in command["options"] if job else ():
                if option.get("key") or option["name"] in of_the_sender or f"--{option['name']} " in line:
                    continue
                server.job = None
                run = drover(folder, *shlex.split(line), f"--{option['name']}", *(["7"] if option.get("value") else []),
                             "--yes", "--server", f"http://127.0.0.1:{server.server_port}")
                truth(f"{command['name']} --{option['name']}", server.job != job, run.stderr)
        server.shutdown()


def test_only_their_folders_name_the_kinds(kinds):
    """A name that is an ordinary word, or the prefix of a family, counts only in quotes."""
    names = [kind["name"] for kind in kinds]
    words = [rf"(?<![\w.>]){re.escape(name)}\b" for name in names if "." in name]
    words += [re.escape('"' + "".join(name.partition(".")[:2]) + '"') for name in names]
    folders = [path.relative_to(SOURCES / "jobs") for path in (SOURCES / "jobs").rglob("*") if path.is_dir()]
    words += [rf'"jobs/{folder}/|&dr_{"_".join(folder.parts)}_(kind|form)\b' for folder in folders]
    pattern = re.compile("|".join(words))
    inside, outside = [], []
    for path in sorted(SOURCES.rglob("*.[ch]")):
        name = path.relative_to(SOURCES)
        for number, line in enumerate(path.read_text().splitlines(), 1):
            if pattern.search(line):
                is_own = name.parts[0] in ("jobs", "tables") or name.match("adapters/*/description/*")
                (inside if is_own else outside).append(f"\n  {name}:{number}: {line}")
    truth("the search finds the kinds in their own folders", len(inside) >= len(names))
    truth("no other source names a kind", not outside, "".join(outside))


def main():
    with tempfile.TemporaryDirectory() as folder:
        kinds = read_kinds(folder)
        test_the_api_and_the_help_agree(folder, kinds)
        test_short_forms_build_their_jobs(folder)
        test_no_option_is_dropped_on_the_way_to_a_daemon(folder, kinds)
    test_only_their_folders_name_the_kinds(kinds)
    return finish()


sys.exit(main())
