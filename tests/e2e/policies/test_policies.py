#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan long
"""Retention policies from cron and in daemons, on a moved clock.

The kind "sqlite" keeps data and state in files. The kind "postgres" keeps both in the server, without archives."""
import contextlib
import datetime
import http.server
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import threading
import urllib.parse
import urllib.request

import paths  # noqa: F401
from sql_site import Site
from fake_clock import Clock
from ports import reserve_port
from tcp_proxy import Rule, TcpProxy
from harness import (DROVER, EARLY, INPUT, KILLED, NOT_FOUND, REFUSED, STORE, UNHEALTHY, ask, case, run_cases,
                     run_command, run_drover, running, until)

BOTH = ("sqlite", "postgres")
EXAMPLE = """policies:
  old-sessions:
    store: shop
    table: sessions
    older_than: {column: expires, age: 30d, timezone: UTC}
    schedule: "15 3 * * *"
    timezone: Europe/Berlin
    run_time: 2h
    max_items: 5M
    archive_days: 14
"""


class Bucket(http.server.BaseHTTPRequestHandler):
    """Shared state needs a bucket, and a real server would refuse the moved clock."""

    objects = {}

    def answer(self):
        body = b"" if self.command in ("PUT", "DELETE") else self.objects.get(self.path)
        if "list-type" in self.path:
            prefix = urllib.parse.parse_qs(self.path.partition("?")[2]).get("prefix", [""])[0]
            listed = "".join(f"<Contents><Key>{path.split('/', 2)[2]}</Key><Size>{len(data)}</Size>"
                             "<LastModified>2031-01-01T00:00:00.000Z</LastModified></Contents>"
                             for path, data in sorted(self.objects.items()) if path.startswith("/unused/" + prefix))
            body = f"<ListBucketResult><IsTruncated>false</IsTruncated>{listed}</ListBucketResult>".encode()
        if self.command == "PUT":
            self.objects[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
        if self.command == "DELETE":
            self.objects.pop(self.path, None)
        self.send_response(404 if body is None else 200)
        body = b"<Error><Code>NoSuchKey</Code></Error>" if body is None and self.command == "GET" else body or b""
        self.send_header("Content-Length", str(len(body)))
        self.send_header("ETag", '"0"')
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_HEAD = do_PUT = do_DELETE = answer

    def log_message(self, *_):
        pass


class PolicySite(Site):
    def __init__(self, kind, folder):
        self.home = pathlib.Path(folder)
        self.clock = Clock(self.home)
        bucket = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Bucket)
        threading.Thread(target=bucket.serve_forever, daemon=True).start()
        os.environ.update(AWS_ACCESS_KEY_ID="none", AWS_SECRET_ACCESS_KEY="none",
                          AWS_ENDPOINT_URL=f"http://127.0.0.1:{bucket.server_port}")
        super().__init__(kind, os.path.join(folder, kind))

    def reset(self):
        """A new state, and the table `t` with the ids 1 to 100."""
        self.data = pathlib.Path(self.data)
        self.data.mkdir()
        self.file = self.data / "policies.yaml"
        self.schema = "state"
        self.at("2031-01-01T12:00")
        self.configure()
        self.fill("t", "id INTEGER PRIMARY KEY", "n", 100)

    def configure(self, **keys):
        if self.kind == "postgres":
            keys |= {"archive": "s3://unused", "encryption": {"key_file": "none"}}
            keys["state"] = f"{self.url}?schema={self.schema}"
        url = self.url.replace(f":{self.password_url}@", "@") if self.kind == "postgres" else self.url
        store = {"url": url, "password_env": "SHOP_PASSWORD"} if self.kind == "postgres" else url
        os.environ["SHOP_PASSWORD"] = getattr(self, "password", "")
        (self.data / "drover.json").write_text(json.dumps({"stores": {"shop": store}, **keys}))

    def at(self, moment):
        self.clock.set(datetime.datetime.fromisoformat(moment + "+00:00"))

    def text(self, **policies):
        defaults = {"store": "shop", "table": "t", "where": "id <= 10", "approve_above": 1000, "schedule": "15 3 * * *",
                    "timezone": "UTC",
                    "allow_scan": True, "irreversible": self.kind == "postgres"}
        return json.dumps({"defaults": defaults, "policies": policies}, indent=1)

    def write(self, **policies):
        self.file.write_text(self.text(**policies))

    def policy(self, *args, code=0, fault=""):
        """The JSON answer, or None."""
        said = self.drover("--json", "policy", *args, code=code, fault=fault)
        return json.JSONDecoder().raw_decode(said)[0] if said.startswith("{") else None

    def due(self, moment, code=0):
        self.at(moment)
        return [(run["policy"], run["status"]) for run in self.policy("run", "--due", code=code)["runs"]]

    def run(self, name="p", code=0):
        return self.policy("run", name, code=code)["runs"][0]

    def listed(self, name="p"):
        return {p["name"]: p for p in self.policy("list")["policies"]}.get(name)

    def runs(self, *name):
        return self.policy("runs", *name, "--limit", "0")["runs"][::-1]

    def left(self):
        return self.number("SELECT count(*) FROM t")

    def add(self, first, count):
        self.sql(f"INSERT INTO t WITH RECURSIVE s(n) AS (SELECT {first} UNION ALL SELECT n + 1 FROM s"
                 f" WHERE n < {first + count - 1}) SELECT n FROM s;")

    def firing(self):
        run = run_drover(self.data, "--json", "alerts", "check", code=None)
        names = {alert["alert"] for alert in json.loads(run.stdout) if alert["firing"]}
        assert run.returncode == (UNHEALTHY if names else 0), run.stderr
        return names

    @contextlib.contextmanager
    def daemon(self, *options, data=None, fault=""):
        port = reserve_port()
        address = f"127.0.0.1:{port}"
        with running(DROVER, "--data", data or self.data, *options, "serve", "--listen", address, "--allow-anonymous",
                     env=dict(os.environ, DROVER_FAULT=fault)) as process:
            process.port, process.url = port, f"http://{address}"
            until(lambda: process.poll() is not None or fetch(process, "/metrics"))
            assert process.poll() is None
            yield process


