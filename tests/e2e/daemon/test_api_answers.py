#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""test_api_answers.py BUILD: answers that clients rely on: their shape when nothing is due, 3scale's requests, and the
daemon's host names."""
import json
import shutil
import subprocess
import sys

import paths  # noqa: F401
from client_lib import Checks, reserve_port, run_tests
from harness import ask, listening, skip, wait_for

check = Checks()
PERIOD = {"from": 1577836800, "to": 1580515199}
STEMS = {"total": "metric:1", "a1": "cinstance:a1/metric:1", "a1 m2": "cinstance:a1/metric:2",
         "a2": "cinstance:a2/metric:1", "u1": "uinstance:u1/metric:1"}
KEYS = {f"stats/{{service:7}}/{stem}/day:20200102": name for name, stem in STEMS.items()}
# The lists of a request, and the keys that it deletes. None: it is refused.
SELECTIONS = [
    ({"applications": ["a1"], "metrics": [1], "users": []}, {"total", "a1"}),
    ({"applications": ["a1"], "users": []}, {"total", "a1", "a1 m2"}),
    ({"applications": [], "metrics": ["1"], "users": ["u1"]}, {"total", "u1"}),
    ({"applications": [], "metrics": [], "users": []}, None),
    ({"applications": [], "metrics": ["1"], "users": []}, None),
    ({"applications": ["a1"], "metrics": [], "users": []}, None),
    ({"metrics": ["1"], "users": []}, None),
    ({"applications": []}, None),
]


def differences(usual, idle, path=""):
    """The fields of the usual answer that the idle one lacks or has with another type."""
    if isinstance(usual, dict) and isinstance(idle, dict) and path != ".selection":  # that has the job's own keys
        return [found for key in usual for found in (
            differences(usual[key], idle[key], f"{path}.{key}") if key in idle else [f"{path}.{key}"])]
    may_be_null = path in (".id", ".operation", ".archive_until", ".archive", ".space")
    return [] if usual is None or type(usual) is type(idle) or (idle is None and may_be_null) else [path]


def same_shape(what, usual, idle):
    check.that(not usual.get("nothing_due") and idle["nothing_due"], f"{what}: only the second has nothing due")
    check.same(differences(usual, idle), [], what)


def purge_job(folder, where, **more):
    return {"kind": "sql.purge", "store": f"sqlite:{folder.path}/app.db", "table": "visits", "where": where, **more}


def test_commands_keep_their_shape_when_nothing_is_due(folder):
    idle = folder.write("idle.json", purge_job(folder, "id < 0"))
    for n, words in enumerate((["run"], ["run", "--dry-run"], ["plan"], ["plan", "--save"], ["submit"]), 1):
        usual = folder.write("usual.json", purge_job(folder, f"id = {n}"))
        same_shape(" ".join(words), folder.json(*words, usual), folder.json(*words, idle))
    answer = folder.json("run", idle)
    check.same((answer["status"], answer["id"], answer["operation"], answer["steps"]["total"], answer["items"]["done"]),
               ("done", None, None, 0, 0), "nothing is done")
    check.same(set(folder.json("plan", idle)) - set(answer), {"step_list"}, "the plan's summary stays")

    short = ["sql", "purge", "--url", "sqlite:app.db", "--table", "visits", "--report", "report.json"]
    for n, words in enumerate(([], ["--with-children"]), 10):
        report = folder.path / "report.json"
        runs = [(folder.json(*short, *words, "--where", f"id = {n}"), json.loads(report.read_text())) for _ in range(2)]
        same_shape(f"sql purge {words}", runs[0][0], runs[1][0])
        runs[0][1].pop("certificate", None)  # only a deletion is certified
        same_shape(f"its report {words}", runs[0][1], runs[1][1])

    create = ["table", "create", "t", "--columns", "id BIGINT PRIMARY KEY", "--shards", "1", "--rf", "1",
              "--node", "sqlite:n1.db", "--if-not-exists"]
    rehearsal = folder.json(*create, "--trial")
    same_shape("table create", folder.json(*create), folder.json(*create))
    same_shape("--trial", rehearsal, folder.json(*create, "--trial"))


def test_a_failure_replaces_the_last_report(folder):
    def report_of(*words):
        code = folder.run(*words, "--yes", "--report", "report.json").returncode
        return code, json.loads((folder.path / "report.json").read_text())

    idle = folder.write("idle.json", purge_job(folder, "id < 0"))
    purge = ["sql", "purge", "--table", "visits", "--allow-scan", "--where", "id > 0", "--url"]
    for words in ([*purge, "sqlite:app.db", "--max-items", "1"], [*purge, "sqlite:absent.db"],
                  [*purge, "postgres://me:hunter2@/none?host=/no/such/folder"], ["run", "absent.json"],
                  ["run", "99"]):
        check.same(report_of("run", idle)[1]["status"], "done", "the run before")
        code, report = report_of(*words)
        check.that(code and report["status"] == "failed" and report["reason"] and "erased" not in report,
                   f"{words}: {code} {report}")
        check.that("hunter2" not in json.dumps(report), "no password")
    job = (folder.path / "idle.json").read_text()
    for words in [], ["out.json"], ["99"]:
        check.that(folder.run("run", "--report", "idle.json", *words).returncode, "the job is missing")
        check.same((folder.path / "idle.json").read_text(), job, "a wrong command line overwrites no other file")
    code, report = report_of("table", "create", "t", "--columns", "id BIGINT PRIMARY KEY", "--shards", "1", "--rf", "1",
                             "--node", "sqlite:n1.db", "--trial")
    check.same((code, report["status"]), (0, "rolled back"), "a rehearsal replaces the failure")


