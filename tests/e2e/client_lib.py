# SPDX-License-Identifier: Apache-2.0
"""Runs drover and its daemon in a scratch folder, as a client sees them, and counts checks."""
import contextlib
import http.client
import json
import os
import pathlib
import socket
import sqlite3
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "support"))
from ports import reserve_port  # noqa: E402

PATIENCE_S = 120


class Checks:
    def __init__(self):
        self.passed = self.failed = self.skipped = 0

    def that(self, is_true, what):
        self.passed += bool(is_true)
        self.failed += not is_true
        if not is_true:
            print("FAIL", what)

    def same(self, got, wanted, what):
        self.that(got == wanted, f"{what}: {got!r} is not {wanted!r}")

    def skip(self, what, reason):
        self.skipped += 1
        print(f"SKIP {what}: {reason}")

    def finish(self):
        print(f"{self.passed} passed, {self.failed} failed, {self.skipped} skipped")
        sys.exit(1 if self.failed or not self.passed else 0)


def wait_for(what, condition):
    limit = time.monotonic() + PATIENCE_S
    while not condition():
        assert time.monotonic() < limit, f"waited in vain for {what}"
        time.sleep(0.02)


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def running(command, port, **options):
    with subprocess.Popen(command, **options) as process:
        try:
            wait_for(command[0], lambda: process.poll() is not None or is_listening(port))
            assert process.poll() is None, f"{command} did not start"
            yield
        finally:
            process.terminate()


def ask(port, method, path, body=None, headers=()):
    """Returns the status and the text of the answer. A body that is not a string is sent as JSON."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S)) as connection:
        text = body if body is None or isinstance(body, str) else json.dumps(body)
        connection.request(method, path, text, {"Content-Type": "application/json", **dict(headers)})
        answer = connection.getresponse()
        return answer.status, answer.read().decode()


class Folder:
    """A working folder with a data folder, an empty n1.db, and app.db, whose table `visits` has the ids 1 to 100."""

    def __init__(self, program, path):
        self.program, self.path = program, pathlib.Path(path)
        self.path.mkdir(exist_ok=True)
        self.env = {**os.environ, "DROVER_DATA": str(self.path / "data")}
        (self.path / "n1.db").touch()
        with contextlib.closing(sqlite3.connect(self.path / "app.db")) as db, db:
            db.execute("CREATE TABLE visits (id INTEGER PRIMARY KEY)")
            db.executemany("INSERT INTO visits VALUES (?)", [(i,) for i in range(1, 101)])

    def write(self, name, content):
        (self.path / name).write_text(content if isinstance(content, str) else json.dumps(content))
        return name

    def run(self, *words, env=()):
        return subprocess.run([self.program, *words], cwd=self.path, env={**self.env, **dict(env)}, text=True,
                              errors="replace", stdin=subprocess.DEVNULL, capture_output=True, timeout=PATIENCE_S)

    def json(self, *words):
        done = self.run(*words, "--yes", "--json")
        assert done.returncode == 0, (words, done.stderr)
        return json.loads(done.stdout)

    @contextlib.contextmanager
    def daemon(self, *words):
        """Yields its port. Its log is serve.log."""
        port = reserve_port()
        command = [self.program, "serve", "--listen", f"127.0.0.1:{port}", *words]
        with open(self.path / "serve.log", "a") as log, running(command, port, cwd=self.path, env=self.env, stderr=log):
            yield port


@contextlib.contextmanager
def job_over_http(program, path, job):
    """Plans and runs `job` through a daemon, and yields the plan's sample and the archived rows. Then rolls it back."""
    with Folder(program, path).daemon("--no-catalog", "--allow-rows") as port:
        def call(route, body=None):
            status, text = ask(port, "GET" if body is None else "POST", route, body)
            assert status in (200, 202), (route, text)
            return json.loads(text)

        sample = call("/plans", {"job": job, "sample": 2})["sample"]["rows"]
        route = f"/operations/{call('/operations', job)['id']}"
        wait_for("the operation", lambda: call(route)["ended_at"])
        yield sample, call(f"{route}/archive/rows", {})["rows"]
        call(f"{route}/rollback", {})
        wait_for("the rollback", lambda: call(route)["status"] == "rolled back")
