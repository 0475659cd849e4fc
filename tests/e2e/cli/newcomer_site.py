# SPDX-License-Identifier: Apache-2.0
"""The fixture of the suites that type commands as a newcomer does, on SQLite. Each case gets a new Site."""
import contextlib
import json
import os
import pathlib
import pty
import select
import shlex
import sqlite3
import subprocess

from harness import DROVER, KILLED, PATIENCE_S, run_each, same, scratch_folder
from ports import reserve_port

PURGE = "sql purge --url sqlite:app.db --table events --allow-scan --where"
CASES = {}


class Site:
    """A folder with app.db, whose table `events` has 300 rows. Commands run in it."""

    def __init__(self, folder):
        self.folder = pathlib.Path(folder)
        self.env = {name: value for name, value in os.environ.items() if name not in ("NO_COLOR", "COLUMNS")}
        self.env |= {"DROVER_DATA": f"{folder}/data", "TERM": "xterm"}
        self.started = []
        self.sql("CREATE TABLE events (id INTEGER PRIMARY KEY, note TEXT, loose)")
        self.sql("WITH RECURSIVE s(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < 300)"
                 " INSERT INTO events SELECT n, 'note ' || n, NULL FROM s")

    def sql(self, statement, *values):
        with contextlib.closing(sqlite3.connect(self.folder / "app.db", timeout=PATIENCE_S)) as db, db:
            return db.execute(statement, values).fetchall()

    def rows(self):
        return self.sql("SELECT count(*) FROM events")[0][0]

    def start(self, line, *words, stdin=subprocess.DEVNULL, out=subprocess.PIPE, messages=None, **env):
        self.started.append(subprocess.Popen([DROVER, *shlex.split(line), *words], cwd=self.folder, text=True,
                                             env=self.env | env, stdin=stdin, stdout=out, stderr=messages or out))
        return self.started[-1]

    def run(self, line, *words, code=0, **how):
        process = self.start(line, *words, **how)
        out, said = process.communicate(timeout=PATIENCE_S)
        same(process.returncode, code, f"{line} {words}: {said}")
        return subprocess.CompletedProcess(line, code, out, said)

    def json(self, line, *words):
        return json.loads(self.run(line, *words, "--json").stdout)

    @contextlib.contextmanager
    def terminal(self):
        ours, theirs = pty.openpty()
        try:
            yield ours, theirs
        finally:
            os.close(ours)
            os.close(theirs)

    def answer(self, typed, line, code=0):
        """Types the answer to a command's question. Returns its standard error."""
        with self.terminal() as (ours, theirs):
            os.write(ours, f"{typed}\n".encode())
            return self.run(line, code=code, stdin=theirs).stderr

    def screen(self, line, code=0, **env):
        with self.terminal() as (ours, theirs):
            self.run(line, code=code, out=theirs, **env)
            return read_for(ours, 0.2)

    def serve(self):
        """From here on, commands go to a daemon."""
        address = f"127.0.0.1:{reserve_port()}"
        self.start(f"serve --no-catalog --allow-anonymous --allow-rows --listen {address}", out=subprocess.DEVNULL)
        self.env |= {"DROVER_SERVER": f"http://{address}", "DROVER_DATA": f"{self.folder}/client"}
        self.run("status --server-wait 2m")

    def hold(self, where):
        self.run(f"legal-hold add h --url sqlite:{self.folder}/app.db --table events --note case --where", where)

    def write_policy(self, **more):
        self.sql("ALTER TABLE events ADD at TIMESTAMP DEFAULT '2001-01-01 00:00:00'")
        (self.folder / "policies.yaml").write_text(json.dumps({"policies": {"old": {
            "store": f"sqlite:{self.folder}/app.db", "table": "events", "older_than": {"column": "at", "age": "1d"},
            "allow_scan": True, "max_items": 1000, "where": "id <= 20", "approve_above": 1000,
            "schedule": "@yearly", **more}}}))
        self.env["DROVER_POLICIES"] = f"{self.folder}/policies.yaml"

    def interrupt(self):
        """Leaves a purge that was killed after its second batch."""
        self.run(PURGE, "id <= 200", "-y", "--batch-max", "10", code=KILLED, DROVER_FAULT="erase.after@2=kill")


@contextlib.contextmanager
def open_site(name):
    with scratch_folder() as folder:
        site = Site(folder)
        try:
            yield site
        finally:
            for process in site.started:
                process.kill()
                process.wait()


def read_for(fd, quiet_s):
    """Reads until nothing has come for that long."""
    seen = b""
    while len(seen) < 100000 and select.select([fd], [], [], quiet_s)[0] and (piece := os.read(fd, 65536)):
        seen += piece
    return seen.decode()


def case(function):
    CASES[function.__name__] = function
    return function


def here_and_at_a_daemon(function):
    """Registers two cases. In the second, the commands go to a daemon."""
    def served(site):
        site.serve()
        function(site)

    case(function)
    CASES[f"{function.__name__}_at_a_daemon"] = served
    return function


def run_registered():
    return run_each(CASES, open_site)
