#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: preflight
"""test_remote_commands.py BUILD [NAME...]: commands with --server give the local results, also while the daemon is
away."""
import contextlib
import http.server
import json
import os
import pty
import re
import signal
import sqlite3
import subprocess
import sys
import threading

import paths  # noqa: F401
import roles as marks
from client_lib import Checks, reserve_port, run_tests
from tcp_proxy import Rule, TcpProxy
from harness import EARLY, PATIENCE_S, REFUSED, STORE, USAGE, ask, listening, start_command, wait_for

check = Checks()
ROLES = ("read", "operate", "admin", "read+rows")
LOCAL = {"schema", "policy suggest", "subject map", "subject convert", "subject check", "subject review",
         "subject backup", "subject import",
         "serve", "work", "state migrate", "tokenserver purge", "key create", "key show", "key rotate", "key reseal",
         "help", "manual", "completion", "version", "policy check"}
# What differs between two runs of one command.
MOMENTS = re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:[\d.]+)?Z?|[\d.]+ ?(ms|s)\b|\d\d:\d\d:\d\d|\d+ [GM]iB|"
                     r'"(\w+_(ms|s|seconds|bytes)|timestamp)": [\d.e-]+|in use by .*')


def token_of(role):
    return f"{role.replace('+', '-')}-0123456789abcdef"


class Client:
    """Has no data folder, no configuration and no database."""

    def __init__(self, folder, port):
        self.folder, self.path = folder, folder.path / "client"
        self.path.mkdir(exist_ok=True)
        self.env = {**os.environ, "DROVER_DATA": str(self.path / "data"), "DROVER_SERVER": f"http://127.0.0.1:{port}"}

    def start(self, *words, stdin=subprocess.DEVNULL, **env):
        return start_command([self.folder.program, *words], self.env | env, cwd=self.path, errors="replace",
                             stdin=stdin)

    def run(self, *words, **options):
        return finish(self.start(*words, **options))

    def must(self, *words, code=0, **options):
        done = self.run(*words, **options)
        check.that(done.returncode == code, f"{words}: exit {done.returncode}, not {code}\n{done.stderr}")
        return done

    def json(self, *words):
        return json.loads(self.must(*words, "--json").stdout)

    def answer(self, typed, *words, code=0):
        ours, theirs = pty.openpty()
        os.write(ours, f"{typed}\n".encode())
        try:
            return self.must(*words, code=code, stdin=theirs)
        finally:
            os.close(ours)
            os.close(theirs)


def finish(process):
    out, said = process.communicate(timeout=PATIENCE_S)
    return subprocess.CompletedProcess(process.args, process.returncode, out, said)


def sql(folder, statement):
    with contextlib.closing(sqlite3.connect(folder.path / "app.db", timeout=PATIENCE_S)) as db, db:
        return db.execute(statement).fetchall()


def rows(folder):
    return sql(folder, "SELECT count(*) FROM visits")[0][0]


def purge(where, url="shop"):
    return "sql", "purge", "--url", url, "--table", "visits", "--where", where


def prepare(folder):
    (folder.path / "data").mkdir()
    folder.write("data/drover.json", {"stores": {"shop": {"url": f"sqlite:{folder.path}/app.db"},
                                                 "n1": {"url": f"sqlite:{folder.path}/n1.db"}}})


@contextlib.contextmanager
def served(folder, *words):
    with folder.daemon("--no-catalog", *(words or ["--allow-rows"])) as port:
        yield Client(folder, port), port


def commands_of(folder):
    listed = folder.run("help", "all").stdout
    names = re.findall(r"^  ([a-z][a-z0-9-]*(?: [a-z-]+)?)(?: {2,}| [A-Z\[]| bash)", listed, re.MULTILINE)
    assert len(names) > 50, names
    return names