def fetch(daemon, path):
    try:
        status, text = ask(daemon.port, "GET", path)
        return text if status == 200 else ""
    except OSError:
        return ""


def remote(daemon, *args, code=0):
    return json.loads(run_command([DROVER, "--server", daemon.url, "--json", "policy", *args], code).stdout or "null")


@case("sqlite")
def the_example_runs_as_written(site):
    site.fill("sessions", "id INTEGER PRIMARY KEY, expires TEXT", "n, datetime('2031-01-01', '-' || n || ' days')", 100)
    site.file.write_text(EXAMPLE)
    assert site.policy("plan")["policies"][0]["plan"]["cutoff"].startswith("2030-12-02T1")
    assert not (site.data / "queue.db").exists()
    assert site.listed("old-sessions")["next_run_at"] == "2031-01-02T02:15:00.000Z"
    assert site.policy("list", "--measure")["policies"][0]["overdue_seconds"] // 86400 == 70
    assert site.due("2031-01-02T02:14") == []
    assert site.due("2031-01-02T02:15:30", REFUSED) == [("old-sessions", "waiting")]
    site.policy("approve", "old-sessions", "--yes")
    assert site.due("2031-01-02T02:15:40") == [("old-sessions", "done")]
    run, = site.runs()
    assert (run["items"], run["due_at"], run["cutoff"][:15]) == (72, "2031-01-02T02:15:00.000Z", "2030-12-03T02:1"), run
    assert run["text"]["older_than"] == {"column": "expires", "age": "30d", "timezone": "UTC"}
    assert site.number("SELECT count(*) FROM sessions") == 28
    site.policy("run", "nobody", code=NOT_FOUND)


