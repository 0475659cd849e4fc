# SPDX-License-Identifier: Apache-2.0
"""Runs drover and its daemon in a scratch folder, as a client sees them, and counts checks."""
import contextlib
import functools
import json
import os
import pathlib
import sqlite3

from ports import reserve_port
from harness import (DROVER, ask_json, check_same, listening, run_command, run_each, scratch_folder, truth, wait_for,
                     with_access)


class Checks:
    @staticmethod
    def that(is_true, what):
        truth(what, is_true)

    @staticmethod
    def same(got, wanted, what):
        check_same(what, got, wanted)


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
        return run_command([self.program, *words], None, cwd=self.path, env=self.env | dict(env), errors="replace")

    def json(self, *words):
        done = self.run(*words, "--yes", "--json")
        assert done.returncode == 0, (words, done.stderr)
        return json.loads(done.stdout)

    @contextlib.contextmanager
    def daemon(self, *words):
        """Yields its port. Its log is serve.log."""
        port = reserve_port()
        command = [self.program, "serve", "--listen", f"127.0.0.1:{port}", *with_access(words)]
        with open(self.path / "serve.log", "a") as log, listening(command, port, cwd=self.path, env=self.env,
                                                                  stderr=log):
            yield port


def run_tests(names, prepare=lambda folder: None, is_counted=False):
    """Gives a new Folder to each function of this namespace whose name begins with test_."""
    @contextlib.contextmanager
    def open_folder(_):
        with scratch_folder() as path:
            folder = Folder(DROVER, path)
            prepare(folder)
            yield folder
    return run_each({name: test for name, test in names.items() if name.startswith("test_")}, open_folder, is_counted)


@contextlib.contextmanager
def job_over_http(program, path, job):
    """Plans and runs `job` through a daemon, and yields the plan's sample and the archived rows. Then rolls it back."""
    with Folder(program, path).daemon("--no-catalog", "--allow-rows") as port:
        call = functools.partial(ask_json, port)
        sample = call("/plans", {"job": job, "sample": 2})["sample"]["rows"]
        route = f"/operations/{call('/operations', job)['id']}"
        wait_for("the operation", lambda: call(route)["ended_at"])
        yield sample, call(f"{route}/archive/rows", {})["rows"]
        call(f"{route}/rollback", {})
        wait_for("the rollback", lambda: call(route)["status"] == "rolled back")