def test_every_command_goes_to_the_daemon_or_says_why_not(folder):
    """A command that ignored the option would not notice that nothing listens there."""
    job = folder.write("job.json", {"kind": "sql.purge", "store": "shop", "table": "visits", "where": "id = 1"})
    nowhere = f"http://127.0.0.1:{reserve_port()}"
    with served(folder) as (_, port):
        described = json.loads(ask(port, "GET", "/kinds")[1])["kinds"]
    kinds = {command["name"] for command in folder.json("help", "all")["commands"] if command["kind"]}
    check.same(len(kinds), sum(bool(kind["command"]) for kind in described), "the daemon has the same short forms")
    for name in commands_of(folder):
        usage = re.search(rf"usage: drover {name}([^\n]*)", folder.run("help", *name.split()).stdout)[1]
        words = [job if word == "JOB" else "1" for word in re.sub(r"\[.*?\]", "", usage).split()]
        words += ["1"] if name == "archive export" else []  # it needs an operation or a period
        done = folder.run(*name.split(), *words, "--yes", "--server", nowhere)
        if name in LOCAL:
            check.that(done.returncode == USAGE and re.fullmatch(r".*--server: .{10,}\n", done.stderr), done)
        elif name not in kinds:  # test_kind_descriptions.py sends each of those
            check.that(done.returncode == STORE and nowhere in done.stderr, (name, done.stderr))
    check.same(folder.run("version", env={"DROVER_SERVER": nowhere}).returncode, 0, "local ones ignore the variable")
    check.same(folder.run("status", env={"DROVER_SERVER": nowhere}).returncode, STORE, "others take it")
    check.same(folder.run("status", "--data", "data", env={"DROVER_SERVER": nowhere}).returncode, 0, "--data wins")
    check.same(folder.run("run", job, "--archive", "s3://b", env={"DROVER_SERVER": nowhere}).returncode, USAGE,
               "a setting of the daemon is not ignored")
    check.same(folder.run("status", "--server", "").returncode, USAGE, "an empty --server")


def essence(done):
    out = done.stdout
    if '"nothing_due": true' in out:  # the answer of POST /operations
        out = json.dumps({**json.loads(out), "repeated": False}, sort_keys=True)
    return done.returncode, MOMENTS.sub("", out), MOMENTS.sub("", done.stderr)


def test_output_and_exit_code_are_those_of_the_local_command(folder):
    job = str(folder.path / folder.write("job.json", {"kind": "sql.purge", "store": "shop", "table": "visits",
                                                      "where": "id > 90"}))
    with served(folder) as (client, _):
        client.must(*purge("id <= 30"), "--yes", "--note", "né \u2603")
        client.must(*purge("id BETWEEN 41 AND 50"), "--yes")
        sql(folder, "INSERT INTO visits VALUES (45)")
        client.must("rollback", "2", "--yes")
        lines = """status|status 1|status 99|status x|watch|watch 1|watch 2|explain 1|report 1|steps 1
            |steps 1 --status nonsense|audit 1|rollbacks|tune 1|quarantine list|quarantine retry 1|daemons
            |stores --connect|alerts rules|key list|alerts check --dry-run|cleanup --dry-run|cleanup --dry-run --history
            |rollback 1 --dry-run|rollback 1|pause 1|run 1|run 2|archive list|archive verify 1|archive conflicts 2
            |archive show 1 --limit 3|archive show 1 --table none|archive find --key 7|archive find
            |archive import --dry-run|archive expire 1|archive export 1 --format csv
            |archive export 1 --key 7 --key 777|archive export 1 --filter {|archive export 9
            |restore 1 --key 7 --dry-run"""
        lines = [line.split() for line in lines.split("|")] + [
            ["plan", job, "--sample", "2"], ["run", job], [*purge("id > 90"), "--dry-run"], [*purge("id < 0"), "--yes"],
            [*purge("id < 0")], [*purge("nonsense = 1"), "--yes"], [*purge("id = 1", "unknown"), "--yes"],
            [*purge("id > 90"), "--max-items", "1", "--yes"]]
        for words in lines:
            for form in [], ["--json"]:
                check.same(essence(client.run(*words, *form)), essence(folder.run(*words, *form)), f"{words} {form}")
        check.same(set(client.json("health")), set(json.loads(folder.run("health", "--json").stdout)), "health")
        check.same(rows(folder), 70, "none of these changed a row")
        check.that(not (client.path / "data").exists(), "the client made no data folder")