@case("sqlite")
def check_names_every_mistake_and_needs_nothing(site):
    site.data = site.home / "absent"
    file = site.home / "checked.yaml"
    others = ("  m: {store: docs, collection: events, older_than: {field: at, age: 1d}, schedule: '@daily'}\n"
              "  r: {store: cache, match: ['a:*'], schedule: '@hourly'}\n")
    file.write_text(EXAMPLE + others)
    assert site.policy("check", file)["policies"] == ["m", "old-sessions", "r"]
    file.write_text(EXAMPLE.replace("15 3 * *", "0 0 31 2").replace("Berlin", "Atlantis").replace("5M", "many") +
                    "  x@y: {}\n  k: {kind: table.drop, store: 'sqlite:a', schedule: '@daily'}\n")
    mistakes = site.policy("check", "--policies", file, code=INPUT)["mistakes"]
    assert [m["line"] for m in mistakes] == [6, 7, 9, 11, 12], mistakes
    for mistake, key in zip(mistakes, ("schedule", "timezone", "max_items", "x@y", "kind")):
        assert key in mistake["message"] and mistake["file"] == str(file)
    site.policy("run", "--due", "--policies", file, code=INPUT)
    site.policy("list", code=INPUT)
    assert not site.data.exists()


@case("sqlite")
def the_kind_follows_from_the_store_and_the_keys(site):
    host = f"app:hunter2@127.0.0.1:{reserve_port()}"
    sql = {"store": f"mysql://{host}/shop", "table": "t", "where": "a = 1"}
    mongodb = {"store": f"mongodb://{host}/shop", "table": "t", "older_than": {"field": "at", "age": "1d"}}
    redis = {"store": f"redis://{host}", "match": ["a:*"]}
    policies = {"sql.purge": {**sql, "replicas": [f"mysql://{host}/copy"]}, "sql.mask": {**sql, "mask": {"a": None}},
                "sql.purge-family": {**sql, "with_children": True}, "mongodb.purge": mongodb,
                "mongodb.mask": {**mongodb, "mask": {"a": None}}, "redis.purge": redis,
                "redis.expire": {**redis, "expire": "1d"}, "s3.purge": {"store": "s3://unused", "prefixes": ["a/"]},
                "tenant.drop": {"kind": "tenant.drop", "store": "shop", "database": "main", "table": "t"}}
    site.file.write_text(json.dumps({"defaults": {"schedule": "@daily"}, "policies": policies}))
    assert [policy["kind"] for policy in site.policy("list")["policies"]] == sorted(policies)
    assert not any(b"hunter2" in path.read_bytes() for path in site.data.glob("queue.db*"))


@case("sqlite", long=BOTH)
def each_due_time_runs_once(site):
    site.write(p={"schedule": "30 2 * * *", "timezone": "Europe/Berlin", "where": "id < 0"})
    nights = [("03-28T12:00", 0), ("03-29T01:31", 1), ("03-29T01:32", 0),
              ("03-30T01:29", 0), ("03-30T01:31", 1), ("03-30T02:31", 0),  # 02:30 is skipped
              ("10-25T12:00", 1), ("10-25T12:01", 0),  # missed times
              ("10-26T00:31", 1), ("10-26T01:31", 0),  # 02:30 is repeated
              ("10-26T00:29", 0), ("10-26T00:31", 0), ("10-27T01:31", 1),  # the clock jumps back
              ("12-01T12:00", 1), ("10-27T01:29", 0), ("10-27T01:31", 0), ("10-28T01:31", 1)]  # and far back
    os.utime(site.file, (2e9, 2e9))
    for moment, count in nights:
        assert site.due(f"2031-{moment}") == [("p", "nothing_due")] * count, moment


