# SPDX-License-Identifier: Apache-2.0
"""Runs drover in a working folder, as a command or as a daemon."""
import contextlib
import json
import os
import pathlib
import tempfile

from harness import ask, run_command, running, until, with_access

HERE = pathlib.Path(__file__).resolve().parent
LIMIT_S = 180
FOREIGN_VARIABLES = ("DROVER_", "SYNC_", "PYTHON_LOG", "AWS_", "QDRANT_")
FOLDER_BYTES = 120  # All working folders have paths of this length, so one can replace another in a binary file.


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


def fails(error, function, *arguments):
    try:
        function(*arguments)
    except error:
        return True
    return False


def wait_for(what, condition):
    """A server that does not listen yet is asked again."""
    return until(condition, LIMIT_S, pause=0.03, what=what, ignoring=ConnectionError)


def request(port, method, path, body=None, token=None, tls=None):
    return ask(port, method, path, None if body is None else json.dumps(body),
               {"Authorization": f"Bearer {token}"} if token else {}, tls)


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
        done = run_command([self.program, *words], code, cwd=self.folder, env=self.env | env)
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
        with open(self.folder / "drover.log", "w") as log, running(
                self.program, *words, cwd=self.folder, env=self.env | env, stdout=log, stderr=log) as process:
            yield process

    @contextlib.contextmanager
    def serve(self, port, *words):
        with self.background("serve", "--listen", f"127.0.0.1:{port}", *with_access(words)) as process:
            def is_ready():
                assert process.poll() is None, (self.folder / "drover.log").read_text()
                return request(port, "GET", "/readyz")[0] == 200
            wait_for("the daemon", is_ready)
            yield process