def test_files_are_written_on_the_client(folder):
    sql(folder, "CREATE TABLE clicks (id INTEGER PRIMARY KEY, visit NOT NULL REFERENCES visits)")
    sql(folder, "INSERT INTO clicks SELECT id, id FROM visits")
    with served(folder) as (client, _):
        def report(*words):
            client.must(*words, "--report", "report.json", "--yes")
            return json.loads((client.path / "report.json").read_text())

        job = *purge("id <= 30"), "--with-children"
        check.that(report(*job, "--dry-run")["dry_run"], "the report of a dry run")
        check.same(report(*job), client.json("report", "1"), "the report of a run")
        check.same(report(*job)["operation"], None, "the report when nothing is due")
        check.that(not (folder.path / "report.json").exists(), "the daemon wrote none")
        for failing in (*purge("id > 0"), "--max-items", "1"), ("run", "99"):
            (client.path / "report.json").unlink()
            client.run(*failing, "--report", "report.json", "--yes")
            check.same(json.loads((client.path / "report.json").read_text())["status"], "failed", f"{failing}")
        check.that(client.run(*purge("id > 0"), "--yes", "--report", "no/such/file").returncode and rows(folder) == 70,
                   "a report that cannot be written stops the job first")
        for form in "csv", "parquet", "sql":
            words = "archive", "export", "1", "--format", form, "--output", form, "--json"
            check.same(client.must(*words).stdout, folder.run(*words).stdout, f"the summary of {form}")
            here, there = ({file.name: file.read_bytes() for file in (path / form).iterdir()}
                           for path in (folder.path, client.path))
            check.same((there, len(here) >= 2), (here, True), form)
        client.must(*words, code=REFUSED)
        segment = max((folder.path / "data").glob("archive*/op-1/*.*"),
                      key=lambda file: file.stat().st_size * (file.suffix != ".json"))
        segment.write_bytes(segment.read_bytes()[:-200])
        for words in ("archive", "export", "1", "--table", "visits"), ("archive", "verify", "1"):
            here, there = folder.run(*words), client.run(*words)
            check.same((there.returncode, there.stdout), (7, here.stdout), f"damage in {words}")


def test_questions_show_the_daemons_plan(folder):
    with served(folder) as (client, _):
        said = client.answer("no", *purge("id <= 30"), code=REFUSED).stderr
        check.that(f"{folder.path}/app.db" in said and " 30 " in said, f"it names the real store and the count: {said}")
        check.same(client.json("status"), [], "nothing is stored without the answer")
        target = client.json(*purge("id <= 30"), "--dry-run")["target"]
        client.answer(target, *purge("id <= 30"))
        client.answer("no", "rollback", "1", code=REFUSED)
        check.same(rows(folder), 70, "purged, and not rolled back")
        sql(folder, "ALTER TABLE visits ADD COLUMN fresh")
        said = client.answer(target, "rollback", "1").stderr
        check.same((rows(folder), said.count("fresh")), (100, 1), "rolled back, and the difference is shown once")
        (client.path / "job.json").write_text(json.dumps({"kind": "sql.purge", "store": "shop", "table": "visits",
                                                          "where": "id > 90"}))
        op = str(client.json("plan", "job.json", "--save")["operation"])
        client.must("run", op, code=REFUSED)
        client.must("resume", op, code=REFUSED)
        client.answer(target, "run", op)
        check.same(rows(folder), 90, "a saved plan runs once it is approved")


def test_tables_use_the_daemons_catalog(folder):
    with folder.daemon() as port:
        client = Client(folder, port)
        wait_for("the catalog", lambda: ask(port, "GET", "/readyz")[0] == 200)
        create = *"table create users --shards 2 --rf 1 --node n1 --columns".split(), "id INTEGER PRIMARY KEY"
        check.same(client.json(*create, "--dry-run")["target"], "users", "a dry run with a named node")
        client.must(*create, "--trial", "--yes", code=USAGE)
        client.must("watch", str(client.json(*create, "--yes")["operation"]))
        check.same(len(client.json("table", "status", "users")["shards"]), 2, "table status")
        check.same(len(client.json("table", "route", "users", "7", "8")), 2, "table route")
        check.same(client.json("health", "--recover")["failed"], [], "health --recover")
        check.same(client.json("cleanup", "--leftovers")["errors"], [], "cleanup --leftovers")