@case("sqlite")
def a_daily_cron_line_runs_a_policy_that_came_since_yesterday(site):
    site.write(p={}, off={"enabled": False})
    written = datetime.datetime.fromisoformat("2031-01-01T12:00+00:00").timestamp()
    os.utime(site.file, (written, written))
    assert site.due("2031-01-02T06:00") == [("p", "done")]
    site.write(p={"schedule": "0 4 * * *"}, off={"where": "id <= 20"})
    os.utime(site.file, (2e9, 2e9))
    assert site.due("2031-01-02T07:00") == []  # neither has missed anything
    assert site.due("2031-01-03T03:16") == [("off", "done")]


@case("sqlite", long=BOTH)
def a_killed_run_is_finished_and_not_repeated(site):
    site.write(p={})
    points = ("policy.claimed", "policy.planned", "policy.stored", "policy.tied", "queue.put.half")
    for day, point in enumerate(points, 2):
        site.at(f"2031-01-0{day}T03:16")
        site.policy("run", "--due", code=KILLED, fault=f"{point}=kill")
        assert site.due(f"2031-01-0{day}T03:17") == [("p", "done")], point
        assert site.left() == 90
        site.add(1, 10)
    assert [run["items"] for run in site.runs()] == [10] * len(points)
    assert "planned" not in {op["status"] for op in json.loads(site.drover("--json", "status"))}


@case("postgres")
def a_run_that_stalls_while_it_is_stored_does_not_lose_its_night(site):
    site.write(p={})
    site.at("2031-01-02T03:16")
    site.policy("run", "--due", fault="queue.put.half=delay:4000")
    assert [(run["status"], run["items"]) for run in site.runs()] == [("done", 10)] and site.left() == 90


@case(*BOTH)
def commands_and_daemons_share_a_due_time(site):
    site.write(**{f"p{n}": {"where": f"id = {n}"} for n in range(1, 7)})
    site.listed()
    site.at("2031-01-02T03:16")
    with contextlib.ExitStack() as stack:
        commands = [subprocess.Popen([DROVER, "--data", site.data, "--quiet", "policy", "run", "--due"]) for _ in "abc"]
        assert [command.wait(120) for command in commands] == [0, 0, 0]
        assert site.left() == 94
        site.add(1, 6)
        site.at("2031-01-05T12:00")
        stack.enter_context(site.daemon())
        if site.kind == "postgres":
            stack.enter_context(site.daemon("--config", site.data / "drover.json", "--policies", site.file,
                                            data=site.home / "second"))
        site.policy("run", "--due")

        def are_done():
            runs = site.runs()
            assert [run["status"] for run in runs] == ["done"] * 12, [run for run in runs if run["status"] != "done"]
            return True

        until(are_done, ignoring=AssertionError)
    assert len({(run["policy"], run["due_at"]) for run in site.runs()}) == 12 and site.left() == 94


@case("sqlite")
def a_run_waits_for_the_one_before(site):
    site.write(p={"where": "id <= 50"})
    site.at("2031-01-02T03:16")
    site.policy("run", "--due", code=KILLED, fault="policy.tied=kill")
    site.listed()
    site.drover("pause", "1")
    assert site.due("2031-01-03T03:16", EARLY) == [("p", "paused")]
    assert site.run(code=EARLY)["id"] == 1 and len(site.runs()) == 1
    site.drover("stop", "1", "--yes")
    assert site.due("2031-01-03T03:17") == [("p", "done")] and site.left() == 50


@case("sqlite")
def cron_leaves_other_operations_alone(site):
    job = site.home / "job.json"
    job.write_text(json.dumps({"kind": "sql.purge", "store": "shop", "table": "t", "where": "id > 90"}))
    site.drover("submit", job, "--yes", "--allow-scan")
    site.write(p={})
    assert site.run()["items"] == 10 and site.left() == 90


