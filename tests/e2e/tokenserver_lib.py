# SPDX-License-Identifier: Apache-2.0
"""What the cases of test_tokenserver.sh share. Importing it starts the database and the nodes."""
import json
import os
import re
import subprocess
import sys
import time
import traceback

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "support"))
from tokenserver_world import SECRET, World, clean_environment  # noqa: E402

DROVER, KIND = sys.argv[1:3]
NODES = 10
DONE, FAILED, USAGE, INPUT, STORE, INTERRUPTED = 0, 1, 2, 4, 5, 130
END_SECONDS_MAX = 200
passed = failed = 0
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
    global passed, failed
    if is_true:
        passed += 1
    else:
        failed += 1
        print(f"FAIL {KIND}: {what} {more}")


def same(what, found, wanted):
    truth(what, found == wanted, f"(found {found!r}, not {wanted!r})")


def begin(*args, env=None, secret=SECRET, url=None):
    """Start a purge. Secret and database come by the environment unless a case says otherwise."""
    full = clean_environment()
    if secret is not None:
        full["DROVER_SECRET"] = secret
    if url is not False:
        full["SYNC_TOKENSERVER__DATABASE_URL"] = url or w.db.url
    full.update(env or {})
    return subprocess.Popen([DROVER, "tokenserver", "purge", *map(str, args)], env=full, text=True,
                            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE)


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
    limit = time.monotonic() + seconds
    while not is_true():
        if time.monotonic() > limit:
            truth(what, False, "(waited in vain)")
            return False
        time.sleep(0.02)
    return True


def main(names):
    global failed
    only = sys.argv[3] if len(sys.argv) > 3 else ""
    try:
        for name, case in names.items():
            if not name.startswith("case_") or only not in name:
                continue
            before, begun = failed, time.monotonic()
            try:
                w.clear()
                case()
                truth("neighbours are untouched", w.neighbours_are_safe())
                truth("every request was signed rightly", "wrong_secret" in name or not any(
                    w.nodes.report(i)["refusals"] for i in range(NODES)))
                truth("no nonce came twice", not any(
                    w.nodes.report(i)["is_nonce_repeated"] for i in range(NODES)))
            except Exception:  # a case that breaks is one that failed, and the others go on
                failed += 1
                traceback.print_exc(file=sys.stdout)
            if failed != before:
                print(f"     {KIND}: in {name}")
            if os.environ.get("TIMES"):
                print(f"     {KIND}: {time.monotonic() - begun:5.1f} s {name}")
    finally:
        w.close()
    print(f"{KIND}: {passed} passed, {failed} failed")
    return 1 if failed or not passed else 0