def test_steering(folder):
    with served(folder) as (client, _):
        run = client.start(*purge("id <= 90"), "--rate", "2", "--batch-max", "1", "--yes", "--report", "report.json")
        wait_for("the first rows", lambda: rows(folder) < 100)
        check.same(client.json("pause", "1", "--note=--a b")["reason"], "--a b", "pause")
        client.must("watch", "1", code=EARLY)
        check.same(client.json("tune", "1", "--rate", "3")["rate"], 3, "tune")
        client.must("resume", "1")
        run.send_signal(signal.SIGINT)
        check.same((finish(run).returncode, client.json("status", "1")["wish"]), (130, "pause"), "Ctrl-C")
        report = json.loads((client.path / "report.json").read_text())
        check.same((report["operation"], report["status"]), (1, "unknown"), "its report")
        client.must("stop", "1", "--rollback", "--yes")
        check.same(rows(folder), 100, "stop --rollback")
        client.must("archive", "expire", "1", "--yes")
        check.same(client.json("cleanup", "--older-than", "0s")["operations"], 1, "cleanup")


def test_roles_are_those_of_the_routes(folder):
    folder.write("tokens", "".join(f"{role}:{role.replace('+', '-')}:{token_of(role)}\n" for role in ROLES))
    (folder.path / "tokens").chmod(0o600)
    with served(folder, "--tokens", "tokens") as (client, port):
        def allowed(*words):
            runs = {role: client.run(*words, "--json", DROVER_TOKEN=token_of(role)) for role in ROLES}
            return [role for role, done in runs.items() if '"DENIED"' not in done.stderr]

        client.must("status", code=STORE)
        client.must(*purge("id <= 30"), "--yes", DROVER_TOKEN=token_of("operate"))
        (client.path / "job.json").write_text(json.dumps({"kind": "sql.purge", "store": "shop", "table": "visits",
                                                          "where": "id > 90", "irreversible": True}))
        client.must("plan", "job.json", "--save", DROVER_TOKEN=token_of("operate"))
        for roles, lines in ((ROLES, "status|tune 1|health|archive verify 1"),
                             (ROLES[1:3], "pause 1|tune 1 --rate 5|rollback 1 --dry-run|health --recover|plan job.json"
                                          "|cleanup --dry-run|archive conflicts 1"),
                             (["admin"], "tune 1 --max-items 5|cleanup|archive expire 1|archive import --dry-run"
                                         "|run 2|resume 2|rollback 1 --dry-run --url shop"
                                         "|rollback 1 --dry-run --rename-table visits=other"),
                             (["read+rows"], "archive show 1|archive find --key 7|archive export 1"),
                             ([], "plan job.json --sample 1|restore 1 --key 7 --into t --dry-run|archive import /")):
            for line in lines.split("|"):
                check.same(allowed(*line.split()), list(roles), line)
        audit = json.loads(folder.run("audit", "1", "--json").stdout)
        check.same(sum(line["by"] == "api:read-rows" for line in audit), 3, "each reading of rows is audited")

        job = {"kind": "sql.purge", "store": "shop", "table": "visits", "where": "id > 0"}
        for body, status in (({"arguments": ["run", "job.json"]}, 400), ({"arguments": ["serve"]}, 400),
                             ({"arguments": ["status", "--data", "."]}, 400), ({"arguments": [1]}, 400),
                             ({"arguments": ["archive", "show", "data"]}, 400), ({"arguments": []}, 400),
                             ({"arguments": ["table", "status"]}, 400), ({"arguments": ["status", "--help"]}, 400),
                             ({"arguments": ["status"], "ended": 1}, 400),
                             ({"arguments": ["run", "--yes", "x"], "job": job, "confirmed": "main.visits"}, 409)):
            answer = ask(port, "POST", "/commands", body, {"api-key": token_of("admin")})
            check.same(answer[0], status, f"{body}: {answer[1]}")
        check.same(rows(folder), 70, "none of these changed a row")