@case("sqlite")
def a_failing_or_hanging_policy_leaves_the_others_running(site):
    told = site.home / "told"
    site.configure(notify={"command": f"tee -a {told}"})
    with socket.create_server(("127.0.0.1", 0)) as silent:
        site.write(a={"store": f"postgres://app:hunter2@127.0.0.1:{silent.getsockname()[1]}/db", "plan_time": "2s"},
                   b={"table": "absent"}, c={})
        assert site.due("2031-01-02T03:16", STORE) == [("a", "failed"), ("b", "failed"), ("c", "done")]
    assert site.due("2031-01-02T03:17") == [] and site.left() == 90
    site.policy("run", "b", code=NOT_FOUND)
    assert told.read_text().count('"policy_failed"') == 3
    assert site.firing() == {"failed_policies"}
    assert not any(b"hunter2" in path.read_bytes() for path in [told, *site.data.glob("queue.db*")])


@case("sqlite", long=BOTH)
def a_wider_edit_waits_and_its_approval_covers_nothing_else(site):
    site.write(p={})
    site.run()
    site.write(p={"where": "id <= 20"})
    assert site.policy("plan")["policies"][0]["needs_approval"]
    assert site.run(code=REFUSED)["status"] == "waiting" and site.firing() == {"waiting_policies"}
    shown = site.listed()["approval"]
    assert (shown["cause"], shown["planned"], shown["proposed"]["where"]) == ("widened", 10, "id <= 20")
    site.policy("pause", "p", "--note", "ä" * 600)
    site.policy("resume", "p")
    site.policy("approve", "p", code=REFUSED)  # not confirmed
    site.write(p={"where": "id <= 30"})
    site.policy("approve", "p", "--yes")
    assert site.due("2031-01-01T12:05", REFUSED) == [("p", "waiting")]
    site.policy("approve", f"p@{shown['id']}", "--yes", code=REFUSED)
    site.policy("reject", "p")
    assert site.due("2031-01-02T03:16", REFUSED) == [("p", "waiting")] and site.left() == 90
    site.policy("approve", f"p@{site.listed()['approval']['id']}", "--yes")
    assert site.due("2031-01-02T03:17") == [("p", "done")] and site.left() == 70
    assert [run["status"] for run in site.runs()] == ["done", "rejected", "done"]
    site.write(p={"where": "id <= 40"})
    site.policy("approve", "p", "--yes")  # before its run
    assert site.run()["items"] == 10


@case("sqlite", long=BOTH)
def a_new_name_gets_around_nothing(site):
    site.fill("other", "id INTEGER PRIMARY KEY", "n", 100)
    site.write(p={})
    site.run()
    site.policy("pause", "p")
    site.write(q={})
    assert site.listed("q")["state"] == "paused" and len(site.runs("q")) == 1
    site.policy("resume", "q")
    site.write()
    assert site.listed("q") is None
    for name, edit in (("q", {"where": "id <= 20"}), ("r", {"where": "id <= 20"}), ("s", {"table": "other"})):
        site.write(**{name: edit})
        assert site.run(name, code=REFUSED)["cause"] == "widened", name
    site.write(s={"where": "id <= 10 AND id > 5"})
    assert site.due("2031-01-01T12:05") == [("s", "nothing_due")]  # the edit was taken back
    assert site.left() == 90


@case("sqlite")
def a_far_larger_run_waits(site):
    site.write(p={"where": "id > 100", "approve_above": 50})
    site.add(101, 2000)
    site.policy("run", "p", "--yes")
    nights = (3, 4, "done"), (4, 40, "done"), (8, 700, "done"), (9, 4000, "waiting")
    for day, count, status in nights:
        site.add(101, count)
        assert site.due(f"2031-01-0{day}T03:16", REFUSED * (status == "waiting")) == [("p", status)], day
    site.policy("approve", "p", "--yes")
    site.add(10000, 4000)
    assert site.run(code=REFUSED)["cause"] == "larger"  # it has grown beyond what was approved
    site.policy("approve", "p", "--yes")
    assert site.run()["items"] == 8000


