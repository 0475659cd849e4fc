# SPDX-License-Identifier: Apache-2.0
"""Runs drover in a working folder, as a command or as a daemon."""
import contextlib
import http.client
import json
import os
import pathlib
import subprocess
import tempfile
import time

LIMIT_S = 180


def same(what, found, expected):
    if isinstance(found, dict) and isinstance(expected, dict):
        for key in sorted({*found, *expected}):
            same(f"{what}: {key}", found.get(key), expected.get(key))
    assert found == expected, f"{what}: found {found}, expected {expected}"


def wait_for(what, condition):
    """Returns the first true result of `condition`. A server that does not listen yet is asked again."""
    deadline = time.monotonic() + LIMIT_S
    while time.monotonic() < deadline:
        with contextlib.suppress(ConnectionError):
            if result := condition():
                return result
        time.sleep(0.03)
    raise AssertionError(f"timed out waiting for {what}")


def request(port, method, path, body=None, token=None):
    """Returns the status and the text of the reply."""
    headers = {"Content-Type": "application/json", **({"Authorization": f"Bearer {token}"} if token else {})}
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=LIMIT_S)) as connection:
        connection.request(method, path, None if body is None else json.dumps(body), headers)
        reply = connection.getresponse()
        return reply.status, reply.read().decode()


class Drover:
    """The program with a new working folder below `top`. All paths that it is given are relative."""

    def __init__(self, program, top):
        self.program = program
        self.folder = pathlib.Path(tempfile.mkdtemp(dir=top))
        self.env = {k: v for k, v in os.environ.items() if not k.startswith(("DROVER_", "SYNC_"))}
        self.env["MONGOC_DISABLE_SHM"] = "1"

    def run(self, *words, code=0, **env):
        """Checks the exit code and returns standard output."""
        done = subprocess.run([self.program, *map(str, words)], cwd=self.folder, env=self.env | env, text=True,
                              stdin=subprocess.DEVNULL, capture_output=True, timeout=LIMIT_S, check=False)
        assert done.returncode == code, \
            f"drover {words}: exit {done.returncode}, expected {code}\n{done.stdout[-600:]}{done.stderr[-900:]}"
        return done.stdout

    def json(self, *words):
        return json.loads(self.run(*words, "--json"))

    def write(self, name, text):
        path = self.folder / name
        path.write_text(text)
        path.chmod(0o600)
        return name

    def job(self, job):
        return self.write("job.json", json.dumps(job))

    @contextlib.contextmanager
    def background(self, *words, **env):
        """The process is killed at the end of the block."""
        with open(self.folder / "drover.log", "w") as log, subprocess.Popen(
                [self.program, *map(str, words)], cwd=self.folder, env=self.env | env,
                stdin=subprocess.DEVNULL, stdout=log, stderr=log) as process:
            try:
                yield process
            finally:
                process.kill()

    @contextlib.contextmanager
    def serve(self, port, *words):
        with self.background("serve", "--listen", f"127.0.0.1:{port}", *words) as process:
            def is_ready():
                assert process.poll() is None, (self.folder / "drover.log").read_text()
                return request(port, "GET", "/readyz")[0] == 200
            wait_for("the daemon", is_ready)
            yield process
