#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: idle threads=src/api/serve.c
"""SIGHUP reloads a daemon's tokens and configuration, while its operations go on. A failure shows in health."""
import concurrent.futures
import contextlib
import http.server
import json
import pathlib
import signal
import sys
import threading
import urllib.request

import paths  # noqa: F401
from harness import (DROVER, INPUT, REFUSED, UNHEALTHY, ask, case, reserve_port, run_cases, run_command, run_drover,
                     same, serving, until)
from sql_site import open_site

OLD, NEW = "o" * 20, "n" * 20


class Daemon:
    def __init__(self, site):
        self.folder = pathlib.Path(site.data)
        self.folder.mkdir()
        self.tokens, self.log = self.folder / "tokens", self.folder / "log"
        self.tokens.touch(0o600)
        self.tokens.write_text(f"admin:ann:{OLD}\n")

    @contextlib.contextmanager
    def running(self):
        with self.log.open("w") as log, serving("--data", self.folder, "--tokens", self.tokens, "--no-catalog",
                                                "--log-format", "json", stderr=log) as self.process:
            yield self
        same(self.process.returncode, 0)

    def reload(self, **config):
        (self.folder / "drover.json").write_text(json.dumps(config))
        self.process.send_signal(signal.SIGHUP)

    def wait_for_log(self, **fields):
        until(lambda: any(fields.items() <= json.loads(line).items() for line in self.log.read_text().split("\n")[:-1]))

    def get(self, path, token=OLD):
        return ask(self.process.port, "GET", path, headers={"api-key": token})

    def drover(self, *words, **how):
        return run_command([DROVER, "--server", self.process.url, *words], variables={"DROVER_TOKEN": OLD}, **how)

    def purge(self, store, table, *words, **how):
        self.drover("sql", "purge", "--url", store, "--table", table, "--where", "id > 0", "--allow-all", "--yes",
                    *words, **how)


@case("sqlite")
def a_revoked_token_loses_its_open_stream_even_if_the_configuration_is_wrong(site):
    with Daemon(site).running() as d:
        request = urllib.request.Request(d.process.url + "/events", headers={"api-key": OLD})
        with urllib.request.urlopen(request) as stream:
            d.tokens.write_text(f"admin:ann:{NEW}\n")
            d.reload(unknown=1)
            until(lambda: not stream.readline(), 60)
        same((d.get("/stores")[0], d.get("/stores", NEW)[0]), (401, 200))
        d.tokens.write_text(f"admin:ann:{OLD}\nbroken\n")
        d.reload(unknown=1)
        d.wait_for_log(failed_files=2)
        same((d.get("/stores")[0], d.get("/stores", NEW)[0]), (401, 200))


@case("sqlite")
def a_new_configuration_applies_as_a_whole_and_work_goes_on(site):
    for table in "t", "kept":
        site.fill(table, "id int PRIMARY KEY", "n", rows=100)
    with Daemon(site).running() as d, concurrent.futures.ThreadPoolExecutor() as pool:
        purge = pool.submit(d.purge, site.url, "t", "--rate", "1", "--batch-max", "1")
        until(lambda: len(site.rows("t")) < 100)
        d.reload(stores={"shop": site.url}, protect=["kept"], threads=2, notify={"command": f"touch {d.folder}/told"})
        d.wait_for_log(failed_files=0)
        d.wait_for_log(key="threads")
        d.reload(stores={"other": site.url}, defaults={"rate": "wrong"})
        d.wait_for_log(failed_files=1)
        d.purge("shop", "kept", code=REFUSED)
        d.purge("other", "kept", code=INPUT)
        d.drover("tune", "1", "--rate", "1000")
        purge.result()
        until((d.folder / "told").exists)
        same(site.rows("t"), [])


@case("sqlite")
def policies_are_read_again_for_a_new_store(site):
    d = Daemon(site)
    (d.folder / "drover.json").write_text(json.dumps({"stores": {"other": site.url}}))
    (d.folder / "policies.yaml").write_text(
        'policies: {old: {store: shop, table: t, where: id > 0, schedule: "@weekly"}}')
    with d.running():
        d.wait_for_log(level="error")
        d.reload(stores={"shop": site.url})
        d.wait_for_log(count=1)


class Refusal(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_error(403)

    do_HEAD = do_PUT = do_GET

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def refusing_bucket():
    """Yields the variables that lead to it. Shared state needs a bucket, but nothing is stored there."""
    with http.server.HTTPServer(("127.0.0.1", reserve_port()), Refusal) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield {"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b",
                   "AWS_ENDPOINT_URL_S3": f"http://127.0.0.1:{server.server_port}"}
        finally:
            server.shutdown()


def rejected_files(health):
    return [pathlib.Path(one["file"]).name for issue in health["issues"] if issue["type"] == "failed_reload"
            for one in issue["details"]]


@case("sqlite")
def a_failed_reload_is_an_issue_until_one_succeeds(site):
    d = Daemon(site)
    heard = d.folder / "heard"
    heard.touch()
    good = {"alerts": {"command": f"tee -a {heard}"}, "maintenance": {"health_every": "100ms"}}
    (d.folder / "drover.json").write_text(json.dumps(good))

    def wait_for_files(*names):
        until(lambda: f"\ndrover_reload_failed_files {len(names)}\n" in d.get("/metrics")[1])
        same(rejected_files(json.loads(d.get("/health")[1])), list(names))

    with d.running():
        wait_for_files()
        d.reload(**good, protekt=["t"])
        wait_for_files("drover.json")
        assert "protekt" in d.drover("health", code=UNHEALTHY).stdout
        assert "protekt" in site.drover("health", code=INPUT)
        until(lambda: '"failed_reload"' in heard.read_text())
        d.reload(**good)
        wait_for_files()
        until(lambda: '"resolved"' in heard.read_text())
        d.tokens.write_text("broken\n")
        d.reload(**good)
        wait_for_files("tokens")
        same(rejected_files(json.loads(site.drover("health", "--json", code=UNHEALTHY))), ["tokens"])
    site.drover("serve", "--listen", "127.0.0.1:0", "--no-catalog", "--tokens", d.tokens, code=INPUT)
    site.drover("health", code=UNHEALTHY)
    d.tokens.write_text(f"admin:ann:{OLD}\n")
    with d.running():
        wait_for_files()
        site.drover("health")


@case("postgres")
def on_shared_state_each_daemon_answers_for_its_own_reload(site):
    good = json.dumps({"state": site.url, "archive": "s3://empty/a", "encryption": {"key_file": "none"}})
    files = {name: pathlib.Path(f"{site.folder}-{name}.json") for name in "ab"}
    for file in files.values():
        file.write_text(good)

    with refusing_bucket() as keys:
        def daemon(name):
            return serving("--data", f"{site.data}-{name}", "--config", files[name], "--no-catalog", variables=keys)

        def rejected():
            run = run_drover(site.data, "--config", files["b"], "health", "--json", code=None, variables=keys)
            return rejected_files(json.loads(run.stdout))

        with daemon("a") as first:
            until(lambda: ask(first.port, "GET", "/readyz")[0] == 200)
            files["a"].write_text("{")
            first.send_signal(signal.SIGHUP)
            until(lambda: rejected() == [files["a"].name])
            with daemon("b") as second:
                until(lambda: ask(second.port, "GET", "/readyz")[0] == 200)
                same(rejected_files(json.loads(ask(second.port, "GET", "/health")[1])), [files["a"].name])
            first.kill()
        files["a"].write_text(good)
        with daemon("a"):
            until(lambda: not rejected(), pause=1)


sys.exit(run_cases(open_site))