@case("postgres")
def a_run_that_could_not_be_counted_pauses_at_the_limit(site):
    with contextlib.closing(TcpProxy(site.port)) as proxy:
        url = site.url.replace(f":{site.port}/", f":{proxy.port}/") + "?sslmode=disable"
        site.write(p={"store": url, "where": "id > 100", "approve_above": 50})
        site.add(101, 4)
        assert site.run()["items"] == 4
        site.add(101, 400)
        proxy.set(Rule("cut_before", rb"SELECT \(SELECT count\(\*\)", times=1000))
        site.policy("run", "p", code=EARLY)
    assert site.left() == 100 + 400 - 50


def announced(site, *words):
    """The policies that the dry run of a command says it will suspend."""
    plan = json.loads(run_drover(site.data, *words, "--dry-run", "--json").stdout)
    return [warning["policy"] for warning in plan["warnings"] if warning["code"] == "suspends_policy"]


@case("sqlite")
def a_copy_suspends_only_a_policy_that_reaches_it(site):
    site.write(p={})
    operation = str(site.run()["operation"])
    other = site.home / "other.db"
    other.touch()
    for target, suspended in ((("--into", "copy"), []), (("--url", f"sqlite:{other}"), []), (("--into", "t"), ["p"])):
        assert announced(site, "restore", operation, *target) == suspended
        site.drover("restore", operation, *target, "--yes")
        assert site.listed()["state"] == ("suspended" if suspended else "active")


@case("sqlite")
def a_rollback_or_a_restore_suspends_its_policy(site):
    site.write(p={}, q={"where": "id > 95"})
    for undo in (("rollback",), ("restore",)):
        operation = str(site.run()["operation"])
        assert announced(site, *undo, operation) == ["p"] and site.listed()["state"] == "active"
        site.drover(*undo, operation, "--yes")
        assert (site.listed()["cause"], site.listed("q")["state"]) == ("rollback", "active")
        site.policy("run", "p", code=REFUSED)
        site.policy("resume", "--all")
        assert site.due("2031-01-01T12:05", REFUSED) == [] and site.left() == 100
        assert site.firing() == {"suspended_policies"}
        site.policy("resume", "p")
    assert [run["status"] for run in site.runs()] == ["rolled_back", "done"]


def expect_restored(site):
    assert site.policy("run", "--due", code=REFUSED)["runs"] == []
    assert site.listed()["cause"] == "restored"
    site.policy("resume", "--all")
    site.run()


@case("sqlite")
def a_restored_folder_is_suspended(site):
    site.write(p={})
    site.run()
    backup = (site.data / "queue.db").read_bytes()
    site.policy("pause", "p")
    (site.data / "queue.db").write_bytes(backup)
    expect_restored(site)
    site.data = site.data.rename(site.home / "moved")
    site.run()
    site.data = shutil.copytree(site.data, site.home / "copied")
    expect_restored(site)
    for path in site.data.glob("queue.db*"):
        path.unlink()
    expect_restored(site)


@case("postgres")
def a_migrated_or_restored_database_is_suspended(site):
    site.write(p={"where": "id < 0"})
    site.policy("run", "p", "--state", "")
    site.drover("state", "migrate", "--yes")
    expect_restored(site)
    dump = subprocess.run([pathlib.Path(site.shell[0]).with_name("pg_dump"), "-n", site.schema, site.url], check=True,
                          stdout=subprocess.PIPE, text=True).stdout
    site.sql(f"DROP SCHEMA {site.schema} CASCADE;" + dump)
    expect_restored(site)
    assert len(site.runs()) == 3


