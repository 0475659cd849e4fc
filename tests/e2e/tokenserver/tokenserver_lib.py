# SPDX-License-Identifier: Apache-2.0
"""What the cases of test_tokenserver.py share. Importing it starts the database and the nodes."""
import contextlib
import json
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import paths  # noqa: F401
import harness
from tokenserver_world import SECRET, World, clean_environment
from harness import (DROVER, IS_LONG, NAMES, WaitedInVain, attempt, choose, finish, installed, outcomes, read_aside,
                     start_aside, start_command, until)

if not NAMES:  # each kind of database gets a process of its own
    with ThreadPoolExecutor() as pool:
        list(pool.map(read_aside, map(start_aside, installed(["mariadb", "postgres", *["mysql"] * IS_LONG]))))
    sys.exit(finish())

KIND = NAMES[0]
NODES = 10
FAILED = 1
END_SECONDS_MAX = 200
w = World(KIND, NODES)


class Ended:
    def __init__(self, code, out, log):
        self.code, self.out, self.log = code, out, log

    def lines(self):
        """The log, which has to be JSON to the last line."""
        found = [json.loads(line) for line in self.log.splitlines()]
        for line in found:
            assert line["severity"] in ("DEBUG", "INFO", "WARNING", "ERROR"), line
            assert re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z", line["time"]), line
            assert line["timestamp"] == line["time"][:19] + "Z", line
            assert isinstance(line["message"], str) and line["message"], line
        return found

    def events(self, *keys, **values):
        """The lines that have these keys, and these values."""
        return [line for line in self.lines() if line.keys() >= set(keys) and line.items() >= values.items()]

    def result(self):
        return json.loads(self.out)


def truth(what, is_true, more=""):
    return harness.truth(f"{KIND}: {what}", is_true, more)


def same(what, found, wanted):
    truth(what, found == wanted, f"(found {found!r}, not {wanted!r})")


def begin(*args, env=None, secret=SECRET, url=None):
    """Start a purge. Secret and database come by the environment unless a case says otherwise."""
    full = clean_environment()
    if secret is not None:
        full["DROVER_SECRET"] = secret
    if url is not False:
        full["SYNC_TOKENSERVER__DATABASE_URL"] = url or w.db.url
    return start_command([DROVER, "tokenserver", "purge", *args], full, env)


def end(process, read_before=""):
    try:
        out, log = process.communicate(timeout=END_SECONDS_MAX)
    except subprocess.TimeoutExpired:
        process.kill()
        out, log = process.communicate()
        truth("the purge ends", False, log[-2000:])
    log = read_before + log
    is_told = any(s in text for text in (out, log)
                  for s in (SECRET, w.db.password, w.db.password_url))
    truth("no secret and no password is told", not is_told, log[-2000:])
    return Ended(process.returncode, out, log)


def once(*args, **how):
    return end(begin("--oneshot", "--json", *args, **how))


def wait_for(what, is_true, seconds=60):
    try:
        return bool(until(is_true, seconds, pause=0.02))
    except WaitedInVain:
        return truth(what, False, "(waited in vain)")


def run_case(name, case):
    w.clear()
    case()
    truth("neighbours are untouched", w.neighbours_are_safe())
    truth("every request was signed rightly", "wrong_secret" in name or not any(
        w.nodes.report(i)["refusals"] for i in range(NODES)))
    truth("no nonce came twice", not any(w.nodes.report(i)["is_nonce_repeated"] for i in range(NODES)))


def main(names):
    with contextlib.closing(w):
        for name, case in choose(names, NAMES[1:]).items():
            if name.startswith("case_"):
                before = outcomes["failed"]
                attempt(f"{KIND}: {name}", run_case, name, case, is_counted=False)
                if outcomes["failed"] != before:
                    print(f"     {KIND}: in {name}")
    return finish()
