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

HERE = pathlib.Path(__file__).resolve().parent
LIMIT_S = 180
FOREIGN_VARIABLES = ("DROVER_", "SYNC_", "PYTHON_LOG", "AWS_", "QDRANT_")
FOLDER_BYTES = 120  # All working folders have paths of this length, so one can replace another in a binary file.


class Skipped(Exception):
    """A server that the case needs is not installed."""


def same(what, found, expected):
    if isinstance(found, dict) and isinstance(expected, dict):
        for key in sorted({*found, *expected}):
            same(f"{what}: {key}", found.get(key), expected.get(key))
    assert found == expected, f"{what}: found {found}, expected {expected}"


def same_or_more(what, found, expected):
    """As same(), but objects may have gained fields."""
    if isinstance(found, dict) and isinstance(expected, dict):
        for key, value in expected.items():
            assert key in found, f"{what}: {key} is missing"
            same_or_more(f"{what}: {key}", found[key], value)
    elif isinstance(found, list) and isinstance(expected, list) and len(found) == len(expected):
        for pair in zip(found, expected):
            same_or_more(what, *pair)
    else:
        same(what, found, expected)


def wait_for(what, condition):
    """Returns the first true result of `condition`. A server that does not listen yet is asked again."""
    deadline = time.monotonic() + LIMIT_S
    while time.monotonic() < deadline:
        with contextlib.suppress(ConnectionError):
            if result := condition():
                return result
        time.sleep(0.03)
    raise AssertionError(f"timed out waiting for {what}")


def request(port, method, path, body=None, token=None, tls=None):
    """Returns the status and the text of the reply, or the data of a stream's first event."""
    headers = {"Content-Type": "application/json", **({"Authorization": f"Bearer {token}"} if token else {})}
    connection = (http.client.HTTPSConnection("127.0.0.1", port, timeout=LIMIT_S, context=tls) if tls
                  else http.client.HTTPConnection("127.0.0.1", port, timeout=LIMIT_S))
    with contextlib.closing(connection):
        connection.request(method, path, None if body is None else json.dumps(body), headers)
        reply = connection.getresponse()
        if reply.headers.get_content_type() == "text/event-stream":
            return reply.status, next(line for line in reply if line.startswith(b"data:"))[5:].decode()
        return reply.status, reply.read().decode()


class Drover:
    """The program with a new working folder below `top`. All paths that it is given are relative."""

    def __init__(self, program, top):
        self.program = program
        self.folder = pathlib.Path(tempfile.mkdtemp(dir=top))
        self.folder = self.folder.rename(str(self.folder.resolve()).ljust(FOLDER_BYTES, "_"))
        self.env = {k: v for k, v in os.environ.copy().items() if not k.startswith(FOREIGN_VARIABLES)}
        self.env |= {"MONGOC_DISABLE_SHM": "1", "XDG_STATE_HOME": str(self.folder), "XDG_CONFIG_HOME": str(self.folder)}
        self.make_data_folder()

    def make_data_folder(self):
        """An installed program uses ./drover-data only if that exists."""
        (self.folder / "drover-data").mkdir(mode=0o700)

    def run(self, *words, code=0, mentions="", **env):
        """Checks the exit code, and that the output has the name or value `mentions`. Returns standard output."""
        done = subprocess.run([self.program, *map(str, words)], cwd=self.folder, env=self.env | env, text=True,
                              stdin=subprocess.DEVNULL, capture_output=True, timeout=LIMIT_S, check=False)
        assert done.returncode == code, \
            f"drover {words}: exit {done.returncode}, expected {code}\n{done.stdout[-600:]}{done.stderr[-900:]}"
        assert mentions in done.stdout + done.stderr, f"drover {words} does not mention {mentions}"
        return done.stdout

    def json(self, *words):
        return json.loads(self.run(*words, "--json"))

    def is_holding(self, op):
        status = self.json("status", op)
        return status["wish"] == "run" and status["steps"]["waiting"] > 0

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