@case("postgres")
def a_daemon_is_not_ready_before_its_policies(site):
    with site.daemon() as daemon:
        daemon.terminate()
        daemon.wait()
    site.write(p={})
    site.sql(f"ALTER TABLE {site.schema}.policies ADD CONSTRAINT closed CHECK (false);")
    with site.daemon() as daemon:
        assert not fetch(daemon, "/readyz")
        site.sql(f"ALTER TABLE {site.schema}.policies DROP CONSTRAINT closed;")
        until(lambda: fetch(daemon, "/readyz"))
        assert [policy["name"] for policy in remote(daemon, "list")["policies"]] == ["p"]


@case("sqlite")
def a_backlog_that_grows_twice_is_an_alert(site):
    policy = {"where": "id > 1", "run_time": "1s", "alert_after": 0, "tuning": {"rate": 10}}
    site.write(p=policy)
    for night, added in enumerate((0, 0, 200, 200), 2):  # a backlog that shrinks, one busy day, and a second
        assert site.listed()["falling_behind"] is None
        if added:
            site.add(1000 * night, added)
        site.at(f"2031-01-0{night}T03:16")
        said = site.drover("policy", "run", "p")
    assert "about 400 items" in site.listed()["falling_behind"]
    assert "falling behind" in said and "--max-delay" in said and "falling behind" in site.drover("policy", "list")
    assert site.firing() == {"lagging_policies"}
    site.drover("health")
    site.write(p=policy | {"where": "id > 2"})
    assert site.listed()["falling_behind"] is None


@case("sqlite")
def a_run_that_is_slower_than_its_items_arrive_falls_behind(site):
    site.fill("log", "id INTEGER PRIMARY KEY, at TEXT", "n, datetime('2031-01-01', '-' || n || ' minutes')", 3000)
    site.write(p={"table": "log", "where": None, "older_than": {"column": "at", "age": "1d", "timezone": "UTC"},
                  "tuning": {"rate": 4}})
    with running(DROVER, "--data", site.data, "policy", "run", "p", "--yes"):
        until(lambda: (site.listed()["last_run"] or {}).get("items"))
        assert site.listed()["falling_behind"] is None
        site.at("2031-01-02T13:00")
        assert "about 150" in site.listed()["falling_behind"]  # 25 hours of one a minute


@case("sqlite")
def silence_is_an_alert(site):
    site.sql("CREATE TABLE other(id INTEGER PRIMARY KEY, at TEXT);"
             "INSERT INTO other VALUES (1, '2030-12-02'), (2, NULL);")
    policy = {"table": "other", "where": None, "older_than": {"column": "at", "age": "90d", "timezone": "UTC"}}
    site.write(p=policy, quiet={"alert_after": 0, "where": "id < 0"})
    site.due("2031-01-02T03:16")
    site.at("2031-01-04T04:00")
    assert site.firing() == set()
    site.at("2031-01-04T04:20")
    assert site.firing() == {"silent_policies"}
    policy["older_than"]["age"] = "1d"
    site.write(p=policy)
    assert site.due("2031-01-04T04:21", REFUSED) == [("p", "waiting")]
    assert site.firing() == {"silent_policies", "waiting_policies", "overdue_policies"}
    assert site.listed()["overdue_seconds"] // 86400 == 32
    site.policy("approve", "p", "--yes")
    site.run()
    assert site.firing() == set() and site.listed()["oldest_overdue"] is None
    site.at("2031-06-01T00:00")
    site.drover("cleanup", "--all", "--yes")
    site.drover("cleanup", "--all", "--yes")
    site.drover("status", "1", code=NOT_FOUND)
    assert site.runs("p")[-1]["items"] == 1


@case(long=BOTH)
def a_pause_or_an_edit_during_the_plan_counts(site):
    site.write(p={})
    for change in (("pause", "p"), ("list",)):
        with running(DROVER, "--data", site.data, "policy", "run", "p",
                     env=dict(os.environ, DROVER_FAULT="policy.stored=stop")) as command:
            until(lambda: "T (stopped)" in pathlib.Path(f"/proc/{command.pid}/status").read_text())
            site.write(p={"where": "id <= 10" if "pause" in change else "id <= 10 AND id > 5"})
            site.policy(*change)
            command.send_signal(signal.SIGCONT)
            assert (command.wait(120), site.left()) == (EARLY, 100), change
        site.policy("resume", "p")
    assert site.run()["items"] == 5