def test_the_daemon_keeps_its_shape_when_nothing_is_due(folder):
    idle = purge_job(folder, "id < 0")
    with folder.daemon("--no-catalog") as port:
        for n, (path, wrap) in enumerate((("/operations", lambda job: job), ("/plans", lambda job: {"job": job}),
                                          ("/plans", lambda job: {"job": job, "keep": True})), 1):
            usual, quiet = (json.loads(ask(port, "POST", path, wrap(job))[1])
                            for job in (purge_job(folder, f"id = {n}"), idle))
            same_shape(f"POST {path}", usual, quiet)
        for n, command in enumerate(("run", "submit"), 10):
            usual, quiet = (folder.json(command, folder.write("job.json", job), "--server", f"http://127.0.0.1:{port}")
                            for job in (purge_job(folder, f"id = {n}"), idle))
            same_shape(f"{command} --server", usual, quiet)


def test_host_names_come_from_options_and_configuration(folder):
    config = folder.write("hosts.json", {"allowed_hosts": ["proxy.example"]})
    names = ["--allow-host", "one", "--allow-host", "two", "--api-url", "http://peer1:1"]
    with folder.daemon("--config", config, *names) as port:
        for host, status in (("proxy.example", 200), ("one", 200), ("two:80", 200), ("peer1", 200), ("three", 403)):
            check.same(ask(port, "GET", "/operations", headers={"Host": host})[0], status, f"Host: {host}")
    done = folder.run("serve", "--listen", "127.0.0.1:0", "--allow-host", "*")
    check.that(done.returncode == 2 and "--allow-host" in done.stderr, "a wildcard is refused")


def deleted_by(port, send):
    """The names of the keys that `send` deletes; None if it says that the request was refused."""
    def redis(*words):
        return subprocess.check_output(["redis-cli", "-p", str(port), *words], text=True).split()

    redis("MSET", *(word for key in KEYS for word in (key, "1")))
    is_accepted = send()
    gone = {KEYS[key] for key in KEYS.keys() - set(redis("KEYS", "*"))}
    return gone if is_accepted or gone else None


def request(port, path, body):
    status, text = ask(port, "DELETE", path, body)
    assert status in (202, 400), text
    if status == 202:
        url = f"/operations/{json.loads(text)['id']}"
        wait_for(url, lambda: json.loads(ask(port, "GET", url)[1])["status"] == "done")
    return status == 202


def run_job(folder, job):
    done = folder.run("run", folder.write("job.json", job), "--yes")
    assert done.returncode in (0, 4), done.stderr
    return done.returncode == 0


def meant(body, gone):
    """Only 3scale's own request takes the service's totals along."""
    return gone if gone is None or "deletejobdef" in body else gone - {"total"}


def test_requests_of_3scale_delete_what_they_name(folder):
    if not shutil.which("redis-server") or "redis" not in folder.json("version")["stores"]:
        skip("3scale's requests", "they need redis-server and a build with Redis")
        return
    redis = reserve_port()
    store = {"store": f"redis://127.0.0.1:{redis}"}
    job = {"kind": "redis.purge-stats", "services": ["7"], "allow_scan": True, **store}
    named = {**SELECTIONS[0][0], **PERIOD}
    bodies = [(body, gone) for lists, gone in SELECTIONS
              for body in ({**lists, **PERIOD}, {"deletejobdef": {**lists, **PERIOD}})]
    bodies += [({"deletejobdef": wrong}, None)
               for wrong in ({}, None, [], {**named, "services": ["8"]}, {**named, **store})]
    bodies += [({"deletejobdef": named, "applications": ["a2"]}, None),
               ({"deletejobdef": {**named, "from": "1577836800", "to": "2020-01-31"}}, {"total", "a1"})]
    server = ["redis-server", "--bind", "127.0.0.1", "--port", str(redis), "--save", ""]
    with listening(server, redis, cwd=folder.path):
        for n, (body, gone) in enumerate(bodies):
            whole = {**job, **body, "strategy": "keys" if n == 1 else "scan"}
            check.same(deleted_by(redis, lambda: run_job(folder, whole)), meant(body, gone), f"job {body}")
        none_marked = folder.json("redis", "purge-stats", "--url", store["store"], "--marked")
        same_shape("redis purge-stats", folder.json("status", "1"), none_marked)
        with folder.daemon("--no-catalog", "--config", folder.write("stats.json", {"redis_stats": store})) as port:
            for path in ("/services/7/stats", "/internal/services/7/stats"):
                for body, gone in bodies:
                    wanted = gone if "internal" in path else meant(body, gone)
                    check.same(deleted_by(redis, lambda: request(port, path, body)), wanted, f"{path} {body}")
                for body in None, {}, {"all": True}:
                    wanted = set(STEMS) if body or "internal" in path else None
                    check.same(deleted_by(redis, lambda: request(port, path, body)), wanted, f"{path} {body}")


def test_the_path_of_3scale_needs_an_operator(folder):
    (folder.path / folder.write("tokens", "read:reader-0123456789\noperate:operator-0123456789\n")).chmod(0o600)
    with folder.daemon("--no-catalog", "--tokens", "tokens") as port:
        for token, status in (("", 401), ("reader-0123456789", 403), ("operator-0123456789", 501)):
            answer = ask(port, "DELETE", "/internal/services/7/stats", headers={"api-key": token})
            check.same(answer[0], status, f"token {token!r}")


if __name__ == "__main__":
    sys.exit(run_tests(globals()))