def test_every_option_needs_the_role_of_its_mark(folder):
    marks.every_option(folder, LOCAL)


test_every_route_and_body_key_needs_its_role = marks.every_route
test_a_command_and_its_route_need_the_same_role = marks.every_pair
test_the_secret_of_a_header_is_not_a_password = marks.header_variables
test_every_job_key_is_marked_and_checked = marks.every_job_key
test_every_url_parameter_is_marked_and_checked = marks.every_url_parameter
test_default_passwords_go_to_their_own_address = marks.default_passwords
test_errors_quote_no_rows = marks.errors_quote_no_rows
test_errors_quote_no_keys = marks.errors_quote_no_keys
test_a_rejected_update_shows_its_row_only_with_rows = marks.a_rejected_update_shows_its_row_only_with_rows
test_a_trigger_that_rejects_an_update_is_quoted_only_with_rows = (
    marks.a_trigger_that_rejects_an_update_is_quoted_only_with_rows)
test_a_statement_brings_no_second_one = marks.a_statement_brings_no_second_one


def test_a_restart_is_waited_out(folder):
    port = reserve_port()
    client = Client(folder, port)

    def daemon():
        return listening([folder.program, "serve", "--no-catalog", "--listen", f"127.0.0.1:{port}",
                          "--allow-anonymous"], port,
                         env=folder.env)

    check.same(client.must("status", code=STORE).stderr.count("\n"), 1, "no wait for a daemon that never was")
    client.must("status", "--server-wait", "1s", code=STORE)
    early = client.start("status", "--server-wait", "2m")
    early.stderr.readline()
    with daemon():
        check.same(finish(early).returncode, 0, "--server-wait covers the first request")
        run = client.start(*purge("id <= 90"), "--rate", "2", "--batch-max", "1", "--yes", "--json")
        run.stderr.readline()
    wait_for("the line about the outage", lambda: "daemon" in run.stderr.readline())
    with daemon():
        client.must("tune", "1", "--rate", "0")
        done = finish(run)
    check.same((done.returncode, json.loads(done.stdout)["status"], rows(folder)), (0, "done", 10), "the run went on")
    check.that("daemon" not in done.stderr, f"one line for one outage: {done.stderr}")


class Balancer(http.server.BaseHTTPRequestHandler):
    """Of three requests, it refuses one, loses the answer of one, and passes one on."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        self.server.count += 1
        status, text, headers = 503, b"<html>no daemon</html>", []
        if self.server.count % 3 != 1:
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.server.target)) as link:
                link.request(self.command, self.path, body or None, self.headers)
                answer = link.getresponse()
                status, text, headers = answer.status, answer.read(), answer.getheaders()
        if self.server.count % 3 == 2:
            status, text, headers = 502, b"", []
        self.send_response(status)
        for name, value in headers:
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_POST

    def log_message(self, *_):
        pass


def test_lost_answers_store_nothing_twice(folder):
    with served(folder) as (client, port), http.server.HTTPServer(("127.0.0.1", 0), Balancer) as balancer:
        balancer.count, balancer.target = 0, port
        threading.Thread(target=balancer.serve_forever, daemon=True).start()
        behind = Client(folder, balancer.server_port)
        check.same(behind.json(*purge("id <= 10"), "--yes")["items"]["done"], 10, "a purge behind a balancer")
        check.same(behind.json("rollback", "1", "--yes")["status"], "rolled back", "and its rollback")
        (client.path / "job.json").write_text(json.dumps({"kind": "sql.purge", "store": "shop", "table": "visits",
                                                          "where": "id > 90"}))
        check.same(behind.json("plan", "job.json", "--save")["operation"], 2, "a saved plan")
        balancer.shutdown()
        with contextlib.closing(TcpProxy(port)) as proxy:
            proxy.set(lost := Rule("cut_after", rb"POST /operations", times=2))
            answer = Client(folder, proxy.port).json("submit", "job.json", "--yes")
        check.same((lost.done, answer["operation"], answer["repeated"]), (2, 3, False), "a connection that breaks")
        check.same(len(client.json("status")), 3, "each was stored once")


if __name__ == "__main__":
    sys.exit(run_tests(globals(), prepare, is_counted=True))