@case(long=("sqlite",))
def a_daemon_ends_although_a_plan_hangs(site):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"postgres://app@127.0.0.1:{silent.getsockname()[1]}/db?connect_timeout=300"
        site.write(**{f"a{n}": {"store": url} for n in range(6)}, z={})
        site.listed()
        site.at("2031-01-02T03:16")
        with site.daemon() as daemon:
            until(lambda: site.left() == 90)
            daemon.send_signal(signal.SIGTERM)
            assert daemon.wait(60) == 0


def swap_config_map(site, number, text):
    """As Kubernetes does it: the file is a link through ..data, and that link is replaced."""
    folder = site.data / f"..{number}"
    folder.mkdir()
    (folder / "policies.yaml").write_text(text)
    (site.data / "..new").symlink_to(folder.name)
    (site.data / "..new").replace(site.data / "..data")


@case("sqlite", long=BOTH)
def a_client_follows_a_run_whose_operation_has_yet_to_start(site):
    """The plan ends while the daemon reads the run for the client, and nothing else starts the operation soon."""
    site.write(p={})
    with site.daemon(fault="policy.runs=delay:3000,policy.launched=delay:6000") as daemon:
        until(lambda: remote(daemon, "list")["policies"])
        assert remote(daemon, "run", "p")["runs"][0]["items"] == 10


@case("sqlite", long=BOTH)
def a_daemon_reloads_and_keeps_the_old_policies(site):
    swap_config_map(site, 1, site.text(p={}))
    site.file.symlink_to("..data/policies.yaml")
    with site.daemon() as daemon:
        until(lambda: remote(daemon, "list")["policies"])
        assert remote(daemon, "plan")["policies"][0]["plan"]["estimated"] == 10
        assert remote(daemon, "run", "p")["runs"][0]["items"] == 10
        swap_config_map(site, 2, site.text(p={"where": "id <= 20"}))
        until(lambda: remote(daemon, "list")["policies"][0]["approval"])
        remote(daemon, "run", "p", code=REFUSED)
        remote(daemon, "approve", "p", "--yes")
        until(lambda: remote(daemon, "runs")["runs"][0]["status"] == "done")
        swap_config_map(site, 3, site.text(p={})[:60])
        until(lambda: "\ndrover_policy_file_wrong 1\n" in fetch(daemon, "/metrics"))
        assert 'drover_policy_last_run_items{policy="p"} 10\n' in fetch(daemon, "/metrics")
        site.add(1, 5)
        remote(daemon, "run", "p", code=REFUSED)
        swap_config_map(site, 4, site.text(p={"where": "id <= 20"}, new={"where": "id > 99", "approve_above": None}))
        until(lambda: not remote(daemon, "list")["file"]["error"])
        assert remote(daemon, "run", "p")["runs"][0]["items"] == 5
        assert remote(daemon, "run", "new", code=REFUSED)["runs"][0]["cause"] == "first_run"
        assert remote(daemon, "run", "new", "--yes")["runs"][0]["items"] == 1
        daemon.send_signal(signal.SIGTERM)
        assert daemon.wait(60) == 0
    site.file.unlink()
    site.add(1, 3)
    site.at("2031-01-02T03:16")
    with site.daemon() as daemon:
        until(lambda: remote(daemon, "list")["file"]["error"])
        remote(daemon, "run", "p", code=REFUSED)
        assert site.left() == 82
        site.write(p={"where": "id <= 20"})
        until(lambda: site.left() == 79)
        site.write()
        until(lambda: remote(daemon, "list") == {"file": {"path": str(site.file), "error": None}, "policies": []})


if __name__ == "__main__":
    sys.exit(run_cases(PolicySite))
